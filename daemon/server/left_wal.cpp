#include "server/left_wal.hpp"

#include <spdlog/fmt/fmt.h>

#include <variant>

namespace repld {

namespace {

// Others wait for the release: much that was written since the last look takes some milliseconds.
constexpr duration wal_end_limit = std::chrono::milliseconds(300);
constexpr duration wal_read_limit = std::chrono::seconds(1);

bool keeps_left_wal(const server_task& what) {
    if (const auto* start = std::get_if<start_standby>(&what)) return start->upstream == 0;
    return std::holds_alternative<freeze_server>(what) ||
           std::holds_alternative<fence_server>(what);
}

}  // namespace

task<std::optional<wal_position>> left_wal::find() {
    const auto end = co_await server_.end_of_written_wal(wal_end_limit);
    if (end) {
        end_ = *end;
        co_return *end;
    }
    if (end.error().code != errc::refused)
        log_.warning(fmt::format("could not determine the end of WAL: {}", end.error().message));
    co_return std::nullopt;
}

task<result<std::string>> left_wal::read(wal_position from) const {
    if (!end_ || from.timeline != end_->timeline || !(from < *end_))
        co_return error{
            errc::refused,
            fmt::format("this node has no unsent WAL of a failed primary at {}", to_string(from))};
    co_return co_await server_.written_wal(from, end_->end, wal_read_limit);
}

void left_wal::begins(const server_task& what) {
    if (!keeps_left_wal(what)) end_.reset();
}

}  // namespace repld
