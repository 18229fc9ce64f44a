#include "state_lock.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <optional>
#include <span>
#include <string>

#include "async/asio.hpp"
#include "guard/names.hpp"
#include "guard/record.hpp"
#include "net/control_client.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/server/session/reload.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

// A healthy daemon answers within milliseconds, its loop never waits for anything; but the host may
// be short of processor time.
constexpr duration holder_answer_limit = 1s;
constexpr duration holder_patience = 3s;
constexpr duration death_patience = 2s;
constexpr duration pause = 50ms;

// Runs before the event loop, so it may block.
void wait_a_little() {
    asio::io_context alone(1);
    asio::steady_timer timer(alone, pause);
    boost::system::error_code ignored;
    timer.wait(ignored);
}

bool is_locked(const error& e) {
    return e.kind == error_kind::directory_locked;
}

std::optional<guard::deadline_record> record_of_guard(const config::host_config& c) {
    const auto text = platform::read_file(c.paths.run / guard::record_name, 2 * guard::slot_bytes);
    if (!text) return std::nullopt;
    return guard::newest_record(std::as_bytes(std::span(*text)));
}

// Whether the process that holds the lock works although it does not answer. Its socket may have
// been removed by hand. Two signs show that it works: it moves its guard's deadline ahead, or its
// loop goes to sleep again, which happens at least once a second.
class sign_of_life {
public:
    explicit sign_of_life(const config::host_config& c)
        : config_(c), first_(record_of_guard(c)), first_sleeps_(sleeps_of(first_)) {}

    // The time in which one of the signs has to show.
    [[nodiscard]] duration patience() const {
        if (!first_ || !first_->armed_until) return holder_patience;
        // The deadline moves in steps of a part of the lease, with a heartbeat.
        const duration left = *first_->armed_until - platform::boot_now();
        return std::max<duration>(holder_patience, 3 * first_->grace + left / 8);
    }
    // The pid of the one that has lived since this object was made.
    [[nodiscard]] std::optional<pid_t> found() const {
        const auto now = record_of_guard(config_);
        if (!first_ || !now || first_->daemon.pid == 0 || !(first_->daemon == now->daemon))
            return std::nullopt;
        const bool moved =
            first_->armed_until && now->armed_until && *now->armed_until > *first_->armed_until;
        const bool turns = first_sleeps_ != 0 && sleeps_of(now) >= first_sleeps_ + sleeps_enough;
        return moved || turns ? std::optional(now->daemon.pid) : std::nullopt;
    }

private:
    static constexpr std::uint64_t sleeps_enough = 2;

    // 0: not known.
    static std::uint64_t sleeps_of(const std::optional<guard::deadline_record>& record) {
        if (!record || record->daemon.pid <= 0) return 0;
        const auto rest = postgres::rest_of(record->daemon.pid);
        return rest ? rest->sleeps : 0;
    }

    const config::host_config& config_;
    std::optional<guard::deadline_record> first_;
    std::uint64_t first_sleeps_ = 0;
};

error runs_already(const config::host_config& c, const std::string& detail) {
    return {errc::refused, "another repld is already running on this host", detail,
            fmt::format("Stop it first; its socket is \"{}\". A second node on one host needs its "
                        "own paths.run and paths.state.",
                        (c.paths.run / "repld.sock").string())};
}

// The pid, as text, of the daemon that answers in this run directory.
std::optional<std::string> who_answers(const config::host_config& c) {
    const nlohmann::json request = {{"command", "daemon status"},
                                    {"args", nlohmann::json::object()}};
    const auto reply =
        net::call_control((c.paths.run / "repld.sock").string(), request, holder_answer_limit, {});
    if (!reply) return std::nullopt;
    const auto found = reply->find("result");
    if (found == reply->end() || !found->is_object() || !found->contains("pid"))
        return std::string("(unknown pid)");
    return (*found)["pid"].dump();
}

}  // namespace

result<std::optional<storage::register_store>> lock_state(const config::host_config& c) {
    const sign_of_life holder(c);
    const duration patience = holder.patience();
    const boot_time begun = platform::boot_now();
    for (;;) {
        // Asked first, and also when the lock is free: two daemons with one run directory would
        // share a guard, which ends the older one.
        if (const auto pid = who_answers(c))
            return runs_already(
                c, fmt::format("Process {} is responding on the control socket.", *pid));
        auto store = storage::register_store::open(c.paths.state);
        if (store) return std::optional(std::move(*store));
        if (!is_locked(store.error())) return std::move(store).error();
        if (platform::boot_now() - begun >= patience) {
            const auto pid = holder.found();
            if (!pid) return std::optional<storage::register_store>();
            return runs_already(c, fmt::format("Process {} is running, but not responding on the "
                                               "control socket, which may have been removed.",
                                               *pid));
        }
        wait_a_little();
    }
}

result<storage::register_store> lock_state_of_the_dead(const config::host_config& c) {
    const boot_time end = platform::boot_now() + death_patience;
    for (;;) {
        auto store = storage::register_store::open(c.paths.state);
        if (store || !is_locked(store.error()) || platform::boot_now() >= end) return store;
        wait_a_little();
    }
}

std::optional<duration> grace_known_to_guard(const config::host_config& c) {
    const auto record = record_of_guard(c);
    if (!record || record->daemon.pid == 0 || record->grace <= duration::zero())
        return std::nullopt;
    return record->grace;
}

error holder_is_silent(const config::host_config& c, const std::string& why) {
    const auto held = storage::register_store::open(c.paths.state);
    error e{errc::refused, "another repld uses this state directory and is not responding",
            (held ? std::string() : held.error().detail + " ") + why,
            "Terminate that process (kill -KILL), then start repld again."};
    return e;
}

}  // namespace repld
