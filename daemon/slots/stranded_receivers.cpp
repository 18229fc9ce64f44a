#include "slots/stranded_receivers.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>
#include <sstream>
#include <utility>

#include "postgres/format/wal_file.hpp"
#include "postgres/server/server_log.hpp"
#include "services/limits.hpp"
#include "services/periodic.hpp"
#include "slots/copy_plan.hpp"

namespace repld {
namespace {

// No view shows where a client asked to start, but PostgreSQL logs the command that it rejects,
// in any language. Timeline 0: the log has none.
wal_position rejected_start(const postgres::server_settings& settings, const std::string& slot) {
    const std::string command = fmt::format("SLOT \"{}\" ", slot);
    std::istringstream words(postgres::last_log_message(settings, {command}));
    std::string keyword;
    std::string position;
    timeline_id timeline = 0;
    words >> keyword >> keyword >> position >> keyword >> timeline;
    return {timeline, parse_lsn(position).value_or(lsn{})};
}

// By slot. The log may have moved on since the last attempt.
using rejected_starts = std::map<std::string, wal_position>;

task<void> check_receivers(const node_services& node, rejected_starts& known) {
    std::vector<host_trouble> found;
    rejected_starts before = std::exchange(known, {});
    const postgres::observation seen = node.server->last();
    const auto& forks = seen.core.ancestors;
    for (const postgres::slot_facts& slot : seen.slots) {
        if (seen.in_recovery || forks.empty() || !slot.physical || is_repld_slot(slot.name) ||
            !slot.restart.valid() || slot.restart > forks.back().end || slot.active)
            continue;
        const auto logged = co_await node.host.disk.run(
            async::job(rejected_start, node.server->instance().settings(), slot.name), look_limit);
        const wal_position asked = logged && logged->timeline != 0 ? *logged : before[slot.name];
        known[slot.name] = asked;
        // It may be on a timeline that the cluster has abandoned altogether.
        const auto fork = std::find_if(forks.rbegin(), forks.rend(), [&](const auto& left) {
            return left.timeline <= asked.timeline;
        });
        if (fork == forks.rend() || asked.timeline >= seen.timeline || slot.restart > fork->end ||
            (fork->timeline == asked.timeline && asked.end <= fork->end))
            continue;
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
             "archive"});
    }
    node.events.health.set("stranded receivers", std::move(found));
}

}  // namespace

task<void> watch_for_stranded_receivers(node_services node) {
    rejected_starts known;
    std::function<task<void>()> round = [&] { return check_receivers(node, known); };
    co_await periodically(node.host, std::chrono::seconds(5), std::move(round));
}

}  // namespace repld
