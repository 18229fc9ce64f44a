#include "operations/rejoin/rejoin_wait.hpp"

#include <sys/stat.h>

#include <cerrno>

#include "platform/boottime.hpp"
#include "platform/os_error.hpp"
#include "runtime/local_node.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

// For a state whose end no task of this node announces.
constexpr duration passing_state_limit = std::chrono::seconds(5);
constexpr duration outlook_interval = std::chrono::milliseconds(200);
constexpr duration data_directory_limit = std::chrono::seconds(10);

// No setting forbids the request: it would be refused even if a clone were allowed.
bool may_pass(const local_node& here, rejoin_now request) {
    request.allow = rejoin_policy::clone;
    return here.is_member() && !here.leads() && !here.stopped &&
           here.core.core().outlook(request).next == rejoin_outlook::rung::refused;
}

}  // namespace

task<rejoin_outlook> await_outlook(local_node& here, rejoin_now request, duration limit,
                                   net::progress_sink progress) {
    const boot_time deadline = platform::boot_now() + limit;
    boot_time idle_since = platform::boot_now();
    asio::steady_timer pause(here.loop);
    for (;;) {
        co_await here.server->look();
        const rejoin_outlook found = here.core.core().outlook(request);
        const boot_time now = platform::boot_now();
        if (!here.server->doing().empty()) idle_since = now;
        if (!may_pass(here, request) || now >= deadline || now - idle_since >= passing_state_limit)
            co_return found;
        report(progress, "waiting", found.reason);
        pause.expires_after(outlook_interval);
        co_await pause.async_wait(as_result);
    }
}

task<result<bool>> prepare_data_directory(local_node& here, rejoin_now request, bool dry_run) {
    // A clone that is being put in place renames the directory, and any task holds the disk thread.
    if (here.leads() || !here.server->doing().empty()) co_return false;
    std::function<result<bool>()> prepare = [data = here.server->server().settings().data_directory,
                                             clone = request.afresh, dry_run]() -> result<bool> {
        std::error_code failed;
        if (std::filesystem::exists(data, failed) || failed) return false;
        const std::string missing = "data directory \"" + data.string() + "\" does not exist";
        if (!std::filesystem::exists((data / "").parent_path().parent_path(), failed))
            return error{
                errc::refused, missing, "Its parent directory does not exist either.",
                "Mount its volume, or create the parent directory for the user that runs repld."};
        if (!clone)
            return error{errc::refused, missing, "",
                         "Run \"replctl standby clone\" to copy the primary."};
        if (dry_run) return true;
        if (::mkdir(data.c_str(), S_IRWXU) == 0) return false;
        return platform::os_error("could not create directory \"" + data.string() + "\"", errno);
    };
    co_return co_await here.server->server().read_disk(std::move(prepare), data_directory_limit);
}

}  // namespace repld
