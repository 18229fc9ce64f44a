// Keeps the record of damage in "damage.json" in the state directory, exchanges it with the other
// members, and reports what is open. It runs on every member, so that it outlives any one of them.
#pragma once

#include <map>
#include <vector>

#include "node/damage_record.hpp"
#include "node/scheduler.hpp"

namespace repld {

class command_table;

class damage_keeper {
public:
    explicit damage_keeper(const node_services& node);

    void add_commands(command_table& table);
    void add_jobs(scheduler& jobs);

private:
    using digests = std::pair<std::uint32_t, std::uint32_t>;  // this node's and another's
    struct last_exchange {
        digests compared{};
        boot_time again_at{};
    };

    [[nodiscard]] bool is_ready() const;
    task<void> load();
    task<void> save();
    void forget_obsolete();
    [[nodiscard]] std::vector<node_id> differing() const;
    task<bool> exchange_with(node_id peer);
    task<void> exchange(std::vector<node_id> peers);
    void merge(const api::damage_entries& theirs);
    task<result<api::acknowledge_loss_response>> acknowledge(api::acknowledge_loss_request wanted,
                                                             request_context context);
    void log_new_findings();
    [[nodiscard]] std::vector<diagnostic> findings() const;

    node_services node_;
    damage_record& record_;
    std::uint64_t cluster_ = 0;  // the system identifier that the record is about
    std::uint32_t tried_ = 0;    // the digest at the last attempt to save
    std::map<node_id, last_exchange> exchanged_;
    std::vector<diagnostic> logged_;
};

}  // namespace repld
