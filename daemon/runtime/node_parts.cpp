#include "node_parts.hpp"

#include <spdlog/fmt/fmt.h>

#include "features/lost_rows/lost_commands.hpp"
#include "features/metadata/event_commands.hpp"
#include "features/parameters/auth_journal.hpp"
#include "features/parameters/diff.hpp"
#include "features/parameters/parameter_command.hpp"
#include "features/parameters/sync.hpp"
#include "features/probes/limit_overrides.hpp"
#include "features/probes/reconnect.hpp"
#include "features/remote/remote_commands.hpp"
#include "halt_point.hpp"
#include "operations/abort.hpp"
#include "operations/control/control.hpp"
#include "operations/dissolve.hpp"
#include "operations/join/admission.hpp"
#include "operations/join/join.hpp"
#include "operations/membership/after_patroni.hpp"
#include "operations/membership/attributes.hpp"
#include "operations/membership/entry.hpp"
#include "operations/membership/leave.hpp"
#include "operations/membership/members.hpp"
#include "operations/membership/settings.hpp"
#include "operations/pause.hpp"
#include "operations/promotion.hpp"
#include "operations/restart/restart_command.hpp"
#include "operations/restart/rolling_restart.hpp"
#include "operations/restore/commands.hpp"
#include "operations/switchover/planned.hpp"
#include "operations/upgrade/upgrade_command.hpp"
#include "report/doctor/doctor.hpp"
#include "report/explain/explain.hpp"
#include "report/status/http.hpp"
#include "report/whatif/whatif.hpp"
#include "runtime/memory.hpp"

