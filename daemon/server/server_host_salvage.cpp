// Both halves of salvage (R35): the WAL that a dead primary left, and fetching it.
#include "platform/boottime.hpp"
#include "server/server_host.hpp"
#include "server/task_outcome.hpp"

namespace repld {

task<server_task_done> server_host::one(fence_server t) {
    tasks_.progress().doing = "fencing";
    const auto fenced = co_await server_.fence(t.deadline, t.why, postgres::ended_when::exiting);
    server_task_done done = outcome(fenced);
    if (fenced) done.position = co_await left_wal_.find();
    wake_.cancel();  // looks have waited for this
    co_return done;
}

task<server_task_done> server_host::one(salvage_wal t) {
    tasks_.progress().doing = "salvaging WAL";
    postgres::wal_giver give = [this, source = t.source](wal_position from, duration limit) {
        return context_.unsent_wal(source, from, limit);
    };
    const auto report = co_await server_.salvage(t.target, std::move(give), t.deadline);
    if (!report) co_return failed(report.error());
    co_return server_task_done{0, true, report->missing, report->position, false, report->bytes};
}

}  // namespace repld
