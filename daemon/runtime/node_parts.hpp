// The wiring: constructs every feature from the services of local_node, registers its commands and
// declares its jobs.
#pragma once

#include <memory>
#include <vector>

#include "api/promotion_concern.hpp"
#include "async/disk_worker.hpp"
#include "features/damage/damage_keeper.hpp"
#include "features/maintenance/maintenance.hpp"
#include "features/metadata/metadata.hpp"
#include "features/parameters/fitness_watch.hpp"
#include "features/peers/peers.hpp"
#include "features/poolers/pooler_coordinator.hpp"
#include "features/poolers/pooler_keeper.hpp"
#include "features/probes/client_network.hpp"
#include "features/probes/login.hpp"
#include "features/probes/trials.hpp"
#include "features/probes/upstream.hpp"
#include "features/security/access_keeper.hpp"
#include "features/security/secret_changes.hpp"
#include "features/slots/foreign_slots.hpp"
#include "features/slots/slots.hpp"
#include "features/subscriptions/subscription_keeper.hpp"
#include "host_files.hpp"
#include "local_node.hpp"
#include "node/commands/dispatch.hpp"
#include "operations/membership/create.hpp"
#include "operations/other_servers.hpp"
#include "operations/paused_server.hpp"
#include "operations/rejoin/rejoin.hpp"
#include "operations/reservation.hpp"
#include "operations/restore/stager.hpp"
#include "operations/switchover/asked_switchovers.hpp"
#include "operations/switchover/switchover.hpp"
#include "operations/upgrade/major_upgrade.hpp"
#include "operations/upgrade/standby_upgrade.hpp"
#include "operations/upgrade/upgrade_trial.hpp"
#include "report/explain/summary.hpp"
#include "report/status/http_host.hpp"
#include "report/status/server_inquiry.hpp"
#include "report/status/status_exchange.hpp"
#include "report/status/status_reporter.hpp"
#include "report/whatif/whatif.hpp"
#include "runtime/files.hpp"
#include "runtime/listen.hpp"

namespace repld {

class node_parts : public local_node {
public:
    node_parts(asio::io_context& event_loop, daemon_start start, logging::logger& logger,
               node_hooks hooks);
    ~node_parts();
    void start_jobs();
    void stop_jobs();

    // Every problem of this node, including host_troubles().
    [[nodiscard]] std::vector<diagnostic> troubles() const { return health.problems(); }
    // Problems with this host's files, addresses and logins.
    [[nodiscard]] std::vector<diagnostic> host_troubles() const;
    // R34: whether an upgrade or a restore on this host needs the pause with that number, or may
    // need it.
    task<bool> needs_pause(nonce work);

    command_table commands;
    dispatcher requests;
    std::vector<concern_source> concern_sources;  // for `cluster whatif`
    // Looks at the free space on the disks of the server. A disk that hangs delays nothing else.
    async::disk_worker rooms;
    peer_list peers{services, mesh, proofs.tokens(), config.node.name};
    secrets_writer secret_changes{services, proofs};
    const create_context creation{services, proofs, secret_changes, joining};
    const rejoin_context rejoining{services, server ? &server->copies() : nullptr, joining,
                                   server ? &server->repair() : nullptr,
                                   [this](rejoin_server t) { return server->save_lost_data(t); }};
    foreign_slot_keeper foreign_slots{services};
    slot_keeper slots{services};
    upstream_probe upstream{services, foreign_slots,
                            [this](node_id of) { server->needs_lost_wal(of); }};
    metadata_keeper metadata{services, board,
                             [this] { return whatif_verdicts(services.cluster, services.peers); }};
    damage_keeper damage{services};
    host_reservation reservation{services};
    failover_summaries failovers{services};
    asked_switchovers asked;
    follow_trials trials{services};
    fitness_watch own_fitness{services};
    client_network_watch clients{services};
    pooler_keeper own_poolers{services};
    pooler_coordinator poolers{services};
    const switchover_context switching{
        services,  asked, poolers, foreign_slots, slots.publisher(), server ? &*server : nullptr,
        operations};
    std::optional<host_maintenance> maintenance;  // none on a witness
    restore_context restores{services, operations};
    http_host http;
    status_exchange statuses;
    status_reporter status;
    subscription_keeper subscriptions{services};
    server_inquiry inquiry{services, subscriptions};
    listener listening;
    file_watch files;
    login_watch login;
    access_keeper access{
        {services, proofs, secret_changes, [this] { login.soon(); }, [this] { after_new_key(); }}};
    const upgrade_context upgrading{services, operations, poolers, rejoining, upgrade_programs};
    major_upgrade upgrade;
    standby_upgrade after_upgrade;
    upgrade_trials trial;
    work_pause_watch late_pauses;
    other_server_watch other_server{services};

private:
    void add_cluster_commands();
    void add_jobs();
    void after_new_key();
};

}  // namespace repld