namespace repld {

namespace {

// The advice depends on a fault of the server or its host, so that stays the cause. Sessions that
// are open keep working, so a failed login explains other failures only if there is none.
error_kind login_cause(error_kind kind, bool has_no_session) {
    if (kind == error_kind::data_damaged || kind == error_kind::disk_full ||
        kind == error_kind::out_of_resources)
        return kind;
    return has_no_session ? error_kind::login_rejected : error_kind::other;
}

}  // namespace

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
              return answer_http(
                  {services.cluster, services.peers, services.events, services.host,
                   server ? &*server : nullptr, board, status, inquiry, proofs, joining,
                   slots.publisher(), statuses, [this] { return failovers.last(); }},
                  request);
          },
          log, health),
      statuses(services, {board, proofs, joining, server ? &*server : nullptr,
                          archiving ? &*archiving : nullptr, guard != nullptr,
                          [this] { return asked.waiting(); },
                          [this](node_status& s) {
                              own_fitness.describe(s);
                              s.cannot_follow = trials.refusing();
                              s.weak_commits = subscriptions.weak_commits();
                              if (maintenance) s.unlogged_rows = maintenance->unlogged.databases();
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
    changes.listener = [this] { jobs.changed(); };
    health.add_source([this] { return host_troubles(); });
    login.on_change = [this] { files.soon(); };  // which logs it
    add_upgrade_commands(commands, upgrading, upgrade, trial);
    add_doctor_commands(commands, {services, proofs, slots, inquiry, rooms, status});
    add_event_commands(commands, services);
    add_diff_commands(commands, services);
    add_parameter_commands(commands, services);
    add_sync_commands(commands, services);
    add_remote_commands(commands, services, requests);
    concern_sources.emplace_back(
        [this](duration limit) { return difference_concerns(services, limit); });
    access.add_commands(commands);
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
    add_jobs();
}

void node_parts::add_cluster_commands() {
    server_host* const tasks = server ? &*server : nullptr;
    const auto pause = [this](pause_note why) { return pause_for_work(services, std::move(why)); };
    const auto acknowledge = [this]() -> task<void> {
        co_await acknowledge_everywhere(services.cluster, services.peers);
    };
    add_settings_command(commands, services);
    add_attribute_commands(commands, services, reservation);
    reservation.add_commands(commands);
    add_create_command(commands, creation);
    add_member_commands(commands, services);
    add_leave_command(commands, {services, proofs, slots, peers, joining, pause, access});
    add_dissolve_commands(commands, {services, proofs, slots, peers, joining, operations});
    add_import_command(commands, {services, slots});
    add_join_commands(commands,
                      {services, proofs, secret_changes, peers, joining, rejoining.copies});
    add_admission_commands(commands, {services, proofs, slots, access});
    add_pause_commands(commands, services, operations);
    add_abort_commands(commands, {services.cluster, services.peers, services.events, operations,
                                  asked, [this] { return trial.cancel_measurement(); },
                                  [this] { return status.summary(); }});
    add_restore_commands(commands, restores, creation);
    add_rejoin_commands(commands, rejoining);
    lost::add_lost_commands(commands, services);
    add_switchover_commands(commands, switching);
    add_restart_command(commands, switching);
    add_promotion_commands(commands, {services, tasks, acknowledge, access});
    const auto findings = [this] {
        auto shown = status.show();
        return shown ? std::move(shown->warnings) : std::vector<diagnostic>();
    };
    add_explain_commands(
        commands, {services, peers, rooms, failovers,
                   [this] { return inquiry.check_configuration(); }, operations, findings, proofs});
    failovers.add_commands(commands);
    damage.add_commands(commands);
    add_whatif_command(commands, {services.cluster, services.peers, concern_sources});
    add_control_commands(
        commands, {services, poolers, upgrade, maintenance ? &maintenance->paused_primary : nullptr,
                   maintenance ? &maintenance->stops : nullptr});
}

node_parts::~node_parts() = default;

void node_parts::add_jobs() {
    statuses.add_jobs(jobs);
    files.add_jobs(jobs);
    listening.add_jobs(jobs);
    login.add_jobs(jobs);
    http.add_jobs(jobs);
    damage.add_jobs(jobs);
    reservation.add_jobs(jobs);
    if (!server) return;
    server->add_jobs(jobs);
    archive->add_jobs(jobs);
    archiving->add_jobs(jobs);
    jobs.add({.name = "link refusals",
              .runs_in = situation::any,
              .interval = [this] { return services.cluster.interval(); },
              .run = at_once([this] { peers.check_refusals(); })});
    metadata.add_jobs(jobs);
    access.add_jobs(jobs);
    lost::add_expiry_job(jobs, services);
    add_memory_job(jobs, services);
    extractor->add_jobs(jobs);
    failovers.add_jobs(jobs);
    slots.add_jobs(jobs);
    add_patroni_slots_job(jobs, {services, slots});
    upstream.add_jobs(jobs);
    add_reconnect_job(jobs, services);
    add_planned_switchover_job(jobs, services);
    trials.add_jobs(jobs);
    own_fitness.add_jobs(jobs);
    add_auth_journal_job(jobs, services);
    clients.add_jobs(jobs);
    add_limit_overrides_job(jobs, *services.server, health);
    own_poolers.add_jobs(jobs);
    jobs.add_once("pooler release", [this] { return poolers.release_at_start(); });
    maintenance->add_jobs(jobs);
    inquiry.add_jobs(jobs);
    subscriptions.add_jobs(jobs);
    upgrade.add_jobs(jobs);
    after_upgrade.add_jobs(jobs);
    jobs.add_once("restore recovery", [this] { return resume_restore_at_start(restores); });
    jobs.add_once("restart recovery", [this] { return resume_rolling_restart(switching); });
    late_pauses.add_jobs(jobs);
    other_server.add_jobs(jobs);
    jobs.add_once("trial upgrade cleanup", [this] { return trial.sweep(); });
}

void node_parts::start_jobs() {
    http.use(config.http);
    if (tests_hang_jobs()) jobs.hang_all();
    jobs.start();
}

// A job that is running ends with the event loop, or when it sees host_service::stopped().
void node_parts::stop_jobs() {
    jobs.stop();
    http.stop();
    listening.stop();
    changes.notify();
}

// R60: a link outlasts the key that it was made with, so those of other hosts than members end
// here.
void node_parts::after_new_key() {
    files.soon();
    for (const net::link_status& link : mesh.links()) {
        const member* known = services.cluster.find(link.peer);
        if (link.up && (known == nullptr || known->identity != link.remote.identity))
            mesh.dismiss(link.peer);
    }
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
                       login_cause(server->login().cause, server->last().by_files)});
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
