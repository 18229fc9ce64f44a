#include "guard/client.hpp"

#include <signal.h>

#include <algorithm>
#include <cerrno>
#include <deque>
#include <optional>
#include <utility>

#include "async/deadline.hpp"
#include "async/spawn.hpp"
#include "guard/names.hpp"
#include "guard/socket.hpp"
#include "platform/boottime.hpp"
#include "process/proc_table.hpp"
#include "process/runner.hpp"

namespace repld::guard {

using platform::boot_now;

namespace {

// Looks for a guard of this run directory in the command lines of all processes. Only needed where
// a directory without a deadline's file has no socket either.
bool lives_without_socket(const std::filesystem::path& run) {
    std::error_code failed;
    if (std::filesystem::exists(run / record_name, failed)) return false;
    for (std::filesystem::directory_iterator it("/proc", failed), end; !failed && it != end;
         it.increment(failed)) {
        const std::string name = it->path().filename().string();
        if (name.find_first_not_of("0123456789") != std::string::npos) continue;
        const auto words = process::command_line(static_cast<pid_t>(std::stol(name)));
        if (words.empty() || !words.front().ends_with("repld-guard")) continue;
        if (std::find(words.begin(), words.end(), run.string()) != words.end()) return true;
    }
    return false;
}

}  // namespace

// Shared by the client and its coroutines: one that is still under way after the client is gone
// finds `stopped_` set and nothing destroyed.
class guard_client::state : public std::enable_shared_from_this<guard_client::state> {
public:
    state(asio::any_io_executor executor, client_settings settings, client_events events)
        : executor_(std::move(executor)),
          settings_(std::move(settings)),
          events_(std::move(events)),
          pause_(executor_),
          answer_timer_(executor_) {}

    task<result<handover>> attach(repld::guard::attach wish, duration limit);
    void send(order o);
    void look_after(std::string_view data_directory);
    void stop();
    [[nodiscard]] bool attached() const { return attached_; }

private:
    struct unanswered {
        std::uint64_t number = 0;
        boot_time due{};
    };

    [[nodiscard]] bool guard_is_dead() const;

    task<result<handover>> attach_by(boot_time end);
    task<result<handover>> attach_once(boot_time end);
    task<result<handover>> shake_hands(boot_time end);
    task<result<void>> start_guard(boot_time end);
    task<void> pause_for(duration time);
    task<void> serve();
    task<std::string> read_until_lost();
    [[nodiscard]] bool take(const message& m, std::string& why);
    void flush();
    task<void> flush_when_writable();
    void answered(const done& d);
    void arm_answer_timer();
    void answers_overdue();

