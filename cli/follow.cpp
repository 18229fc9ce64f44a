#include "follow.hpp"

#include <poll.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <csignal>
#include <ctime>

#include "platform/time_text.hpp"

namespace repld::cli {
namespace {

sigset_t both() {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGTERM);
    return set;
}

}  // namespace

interruption::interruption() {
    const sigset_t set = both();
    if (sigprocmask(SIG_BLOCK, &set, nullptr) == 0)
        descriptor_ = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    // Without a descriptor nobody would hear of it: the signals kill, as ever.
    if (descriptor_ < 0) sigprocmask(SIG_UNBLOCK, &set, nullptr);
}

interruption::~interruption() {
    if (descriptor_ < 0) return;
    ::close(descriptor_);
    // A signal that came has done its work. Unblocked, it would end the process with a signal's
    // exit code.
    const sigset_t set = both();
    const timespec at_once{};
    while (sigtimedwait(&set, nullptr, &at_once) > 0) {
    }
    sigprocmask(SIG_UNBLOCK, &set, nullptr);
}

bool interruption::comes_within(duration span) {
    pollfd wanted{descriptor_, POLLIN, 0};
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(span).count();
    return ::poll(&wanted, 1, static_cast<int>(ms)) > 0;
}

std::optional<response> follower::ask(const request& question) {
    auto answer = ask_local(host_, question, {reading_limit}, {});
    if (answer) {
        if (away_) s_.out.remark("reconnected to the local repld daemon");
        away_ = false;
        return std::move(*answer);
    }
    if (!away_) {
        s_.out.warning(answer.error().message);
        if (!answer.error().detail.empty()) s_.out.remark("DETAIL: " + answer.error().detail);
        s_.out.remark("Retrying; press Ctrl-C to stop.");
    }
    away_ = true;
    return std::nullopt;
}

std::string moment_text(duration since_1970) {
    return platform::utc_text(since_1970, "%F %TZ");
}

}  // namespace repld::cli
