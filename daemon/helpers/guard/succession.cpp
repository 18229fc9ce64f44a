// One guard replaces another (R30): the successor's side first, then the predecessor's.
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "guard.hpp"
#include "predecessor.hpp"
#include "say.hpp"

namespace repld::guard {
namespace {

using namespace std::chrono_literals;

// For finding a predecessor that is neither starting nor fencing.
constexpr duration replace_timeout = 3s;
// A predecessor does not read requests while a daemon attaches, which can take a second.
constexpr duration predecessor_answer_timeout = 1500ms;
constexpr duration predecessor_exit_timeout = 500ms;
// No lease is renewed while the predecessor waits for its successor's confirmation.
constexpr duration confirmation_timeout = 500ms;
constexpr duration replace_retry_pause = 20ms;

template <class Message>
const Message* answer_as(const std::optional<message>& answer) noexcept {
    return answer ? std::get_if<Message>(&*answer) : nullptr;
}

}  // namespace

// True: this guard listens in the run directory and no other guard does.
bool guard::take_run_directory() noexcept {
    const boot_time end = boot_now() + replace_timeout;
    for (;;) {
        if (file_.lock()) return connections_.listen(options_.run_directory);
        if (errno != EWOULDBLOCK) return false;
        if (options_.replace && replace_predecessor()) return true;
        // Another guard may yet be told to destroy this token (R10).
        token_ = 0;
        if (!options_.replace || boot_now() >= end) break;
        waker_.pause(replace_retry_pause);
    }
    errno = EWOULDBLOCK;
    return false;
}

bool guard::replace_predecessor() noexcept {
    predecessor old;
    if (!old.connect(options_.run_directory)) return false;
    const process_name process = old.process();
    if (process.pid == ::getpid()) return false;
    const auto answer = old.ask(replace_request{}, predecessor_answer_timeout);
    if (answer_as<done>(answer) != nullptr || !lives(process)) return false;

    const auto* state = answer_as<guard_state>(answer);
    if (state != nullptr) {
        token_ = state->token;
        fire_.set_count(state->fires);
        jumps_.resume(state->jumped_at, state->capped_to);
    }
    // Listen first, so that a daemon that loses the predecessor finds this guard.
    if (!connections_.listen(options_.run_directory)) return false;

    // From here on this guard is responsible: no wait extends beyond the deadline.
    const auto wait_for_lock = [this] {
        boot_time end = boot_now() + predecessor_exit_timeout;
        if (const auto record = file_.load(); record && record->armed_until)
            end = std::min(end, *record->armed_until);
        return waker_.poll_until(end, [this] { return file_.lock(); });
    };
    if (state != nullptr) {
        old.send(replace_confirmed{});
        if (wait_for_lock()) {
            say("took over from guard %d", process.pid);
            return true;
        }
    }
    // A predecessor that survived would fence a healthy primary at its outdated deadline.
    if (!signal_process(process, SIGKILL) && lives(process)) return false;
    say("took over from guard %d and killed it: it did not respond", process.pid);
    if (wait_for_lock()) return true;
    // A killed process keeps its lock while one of its threads waits for a hung disk. A third guard
    // that had won the lock would have replaced the socket as well.
    return old.connect(options_.run_directory) && old.process().pid == ::getpid();
}

void guard::on_replace_request(std::size_t at) noexcept {
    // The successor continues from the file, so the file must be complete.
    if (at == connections_.attached() || fire_.under_way() || !file_.store(record_)) {
        connections_.send(at, done{.reason = std::string_view("the guard is busy")});
        return lose(at);
    }
    successor_ = successor{.at = at, .confirm_by = now_ + confirmation_timeout};
    connections_.send(at, guard_state{.token = token_,
                                      .fires = fire_.count(),
                                      .jumped_at = jumps_.jumped_at(),
                                      .capped_to = jumps_.capped_to()});
}

// Until the successor confirms, this guard enforces the deadline but reads no orders, so that the
// state it has sent stays true.
void guard::advance_successor() noexcept {
    const auto got = connections_.receive(successor_->at);
    const auto* said = std::get_if<message>(&got);
    replaced_ = said != nullptr && std::holds_alternative<replace_confirmed>(*said);
    if (replaced_) return connections_.send_attached(leaving{});
    if (!std::holds_alternative<connections::nothing>(got) || now_ >= successor_->confirm_by)
        cancel_succession();
}

void guard::cancel_succession() noexcept {
    const process_name process = connections_.places()[successor_->at].peer;
    say("guard %d did not complete its takeover; this guard continues", process.pid);
    // It has a copy of the token and of a deadline that is about to be outdated.
    signal_process(process, SIGKILL);
    connections_.close(successor_->at);
    successor_.reset();
    if (!connections_.listen(options_.run_directory))
        say("could not listen in the run directory: %s", std::strerror(errno));
}

}  // namespace repld::guard
