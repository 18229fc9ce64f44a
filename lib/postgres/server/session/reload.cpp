#include "postgres/server/session/reload.hpp"

#include <csignal>

#include <string>
#include <utility>

#include "platform/parse_number.hpp"
#include "process/pidfd.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

// Until a minor release of 14, the 100 ms pause of a spread checkpoint has no wait event.
constexpr int pause_has_wait_event = 150000;
// Longer than the checkpointer's other sleeps without a wait event, which take 10 ms.
constexpr duration pause_min = std::chrono::milliseconds(30);

std::string_view field(std::string_view status, std::string_view name) {
    std::size_t at = 0;
    while (at < status.size()) {
        const auto end = std::min(status.find('\n', at), status.size());
        auto line = status.substr(at, end - at);
        if (line.starts_with(name) && line.size() > name.size() && line[name.size()] == ':') {
            line.remove_prefix(name.size() + 1);
            while (!line.empty() && (line.front() == ' ' || line.front() == '\t'))
                line.remove_prefix(1);
            return line;
        }
        at = end + 1;
    }
    return {};
}

}  // namespace

std::optional<process_rest> parse_rest(std::string_view status) {
    const auto state = field(status, "State");
    const auto own = platform::parse_number<std::uint64_t, 16>(field(status, "SigPnd"));
    const auto shared = platform::parse_number<std::uint64_t, 16>(field(status, "ShdPnd"));
    const auto sleeps =
        platform::parse_number<std::uint64_t>(field(status, "voluntary_ctxt_switches"));
    if (state.empty() || !own || !shared || !sleeps) return std::nullopt;
    constexpr std::uint64_t hangup = std::uint64_t{1} << (SIGHUP - 1);
    return process_rest{state.front(), ((*own | *shared) & hangup) != 0, *sleeps};
}

std::optional<process_rest> rest_of(pid_t pid) {
    return parse_rest(process::read_proc(pid, "status"));
}

result<reload_watch> reload_watch::begin(const asio::any_io_executor& executor, pid_t pid) {
    auto handle = process::process_watch::open(executor, pid);
    if (!handle) return std::move(handle).error();
    reload_watch watch;
    watch.pid_ = pid;
    if (const auto now = rest_of(pid)) watch.sleeps_ = now->sleeps;
    if (auto sent = handle->send(SIGHUP); !sent) return std::move(sent).error();
    return watch;
}

bool reload_watch::taken_up(std::string_view wait_event, int server_version) {
    const boot_time now = platform::boot_now();
    const auto after = rest_of(pid_);
    if (!before_ || !after) return false;
    // The same sleep before and after means that it was asleep when the wait event was read. The
    // sleep must also have begun after the signal.
    const bool asleep = before_->state == 'S' && after->state == 'S';
    const std::uint64_t sleep = before_->sleeps;
    if (!asleep || before_->hangup_pending || sleep != after->sleeps || sleep <= sleeps_)
        return false;
    if (wait_event == "CheckpointerMain" || wait_event == "CheckpointWriteDelay") return true;
    if (!wait_event.empty() || server_version >= pause_has_wait_event) return false;
    // The checkpointer reads the file before each pause. This kind of pause does not end for a
    // signal that came just before it, so only the second one is proof.
    if (std::exchange(last_sleep_, sleep) != sleep) asleep_at_ = looked_at_;
    if (now - asleep_at_ < pause_min) return false;
    if (first_pause_ == 0) first_pause_ = sleep;
    return sleep != first_pause_;
}

}  // namespace repld::postgres
