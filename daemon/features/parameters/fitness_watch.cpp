#include "features/parameters/fitness_watch.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <functional>

#include "features/parameters/comparison.hpp"
#include "features/parameters/diff.hpp"
#include "features/parameters/fitness.hpp"
#include "features/parameters/host_settings.hpp"
#include "features/parameters/node_configuration.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"

namespace repld {

namespace {

constexpr duration stamp_interval = std::chrono::seconds(2);
// Observations of the server share this connection.
constexpr duration stamp_limit = std::chrono::seconds(1);
constexpr duration assessment_limit = std::chrono::seconds(5);
// For changes that no stamp shows, such as a new extension or package.
constexpr duration reference_interval = std::chrono::minutes(5);
constexpr duration unfit_interval = std::chrono::seconds(15);
constexpr std::size_t fitness_record_bytes_max = std::size_t{64} << 20U;

constexpr const char* stamp_question = R"(
SELECT pg_catalog.concat_ws(' ', pg_catalog.pg_postmaster_start_time(),
  pg_catalog.pg_conf_load_time(), modification, size)
FROM pg_catalog.pg_stat_file(pg_catalog.current_setting('hba_file'), true))";

}  // namespace

std::filesystem::path fitness_watch::file() const {
    return node_.host.config.paths.state / "fitness.json";
}

void fitness_watch::add_jobs(scheduler& jobs) {
    job_ = jobs.add({.name = "fitness",
                     .interval = every(stamp_interval),
                     .runs_at_start = false,
                     .prepare = [this] { return load(); },
                     .run = [this] { return round(); },
                     .otherwise = [this] { return follow_role(); }});
}

task<void> fitness_watch::load() {
    std::function<result<std::string>()> read = [path = file()] {
        return platform::read_file(path, fitness_record_bytes_max);
    };
    const auto text = co_await node_.host.disk.run(std::move(read), assessment_limit);
    if (!text) co_return;
    stored_ = *text;
    auto record = api::decode<fitness_record>(json::parse(stored_, nullptr, false));
    if (!record || record->version != fitness_record::current_version) {
        node_.events.log.warning(
            fmt::format("ignoring \"{}\": it is damaged or from a newer repld", file().string()));
        co_return;
    }
    record_ = std::move(*record);
    verdict_ = fitness::unfit;
}

task<void> fitness_watch::follow_role() {
    const cluster_service& cluster = node_.cluster;
    if (!cluster.is_member() || (cluster.leads() && verdict_ != fitness::unfit)) {
        record_.reset();
        why_unknown_.clear();
        co_await set_verdict(fitness::unknown);
    }
    node_.events.health.set("fitness", problems());  // they depend on the role and the priority
}

task<void> fitness_watch::round() {
    co_await follow_role();
    const cluster_service& cluster = node_.cluster;
    const node_status* const primary = node_.peers.status(cluster.leader());
    const postgres::observation& seen = node_.server->last();
    // Without a primary the last verdict stays in force.
    if (!job_.may_run() || primary == nullptr || !primary->writable ||
        !(cluster.leads() ? seen.core.state == server_state::primary : seen.core.streaming))
        co_return;
    const std::string primary_stamp = primary->configuration_stamp;
    // The configuration of an unfit primary is no standard for the others.
    const bool keeps_reference = cluster.leads() || (record_ && primary->is_unfit());

    result<std::string> stamp = error{errc::postgres, "repld cannot log in to its PostgreSQL"};
    if (!seen.by_files)
        stamp = co_await node_.server->instance().query_value(stamp_question, stamp_limit);
    if (!stamp) co_return co_await note_failure(stamp.error());
    const auto& accepted = node_.host.config.postgres->accept_differences;
    std::string state =
        fmt::format("{} {} {}", *stamp, fmt::join(accepted, ","), refuses_standbys(node_));
    for (const auto& [name, value] : host_settings_of(node_.host.config)) state += name + value;
    stamp_ = fmt::format("{:x}", std::hash<std::string>()(state));
    co_await pending_restart_.update(node_, stamp_);
    if (!job_.may_run()) co_return;

    const boot_time now = platform::boot_now();
    const bool refresh = !keeps_reference &&
                         (!record_ || primary_stamp != reference_stamp_ || now >= reference_due_);
    const bool is_due = record_ && (failed_ || stamp_ != assessed_stamp_ || now >= assessment_due_);
    if (!(refresh || is_due) || now < retry_at_) co_return;
    const auto assessed = co_await assess(refresh);
    if (!assessed) co_return co_await note_failure(assessed.error());
    failed_ = false;
    assessed_stamp_ = stamp_;
    assessment_due_ = now + (verdict_ == fitness::unfit ? unfit_interval : reference_interval);
    if (!refresh) co_return;
    reference_stamp_ = primary_stamp;
    reference_due_ = now + reference_interval;
}

