#include "features/lost_rows/tails.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>

#include "core/restored.hpp"
#include "features/lost_rows/report_store.hpp"
#include "node/damage_record.hpp"
#include "policy/losses.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::lost {
namespace {

constexpr duration tail_save_limit = std::chrono::seconds(5);

api::damage_entry tail_entry(const node_services& node, wal_position fork, api::tail_facts facts) {
    facts.node = node.cluster.id();
    facts.name = node.host.config.node.name;
    facts.synchronous =
        facts.synchronous && was_left_synchronously(*node.cluster.state(), fork.timeline);
    std::string subject = fmt::format("{}/{}-{:X}", facts.node, fork.timeline, fork.end.value);
    return {.kind = api::damage_kind::tail,
            .subject = std::move(subject),
            .timeline = fork.timeline,
            .tail = std::move(facts)};
}

// An operator has chosen to discard it.
bool is_cut_off_by_restore(const node_services& node, wal_position fork) {
    return left_by_restore(*node.cluster.state(), {fork.timeline, lsn{fork.end.value + 1}});
}

void announce_loss(const node_services& node, const api::damage_entry& tail) {
    const damage_list& record = node.events.damage.entries();
    for (const api::damage_entry& each : record) {
        if (!is_tail_of(tail, each) || each.failover->failed != tail.tail->node) continue;
        const failover_loss loss = loss_of(record, each);
        node.events.record(
            {loss == failover_loss::known ? severity::error : severity::notice,
             "failover_loss",
             fmt::format("the failover to timeline {} {}", each.failover->successor,
                         loss == failover_loss::none ? "has lost no acknowledged commit"
                         : loss == failover_loss::known
                             ? R"(has lost commits; run "replctl cluster lost")"
                             : "cannot be proved to have lost no acknowledged commit"),
             {{"timeline", fmt::to_string(each.failover->successor)},
              {"loss", api::encode(loss).get<std::string>()},
              {"transactions", fmt::to_string(tail.tail->transactions)}}});
    }
}

// Blocks on the disk.
result<std::pair<api::lost_report, std::chrono::seconds>> read_dated_report(
    const std::filesystem::path& directory, const std::string& id) {
    auto report = read_report(directory, id);
    if (!report) return report.error();
    struct stat file {};
    ::stat((directory / (id + ".json")).c_str(), &file);
    return std::pair(std::move(*report), std::chrono::seconds(file.st_mtime));
}

}  // namespace

task<void> record_tail(node_services node, wal_position fork, api::tail_facts facts) {
    if (node.cluster.state() == nullptr || is_cut_off_by_restore(node, fork)) co_return;
    facts.time = std::chrono::floor<std::chrono::seconds>(platform::realtime_since_epoch());
    const api::damage_entry entry = tail_entry(node, fork, std::move(facts));
    damage_record& record = node.events.damage;
    if (const api::damage_entry* const old = record.find(entry.kind, entry.subject);
        old != nullptr && old->tail && old->tail->transactions >= entry.tail->transactions &&
        (old->tail->counted || !entry.tail->counted))
        co_return;
    record.raise(entry);
    announce_loss(node, entry);
    static_cast<void>(co_await await_saved(node, tail_save_limit));
}

std::optional<api::damage_entry> unsettled_failover(const node_services& node) {
    const damage_list& record = node.events.damage.entries();
    for (const api::damage_entry& each : record)
        if (each.failover && each.failover->failed == node.cluster.id() &&
            !is_settled(record, each))
            return each;
    return std::nullopt;
}

task<void> record_old_reports(node_services node, std::vector<std::string> ids) {
    damage_record& record = node.events.damage;
    const auto directory = report_directory(node.host.config.paths.state);
    for (const std::string& id : ids) {
        const auto is_own = [&](const api::damage_entry& each) {
            return each.tail && each.tail->node == node.cluster.id() && each.tail->incident == id;
        };
        if (std::ranges::any_of(record.entries(), is_own)) continue;
        const auto found = co_await node.host.disk.run(async::job(read_dated_report, directory, id),
                                                       postgres::file_limit);
        // A rejoin records its own report.
        if (!found || node.cluster.state() == nullptr || node.server->busy() ||
            std::ranges::any_of(record.entries(), is_own))
            continue;
        const api::lost_report& report = found->first;
        const wal_position fork{report.timeline, report.fork};
        if (report.transactions == 0 || is_cut_off_by_restore(node, fork)) continue;
        record.raise(tail_entry(node, fork,
                                {.incident = id,
                                 .transactions = report.transactions,
                                 .counted = report.status >= api::report_status::partial,
                                 .synchronous = true,
                                 .time = found->second}));
    }
}

void empty_tail_watch::add_jobs(scheduler& jobs) {
    jobs.add({.name = "empty tail",
              .runs_in = situation::any,
              .trigger = [this] { return find_empty_tail().has_value(); },
              .runs_at_start = false,
              .run = [this] { return record(); }});
}

std::optional<wal_position> empty_tail_watch::find_empty_tail() {
    const cluster_state* const state = node_.cluster.state();
    const server_observation& seen = node_.server->last().core;
    if (state == nullptr || seen.state == server_state::primary) {
        end_ = {};
        return std::nullopt;
    }
    const auto is_own = [&](timeline_id timeline) {
        return std::ranges::any_of(state->timelines, [&](const timeline_entry& each) {
            return each.timeline == timeline && each.by.node == node_.cluster.id();
        });
    };
    // An elected node whose promotion has not happened is still on the parent timeline.
    const auto failover = unsettled_failover(node_);
    if (const auto end = seen.position ? seen.position : seen.left;
        end && (is_own(end->timeline) || (failover && failover->timeline == end->timeline)))
        end_ = *end;
    if (!failover || end_.timeline != failover->timeline) return std::nullopt;
    const auto child = std::ranges::find(state->timelines, failover->failover->successor,
                                         &timeline_entry::timeline);
    // Data that ends much earlier is an older copy. A standby counts the rest of a switched
    // segment.
    const std::uint64_t size = node_.server->last().wal_segment_size;
    if (child == state->timelines.end() || end_.end > child->fork ||
        locate(*state, end_).is != lineage::relation::on_branch)
        return std::nullopt;
    const std::uint64_t slack =
        size != 0 && child->fork.value % size == 0 ? size : sizeof(postgres::wal_page);
    if (child->fork.value - end_.end.value > slack) return std::nullopt;
    const wal_position fork{end_.timeline, child->fork};
    if (is_cut_off_by_restore(node_, fork)) return std::nullopt;
    return fork;
}

task<void> empty_tail_watch::record() {
    const auto fork = find_empty_tail();
    if (!fork) co_return;
    end_ = {};
    const api::tail_facts empty{.counted = true};
    co_await record_tail(node_, *fork, empty);
}

}  // namespace repld::lost
