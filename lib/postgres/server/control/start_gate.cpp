#include "postgres/server/control/start_gate.hpp"

#include <spdlog/fmt/fmt.h>

#include <sstream>

#include "postgres/server/server_base.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

// A unit that outlives its postmaster by more is not merely running its ExecStop=.
constexpr duration unit_stop_limit = std::chrono::seconds(10);
constexpr duration unit_poll_interval = std::chrono::milliseconds(20);
// Between the two halves of `systemctl restart`.
constexpr duration unit_restart_gap = std::chrono::milliseconds(300);
constexpr duration package_check_limit = std::chrono::milliseconds(500);

// The cgroup directory of the PostgreSQL unit in which this process runs. systemd removes it when
// the unit has stopped, and unlike systemctl it needs no D-Bus. Empty: there is no such unit.
std::filesystem::path postgres_unit_cgroup(pid_t pid) {
    std::istringstream lines(process::read_proc(pid, "cgroup"));
    for (std::string line; std::getline(lines, line);) {
        const std::size_t slash = line.find(":/");
        if (slash == std::string::npos) continue;
        const std::filesystem::path group = line.substr(slash + 2);
        if (!group.filename().string().starts_with("postgres") || group.extension() != ".service")
            continue;
        for (const char* mount : {"/sys/fs/cgroup", "/sys/fs/cgroup/systemd"}) {
            std::error_code failed;
            if (std::filesystem::exists(mount / group, failed)) return mount / group;
        }
    }
    return {};
}

}  // namespace

start_gate::stop_scope start_gate::begin_unit_stop() {
    restart_may_follow_ = true;
    return stop_scope(unit_stops_);
}

bool start_gate::unit_is_active() const {
    std::error_code failed;
    return !unit_cgroup_.empty() && down_since_ && !passed(*down_since_ + unit_stop_limit) &&
           std::filesystem::exists(unit_cgroup_, failed);
}

task<void> start_gate::check_package() {
    std::function<result<package_state>()> check = [bin = server_.settings.bin_directory] {
        return result<package_state>(server_package_state(bin));
    };
    const auto state = co_await server_.looking.run(std::move(check), package_check_limit);
    if (state) package_ = *state;
}

task<void> start_gate::update(pid_t postmaster) {
    if (postmaster != 0) {
        down_since_.reset();
        package_ = package_state::settled;
        if (std::exchange(postmaster_, postmaster) == postmaster) co_return;
        unit_cgroup_ = postgres_unit_cgroup(postmaster);
        restart_may_follow_ = false;
        co_return;
    }
    const boot_time now = platform::boot_now();
    if (!down_since_ || in_unit_stop()) down_since_ = unit_active_at_ = now;
    if (unit_is_active()) unit_active_at_ = now;
    if (passed(unit_active_at_ + unit_restart_gap)) restart_may_follow_ = false;
    co_await check_package();
}

std::string start_gate::refusal() const {
    if (host_shuts_down_) return "repld or its host is shutting down";
    if (package_ == package_state::being_replaced)
        return "the PostgreSQL package is being upgraded";
    if (in_unit_stop()) return "systemd is stopping the PostgreSQL unit";
    return {};
}

std::string start_gate::obstacle() const {
    const std::string reason = refusal();
    return reason.empty() && restart_may_follow_ ? "systemd is stopping the PostgreSQL unit"
                                                 : reason;
}

task<result<void>> start_gate::pass() {
    co_await command_.finish();
    for (;;) {
        const auto running = co_await server_.find(package_check_limit);
        if (running && running->has_value()) co_return result<void>();  // the caller reports that
        co_await update(0);
        if (!refusal().empty() || !unit_is_active()) break;
        co_await pause_for(unit_poll_interval);
    }
    if (const std::string reason = refusal(); !reason.empty())
        co_return error{errc::refused, fmt::format("cannot start PostgreSQL now: {}", reason)};
    if (package_ == package_state::interrupted)
        server_.note(note_level::warning,
                     "starting PostgreSQL although the upgrade of its package was interrupted; "
                     "complete the upgrade (Debian: \"dpkg --configure -a\")");
    co_return result<void>();
}

}  // namespace repld::postgres