// One failure is normal while a server stops.
task<void> fitness_watch::note_failure(error why) {
    if (!std::exchange(failed_, true)) co_return;
    retry_at_ = platform::boot_now() + unfit_interval;
    if (verdict_ == fitness::unfit || node_.cluster.leads()) co_return;
    why_unknown_ = why.message;
    co_await set_verdict(fitness::unknown);
}

task<result<void>> fitness_watch::fetch_reference(const api::node_configuration& own) {
    const member* const known = node_.cluster.find(node_.cluster.leader());
    if (known == nullptr) co_return error{errc::unreachable, "there is no primary"};
    const member primary = *known;
    api::configuration_request request;
    auto reply = co_await node_.peers.call(primary.id, request, 2 * assessment_limit);
    request.scan_databases = reply && lacks_software(*reply, own);
    if (request.scan_databases)
        reply = co_await node_.peers.call(primary.id, request, 2 * assessment_limit);
    if (!reply)
        co_return error{errc::unreachable,
                        fmt::format(R"(could not read the configuration of "{}": {})", primary.name,
                                    why_unavailable(reply, reply.error()))};
    if (!record_) record_.emplace();
    // A scan that did not finish is no evidence that the software has gone out of use.
    if (!reply->software_in_use && verdict_ == fitness::unfit)
        reply->software_in_use = record_->reference.software_in_use;
    record_->primary = primary.name;
    record_->reference = std::move(*reply);
    co_return result<void>();
}

task<result<void>> fitness_watch::assess(bool refresh) {
    auto own = co_await collect_configuration(node_, false, assessment_limit);
    if (!own) co_return own.error();
    result<void> fetched;
    if (refresh) fetched = co_await fetch_reference(*own);
    if (!fetched || !record_) co_return fetched;
    const bool complete =
        record_->reference.software_in_use || !lacks_software(record_->reference, *own);
    const comparison_options options{node_.host.conninfo.remote_role(), true};
    auto found = co_await node_.host.disk.run(
        async::job(compare_configurations, record_->reference, std::move(*own), options),
        assessment_limit);
    if (!found) co_return found.error();
    if (!record_) co_return result<void>();
    // What an operator changes on the primary is no defect.
    if (node_.cluster.leads())
        std::erase_if(*found, [this](const api::difference& d) {
            return std::ranges::count(record_->reasons, d.name, &api::difference::name) == 0;
        });
    const fitness verdict = fitness_of(*found, complete);
    std::erase_if(*found, [](const api::difference& d) {
        return !d.counts_as(api::difference::impact::blocking);
    });
    record_->reasons = std::move(*found);
    why_unknown_ = verdict == fitness::unknown && !node_.cluster.leads()
                       ? "could not find out which extensions and collations the primary uses"
                       : "";
    co_await set_verdict(verdict);
    co_return result<void>();
}

task<void> fitness_watch::set_verdict(fitness verdict) {
    if (std::exchange(verdict_, verdict) != verdict) node_.server->observe_soon();
    node_.events.health.set("fitness", problems());
    std::string text;
    if (verdict == fitness::unfit && record_)
        text = api::encode(*record_).dump(-1, ' ', false, json::error_handler_t::replace);
    if (text == stored_) co_return;
    std::function<result<void>()> store = [path = file(), text]() -> result<void> {
        if (!text.empty()) return platform::write_file_durably(path, text, S_IRUSR | S_IWUSR);
        std::error_code failed;
        std::filesystem::remove(path, failed);
        return failed ? result<void>(error{errc::io, failed.message()}) : result<void>();
    };
    const auto written = co_await node_.host.disk.run(std::move(store), assessment_limit);
    if (written) stored_ = std::move(text);
}

void fitness_watch::describe(node_status& status) const {
    status.configuration_stamp = stamp_;
    status.why_fitness_unknown = why_unknown_;
    status.pending_restart = pending_restart_.parameters(node_);
}

std::vector<diagnostic> fitness_watch::problems() const {
    const member* const self = node_.cluster.find(node_.cluster.id());
    if (verdict_ != fitness::unfit || !record_ || self == nullptr) return {};
    const bool leads = node_.cluster.leads();
    if (!leads && (!self->electable() || !node_.server->last().core.held_back.empty())) return {};
    std::vector<diagnostic> all;
    for (const difference_group& g : groups_of(record_->reasons)) {
        all.push_back(
            {leads ? fmt::format(R"(it was promoted although {}, and still differs from "{}")",
                                 g.clause(), record_->primary)
                   : fmt::format("if it were promoted, {}", g.clause()),
             fmt::format("{} If that is intended, add the name to postgres.accept_differences in "
                         "its repld.yaml, and reload repld there.",
                         g.needs_restart ? R"(See "replctl cluster diff".)" : g.hint),
             cause_id::fitness});
        if (g.needs_restart)
            all.back().action = api::propose("cluster restart --pending", "Otherwise");
    }
    return all;
}

}  // namespace repld
