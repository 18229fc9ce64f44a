#include "server/missing_wal.hpp"

#include "async/spawn.hpp"
#include "postgres/rewind/rewind_fetch.hpp"

namespace repld {

namespace {

constexpr duration missing_wal_limit = std::chrono::seconds(10);

}  // namespace

task<void> missing_wal::learn() {
    const std::uint64_t start = asked_in_ = start_;
    const auto found = co_await postgres::missing_after_rewind(server_, missing_wal_limit);
    // If the position is not known, the data are not given up.
    if (found && start == start_) up_to_ = *found;
}

void missing_wal::learn_soon() {
    if (asked_in_ != start_) async::spawn(executor_, learn());
}

void missing_wal::forget() {
    ++start_;
    up_to_.reset();
}

}  // namespace repld
