#include "node_parts.hpp"

#include <spdlog/fmt/fmt.h>

#include "control/control.hpp"
#include "doctor/doctor.hpp"
#include "events/event_commands.hpp"
#include "failover/explain.hpp"
#include "failover/promotion.hpp"
#include "lost/lost_commands.hpp"
#include "membership/after_patroni.hpp"
#include "membership/attributes.hpp"
#include "membership/entry.hpp"
#include "membership/leave.hpp"
#include "membership/members.hpp"
#include "membership/settings.hpp"
#include "operations/abort.hpp"
#include "operations/dissolve.hpp"
#include "operations/join/admission.hpp"
#include "operations/join/join.hpp"
#include "operations/pause.hpp"
#include "operations/restart/restart_command.hpp"
#include "operations/restart/rolling_restart.hpp"
#include "operations/restore/commands.hpp"
#include "operations/switchover/planned.hpp"
#include "operations/upgrade/upgrade_command.hpp"
#include "parameters/diff.hpp"
#include "parameters/parameter_command.hpp"
#include "parameters/sync.hpp"
#include "probes/limit_overrides.hpp"
#include "probes/reconnect.hpp"
#include "security/secret_commands.hpp"
#include "status/http.hpp"
#include "whatif/whatif.hpp"

namespace repld {

node_parts::node_parts(asio::io_context& event_loop, daemon_start start, logging::logger& logger,
                       node_hooks hooks)
    : local_node(event_loop, std::move(start), logger, hooks),
      requests(commands, services,
               [this](const std::string& token, const member* joiner) {
                   if (joiner == nullptr) return !proofs.tokens().is_spent(token);
                   return proofs.tokens().use(token, joiner->identity, joiner->id,
                                              platform::boot_now());
               }),
      rooms(duration::zero(), shared_threads()),
      http(
          loop.get_executor(),
          [this](const net::http_request& request) {
              return answer_http({services.cluster, services.peers, services.events, services.host,
                                  server ? &*server : nullptr, board, status, inquiry, proofs,
                                  joining, slots.publisher(), [this] { return failovers.last(); }},
                                 request);
          },
          log, health),
      statuses(services, {board, proofs, joining, server ? &*server : nullptr,
                          archiving ? &*archiving : nullptr, guard != nullptr,
                          [this] { return asked.waiting(); },
                          [this](node_status& s) {
                              own_fitness.describe(s);
                              s.cannot_follow = trials.refusing();
                              s.weak_commits = inquiry.weak_commits();
                          },
                          [this] { return inquiry.read_only_at(); }, operations}),
      status(services, board, joining,
             [this](api::daemon_report& report) {
                 report.http = http.describe();
                 if (!report.postgres) return;
                 report.postgres->upstream_answers = upstream.answers();
                 report.guard =
                     guard ? guard->describe(platform::boot_now()) : json{{"enabled", false}};
             }),
      listening(*this, hooks.answer),
      files(*this, http, secret_changes, [this] { return host_troubles(); }),
      login(services, secret_changes, [this] { return keep_own_entry(services, proofs); }),
      upgrade(upgrading),
      after_upgrade(upgrading),
      trial(services),
      late_pauses(services, [this](nonce work) { return needs_pause(work); }) {
    exchange = &statuses;
    health.add_source([this] { return host_troubles(); });
    login.on_change = [this] { files.soon(); };  // which logs it
    add_upgrade_commands(commands, upgrading, upgrade, trial);
    add_doctor_commands(commands, {services, proofs, slots, inquiry, rooms, status});
    add_event_commands(commands, services);
    add_diff_commands(commands, services);
    add_parameter_commands(commands, services);
    add_sync_commands(commands, services);
    concern_sources.emplace_back(
        [this](duration limit) { return difference_concerns(services, limit); });
    add_secret_commands(commands, {services.cluster, services.peers, services.events, services.host,
                                   proofs, secret_changes, [this] { login.soon(); }});
    clients.add_commands(commands);
    slots.add_commands(commands);
    concern_sources.emplace_back(
        [this](duration limit) { return slots.publisher().concerns(limit); });
    own_poolers.add_commands(commands);
    statuses.add_commands(commands);
    status.add_commands(commands);
    if (server) {
        maintenance_context context{services.cluster, services.peers, *services.server,
                                    services.host, services.events};
        context.publish_stopping = [this](bool stopping) { statuses.announce_shutdown(stopping); };
        context.confirm_pause = [this] { return may_start_own(services); };
        context.find_unfit_standbys = [this] { return find_unfit_standbys(services); };
        maintenance.emplace(std::move(context), poolers, commands);
        slots.promotion().announce_restart = [this] {
            maintenance->stops.announce(stop_cause::restart);
            return maintenance->stops.wait_until_dispensable();
        };
        slots.promotion().cancel_restart = [this] { maintenance->stops.cancel_announcement(); };
    }
    add_cluster_commands();
}

void node_parts::add_cluster_commands() {
    server_host* const tasks = server ? &*server : nullptr;
    const auto pause = [this](pause_note why) { return pause_for_work(services, std::move(why)); };
    const auto acknowledge = [this]() -> task<void> {
        co_await acknowledge_everywhere(services.cluster, services.peers);
    };
    add_settings_command(commands, services);
    add_attribute_commands(commands, services);
    add_create_command(commands, creation);
    add_member_commands(commands, services);
    add_leave_command(commands, {services, proofs, slots, peers, joining, pause});
    add_dissolve_commands(commands, {services, proofs, slots, peers, joining, operations});
    add_import_command(commands, {services, slots});
    add_join_commands(commands,
                      {services, proofs, secret_changes, peers, joining, rejoining.copies});
    add_admission_commands(commands, {services, proofs, slots});
    add_pause_commands(commands, services, operations);
    add_abort_commands(commands, {services.cluster, services.peers, services.events, operations,
                                  asked, [this] { return trial.cancel_measurement(); },
                                  [this] { return status.summary(); }});
    add_restore_commands(commands, restores, creation);
    add_rejoin_commands(commands, rejoining);
    lost::add_lost_commands(commands, services);
    add_switchover_commands(commands, switching);
    add_restart_command(commands, switching);
    add_promotion_commands(commands, {services, tasks, acknowledge});
    const auto findings = [this] {
        auto shown = status.show();
        return shown ? std::move(shown->warnings) : std::vector<diagnostic>();
    };
    add_explain_commands(commands,
                         {services, peers, rooms, failovers,
                          [this] { return inquiry.check_configuration(); }, operations, findings});
    failovers.add_commands(commands);
    add_whatif_command(commands, {services.cluster, services.peers, concern_sources});
    add_control_commands(
        commands, {services, poolers, upgrade, maintenance ? &maintenance->paused_primary : nullptr,
                   maintenance ? &maintenance->stops : nullptr});
}

node_parts::~node_parts() = default;

void node_parts::start_loops() {
    const auto run = [this](task<void> work) { services.host.spawn(std::move(work)); };
    run(statuses.run([this] {
        if (server) peers.check_refusals();
    }));
    run(files.run());
    run(listening.run());
    run(login.run());
    http.use(config.http);
    if (!server) return;
    run(metadata.run());
    run(lost::expire_periodically(services));
    run(failovers.run());
    run(slots.run());
    run(watch_patroni_slots({services, slots}));
    run(upstream.run());
    run(hasten_reconnects(services));
    run(watch_planned_switchovers(services));
    run(trials.run());
    run(own_fitness.run());
    run(clients.run());
    run(watch_limit_overrides(services.host, *services.server, health));
    run(own_poolers.run());
    run(poolers.release_at_start());
    maintenance->start();
    run(inquiry.run());
    run(upgrade.recover());
    run(after_upgrade.run());
    run(resume_restore_at_start(restores));
    run(resume_rolling_restart(switching));
    run(late_pauses.run());
    run(other_server.run());
    run(trial.sweep());
}

// The loops that sleep end with the event loop, or see host_service::stopped() when they wake up.
void node_parts::stop_loops() {
    http.stop();
    listening.stop();
    changes.notify();
}

// What cannot be read may need it.
task<bool> node_parts::needs_pause(nonce work) {
    if (operations.needs_pause(work)) co_return true;
    co_return co_await restore_needs_pause(restores.stager, work);
}

std::vector<diagnostic> node_parts::host_troubles() const {
    std::vector<diagnostic> all = files.troubles();
    if (const member* own = services.cluster.find(id()))
        for (diagnostic& t : find_disagreements(files.stated(), *own)) all.push_back(std::move(t));
    for (diagnostic& t : peers.troubles()) all.push_back(std::move(t));
    if (!listening.trouble().text.empty()) all.push_back(listening.trouble());
    if (!login.trouble().text.empty()) all.push_back(login.trouble());
    if (server && !server->login().text.empty())
        all.push_back({fmt::format("repld cannot log in to PostgreSQL: {}", server->login().text),
                       server->login().hint,
                       {},
                       server->login().cause == error_kind::other ? error_kind::login_rejected
                                                                  : server->login().cause});
    if (!login.entry_trouble().empty())
        all.push_back({login.entry_trouble(), "Check repld.yaml on that node."});
    if (!core.core().view().state_written)
        all.push_back(
            {fmt::format("cannot write the state directory \"{}\"", config.paths.state.string()),
             "This node does not vote until the directory is writable.",
             cause_id::state_directory});
    if (core.state_disk_is_full())
        all.push_back({fmt::format("No space left on the file system of the state directory "
                                   "\"{}\"; repld is using its reserved space",
                                   config.paths.state.string()),
                       "Free up disk space."});
    return all;
}

}  // namespace repld
