#include "server/timeline_checkpoint.hpp"

#include <string>

namespace repld {

namespace {

constexpr duration stored_checkpoint_limit = std::chrono::seconds(2);
constexpr duration timeline_checkpoint_limit = std::chrono::minutes(10);

}  // namespace

task<void> timeline_checkpoint::ensure(timeline_id now) {
    if (on_ == now) co_return;
    const auto stored =
        co_await server_.query_value("SELECT timeline_id FROM pg_catalog.pg_control_checkpoint()",
                                     stored_checkpoint_limit, postgres::disk_wait::possible);
    if (!stored || on_ == now) co_return;
    on_ = now;
    if (*stored != std::to_string(now)) static_cast<void>(co_await write());
}

task<result<void>> timeline_checkpoint::write() {
    auto done = co_await server_.checkpoint(timeline_checkpoint_limit);
    if (!done) on_ = 0;
    co_return done;
}

}  // namespace repld
