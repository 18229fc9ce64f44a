// The state of this host while it joins a cluster. One attempt at a time writes it; the others
// read. Except for under_way() it stays as it is after the end.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "core/cluster_state.hpp"

namespace repld {

class join_state {
public:
    class attempt;

    // Nobody else touches the server, its slots and its mark.
    [[nodiscard]] bool under_way() const { return now_->under_way; }
    [[nodiscard]] const std::string& step() const { return now_->step; }
    // Its upstream, and the connection string of that one.
    [[nodiscard]] const std::pair<node_id, std::string>& from() const { return now_->from; }
    // Id, name and address of the leader.
    [[nodiscard]] const std::optional<member>& admitted_by() const { return now_->admitted_by; }

    // `cluster create` has accepted the server as the primary, and holds the result until it ends.
    [[nodiscard]] std::shared_ptr<void> begin_creation() {
        auto held = std::make_shared<bool>();
        creation_ = held;
        return held;
    }
    [[nodiscard]] bool is_creating() const { return !creation_.expired(); }

private:
    struct values {
        bool under_way = false;
        std::string step{};
        std::pair<node_id, std::string> from{};
        std::optional<member> admitted_by{};
    };
    // Shared, because an attempt that still waits is destroyed with the loop, after this object.
    const std::shared_ptr<values> now_ = std::make_shared<values>();
    std::weak_ptr<bool> creation_;
};

class join_state::attempt {
public:
    explicit attempt(join_state& of) : now_(of.now_) { now_->under_way = true; }
    ~attempt() { now_->under_way = false; }
    attempt(const attempt&) = delete;
    attempt& operator=(const attempt&) = delete;

    void enter(std::string step) { now_->step = std::move(step); }
    void admitted_by(member leader) { now_->admitted_by = std::move(leader); }
    void stream_from(node_id upstream, std::string conninfo) {
        now_->from = {upstream, std::move(conninfo)};
    }

private:
    const std::shared_ptr<values> now_;
};

}  // namespace repld
