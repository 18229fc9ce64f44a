// `node ok-to-stop`, and this host's reservation to go down. Event loop only.
//
// Each host keeps its own reservation, so that a change of the primary cannot lose it. That
// suffices, because a yes needs an answer from every member that counts. A host raises a claim
// before it asks the others, so of two that ask at once at least one sees the other. The one with
// the higher ID steps back.
#pragma once

#include <filesystem>
#include <memory>
#include <optional>
#include <string>

#include "api/reservation.hpp"
#include "api/stored.hpp"
#include "node/commands/table.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

struct stop_verdict;

// Stored as "reservation.json" in the run directory: it outlasts a restart of repld, but no boot.
struct reservation_record {
    std::string boot{};                 // it is void after any other boot
    std::chrono::milliseconds until{};  // by CLOCK_BOOTTIME
    std::string by{};

    void fields(auto& field) {
        api::format_field(field, "format", 1);
        field.required("boot", boot);
        field.required("until_ms", until);
        field.required("by", by);
    }
};

class host_reservation {
public:
    explicit host_reservation(const node_services& node) : node_(node) {}

    void add_commands(command_table& table);
    void add_jobs(scheduler& jobs);

    // This node's answer to the others.
    [[nodiscard]] api::reservation_response describe() const;

private:
    using answer = api::reply<api::ok_to_stop_response>;

    task<answer> run(api::ok_to_stop_request request, request_context call);
    // On a yes, `claim` is held if `wants_turn`.
    task<stop_verdict> await_turn(bool wants_turn, std::shared_ptr<void>& claim);
    task<result<void>> store(std::optional<reservation_record> record);
    task<answer> release(bool dry_run, std::string by);
    task<void> load();
    void show();
    [[nodiscard]] duration time_left() const;
    [[nodiscard]] std::filesystem::path file() const;

    const node_services node_;
    scheduler::handle job_;
    bool loaded_ = false;
    std::string boot_;
    std::optional<reservation_record> held_;
    // Each request that claims the turn holds a copy.
    std::shared_ptr<void> claims_ = std::make_shared<bool>();
};

}  // namespace repld
