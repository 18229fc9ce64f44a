// Upgrades that touch no real data. A rehearsal runs on an empty cluster on every data node. A
// trial runs on a copy of a standby, to measure how long writes would stop (--measure). A host runs
// one of them at a time.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "node/services.hpp"
#include "operations/upgrade/upgrade_checks.hpp"
#include "postgres/upgrade/upgrade_rehearsal.hpp"

namespace repld {

class upgrade_trials {
public:
    explicit upgrade_trials(const node_services& node) : node_(node) {}

    // The primary also restores its schema. Errors: refused, configuration (no programs), those of
    // find_home() and postgres::rehearse_upgrade().
    task<result<api::upgrade_host_facts>> rehearse(api::upgrade_target target);
    // On a standby: the handler of "upgrade trial".
    task<result<api::upgrade_trial>> run(api::upgrade_trial_request request,
                                         request_context context);
    // Cancels the rehearsal or trial on this host, which then removes its files.
    task<void> cancel();
    // Removes the files that an earlier daemon has left.
    task<void> sweep();

    struct measurement {
        // Refused if pg_upgrade fails on the copy; a warning if nothing could be measured.
        api::finding finding;
        std::optional<api::upgrade_trial> figures{};
    };
    // On the primary: has a standby run a trial, which takes as long as a base backup.
    task<measurement> measure(node_id standby, api::upgrade_target target, request_context context);
    // False: nothing is being measured.
    task<bool> cancel_measurement();

private:
    task<result<postgres::trial_place>> place();
    task<result<postgres::trial_request>> prepare(api::upgrade_target target);
    [[nodiscard]] async::disk_worker& worker();
    [[nodiscard]] postgres::disk_runner disk();

    const node_services node_;
    // Its own thread, because removing a copy may take minutes. Created on first use.
    std::unique_ptr<async::disk_worker> worker_;
    bool busy_ = false;
    bool cancelled_ = false;
    node_id measuring_on_ = 0;
};

}  // namespace repld
