// This node's poolers. They are paused when the leader asks for it. They are resumed as soon as any
// node takes writes as the primary, also after a failure. Event loop only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/poolers.hpp"
#include "features/poolers/pooler.hpp"
#include "features/poolers/pooler_record.hpp"
#include "node/commands/table.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

class pooler_keeper {
public:
    explicit pooler_keeper(const node_services& services);
    void add_commands(command_table& table);
    // Precondition: a data node.
    void add_jobs(scheduler& jobs);
    // The daemon is about to end: resumes all poolers that are still paused, even if there is no
    // primary. Takes two seconds at most. The next start resumes the rest.
    task<void> end();

private:
    // Their names are on disk before this returns. A pooler that does not answer is reported and
    // left out. Error: the record could not be written.
    task<result<api::poolers_prepared>> prepare(api::prepare_poolers_request request);
    task<api::poolers_paused> pause();
    // A restart in place is over, one way or the other.
    api::no_fields end_restart();
    task<api::client_facts> client_facts(api::client_facts_request request);

    // Only one of them at a time may use the consoles.
    class turn;
    task<bool> wait_for_turn();
    task<void> load();
    [[nodiscard]] task<result<void>> write(pooler_record record);
    void keep(pooler_record now);
    task<void> probe(config::pooler_section how, std::shared_ptr<bool> answers);
    task<void> check_if_free();
    task<void> check();
    task<void> route(primary_address to);
    task<void> check_without_leader();
    task<bool> accepts_writes(node_id id);
    task<void> drop_stranded(pooler& which, std::vector<postgres::pooled_database> stranded,
                             std::string reason);
    [[nodiscard]] std::vector<held_databases> to_release();
    task<void> release(std::vector<held_databases> over);
    [[nodiscard]] std::optional<primary_address> leader() const;
    [[nodiscard]] pooler* find(const std::string& console);
    void fail(pooler_step step, const std::string& whose, const note& trouble);

    cluster_service& cluster_;
    peer_service& peers_;
    event_service& events_;
    host_service& host_;
    const server_service* server_;
    std::vector<pooler> poolers_;
    std::unique_ptr<async::disk_worker> disk_;
    std::optional<pooler_record> record_;
    bool in_use_ = false;
    bool announced_ = false;  // release_view::told
    bool ending_ = false;
    boot_time until_{};  // then it is late
    pooler_failures failures_;
    std::optional<switchover_plan> switchover_;  // the last one, until the poolers are routed
    boot_time leaderless_check_at_{};
    bool primary_missed_ = false;  // the last primary failed the previous such check
    bool shut_ = false;            // the poolers are paused because this node has lost the primary
};

}  // namespace repld
