#include "server/archive_gate.hpp"

#include <unistd.h>

#include <algorithm>
#include <tuple>

#include "async/delay.hpp"
#include "platform/boottime.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/postmaster.hpp"
#include "postgres/server/server_files.hpp"
#include "process/proc_table.hpp"

namespace repld {
namespace {

// A failover may be waiting, and the file is not synced.
constexpr duration publish_before_task_limit = std::chrono::milliseconds(200);
// Time for a daemon that has just started to learn of a failover that it has missed.
constexpr duration hold_after_start = std::chrono::seconds(3);
constexpr duration gate_retry_interval = std::chrono::seconds(2);

const activity gate_state_written{cause_id::archive, "write the state of the archive gate"};
const activity gate_installed{cause_id::archive, "put the archive gate into restore_command"};

std::string why_unprotected(postgres::gate_obstacle obstacle, const std::string& program) {
    switch (obstacle) {
        case postgres::gate_obstacle::needs_restart:
            return "PostgreSQL 13 needs a restart to use the archive gate";
        case postgres::gate_obstacle::command_line:
            return "restore_command is set on the server's command line";
        case postgres::gate_obstacle::no_program: return '"' + program + "\" is not installed";
        case postgres::gate_obstacle::none: break;
    }
    return "";
}

// A reload does not affect the command that is running.
bool runs_command_directly(pid_t postmaster) {
    const auto startup = postgres::find_child(postmaster, postgres::server_role::startup);
    if (!startup) return false;
    const auto children = process::children_of(startup->pid);
    return children && std::ranges::any_of(*children, [](const process::process_info& child) {
               const auto words = process::command_line(child.pid);
               return words.size() > 1 && child.comm != "repld-gate" &&
                      !postgres::is_gated(words.back());
           });
}

}  // namespace

bool archive_gate::needs_restart() const {
    if (obstacle_ == postgres::gate_obstacle::needs_restart && !last_.is_gated()) return true;
    return last_.unprotected.empty() && runs_command_directly(last_.postmaster);
}

void archive_gate::start() {
    started_ = process::start_ticks(::getpid()).value_or(0);
    led_at_ = gated_at_ = platform::boot_now();
    held_until_ = led_at_ + hold_after_start;
    promised_ = context_.cluster.durable().promise.to;
}

void archive_gate::add_jobs(scheduler& jobs) {
    jobs.add({.name = "archive gate state",
              .runs_in = situation::any,
              .interval = every(std::chrono::seconds(1)),
              .follows_changes = true,
              .never_late = true,
              .run = [this] { return publish(postgres::file_limit); }});
    jobs.add({.name = "archive gate setting",
              .runs_in = all_but(situation::join | situation::upgrade | situation::server_busy),
              .trigger = [this] { return needs_setting(); },
              .runs_at_start = false,
              .run = [this] { return keep_setting(); }});
}

// An election that fails must not keep the archive from a standby that needs it.
void archive_gate::hold() {
    if (const cluster_state* const state = context_.cluster.state())
        held_until_ = platform::boot_now() + 2 * state->settings.lease_duration;
}

std::optional<postgres::gate_state> archive_gate::wanted_state() {
    const cluster_service& cluster = context_.cluster;
    if (!cluster.is_member() && !context_.host.joining()) return std::nullopt;
    if (!last_.config_file.empty()) config_file_ = last_.config_file;
    const auto promotion = promotion_.lock();
    if (promotion && cluster.state() != nullptr && last_.replay > replayed_) {
        replayed_ = last_.replay;
        postgres::extend_wait(*promotion, platform::boot_now(),
                              cluster.state()->settings.primary_wait);
    }
    postgres::gate_state wanted = promotion ? *promotion : postgres::gate_state();
    wanted.data_directory = server_.settings().data_directory;
    // An operation may move the configuration, and the gate can find that of the last start.
    if (context_.operation_owns_server()) config_file_.clear();
    wanted.config_file = config_file_;
    wanted.daemon = ::getpid();
    wanted.daemon_start = started_;
    const cluster_state* const state = cluster.state();
    if (state == nullptr) return wanted;

    const durable_state& durable = cluster.durable();
    if (std::exchange(promised_, durable.promise.to) != promised_ &&
        promised_ > durable.accepted->under)
        hold();
    if (!promotion) wanted.limit_until = held_until_;
    if (cluster.leader() != 0) led_at_ = platform::boot_now();
    wanted.is_current = !state->paused && cluster.is_member() &&
                        platform::boot_now() <= led_at_ + state->settings.primary_wait;
    wanted.tainted = state->tainted;
    std::vector<timeline_entry> branch = living_branch(*state);
    if (branch.empty()) return wanted;
    wanted.timeline = branch.front().timeline;
    // The listed fork is where the election found this server's WAL to end.
    if (promotion) {
        wanted.timeline = branch.front().parent;
        branch.erase(branch.begin());
    }
    for (auto entry = branch.rbegin(); entry != branch.rend(); ++entry)
        if (entry->parent != 0) wanted.forks.push_back({entry->parent, entry->fork});
    return wanted;
}

task<void> archive_gate::publish(duration limit) {
    const std::optional<postgres::gate_state> wanted = wanted_state();
    if (published_ && *published_ == wanted) co_return;
    published_.reset();
    const auto written = co_await disk_.run(
        async::job(postgres::write_gate_state, context_.host.config.paths.state, wanted), limit);
    context_.events.health.report(gate_state_written, written);
    if (written) published_.emplace(wanted);
}

task<void> archive_gate::prepare(const server_task& what) {
    // In asynchronous mode, archived WAL makes a better candidate until this node has voted.
    const cluster_state* const state = context_.cluster.state();
    const bool freezes = std::holds_alternative<freeze_server>(what);
    if ((freezes && state != nullptr && state->sync) || std::holds_alternative<salvage_wal>(what))
        hold();
    // The leader's fork is known by now.
    if (std::holds_alternative<follow_upstream>(what) ||
        std::holds_alternative<rejoin_server>(what))
        held_until_ = {};
    co_await publish(publish_before_task_limit);
}

postgres::promotion_facts archive_gate::promotion_facts(const promote_server& wanted) const {
    const timeline_id timeline =
        last_.core.position ? last_.core.position->timeline : last_.timeline;
    postgres::promotion_facts facts{.end = {timeline, last_.wal_end},
                                    .replayed = last_.replay,
                                    .segment_size = last_.wal_segment_size,
                                    .reported = wanted.archived};
    const auto& won = context_.cluster.core().last_election();
    if (!won) return facts;
    facts.has_all_wal =
        won->last_wal ? *won->last_wal <= facts.end : !is_failover(*won, context_.cluster.id());
    // More of the archive cannot settle whether it has supplied another server's WAL.
    election_record trusted = *won;
    trusted.may_have_restored = false;
    facts.has_all_commits = estimate_loss(trusted, false).is == failover_loss::none;
    facts.relies_on_archive = won->may_have_restored || won->requested || won->accepted_loss;
    return facts;
}

task<std::shared_ptr<void>> archive_gate::begin_promotion(postgres::promotion_facts facts) {
    const auto promotion = std::make_shared<postgres::gate_state>(postgres::during_promotion(
        facts, platform::boot_now(), context_.cluster.state()->settings.primary_wait));
    promotion_ = promotion;
    replayed_ = facts.replayed;
    held_until_ = {};
    // Under the hold, recovery would end without the archive's WAL.
    const bool needs_archive = promotion->limit > facts.end.end;
    const duration limit = needs_archive ? postgres::file_limit : publish_before_task_limit;
    co_await publish(limit);
    co_return promotion;
}

archive_gate::setting_basis archive_gate::current_basis() const {
    return {last_.postmaster, last_.loaded_at, last_.in_recovery, context_.cluster.is_member()};
}

bool archive_gate::needs_setting() const {
    if (last_.postmaster == 0 || last_.loaded_at.empty() || last_.core.restores ||
        !last_.has_restore_command())
        return false;
    const setting_basis now = current_basis();
    return now != kept_ && (now.wanted || last_.is_gated());
}

task<void> archive_gate::keep_setting() {
    if (!needs_setting()) co_return;
    const setting_basis now = current_basis();
    const auto found = co_await server_.keep_gate(now.wanted, last_);
    obstacle_ = found.value_or(obstacle_);
    if (found && *found != postgres::gate_obstacle::no_program)
        kept_ = now;
    else
        co_await async::delay(gate_retry_interval);
    // The end of a server is reported elsewhere.
    if (last_.postmaster == now.postmaster && !last_.loaded_at.empty())
        context_.events.health.report(gate_installed, found);
}

void archive_gate::describe(postgres::observation& seen) {
    const bool lacks_gate = seen.has_restore_command() && !seen.is_gated() && seen.in_recovery;
    if (!lacks_gate) gated_at_ = platform::boot_now();
    const bool restarted = obstacle_ == postgres::gate_obstacle::needs_restart && seen.is_gated();
    if (!seen.has_restore_command() || restarted) return;
    seen.unprotected = why_unprotected(obstacle_, server_.settings().gate_program.string());
    if (seen.unprotected.empty() && platform::boot_now() > gated_at_ + health_monitor::grace)
        seen.unprotected = "PostgreSQL has not loaded the restore_command with the archive gate";
    const cluster_state* const state = context_.cluster.state();
    if (obstacle_ == postgres::gate_obstacle::needs_restart && seen.core.streaming &&
        state != nullptr && state->tainted >= seen.timeline && state->tainted != 0)
        seen.core.start_again = "it must stop reading the archive, which has another server's WAL";
}

}  // namespace repld
