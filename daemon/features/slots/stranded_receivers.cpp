#include "features/slots/stranded_receivers.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>
#include <optional>
#include <sstream>
#include <utility>

#include "features/slots/copy_plan.hpp"
#include "features/slots/slot_outcome.hpp"
#include "node/limits.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_log.hpp"

namespace repld {
namespace {

struct receiver {
    lsn restart{};                   // of its slot
    postgres::log_position since{};  // the log has been read up to here
    wal_position rejected{};         // timeline 0: nothing was
};
using receivers = std::map<std::string, receiver>;

// No view shows where a client asked to start, but PostgreSQL logs the command that it rejects,
// in any language.
receiver update_receiver(receiver known, const postgres::server_settings& settings,
                         const postgres::slot_facts& slot) {
    const postgres::log_position end = postgres::log_end(settings);
    if (slot.restart != known.restart) return {slot.restart, end};
    const std::string command = fmt::format("SLOT \"{}\" ", slot.name);
    std::istringstream words(
        postgres::last_log_message(settings, {command}, std::exchange(known.since, end)));
    std::string keyword;
    std::string position;
    if (timeline_id timeline = 0; words >> keyword >> keyword >> position >> keyword >> timeline)
        known.rejected = {timeline, parse_lsn(position).value_or(lsn{})};
    return known;
}

// Asked for the very end of a timeline, a walsender only names the next one. pg_receivewal takes
// that for an error, and the server logs nothing. It always asks for the start of a segment.
std::optional<diagnostic> check_boundary(const postgres::observation& seen,
                                         const postgres::slot_facts& slot) {
    const auto& forks = seen.core.ancestors;
    const std::uint64_t size = seen.wal_segment_size;
    const auto fork =
        std::ranges::find_if(forks, [&](const auto& each) { return slot.restart <= each.end; });
    if (!slot.restart.valid() || fork == forks.end() || !is_segment_boundary(fork->end, size))
        return std::nullopt;
    const auto name = [size](timeline_id timeline, lsn at) {
        return postgres::segment_name(postgres::segment_of(timeline, at, size), size);
    };
    const timeline_id child = fork + 1 == forks.end() ? seen.timeline : (fork + 1)->timeline;
    return diagnostic{
        fmt::format("the consumer of slot \"{}\" has not resumed: timeline {} ends at a segment "
                    "boundary, which pg_receivewal cannot cross after a reconnect",
                    slot.name, fork->timeline),
        fmt::format("If the last complete segment in the directory of pg_receivewal (Barman: "
                    "streaming_wals_directory) is \"{}\", run \"touch {}.partial\" there as its "
                    "user. Then start it again.",
                    name(fork->timeline, lsn{fork->end.value - 1}), name(child, fork->end)),
        cause_id::archive};
}

task<void> check_receivers(const node_services& node, receivers& known) {
    std::vector<diagnostic> found;
    receivers before = std::exchange(known, {});
    const postgres::observation seen = node.server->last();
    const auto& forks = seen.core.ancestors;
    for (const postgres::slot_facts& slot : seen.slots) {
        if (seen.in_recovery || forks.empty() || !slot.physical || is_repld_slot(slot.name) ||
            slot.active)
            continue;
        // Older messages count only if the slot has not passed the fork.
        if (slot.restart <= forks.back().end) before.try_emplace(slot.name, receiver{slot.restart});
        postgres::local_server& server = node.server->instance();
        const auto updated = co_await server.log_reading().run(
            async::job(update_receiver, before[slot.name], server.settings(), slot), look_limit);
        const wal_position asked =
            (known[slot.name] = updated.value_or(before[slot.name])).rejected;
        // It may be on a timeline that the cluster has abandoned altogether.
        const auto fork = std::find_if(forks.rbegin(), forks.rend(), [&](const auto& left) {
            return left.timeline <= asked.timeline;
        });
        if (fork == forks.rend() || asked.timeline >= seen.timeline ||
            (fork->timeline == asked.timeline && asked.end <= fork->end)) {
            auto stopped = check_boundary(seen, slot);
            if (stopped && node.cluster.view().leading_for >= time_to_resume)
                found.push_back(std::move(*stopped));
            continue;
        }
        const auto fork_segment = [&, size = seen.wal_segment_size](timeline_id timeline) {
            return postgres::segment_name(postgres::segment_of(timeline, fork->end, size), size);
        };
        const timeline_id child = fork == forks.rbegin() ? seen.timeline : (fork - 1)->timeline;
        found.push_back(
            {fmt::format("the backup through slot \"{}\" has stopped: it has WAL beyond the end of "
                         "timeline {}, and cannot resume",
                         slot.name, fork->timeline),
             fmt::format("In the directory of pg_receivewal (Barman: streaming_wals_directory), "
                         "move away \"{}\" and all later segments, partial ones too. Then run "
                         "\"touch {}.partial\" there as its user, and start it again.",
                         fork_segment(fork->timeline), fork_segment(child)),
             cause_id::archive});
    }
    node.events.health.set("stranded receivers", std::move(found));
}

}  // namespace

void add_stranded_receivers_job(scheduler& jobs, const node_services& node) {
    const auto known = std::make_shared<receivers>();
    jobs.add({.name = "stranded receivers",
              .runs_in = all_but(situation::election),
              .interval = every(std::chrono::seconds(5)),
              .runs_at_start = false,
              .run = [node, known] { return check_receivers(node, *known); }});
}

}  // namespace repld
