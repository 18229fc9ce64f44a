#include "server/left_wal.hpp"

#include <spdlog/fmt/fmt.h>

#include <variant>

#include "async/disk_worker.hpp"
#include "postgres/server/wal_salvage.hpp"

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
    if (end) {
        end_ = *end;
        co_return *end;
    }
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

bool left_wal::look(server_observation& seen) {
    if (seen.state == server_state::primary || seen.streaming) {
        end_.reset();
        search_ = search_state::due;
    }
    const cluster_state* const state = cluster_.state();
    const bool is_down =
        seen.state == server_state::stopped || seen.state == server_state::starting;
    const bool begins = search_ == search_state::due && is_down && state != nullptr &&
                        state->leader == cluster_.id() && !cluster_.leads();
    if (begins) search_ = search_state::running;
    seen.left = end_;
    seen.finds_end = search_ == search_state::running;
    return begins;
}

task<void> left_wal::search() {
    const auto end = co_await find_on_disk();
    if (search_ != search_state::running) co_return;
    search_ = search_state::over;
    if (end) end_ = *end;
}

task<result<std::string>> left_wal::read(wal_position from) const {
    if (!end_ || from.timeline != end_->timeline || !(from < *end_))
        co_return error{
            errc::refused,
            fmt::format("this node has no unsent WAL of a failed primary at {}", to_string(from))};
    co_return co_await server_.written_wal(from, end_->end, wal_read_limit);
}

void left_wal::begins(const server_task& what) {
    if (keeps_left_wal(what)) return;
    end_.reset();
    if (search_ == search_state::running) search_ = search_state::due;
}

}  // namespace repld
