// Facts about this host's server that an observation does not have. The server is asked from time
// to time, for the health verdict and, while the endpoint is on, for HTTP, whose answers must not
// wait. Event loop only.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <optional>
#include <set>
#include <string>

#include <nlohmann/json.hpp>

#include "node/scheduler.hpp"
#include "node/services.hpp"
#include "report/status/patroni_answers.hpp"
#include "schema/rows.hpp"
#include "server/database_sizes.hpp"

namespace repld {

class subscription_keeper;

class server_inquiry {
public:
    server_inquiry(const node_services& services, subscription_keeper& subscriptions);
    void add_jobs(scheduler& jobs);
    // Reports full disks, a failing archive_command, blocked replay, errors in the server's
    // configuration files and commits that bypass synchronous replication to the health monitor.
    task<void> check_health();
    task<void> check_configuration();
    // The line that turns default_transaction_read_only on; empty: it is off.
    [[nodiscard]] const std::string& read_only_at() const { return read_only_at_; }

    struct findings {
        pid_t postmaster = 0;              // of which they are; 0: none ran
        std::string started{};             // as patroni_facts has it
        nlohmann::json pending_restart{};  // the same
        std::optional<std::size_t>
            unarchived{};            // files that wait to be archived; nothing: none is
        bool archive_fails = false;  // archive_command fails or hangs
    };
    // Empty while the server is down, and after each start until it has been asked.
    [[nodiscard]] findings last() const;
    [[nodiscard]] const timeline_times& timelines() const { return timelines_; }
    // In bytes, of all databases. Nothing: not known yet, or there is no server here.
    [[nodiscard]] task<std::optional<double>> database_size(duration patience);

private:
    [[nodiscard]] pid_t postmaster() const;  // 0: none answers
    task<void> inquire_for_http();
    task<void> inquire();
    task<void> check_server();
    task<void> learn_timelines();
    task<void> check_disks();
    task<void> check_replay();

    cluster_service& cluster_;
    event_service& events_;
    host_service& host_;
    server_service* server_;
    subscription_keeper& subscriptions_;
    std::optional<async::disk_worker> disk_worker_;  // of its own, since a tablespace may hang
    findings last_;
    std::string read_only_at_;
    lsn replayed_;
    boot_time replay_advanced_{};
    timeline_times timelines_;
    std::optional<database_sizes> sizes_;  // of the present data directory
    std::set<std::string> faulty_files_;   // had an error or a disabled line at the last check
    timeline_id wanted_timeline_ = 0;
    unsigned attempts_ = 0;  // for that one
};

// The timeline in the evidence of an event "promoted"; 0: none. Events that a daemon stored before
// /history existed have no evidence.
[[nodiscard]] timeline_id promoted_timeline(const schema::event_row& event);

}  // namespace repld
