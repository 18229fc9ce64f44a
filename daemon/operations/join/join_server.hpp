// Makes the server of a joining host a standby that streams from the leader, from any state of its
// data directory.
#pragma once

#include <spdlog/fmt/fmt.h>

#include <string>
#include <vector>

#include "api/join.hpp"
#include "node/join_state.hpp"
#include "operations/join/join.hpp"
#include "postgres/rewind/rewind_fork.hpp"

namespace repld {

// One attempt to join, and what it has found out so far.
struct join_run {
    join_run(const api::join_options& options, const request_context& caller,
             logging::logger& logger, join_state& state)
        : request(options), call(caller), log(logger), attempt(state) {}

    const api::join_options& request;
    const request_context& call;
    logging::logger& log;
    join_state::attempt attempt;
    std::vector<std::string> steps{};
    std::vector<std::string> notices{};
    // Where a failover left the local data behind, if it did. The new member then rejoins by
    // itself.
    std::string divergence{};
    timeline_id timeline = 0;                 // of the data that it found
    postgres::upstream_target starts_from{};  // only for data that cannot open by itself
    bool had_data = false;                    // the data directory was not empty
    bool keeps_data = false;                  // the local data is used as it is
    bool copies_member = false;               // by pg_basebackup, so its origin is known
    bool needs_wal = false;  // data on this host needs the WAL that the leader keeps for it

    // Reports to replctl and to the log, and makes `name` the state of this node.
    void step(const std::string& name, const std::string& text) {
        attempt.enter(name);
        steps.push_back(text);
        log.info(fmt::format("join: {}", text));
        call.report(name, text);
    }
};

inline constexpr const char* left_history = "the data on this host has diverged from the cluster";

// The timelines before `timeline`, from that server's history file. Empty if the disk does not
// answer.
task<std::vector<postgres::timeline_switch>> earlier_timelines(postgres::local_server& server,
                                                               timeline_id timeline,
                                                               duration limit);

task<result<void>> prepare_server(const join_context& ctx, const api::admission& admitted,
                                  join_run& run);

}  // namespace repld
