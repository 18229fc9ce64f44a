#include "features/maintenance/unlogged_watch.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "platform/boottime.hpp"
#include "postgres/format/unlogged_files.hpp"
#include "server/unlogged_rows.hpp"

namespace repld {

namespace {

constexpr duration unlogged_scan_interval = std::chrono::seconds(10);
// For rows that come or go within existing pages. A survey takes a session per database.
constexpr duration unlogged_survey_interval = std::chrono::minutes(1);
// A data directory with very many files is listed less often.
constexpr int rest_per_scan_time = 200;

}  // namespace

void unlogged_watch::add_jobs(scheduler& jobs) {
    const auto interval = [this] {
        return std::clamp(rest_per_scan_time * scan_time_, unlogged_scan_interval,
                          unlogged_survey_interval);
    };
    jobs.add({.name = "unlogged tables", .interval = interval, .run = [this] { return round(); }});
}

bool unlogged_watch::is_primary() const {
    return node_.cluster.leads() && node_.server.last().core.state == server_state::primary;
}

std::set<std::string> unlogged_watch::databases() const {
    return node_.cluster.leads() ? databases_ : std::set<std::string>();
}

// Changes with postgres.accept_differences of any member.
std::string unlogged_watch::acceptance_stamp() const {
    std::string stamp =
        fmt::to_string(fmt::join(node_.host.config.postgres->accept_differences, ","));
    for (const member& m : node_.cluster.state()->members)
        if (const node_status* status = node_.peers.status(m.id))
            stamp += " " + status->configuration_stamp;
    return stamp;
}

task<void> unlogged_watch::round() {
    if (!node_.cluster.leads()) {
        databases_.clear();
        with_pages_.clear();
    }
    if (!is_primary()) co_return;
    if (!disk_) disk_.emplace(duration::zero());
    const boot_time begun = platform::boot_now();
    auto scan = async::job(postgres::find_unlogged_pages,
                           node_.server.instance().settings().data_directory);
    const auto found = co_await disk_->run(std::move(scan), unlogged_scan_interval);
    scan_time_ = platform::boot_now() - begun;
    if (!found || !is_primary()) co_return;
    const bool files_changed = std::exchange(with_pages_, *found) != *found;
    if (found->empty()) co_return databases_.clear();
    const std::string stamp = acceptance_stamp();
    if (std::exchange(stamp_, stamp) != stamp || files_changed || begun >= survey_due_)
        co_await survey();
}

task<bool> unlogged_watch::survey() {
    const node_services services{node_.cluster, node_.peers, node_.events, node_.host,
                                 &node_.server};
    databases_ = co_await find_unlogged_rows(services);
    survey_due_ = platform::boot_now() + unlogged_survey_interval;
    co_return !databases_.empty();
}

}  // namespace repld
