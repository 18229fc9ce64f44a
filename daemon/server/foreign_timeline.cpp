#include "server/foreign_timeline.hpp"

#include <algorithm>
#include <utility>

#include "node/gather.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/server/server_files.hpp"
#include "server/archived_copy.hpp"

namespace repld {

namespace {

// Some commands start a program that takes a tenth of a second.
constexpr duration look_interval = std::chrono::minutes(2);
constexpr duration no_answer_pause = std::chrono::seconds(10);
constexpr duration primary_ask_limit = std::chrono::seconds(10);
constexpr duration promotion_ask_limit = std::chrono::seconds(2);

}  // namespace

bool foreign_timeline::is_due(timeline_id living) const {
    const boot_time now = platform::boot_now();
    const bool is_expected = suspected_ > living && above(living) == 0 && now < suspected_until_;
    return asked_for_ != living || now >= next_ || is_expected;
}

// Its history file may still be on its way to the archive.
void foreign_timeline::suspect(timeline_id timeline) {
    if (timeline <= suspected_) return;
    suspected_ = timeline;
    suspected_until_ = platform::boot_now() + look_interval;
}

task<void> foreign_timeline::look(postgres::local_server& server, std::string restore_command,
                                  timeline_id living) {
    asked_for_ = living;
    std::optional<bool> there = true;
    for (timeline_id next = living + 1;
         there.value_or(false) && next <= living + foreign_timelines_max; ++next) {
        there = co_await archive_has(server, restore_command, postgres::history_name(next),
                                     primary_ask_limit);
        if (there && next == living + 1) found_ = *there ? next : 0;
        if (there.value_or(false)) highest_ = std::max(highest_, next);
    }
    pause_ = there ? duration::zero() : std::clamp(2 * pause_, no_answer_pause, look_interval);
    next_ = platform::boot_now() + (there ? look_interval : pause_);
}

result<timeline_id> foreign_target(const std::filesystem::path& data, const wal_position& own,
                                   const cluster_state& known) {
    const timeline_id newest = postgres::newest_history(data);
    if (newest <= own.timeline || known.gave_out(newest)) return timeline_id{0};
    const auto history = postgres::timeline_history(data, newest);
    if (!history) return history.error();
    const bool reachable = std::ranges::any_of(*history, [&](const auto& left) {
        return left.timeline == own.timeline && left.end >= own.end;
    });
    return reachable ? newest : 0;
}

task<timeline_check> check_new_timeline(postgres::local_server& server, promote_server wanted,
                                        postgres::promotion_facts own) {
    using newest_and_command = std::pair<timeline_id, std::string>;
    std::function<result<newest_and_command>()> read = [data = server.settings().data_directory] {
        return result<newest_and_command>(
            newest_and_command(postgres::newest_history(data),
                               postgres::configured_restore_command(data).value_or("")));
    };
    const auto local = co_await server.read_disk(std::move(read), promotion_ask_limit);
    if (!local) co_return timeline_check();  // the promotion reports a disk that hangs
    server_task_done skip;
    skip.untouched = true;
    skip.timeline = std::max(wanted.timeline, local->first) + 1;
    skip.text = "pg_wal has another server's history file for it";
    if (local->first >= wanted.timeline) co_return timeline_check{skip};
    if (!wanted.asks_archive) co_return timeline_check();
    const std::string& command = local->second;
    std::vector<std::string> known{wanted.archived};
    if (const timeline_id history = server.settings().archived_history();
        history > 1 && !wanted.archived.empty())
        known.insert(known.begin(), postgres::history_name(history));
    std::vector<task<std::optional<bool>>> probes;
    probes.push_back(archive_answers(server, command, std::move(known), promotion_ask_limit));
    probes.push_back(
        archive_has(server, command, postgres::history_name(wanted.timeline), promotion_ask_limit));
    // Its history file may have been removed. A timeline that forked earlier and overlaps the new
    // one includes this segment.
    const auto ask_for_segment = [&](timeline_id timeline) {
        const std::uint64_t size = own.segment_size;
        probes.push_back(archive_has(
            server, command, postgres::segment_name({timeline, own.end.end.value / size}, size),
            promotion_ask_limit));
    };
    if (own.segment_size != 0) ask_for_segment(wanted.timeline);
    const bool asks_for_more = postgres::may_use_archive(own);
    if (asks_for_more) ask_for_segment(own.end.timeline);
    auto answers = co_await all_of(std::move(probes));
    timeline_check found{.has_more = asks_for_more && answers.back().value_or(false)};
    if (asks_for_more) answers.pop_back();
    const bool taken = answers[1].value_or(false) || answers.back().value_or(false);
    if (!taken && answers[0].value_or(false) && answers[1] && answers.back()) co_return found;
    skip.untouched = taken;
    skip.text = taken ? "the archive has another server's files for it"
                      : "the archive does not answer, so another server may have used that number";
    found.skip = skip;
    found.hangs = !answers[1];
    co_return found;
}

}  // namespace repld
