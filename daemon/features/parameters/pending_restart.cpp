#include "features/parameters/pending_restart.hpp"

#include <utility>

#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "server/inspect/parameter_values.hpp"

namespace repld {

namespace {

constexpr duration pending_restart_limit = std::chrono::seconds(2);
// After a failure, and while a restart is pending: an edit may be undone without a reload.
constexpr duration pending_restart_interval = std::chrono::seconds(15);

}  // namespace

task<void> pending_restart_watch::update(const node_services& node, std::string stamp) {
    if (stamp == stamp_ && platform::boot_now() < due_) co_return;
    stamp_ = std::move(stamp);
    due_ = platform::boot_now() + pending_restart_interval;
    const pid_t postmaster = node.server->last().postmaster;
    const auto opened = co_await postgres::connection::open(node.host.conninfo.own_session(),
                                                            pending_restart_limit);
    if (!opened) co_return;
    const auto all = co_await read_parameters(**opened, pending_restart_limit);
    if (!all) co_return;
    postmaster_ = postmaster;
    parameters_.clear();
    for (const api::parameter_state& each : *all)
        if (each.needs_restart) parameters_.push_back(each.name);
    if (parameters_.empty()) due_ = boot_time::max();
}

std::vector<std::string> pending_restart_watch::parameters(const node_services& node) const {
    if (node.server == nullptr || node.server->last().postmaster != postmaster_) return {};
    return parameters_;
}

}  // namespace repld
