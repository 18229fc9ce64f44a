// `cluster restore --new-cluster`: restored data becomes the first node of a new cluster, on a host
// that is in none. The cluster that the backup was taken from is not touched.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/restore.hpp"
#include "operations/membership/create.hpp"
#include "operations/restore/stager.hpp"
#include "operations/runner.hpp"

namespace repld {

struct created_cluster {
    std::string name{};
    std::string old_data{};              // where the host's previous data is; empty: it had none
    std::vector<std::string> remarks{};  // what else was done, or is left to do
    restore_journal journal{};
};

class new_cluster_restore {
public:
    static const step_table<new_cluster_restore>& steps();

    // Changes nothing. Errors: refused or usage, with the reason why no cluster can begin here.
    static task<result<void>> check_possible(const create_context& node,
                                             api::restore_new_request request);
    // Precondition: the staging server runs. Errors: refused (the previous data is in place, and
    // the restored data stays staged), needs_person (the hint says how to continue).
    static task<result<created_cluster>> run(restore_context& context,
                                             const create_context& creation,
                                             api::restore_new_request request,
                                             net::progress_sink progress);
    // Completes an interrupted one. Nothing: there is none.
    static task<result<std::optional<created_cluster>>> finish(restore_context& context,
                                                               const create_context& creation,
                                                               net::progress_sink progress);

    // For the runner.
    task<result<void>> record(operation::phase at);
    task<result<void>> withdraw(operation::phase at);
    [[nodiscard]] operation::facts facts() const { return facts_; }

private:
    new_cluster_restore(restore_context& context, const create_context& creation,
                        net::progress_sink progress);

    task<result<void>> disable_subscriptions();
    task<result<void>> stop_staging();
    task<result<void>> configure();
    task<result<void>> stop_previous();
    task<result<void>> swap_data();
    task<result<void>> start_server();
    task<result<void>> create();
    task<result<void>> renew_password();
    task<result<void>> remove_staging();
    task<result<void>> restart_staging();

    task<result<created_cluster>> drive(std::optional<operation::phase> recorded);

    restore_context& context_;
    const create_context& creation_;
    restore_stager& stager_;
    progress_reporter progress_;
    api::restore_new_request request_;
    restore_journal journal_;
    restore_journal staged_;            // the journal before this operation
    postgres::control_data stopped_{};  // of the restored data
    operation::facts facts_;
    bool resumed_ = false;
    bool staging_stopped_ = false;  // or its stop was attempted
    bool already_serving_ = false;  // found on resuming
    std::vector<std::string> disabled_subscriptions_;
    created_cluster created_;
};

}  // namespace repld
