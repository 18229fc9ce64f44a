#include "guard_host.hpp"

#include <system_error>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "api/codec.hpp"
#include "async/spawn.hpp"
#include "guard/note_file.hpp"
#include "platform/boottime.hpp"

namespace repld {

namespace {

using namespace std::chrono_literals;

constexpr duration late_attach_limit = 10s;
constexpr duration late_attach_pause = 1s;
constexpr std::size_t waiting_max = 256;
// The guard reports a fence first and writes the note about it afterwards.
constexpr duration note_pause = 100ms;
constexpr int note_tries = 30;
// The note of a fence is told, however late.
constexpr duration note_limit = 1h;
// A write that was given up could overtake the next one.
constexpr duration margin_write_limit = 1h;

guard::client_settings client_settings_of(const guard_host_settings& s) {
    guard::client_settings c;
    c.run_directory = s.run_directory;
    c.start = guard::start_command(s.program, s.run_directory, s.watchdog.string());
    return c;
}

std::string text_of(const error& e) {
    return e.detail.empty() ? e.message : e.message + ": " + e.detail;
}

}  // namespace

guard_host_settings guard_settings_of(const config::host_config& c) {
    guard_host_settings s;
    s.run_directory = c.paths.run;
    s.data_directory = c.postgres->data_directory;
    s.program = c.guard.program;
    s.watchdog = c.guard.watchdog;
    if (s.program.empty()) {
        std::error_code failed;
        const auto own = std::filesystem::read_symlink("/proc/self/exe", failed);
        s.program =
            (failed ? std::filesystem::path("/usr/bin/repld") : own).parent_path() / "repld-guard";
    }
    return s;
}

guard_host::guard_host(const asio::any_io_executor& executor, guard_host_settings settings,
                       logging::logger& log)
    : executor_(executor),
      settings_(std::move(settings)),
      log_(log),
      client_(executor, client_settings_of(settings_),
              {[this](const guard::done& d) { on_done(d); }, [this](std::uint64_t) { on_silent(); },
               [this](const std::string& why) { on_lost(why); },
               [this](const guard::handover& given) { on_back(given); },
               [this](boot_time) { on_fired(); }, [this] { exit_announced_ = true; }}),
      retry_(executor),
      retry_note_(executor) {}

// --- attaching ----------------------------------------------------------------------------------

task<bool> guard_host::attach(duration grace, duration limit) {
    guard::attach wish;
    wish.grace = grace;
    wish.data_directory = std::string_view(settings_.data_directory.native());
    const auto given = co_await client_.attach(wish, limit);
    if (given) {
        given_ = *given;
        note_handover(*given);
        log_.info(given->armed_until
                      ? fmt::format("attached to the guard, pid {}; its deadline is in {} ms",
                                    given->guard,
                                    (*given->armed_until - platform::boot_now()) / 1ms)
                      : fmt::format("attached to the guard, pid {}", given->guard));
        co_return true;
    }
    attach_error_ = text_of(given.error());
    log_.error(
        fmt::format("the guard is not available, so this node cannot be the primary: {}; retrying",
                    attach_error_));
    async::spawn(executor_, keep_trying(wish));
    co_return false;
}

// This daemon has begun without the guard, so a lease that the guard hands over late is of no use.
task<void> guard_host::keep_trying(guard::attach wish) {
    while (!stopped_) {
        retry_.expires_after(late_attach_pause);
        co_await retry_.async_wait(as_result);
        if (stopped_) co_return;
        // An upgrade may have moved the server meanwhile.
        wish.data_directory = std::string_view(settings_.data_directory.native());
        const auto given = co_await client_.attach(wish, late_attach_limit);
        if (stopped_) co_return;
        if (given) co_return on_back(*given);
        if (const std::string now_wrong = text_of(given.error()); now_wrong != attach_error_) {
            attach_error_ = now_wrong;
            log_.error(trouble());
        }
    }
}

node_config::guard_handover guard_host::handed_over() const {
    // A guard that is found late may still be armed for a lease that this daemon does not continue.
    if (!client_.attached()) return {0, platform::boot_now()};
    return {given_.token, given_.armed_until};
}

void guard_host::note_handover(const guard::handover& given) {
    attach_error_.clear();
    silent_ = false;
    pid_ = given.guard;
    fires_ = given.fires;
    confirmed_ = {0, given.armed_until, given.paused};
}

void guard_host::connect(guard_listener listener) {
    listener_ = std::move(listener);
    // The guard may have fenced the server while no daemon ran.
    async::spawn(executor_, report_fence());
}

void guard_host::stop() {
    stopped_ = true;
    retry_.cancel();
    retry_note_.cancel();
    client_.stop();
}

// --- orders and answers -------------------------------------------------------------------------

void guard_host::order(const guard_order& o) {
    waiting_.push_back({o.order, o.armed_until, o.paused});
    if (waiting_.size() > waiting_max) waiting_.pop_front();
    guard::order what;
    what.number = o.order;
    what.armed_until = o.armed_until;
    what.token = o.token;
    what.paused = o.paused;
    client_.send(what);
    if (o.armed_until && std::exchange(margin_, o.margin) != o.margin)
        async::spawn(executor_, store_margin());
}

// In a file, because a running guard rejects an order with another field.
task<void> guard_host::store_margin() {
    if (std::exchange(storing_margin_, true)) co_return;
    for (duration stored{}; stored != margin_ && !stopped_;) {
        stored = margin_;
        const auto written = co_await listener_.disk->run(
            async::job(guard::write_margin, settings_.run_directory, stored), margin_write_limit);
        if (!written && !stopped_) log_.warning(text_of(written.error()));
    }
    storing_margin_ = false;
}

void guard_host::on_done(const guard::done& d) {
    if (silent_ && client_.attached()) {
        silent_ = false;
        tell(severity::notice, "guard_answers", "the guard is responding again");
    }
    while (!waiting_.empty() && waiting_.front().number <= d.number) {
        if (d.ok && waiting_.front().number == d.number) confirmed_ = waiting_.front();
        waiting_.pop_front();
    }
    listener_.feed(guard_done{d.number, d.ok, std::string(d.reason.view())});
}

// Feeds no event: the guard may still carry out the order. The lease ends at the deadline that it
// has confirmed.
void guard_host::on_silent() {
    if (silent_ || !client_.attached()) return;
    silent_ = true;
    tell(severity::warning, "guard_silent",
         fmt::format("the guard (pid {}) is not responding; the lease expires at its last "
                     "confirmed deadline",
                     pid_));
}

void guard_host::look_after(const std::filesystem::path& data_directory) {
    if (data_directory == settings_.data_directory) return;
    settings_.data_directory = data_directory;
    moves_ = client_.attached();
    client_.look_after(std::string_view(data_directory.native()));
}

void guard_host::on_lost(const std::string& why) {
    attach_error_ = why;
    if (moves_) return;
    if (exit_announced_) return log_.info(fmt::format("the guard (pid {}) has exited", pid_));
    tell(severity::warning, "guard_lost",
         fmt::format("lost the guard (pid {}): {}; starting another", pid_, why));
}

void guard_host::on_back(const guard::handover& given) {
    note_handover(given);
    async::spawn(executor_, store_margin());  // the run directory may be a new one
    if (std::exchange(moves_, false)) return;
    const std::string text = fmt::format("attached to a guard again, pid {}", given.guard);
    if (std::exchange(exit_announced_, false))
        log_.info(text);
    else
        tell(severity::notice, "guard_attached", text);
    async::spawn(executor_, report_fence());
}

void guard_host::on_fired() {
    ++fires_;
    confirmed_ = {};
    listener_.look();
    async::spawn(executor_, report_fence());
}

void guard_host::tell(severity level, const char* name, std::string text) {
    note what{level, name, std::move(text), {}};
    if (listener_.tell) listener_.tell(what);
}

// Tells once of the note that a fence has left. It is a file, so it is read off the loop.
task<void> guard_host::report_fence() {
    if (reporting_ || !listener_.tell) co_return;
    reporting_ = true;
    using outcome = result<std::optional<guard::fire_note>>;
    for (int tries = 0; tries < note_tries && !stopped_; ++tries) {
        std::function<outcome()> take = [run = settings_.run_directory] {
            return guard::take_note(run);
        };
        const outcome found = co_await listener_.disk->run(std::move(take), note_limit);
        if (stopped_) break;
        if (!found) {
            log_.warning(text_of(found.error()));
            break;
        }
        if (found->has_value()) {
            tell(severity::warning, "guard_fenced", guard::describe(**found, platform::boot_now()));
            break;
        }
        if (fires_ == 0) break;  // it has never fired: there is none to wait for
        retry_note_.expires_after(note_pause);
        co_await retry_note_.async_wait(as_result);
    }
    reporting_ = false;
}

// --- for people ---------------------------------------------------------------------------------

std::string guard_host::trouble() const {
    if (!client_.attached())
        return attach_error_.empty() ? std::string("the guard is not available")
                                     : fmt::format("the guard is not available: {}", attach_error_);
    return silent_ ? fmt::format("the guard (pid {}) is not responding", pid_) : std::string();
}

nlohmann::json guard_host::describe(boot_time now) const {
    const bool armed = confirmed_.armed_until.has_value();
    return {
        {"enabled", true},
        {"attached", client_.attached()},
        {"pid", client_.attached() ? json(pid_) : json(nullptr)},
        {"armed", armed},
        {"deadline_left_ms", armed ? json((*confirmed_.armed_until - now) / 1ms) : json(nullptr)},
        {"paused", confirmed_.paused},
        {"fenced", fires_},
        {"trouble", trouble()}};
}

}  // namespace repld