    asio::any_io_executor executor_;
    client_settings settings_;
    client_events events_;
    repld::guard::attach wish_{};
    std::optional<guard_socket> socket_;
    asio::steady_timer pause_;
    asio::steady_timer answer_timer_;
    std::optional<order> newest_;
    bool unsent_ = false;
    bool waits_to_write_ = false;
    std::deque<unanswered> unanswered_;
    bool attached_ = false;
    pid_t guard_pid_ = 0;    // of the last attachment; 0: there was none
    bool replaced_ = false;  // by a newer daemon, which another attachment would kill
    bool stopped_ = false;
};

task<result<handover>> guard_client::state::attach(repld::guard::attach wish, duration limit) {
    const auto self = shared_from_this();
    wish_ = wish;
    auto given = co_await attach_by(boot_now() + limit);
    if (!given || stopped_) co_return given;
    async::spawn(executor_, self->serve());
    co_return given;
}

task<result<handover>> guard_client::state::attach_by(boot_time end) {
    const auto self = shared_from_this();
    for (;;) {
        auto given = co_await attach_once(end);
        if (given) {
            attached_ = true;
            guard_pid_ = given->guard;
            co_return given;
        }
        socket_.reset();
        // A refusal is final. An unreachable guard may appear.
        const bool final = given.error().code == errc::refused ||
                           given.error().code == errc::usage ||
                           given.error().code == errc::protocol;
        if (final || stopped_ || boot_now() + settings_.retry_pause >= end) co_return given;
        co_await pause_for(settings_.retry_pause);
    }
}

task<result<handover>> guard_client::state::attach_once(boot_time end) {
    const auto self = shared_from_this();
    const auto path = settings_.run_directory / socket_name;
    auto connected = guard_socket::connect(executor_, path);
    // A living guard moves to the new run directory within a tick. It has the token, so it is worth
    // the wait.
    for (int i = 0; i < 10 && !connected && guard_pid_ == 0 && !stopped_; ++i) {
        if (!lives_without_socket(settings_.run_directory)) break;
        co_await pause_for(std::chrono::milliseconds(100));
        connected = guard_socket::connect(executor_, path);
    }
    if (!connected && connected.error().code == errc::unreachable && !settings_.start.empty()) {
        auto started = co_await start_guard(end);
        if (stopped_) co_return error{errc::unreachable, "the guard client was stopped"};
        connected = guard_socket::connect(executor_, path);
        if (!connected && !started) co_return std::move(started).error();
    }
    if (!connected) co_return std::move(connected).error();
    socket_.emplace(std::move(*connected));
    if (auto sent = socket_->send(wish_); !sent) co_return std::move(sent).error();
    co_return co_await shake_hands(end);
}

task<result<handover>> guard_client::state::shake_hands(boot_time end) {
    const auto self = shared_from_this();
    const async::deadline limit(executor_, std::max<duration>(end - boot_now(), duration(1)),
                                [self] {
                                    if (self->socket_) self->socket_->close();
                                });
    for (;;) {
        auto got = socket_->receive();
        if (!got) co_return std::move(got).error();
        if (got->has_value()) {
            if (const auto* given = std::get_if<handover>(&**got)) co_return *given;
            if (const auto* no = std::get_if<refused>(&**got)) {
                co_return error{errc::refused, "the guard rejected this daemon",
                                std::string(no->reason.view())};
            }
            continue;
        }
        auto [failed] = co_await socket_->descriptor().async_wait(
            asio::posix::stream_descriptor::wait_read, as_result);
        if (limit.fired() || stopped_) {
            co_return error{errc::timed_out, "the guard did not hand over in time",
                            "It may still be waiting for the previous daemon to exit."};
        }
        if (failed) co_return error{errc::unreachable, "lost the connection to the guard"};
    }
}

task<result<void>> guard_client::state::start_guard(boot_time end) {
    const auto self = shared_from_this();
    process::command what(settings_.start);
    const duration limit =
        std::clamp<duration>(end - boot_now(), duration(1), settings_.start_limit);
    auto outcome = co_await process::run_command(std::move(what), limit);
    // 3: another guard was started in the meantime, which serves as well.
    if (outcome && outcome->signal == 0 && outcome->exit_code == 3) co_return result<void>{};
    auto done = process::require_success(std::move(outcome), "start the guard");
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

task<void> guard_client::state::pause_for(duration time) {
    const auto self = shared_from_this();
    pause_.expires_after(time);
    co_await pause_.async_wait(as_result);
}

task<void> guard_client::state::serve() {
    const auto self = shared_from_this();
    for (;;) {
        if (unsent_) flush();
        const std::string why = co_await read_until_lost();
        attached_ = false;
        socket_.reset();
        if (stopped_) co_return;
        if (events_.on_lost) events_.on_lost(why);
        for (;;) {
            if (stopped_ || replaced_) co_return;
            auto given = co_await attach_by(boot_now() + settings_.attach_limit);
            if (stopped_) co_return;
            if (given) {
                unsent_ = newest_.has_value();
                if (events_.on_back) events_.on_back(*given);
                break;
            }
            co_await pause_for(settings_.retry_pause);
        }
    }
}

task<std::string> guard_client::state::read_until_lost() {
    const auto self = shared_from_this();
    for (;;) {
        auto got = socket_->receive();
        if (stopped_) co_return std::string();
        if (!got) co_return got.error().message;
        if (got->has_value()) {
            std::string why;
            if (!take(**got, why)) co_return why;
            if (stopped_) co_return std::string();
            continue;
        }
        auto [failed] = co_await socket_->descriptor().async_wait(
            asio::posix::stream_descriptor::wait_read, as_result);
        if (stopped_) co_return std::string();
        if (failed) co_return failed.message();
    }
}

// False: the connection is over, and `why` has the reason.
bool guard_client::state::take(const message& m, std::string& why) {
    if (const auto* d = std::get_if<done>(&m)) {
        answered(*d);
    } else if (const auto* f = std::get_if<fired>(&m)) {
        if (events_.on_fired) events_.on_fired(f->deadline);
    } else if (std::get_if<leaving>(&m) != nullptr) {
        if (events_.on_leaving) events_.on_leaving();
    } else if (const auto* no = std::get_if<refused>(&m)) {
        replaced_ = true;
        why = no->reason.view();
        return false;
    }
    return true;
}

void guard_client::state::send(order o) {
    if (stopped_) return;
    o.sent_at = boot_now();
    newest_ = o;
    unanswered_.push_back({o.number, o.sent_at + settings_.answer_limit});
    // An answer to the newest order covers all earlier ones, so the oldest may be forgotten.
    constexpr std::size_t unanswered_max = 256;
    if (unanswered_.size() > unanswered_max) unanswered_.pop_front();
    if (unanswered_.size() == 1) arm_answer_timer();
    unsent_ = true;
    flush();
}

void guard_client::state::flush() {
    if (!attached_ || !unsent_ || waits_to_write_ || !socket_) return;
    auto sent = socket_->send(*newest_);
    if (sent) {
        unsent_ = false;
        return;
    }
    // If the connection is lost, the reader notices it.
    if (sent.error().code != errc::timed_out) return;
    waits_to_write_ = true;
    async::spawn(executor_, flush_when_writable());
}

task<void> guard_client::state::flush_when_writable() {
    const auto self = shared_from_this();
    auto [failed] = co_await socket_->descriptor().async_wait(
        asio::posix::stream_descriptor::wait_write, as_result);
    waits_to_write_ = false;
    if (!failed && !stopped_) flush();
}

void guard_client::state::answered(const done& d) {
    bool any = false;
    while (!unanswered_.empty() && unanswered_.front().number <= d.number) {
        unanswered_.pop_front();
        any = true;
    }
    if (!any) return;  // from before an attachment, already answered for a dead guard
    arm_answer_timer();
    if (events_.on_done) events_.on_done(d);
}

void guard_client::state::arm_answer_timer() {
    answer_timer_.cancel();
    if (unanswered_.empty()) return;
    answer_timer_.expires_after(std::max<duration>(unanswered_.front().due - boot_now(), {}));
    answer_timer_.async_wait([self = shared_from_this()](const boost::system::error_code& failed) {
        if (!failed && !self->stopped_) self->answers_overdue();
    });
}

// By now the number may belong to another process. Then the guard counts as alive, which promises
// nothing. A successor has the token too, and listens before its predecessor exits (R10).
bool guard_client::state::guard_is_dead() const {
    if (attached_ || guard_pid_ == 0 || ::kill(guard_pid_, 0) == 0 || errno != ESRCH) return false;
    const auto probe = guard_socket::connect(executor_, settings_.run_directory / socket_name);
    return !probe && probe.error().code != errc::timed_out;
}

// Silence is no answer: the guard may still carry out the order.
void guard_client::state::answers_overdue() {
    const bool dead = guard_is_dead();
    const boot_time now = boot_now();
    std::uint64_t number = 0;
    for (unanswered& u : unanswered_) {
        if (u.due > now) break;
        number = u.number;
        u.due = now + settings_.answer_limit;
    }
    if (dead)
        while (!unanswered_.empty() && unanswered_.front().number <= number)
            unanswered_.pop_front();
    else
        // The timer runs for the oldest order, so no later one may be due before it.
        for (unanswered& u : unanswered_) u.due = std::max(u.due, now + settings_.answer_limit);
    arm_answer_timer();
    if (number == 0) return;
    if (!dead) {
        if (events_.on_silent) events_.on_silent(number);
    } else if (events_.on_done) {
        events_.on_done({.number = number,
                         .ok = false,
                         .reason = std::string_view("the guard is not available")});
    }
}

void guard_client::state::look_after(std::string_view data_directory) {
    wish_.data_directory = data_directory;
    // Also in the middle of an attachment, which names the previous one.
    if (socket_) socket_->close();
}

void guard_client::state::stop() {
    stopped_ = true;
    pause_.cancel();
    answer_timer_.cancel();
    if (socket_) socket_->close();
}

guard_client::guard_client(asio::any_io_executor executor, client_settings settings,
                           client_events events)
    : state_(std::make_shared<state>(std::move(executor), std::move(settings), std::move(events))) {
}

guard_client::~guard_client() {
    state_->stop();
}

task<result<handover>> guard_client::attach(repld::guard::attach wish, duration limit) {
    const auto held = state_;
    co_return co_await held->attach(wish, limit);
}

void guard_client::send(order o) {
    state_->send(o);
}

void guard_client::look_after(std::string_view data_directory) {
    state_->look_after(data_directory);
}

bool guard_client::attached() const {
    return state_->attached();
}

void guard_client::stop() {
    state_->stop();
}

std::vector<std::string> start_command(const std::filesystem::path& program,
                                       const std::filesystem::path& run_directory,
                                       const std::string& watchdog) {
    std::vector<std::string> words = {program.string(), "--run", run_directory.string(),
                                      "--detach"};
    if (!watchdog.empty()) words.insert(words.end(), {"--watchdog", watchdog});
    return words;
}

}  // namespace repld::guard
