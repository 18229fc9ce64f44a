#include "server/left_wal.hpp"

#include <spdlog/fmt/fmt.h>

#include <variant>

#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "postgres/server/control/wal_salvage.hpp"

namespace repld {

namespace {

// Others wait for the release: much that was written since the last look takes some milliseconds.
constexpr duration wal_end_limit = std::chrono::milliseconds(300);
// The candidate decides how long it waits.
constexpr duration wal_read_limit = std::chrono::seconds(30);
// For at most ten seconds of WAL (R36), from a cold disk. Candidates wait meanwhile.
constexpr duration wal_search_limit = std::chrono::seconds(5);

bool keeps_left_wal(const server_task& what) {
    if (const auto* start = std::get_if<start_standby>(&what)) return start->upstream == 0;
    return std::holds_alternative<freeze_server>(what) ||
           std::holds_alternative<shut_down_server>(what) ||
           std::holds_alternative<fence_server>(what);
}

}  // namespace

task<std::optional<wal_position>> left_wal::find() {
    search_ = search_state::over;
    auto end = co_await server_.end_of_written_wal(wal_end_limit);
    const bool is_wanted = cluster_.state() != nullptr && !cluster_.state()->sync;
    if (!end && (end.error().code == errc::refused || is_wanted)) end = co_await find_on_disk();
    // An elected node whose promotion failed holds the WAL of the previous primary.
    if (!end && end.error().code == errc::refused && is_wanted &&
        cluster_.state()->leader == cluster_.id())
        end = co_await find_stored(wal_end_limit);
    if (end) {
        end_ = *end;
        co_return *end;
    }
    search_ = search_state::due;
    if (end.error().code != errc::refused)
        log_.warning(fmt::format("could not determine the end of WAL: {}", end.error().message));
    co_return std::nullopt;
}

task<result<wal_position>> left_wal::find_on_disk() {
    const durable_state& durable = cluster_.durable();
    if (durable.state() == nullptr || durable.state()->leader != durable.id)
        co_return error{errc::refused, "this node was not the last primary"};
    const wal_position written = durable.written ? durable.written->end : wal_position{};
    co_return co_await server_.read_disk(
        async::job(postgres::find_left_wal, server_.settings().data_directory,
                   durable.state()->last_timeline(), written),
        wal_search_limit);
}

task<result<wal_position>> left_wal::find_stored(duration limit) {
    const wal_position known = end_.value_or(cluster_.durable().flushed);
    auto find = async::job(postgres::find_stored_wal, server_.settings().data_directory, known);
    const auto end = co_await server_.read_disk(std::move(find), limit);
    if (!end) co_return end;
    // R20: it may have confirmed WAL beyond that gap.
    const auto skipped = co_await server_.has_skipped_fork(end->timeline, limit);
    if (skipped.value_or(true)) co_return error{errc::refused, "its WAL may have a gap"};
    co_return end;
}

task<std::optional<wal_position>> left_wal::find_again() {
    if (!end_) co_return std::nullopt;
    const auto end = co_await find_stored(wal_end_limit);
    if (!end) search_ = search_state::due;
    if (end_) end_ = end ? std::optional(*end) : std::nullopt;
    co_return end_;
}

bool left_wal::look(server_observation& seen, bool at_rest) {
    const bool is_stopped = seen.state == server_state::stopped;
    if (seen.state == server_state::primary || seen.streaming) end_.reset();
    if (seen.state == server_state::primary || seen.state == server_state::standby)
        search_ = search_state::due;
    const cluster_state* const state = cluster_.state();
    const bool was_primary = state != nullptr && state->leader == cluster_.id();
    const bool is_down = was_primary ? is_stopped || seen.state == server_state::starting
                                     : is_stopped && at_rest && seen.system_identifier != 0;
    const bool begins =
        search_ == search_state::due && is_down && cluster_.is_member() && !cluster_.leads();
    if (begins) search_ = search_state::running;
    seen.left = end_;
    seen.finds_end = search_ == search_state::running;
    return begins;
}

task<void> left_wal::search() {
    auto end = co_await find_on_disk();
    if (!end && end.error().code == errc::refused) end = co_await find_stored(wal_search_limit);
    if (search_ != search_state::running) co_return;
    search_ = search_state::over;
    end_ = end ? std::optional(*end) : std::nullopt;
    // In asynchronous mode, candidates would wait for each attempt of the last primary.
    const cluster_state* const state = cluster_.state();
    if (end || state == nullptr || (!state->sync && state->leader == cluster_.id())) co_return;
    co_await async::delay(wal_search_limit);
    if (search_ == search_state::over && !end_) search_ = search_state::due;
}

task<result<std::string>> left_wal::read(wal_position from) const {
    if (!end_ || from.timeline > end_->timeline || from.end >= end_->end)
        co_return error{errc::refused,
                        fmt::format("this node has no WAL to hand out at {}", to_string(from))};
    co_return co_await server_.written_wal(from, end_->end, wal_read_limit);
}

void left_wal::begins(const server_task& what) {
    if (keeps_left_wal(what)) return;
    end_.reset();
    search_ = search_state::due;
}

}  // namespace repld
