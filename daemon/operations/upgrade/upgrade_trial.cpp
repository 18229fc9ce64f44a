#include "operations/upgrade/upgrade_trial.hpp"

#include <spdlog/fmt/fmt.h>

#include <utility>

#include "operations/refusal.hpp"
#include "operations/upgrade/new_home.hpp"
#include "operations/upgrade/upgrade_context.hpp"
#include "operations/upgrade/upgrade_facts.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/programs.hpp"
#include "server/inspect/json_access.hpp"

namespace repld {

namespace {

// The schema of a very large cluster is rehearsed only in part.
constexpr duration rehearsal_limit = std::chrono::minutes(30);
constexpr duration trial_limit = std::chrono::hours(23);
constexpr duration measure_limit = std::chrono::hours(24);
constexpr duration measure_report_interval = std::chrono::seconds(5);
constexpr duration trial_setup_limit = std::chrono::seconds(10);
constexpr duration cancel_limit = std::chrono::seconds(20);
constexpr duration cancel_interval = std::chrono::milliseconds(200);
constexpr duration remote_cancel_limit = std::chrono::seconds(30);
constexpr const char* already_busy = "a trial upgrade is already running on this node";

class trial_scope {
public:
    explicit trial_scope(bool& flag) : flag_(flag) { flag_ = true; }
    ~trial_scope() { flag_ = false; }
    trial_scope(const trial_scope&) = delete;
    trial_scope& operator=(const trial_scope&) = delete;

private:
    bool& flag_;
};

std::string failure_text(const std::optional<error>& why) {
    return why ? one_line(*why) : std::string();
}

// Shared with the call, which may outlive the coroutine that waits for it.
struct remote_trial {
    std::string step = "running a trial upgrade on a copy";
    std::optional<api::reply<api::upgrade_trial>> reply{};
};

task<void> call_for_trial(node_services node, node_id standby, api::upgrade_trial_request request,
                          std::shared_ptr<remote_trial> trial) {
    net::progress_sink on_progress = [trial](const json& report) {
        if (std::string step = text_in(report, "text"); !step.empty())
            trial->step = std::move(step);
    };
    auto reply = co_await node.peers.call(standby, request, measure_limit, std::move(on_progress));
    trial->reply.emplace(std::move(reply));
    node.cluster.changes.notify();
}

upgrade_trials::measurement not_measured(std::string_view why) {
    return {{cause_id::measure, api::finding::verdict::warning,
             fmt::format("could not measure the downtime: {}", why)}};
}

upgrade_trials::measurement measured_on(const std::string& name,
                                        const api::reply<api::upgrade_trial>& reply) {
    if (!reply.answered) return not_measured(to_string(reply.error()));
    if (!reply) return not_measured(one_line(reply.error()));
    api::upgrade_trial figures = *reply;
    if (!figures.failure.empty())
        return {{cause_id::measure, api::finding::verdict::refused,
                 fmt::format(R"(the upgrade fails on a copy of "{}": {})", name, figures.failure),
                 figures.hint}};
    figures.node = name;
    return {{cause_id::measure, api::finding::verdict::good,
             fmt::format("writes would stop for about {} ms, measured on a copy of \"{}\": stop {} "
                         "ms, pg_upgrade {} ms, start {} ms",
                         figures.interrupted.value_or(std::chrono::milliseconds()).count(), name,
                         figures.stop.count(), figures.upgrade.count(), figures.start.count())},
            figures};
}

}  // namespace

async::disk_worker& upgrade_trials::worker() {
    if (!worker_) worker_ = std::make_unique<async::disk_worker>(duration::zero());
    return *worker_;
}

postgres::disk_runner upgrade_trials::disk() {
    return [this](std::function<result<void>()> job, duration limit) {
        return worker().run(std::move(job), limit);
    };
}

task<result<postgres::trial_place>> upgrade_trials::place() {
    return worker().run<postgres::trial_place>(
        [data = node_.host.config.postgres->data_directory, sockets = node_.host.config.paths.run] {
            return postgres::trial_place_of(data, sockets);
        },
        trial_setup_limit);
}

task<result<postgres::trial_request>> upgrade_trials::prepare(api::upgrade_target target) {
    postgres::trial_request r;
    auto found = co_await place();
    if (!found) co_return found.error();
    r.place = std::move(*found);
    r.data_directory = node_.host.config.postgres->data_directory;
    r.old_programs = node_.server->instance().settings().bin_directory;
    r.to = target.version;
    auto places = postgres::program_places(target.programs, r.old_programs, r.to);
    auto programs = co_await postgres::find_programs(std::move(places), r.to, trial_setup_limit);
    if (!programs) co_return programs.error();
    r.new_programs = std::move(*programs);
    r.session = node_.host.conninfo.own_session();
    r.source = node_.host.conninfo.upstream(node_.cluster.id());
    r.disk = disk();
    r.limit = trial_limit;
    r.from = node_.server->last().server_version / 10000;
    r.logs = upgrade_logs(node_.host, "measure");
    co_return r;
}

task<result<api::upgrade_host_facts>> upgrade_trials::rehearse(api::upgrade_target target) {
    const auto admitted = co_await admit_named_programs(node_, target);
    if (!admitted) co_return admitted.error();
    if (busy_) co_return error{errc::refused, already_busy};
    const trial_scope busy(busy_);
    // The finding shows only the message of an error.
    const auto flattened = [](const error& why) { return error{why.code, one_line(why)}; };
    auto trial = co_await prepare(target);
    if (!trial) co_return flattened(trial.error());
    const auto home = co_await find_home(node_.host, target.version);
    if (!home) co_return flattened(home.error());
    trial->limit = rehearsal_limit;
    postgres::rehearsal_request request{std::move(*trial),  home->before,
                                        home->now,          home->from,
                                        home->is_another(), node_.cluster.leads()};
    const auto outcome = co_await postgres::rehearse_upgrade(std::move(request));
    if (!outcome) co_return flattened(outcome.error());
    co_return api::upgrade_host_facts{.rehearsed = true,
                                      .left_behind = outcome->left_behind,
                                      .start_failure = failure_text(outcome->start_failure),
                                      .schema_failure = failure_text(outcome->schema_failure),
                                      .schema_untested = failure_text(outcome->schema_untested)};
}

task<result<api::upgrade_trial>> upgrade_trials::run(api::upgrade_trial_request request,
                                                     request_context context) {
    if (request.cancel) {
        co_await cancel();
        co_return api::upgrade_trial();
    }
    if (context.from != node_.cluster.leader())
        co_return error{errc::refused, "only the primary can start a trial upgrade on this node"};
    const auto admitted = co_await admit_named_programs(node_, request.target);
    if (!admitted) co_return admitted.error();
    if (node_.server == nullptr || node_.server->last().core.state != server_state::standby)
        co_return error{errc::refused, "this node has no running standby to copy"};
    if (busy_) co_return error{errc::refused, already_busy};
    const trial_scope busy(busy_);
    cancelled_ = false;
    auto trial = co_await prepare(request.target);
    if (!trial) co_return trial.error();
    trial->on_step = [context](const std::string& step) { context.report("measure", step); };
    node_.events.log.info(
        fmt::format(R"(running a trial upgrade to PostgreSQL {} on a copy in "{}")", trial->to,
                    trial->place.root.string()));
    const auto tried = co_await postgres::try_upgrade(std::move(*trial));
    if (cancelled_) co_return error{errc::refused, "cancelled by an operator"};
    if (!tried) co_return tried.error();
    if (tried->failed) co_return api::upgrade_trial{to_string(*tried->failed), tried->failed->hint};
    const auto ms = [](duration d) {
        return std::chrono::duration_cast<std::chrono::milliseconds>(d);
    };
    co_return api::upgrade_trial{.interrupted = ms(tried->interruption()),
                                 .stop = ms(tried->stop),
                                 .upgrade = ms(tried->upgrade),
                                 .start = ms(tried->start)};
}

// It gives up when one of its programs fails. It may be between two of them, so this repeats.
task<void> upgrade_trials::cancel() {
    if (!busy_) co_return;
    cancelled_ = true;
    const auto found = co_await place();
    if (!found) co_return;
    const boot_time deadline = platform::boot_now() + cancel_limit;
    while (busy_ && platform::boot_now() < deadline) {
        static_cast<void>(co_await node_.host.disk.run(
            async::job(postgres::end_trial_programs, *found), trial_setup_limit));
        co_await node_.cluster.changes.next(platform::boot_now() + cancel_interval);
    }
}

task<void> upgrade_trials::sweep() {
    const trial_scope busy(busy_);
    const auto found = co_await place();
    result<void> swept;
    if (!found) swept = found.error();
    if (found) swept = co_await postgres::end_trial(*found, disk());
    if (!swept)
        node_.events.log.warning(fmt::format(
            "could not remove the copy used for a trial upgrade: {}", to_string(swept.error())));
}

task<upgrade_trials::measurement> upgrade_trials::measure(node_id standby,
                                                          api::upgrade_target target,
                                                          request_context context) {
    const member* host = node_.cluster.find(standby);
    if (host == nullptr) co_return not_measured("no standby has enough disk space for a copy");
    if (measuring_on_ != 0) co_return not_measured("another measurement is in progress");
    const std::string name = host->name;
    const auto trial = std::make_shared<remote_trial>();
    measuring_on_ = standby;
    node_.host.spawn(call_for_trial(node_, standby, {std::move(target)}, trial));
    const auto finished = [&trial] { return trial->reply.has_value(); };
    while (!finished()) {
        context.report("measure", fmt::format(R"(on "{}": {})", name, trial->step));
        co_await node_.cluster.changes.until(finished,
                                             platform::boot_now() + measure_report_interval);
    }
    measuring_on_ = 0;
    co_return measured_on(name, *trial->reply);
}

task<bool> upgrade_trials::cancel_measurement() {
    if (measuring_on_ == 0) co_return false;
    const api::upgrade_trial_request request{.cancel = true};
    const auto reply = co_await node_.peers.call(measuring_on_, request, remote_cancel_limit);
    co_return reply.answered;
}

}  // namespace repld
