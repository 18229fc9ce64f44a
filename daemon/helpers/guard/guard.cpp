#include "guard.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "guard/names.hpp"
#include "platform/sd_notify.hpp"
#include "privileges.hpp"
#include "say.hpp"

namespace repld::guard {
namespace {

using namespace std::chrono_literals;

constexpr duration between_ticks = 250ms;
constexpr duration between_notes = 1s;
constexpr duration newcomer_pass = 2ms;
constexpr duration watchdog_busy_timeout = 40ms;

exit_code setup_failure(const char* action) noexcept {
    say("could not %s: %s", action, std::strerror(errno));
    return exit_code::failed;
}

}  // namespace

exit_code guard::run() noexcept {
    ::umask(0077);
    run_.reset(::open(options_.run_directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!run_.valid()) return setup_failure("open the run directory");
    if (!file_.open(run_.get())) return setup_failure("open the deadline file");
    if (!open_process_table()) return setup_failure("open /proc");
    if (options_.interim && !guards_running_server()) return exit_code::ended;
    if (const auto failed = set_up(); failed != exit_code::ended) return failed;
    loop();
    watchdog_.close();
    if (replaced_) {
        say("exiting, replaced by guard %d", connections_.places()[successor_->at].peer.pid);
        // Exiting closes no descriptor while the disk thread waits for a hung disk.
        for (std::size_t at = 0; at < connections::count; ++at) connections_.close(at);
        file_.unlock();
    } else {
        ::unlinkat(run_.get(), socket_name, 0);
        say("disarmed, exiting");
    }
    return exit_code::ended;
}

bool guard::guards_running_server() noexcept {
    const auto found = file_.load();
    return found && found->armed_until &&
           (found->folder.inode == 0 || server_.life(found->folder) != server_life::gone);
}

// Everything that can fail comes before another guard is replaced.
exit_code guard::set_up() noexcept {
    const auto log_to = options_.interim ? detached_log::inherited : detached_log::run_directory;
    if (options_.detach && !detach(run_.get(), log_to))
        return setup_failure("detach from the parent process");
    // The working directory could be one that has to be unmounted, or the data directory, where
    // every process is killed.
    if (::chdir("/") != 0) return setup_failure("change to the root directory");
    if (!waker_.open()) return setup_failure("create a descriptor");
    if (!disk_.start(run_.get())) return setup_failure("start the disk thread");
    const auto got = take_privileges();
    const auto& device = options_.watchdog.device;
    if (!device.empty() && ::access(device.c_str(), W_OK) != 0)
        return setup_failure("use the watchdog");
    now_ = boot_now();
    look_at_clocks();
    if (!take_run_directory()) {
        if (errno != EWOULDBLOCK) return setup_failure("listen in the run directory");
        say("another guard is running in %s", options_.run_directory);
        return exit_code::already_running;
    }
    now_ = boot_now();
    go_on_from_file();
    if (!start_watchdog()) {
        const exit_code failed = setup_failure("use the watchdog");
        // A guard without its watchdog is better than none.
        if (!armed() && !device.empty()) return failed;
        say("continuing without the watchdog");
    }
    say("running in %s; memory %s, %s, %s from the OOM killer", options_.run_directory,
        got.memory_locked ? "locked" : "not locked",
        got.real_time ? "real-time priority" : "normal priority",
        got.spared_by_oom_killer ? "protected" : "not protected");
    ready();
    if (options_.notify_socket != nullptr) platform::sd_notify(options_.notify_socket, "READY=1");
    return exit_code::ended;
}

// A detached guard stands in for another and inherits its watchdog. For a guard in the foreground
// only its own command line counts.
bool guard::start_watchdog() noexcept {
    // The device admits one process, and the kernel may still be closing it for a killed guard.
    const auto open = [this](const watchdog_setting& which) {
        bool opened = false;
        waker_.poll_until(boot_now() + watchdog_busy_timeout, [&] {
            opened = watchdog_.open(which);
            return opened || errno != EBUSY;
        });
        return opened;
    };
    const watchdog_setting previous = load_watchdog_setting(run_.get());
    watchdog_setting setting = options_.watchdog;
    if (setting.device.empty() && options_.detach) setting = previous;
    if (setting.device == previous.device) {
        // A killed guard leaves the device with a shortened timeout.
        if (setting.seconds == 0) setting.seconds = previous.seconds;
    } else if (!previous.device.empty() && open(previous)) {
        watchdog_.close();  // or the timer of a killed guard would reset the host
    }
    if (!setting.device.empty()) {
        if (!open(setting)) return false;
        say("using watchdog %s", setting.device.c_str());
    }
    store_watchdog_setting(run_.get(), watchdog_.setting());
    return true;
}

// Continues the work of the previous guard, which was replaced or killed.
void guard::go_on_from_file() noexcept {
    auto found = file_.load();
    if (!found) return;
    record_ = *found;
    disk_.set_directory(record_.data_directory);
    const auto job = disk_.ask(disk_job::open);
    if (!armed()) return;
    if (record_.folder.inode == 0) opening_ = job;
    say("resuming from the previous guard: %s, deadline in %lld ms", record_.data_directory.c_str(),
        static_cast<long long>((*record_.armed_until - now_) / 1ms));
}

void guard::loop() noexcept {
    while (!may_end()) {
        wait();
        now_ = boot_now();
        look_at_clocks();
        on_signal();
        if (!successor_) on_disk();
        // Everything that the daemon has said counts before the deadline is judged: a guard that
        // alone was held up finds newer deadlines here.
        read_all();
        if (replaced_) return;
        advance_newcomer();
        give_up_comparing();
        now_ = boot_now();
        if (!fire_.under_way() && armed() && now_ >= *record_.armed_until) begin_fire();
        if (fire_.under_way()) advance_fire();
        if (now_ >= next_tick_) tick();
        if (now_ >= shutdown_time()) begin_shutdown();
        send_answer();
    }
}

boot_time guard::shutdown_time() const noexcept {
    const bool due =
        armed() && margin_ > duration::zero() && !shutdown_begun_ && !fire_.under_way();
    return due ? *record_.armed_until - margin_ : boot_time::max();
}

// In place of the daemon (R29), so that the standbys get all WAL. Nothing waits for the result.
void guard::begin_shutdown() noexcept {
    shutdown_begun_ = true;
    disk_.ask(disk_job::put_signal);
    const pid_t postmaster = server_.postmaster(record_.folder);
    if (postmaster == 0) return;
    say("repld is not running, shutting down %s", record_.data_directory.c_str());
    server_.noted.note_listed(postmaster);
    request_fast_shutdown(postmaster, *record_.armed_until - boot_now(), waker_);
}

void guard::begin_fire() noexcept {
    if (successor_) cancel_succession();
    say("the deadline has passed, fencing %s", record_.data_directory.c_str());
    fire_.begin(
        now_, *record_.armed_until,
        connections_.attached() != connections::nobody ? "repld did not renew the lease in time"
        : shutdown_begun_
            ? "repld was not running, so it requested a fast shutdown before the lease expired"
            : "the lease expired while repld was not running");
    // Exiting backends starve a guard at normal priority, so all are stopped before any is killed:
    // the known ones at once, the rest after the search. Without a folder no kill may follow.
    const bool kills = record_.folder.inode != 0;
    if (kills) server_.noted.stop();
    server_.noted.note_all(server_.postmaster(record_.folder), record_.folder);
    if (kills) server_.noted.stop();
    opening_ = 0;
    if (answer_.due() || answer_.awaited() != awaited::none) {
        answer_.stop_waiting();
        answer_.give(false, "the deadline has passed");
    }
}

void guard::advance_fire() noexcept {
    // One answer of the disk for both, see fire::advance.
    const auto disk = disk_.read();
    if (record_.folder.inode == 0) record_.folder = disk.look.folder;
    const bool over = fire_.advance(now_, disk, record_.folder, server_.noted);
    now_ = boot_now();
    if (!over) return;
    token_ = 0;
    fire_.end(file_.boot_id(), record_);
    disarm(false);
    connections_.send_attached(fired{fire_.deadline()});
}

bool guard::wants_to_exit() const noexcept {
    return leaving_ || (options_.interim && !lives(record_.daemon));
}

// Waits for the note, too: the daemon may ask why its server is dead.
bool guard::may_end() noexcept {
    return !armed() && !fire_.under_way() && !newcomer_ && !successor_ && wants_to_exit() &&
           fire_.note_settled(now_);
}

boot_time guard::next_wake() const noexcept {
    boot_time wake = std::min(next_tick_, shutdown_time());
    if (newcomer_) wake = std::min(wake, now_ + newcomer_pass);
    if (successor_) wake = std::min(wake, successor_->confirm_by);
    if (fire_.under_way())
        wake = std::min(wake, fire_.next());
    else if (armed())
        wake = std::min(wake, *record_.armed_until);
    return wake;
}

void guard::wait() noexcept {
    static_assert(std::tuple_size_v<waker::descriptors> >= 2 + connections::count);
    waker::descriptors readable;
    readable.fill(-1);
    std::size_t count = 0;
    const auto& places = connections_.places();
    if (successor_) {
        readable[count++] = places[successor_->at].fd.get();
        return waker_.wait(next_wake(), readable);
    }
    readable[count++] = disk_.event_fd();
    readable[count++] = connections_.listener();
    for (std::size_t i = 0; i < places.size(); ++i) {
        // While one daemon takes over, the others wait (see read_all).
        if (places[i].fd.valid() && (!newcomer_ || i == connections_.attached()))
            readable[count++] = places[i].fd.get();
    }
    waker_.wait(next_wake(), readable);
}

void guard::look_at_clocks() noexcept {
    const duration jump = jumps_.look(read_clocks(), now_, record_.grace);
    if (jump == duration::zero()) return;
    say("the wall clock jumped by %lld ms", static_cast<long long>(jump / 1ms));
    // The state that was sent to a successor lacks this jump.
    if (successor_) cancel_succession();
    if (fire_.under_way() || !armed()) return;
    const boot_time capped = jumps_.apply(*record_.armed_until, now_);
    if (capped == *record_.armed_until) return;
    record_.armed_until = capped;
    // The file only matters if this guard is killed within the grace.
    static_cast<void>(file_.store(record_));
}

// If the run directory was removed or replaced, the next daemon looks in the new one for this guard
// and its deadline.
void guard::follow_run_directory() noexcept {
    struct stat mine {};
    struct stat there {};
    const char* const path = options_.run_directory;
    if (::fstat(run_.get(), &mine) != 0) return;
    // Below /run only root can create it. Elsewhere the guard does so itself.
    if (::stat(path, &there) != 0 &&
        (errno != ENOENT || ::mkdir(path, S_IRWXU) != 0 || ::stat(path, &there) != 0))
        return;
    if (mine.st_dev == there.st_dev && mine.st_ino == there.st_ino) return;
    if (there.st_uid != ::geteuid() && there.st_uid != 0) return;
    const platform::unique_fd fresh(::open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    // If it is locked, another guard was started there.
    if (!fresh.valid() || ::flock(fresh.get(), LOCK_EX | LOCK_NB) != 0) return;
    // Keeps the descriptor's number, which the disk's thread and the deadline's file know.
    if (::dup3(fresh.get(), run_.get(), O_CLOEXEC) < 0) return;
    file_.move();
    store_record();
    store_watchdog_setting(run_.get(), watchdog_.setting());
    say("the run directory %s was replaced; using the new one", path);
}

// A failure changes nothing else: the record in memory counts while this guard lives.
void guard::store_record() noexcept {
    if (!file_.store(record_)) say("could not write the deadline file: %s", std::strerror(errno));
}

void guard::tick() noexcept {
    next_tick_ = now_ + between_ticks;
    if (!fire_.stuck(now_))
        watchdog_.feed(armed() ? std::optional(*record_.armed_until - now_) : std::nullopt);
    // The successor is replacing the socket and reading the deadline file.
    if (successor_) return;
    if (!file_.locked()) static_cast<void>(file_.lock());
    follow_run_directory();
    // Without its socket nobody can find the guard.
    if (::faccessat(run_.get(), socket_name, F_OK, 0) != 0 &&
        !connections_.listen(options_.run_directory))
        say("could not listen in the run directory: %s", std::strerror(errno));
    if (file_.removed()) store_record();
    if (fire_.under_way() || !armed()) return;
    if (connections_.attached() == connections::nobody && !lives(record_.daemon))
        margin_ = file_.load_margin(record_.daemon.pid);
    // A host that shuts down stops its servers; a guard that is to end need not wait for the
    // deadline of one that is gone. After its own shutdown it does, and leaves the note.
    if (wants_to_exit() && !shutdown_begun_ &&
        gone_.confirm(record_.folder.inode != 0 &&
                      server_.life(record_.folder) == server_life::gone))
        disarm(record_.paused);
    if (now_ < next_note_) return;
    next_note_ = now_ + between_notes;
    disk_.ask(disk_job::look);
    if (const pid_t pid = server_.postmaster(folder()); pid != 0) server_.noted.note_listed(pid);
}

void guard::on_disk() noexcept {
    disk_.clear_event();
    const auto answers = disk_.read();
    const auto ended = [&answers](disk_job job) {
        return answers.ended[static_cast<unsigned>(job)];
    };
    server_.look = answers.look;
    // Before the results of looks, which need to know the folder.
    if (opening_ != 0 && ended(disk_job::open) >= opening_)
        on_folder_opened(answers.failed[static_cast<unsigned>(disk_job::open)]);
    if (answer_.awaited() == awaited::comparison && ended(disk_job::look) >= answer_.job())
        on_compared();
    if (answer_.awaited() == awaited::server && ended(disk_job::look) >= answer_.job())
        on_server_looked_at();
    if (server_.look.replaced) folder_unsure_ = true;
}

void guard::on_signal() noexcept {
    if (!waker_.told_to_end() || leaving_) return;
    leaving_ = true;
    connections_.send_attached(leaving{});
    if (!armed() && !fire_.under_way()) return;
    say("received a shutdown request while armed; waiting until disarmed or past the deadline");
}

// The conversation with the daemon: attaching, orders, disarming.
namespace {

constexpr int packets_per_turn = 4096;
// For the previous daemon to die. One that hangs in the kernel may take that long.
constexpr duration take_over_limit = 10s;
// For the disk to open the data directory. A disk that hangs must not keep a daemon from its guard.
constexpr duration open_limit = 1s;
constexpr duration compare_limit = 200ms;

}  // namespace

void guard::read_all() noexcept {
    if (successor_) return advance_successor();
    connections_.accept_all(newcomer_ ? newcomer_->at : connections::nobody);
    if (connections_.attached() != connections::nobody) read_from(connections_.attached());
    for (std::size_t at = 0; at < connections::count; ++at) {
        // One daemon takes over at a time. The next one is heard afterwards, and then replaces it.
        if (newcomer_ || successor_) return;
        if (at != connections_.attached() && connections_.places()[at].fd.valid()) read_from(at);
    }
}

void guard::read_from(std::size_t at) noexcept {
    for (int i = 0; i < packets_per_turn; ++i) {
        const auto got = connections_.receive(at);
        if (std::get_if<connections::nothing>(&got) != nullptr) return;
        if (std::get_if<connections::closed>(&got) != nullptr) return lose(at);
        if (const auto* wrong = std::get_if<flaw>(&got)) {
            return turn_away(at, *wrong == flaw::other_version
                                     ? "this guard supports only protocol version 1"
                                     : "invalid message");
        }
        const auto* said = std::get_if<message>(&got);
        if (const auto* o = std::get_if<order>(said)) {
            if (at != connections_.attached())
                return turn_away(at, "received an order from a daemon that is not attached");
            on_order(*o);
        } else if (const auto* wish = std::get_if<attach>(said)) {
            return on_attach(at, *wish);
        } else if (std::holds_alternative<replace_request>(*said)) {
            return on_replace_request(at);
        } else {
            return turn_away(at, "unexpected message type");
        }
    }
}

// The deadline stays: it exists for the loss of the daemon.
void guard::lose(std::size_t at) noexcept {
    if (at == connections_.attached()) {
        answer_.withdraw();
        if (armed())
            say("daemon %d disconnected; the deadline remains in effect", record_.daemon.pid);
    }
    connections_.close(at);
}

void guard::turn_away(std::size_t at, const char* reason) noexcept {
    connections_.send(at, refused{std::string_view(reason)});
    lose(at);
}

void guard::on_attach(std::size_t at, const attach& wish) noexcept {
    if (wish.data_directory.view().substr(0, 1) != "/")
        return turn_away(at, "the data directory must be an absolute path");
    if (wish.grace <= duration::zero()) return turn_away(at, "the grace period must be positive");
    if ((armed() || fire_.under_way()) && !(wish.data_directory == record_.data_directory))
        return turn_away(at, "the guard is armed for another data directory");
    const auto& peer = connections_.places()[at].peer;
    // Orders that the old daemon has sent before this moment count. Later ones do not.
    const std::size_t old = connections_.attached();
    if (old != connections::nobody && old != at) read_from(old);
    if (const std::size_t left = connections_.attached(); left != connections::nobody && left != at)
        turn_away(left, "a newer daemon has attached to the guard");
    connections_.attach(connections::nobody);
    auto& next = newcomer_.emplace();
    next.at = at;
    next.wish = wish;
    next.since = now_;
    next.old_dead = record_.daemon.pid == 0 || record_.daemon == peer;
    if (!next.old_dead) next.old.begin(record_.daemon, peer);
    disk_.set_directory(wish.data_directory);
    next.opened = disk_.ask(armed() ? disk_job::look : disk_job::open);
}

void guard::advance_newcomer() noexcept {
    if (!newcomer_) return;
    const std::size_t at = newcomer_->at;
    if (!lives(connections_.places()[at].peer)) {
        connections_.close(at);
        newcomer_.reset();
        return;
    }
    const auto disk = disk_.read();
    const auto job = static_cast<unsigned>(armed() ? disk_job::look : disk_job::open);
    const bool opened = disk.ended[job] >= newcomer_->opened;
    if (!opened && now_ - newcomer_->since < open_limit) return;
    server_.look = disk.look;
    if (!newcomer_->old_dead)
        newcomer_->old_dead = newcomer_->old.pass(server_.postmaster(folder()));
    if (newcomer_->old_dead && !fire_.under_way()) {
        if (opened && server_.look.failed == EPERM) {
            newcomer_.reset();
            return turn_away(at, "the data directory is not owned by the guard's user");
        }
        return hand_over();
    }
    if (now_ - newcomer_->since < take_over_limit) return;
    reason_text why = std::string_view("the guard is still fencing the server");
    if (!newcomer_->old_dead) {
        std::array<char, reason_bytes_max> text{};
        std::snprintf(text.data(), text.size(), "process %d of the previous daemon has not exited",
                      newcomer_->old.alive());
        why = std::string_view(text.data());
    }
    newcomer_.reset();
    turn_away(at, why.c_str());
}

// Precondition: the previous daemon is dead, and so is everything that it had started.
void guard::hand_over() noexcept {
    const auto& place = connections_.places()[newcomer_->at];
    if (record_.daemon.pid != 0 && !(record_.daemon == place.peer))
        say("daemon %d replaces daemon %d", place.peer.pid, record_.daemon.pid);
    connections_.attach(newcomer_->at);
    record_.daemon = place.peer;
    record_.data_directory = newcomer_->wish.data_directory;
    record_.grace = newcomer_->wish.grace;
    server_.told_postmaster = newcomer_->wish.postmaster;
    newcomer_.reset();
    margin_ = {};
    shutdown_begun_ = false;
    answer_.begin();
    folder_unsure_ = true;
    store_record();
    connections_.send_attached(handover{.token = token_,
                                        .armed_until = record_.armed_until,
                                        .paused = record_.paused,
                                        .guard = ::getpid(),
                                        .fires = fire_.count()});
    if (leaving_) connections_.send_attached(leaving{});
}

void guard::on_order(const order& o) noexcept {
    if (!answer_.take(o)) return;
    // Even if the rest is refused: a token that was to be destroyed must be (R10).
    token_ = o.token;
    if (fire_.under_way()) return answer_.give(false, "the guard is fencing the server");
    if (o.armed_until) return arm(o);
    // Even if this order fails, a clone may follow before the next order that arms.
    folder_unsure_ = true;
    if (o.paused || !armed()) {
        disarm(o.paused);
        return answer_.give(true, "");
    }
    answer_.wait_for(awaited::server, disk_.ask(disk_job::look));
}

// Each order that arms has the folder compared with the one that the path leads to: a clone may
// have replaced it. The first such order after an attachment, or after an order to disarm, waits
// for the result. A renewal does not. While the folder is being opened, every order that arms waits
// for that.
void guard::arm(const order& o) noexcept {
    std::uint64_t look = 0;
    if (!armed()) {
        record_.folder = {};
        open_anew();
        next_tick_ = now_;
    } else {
        look = disk_.ask(disk_job::look);
    }
    record_.armed_until = jumps_.apply(*o.armed_until, o.sent_at);
    record_.paused = false;
    if (opening_ != 0)
        answer_.wait_for(awaited::folder);
    else if (folder_unsure_)
        answer_.wait_for(awaited::comparison, look, now_);
    else
        answer_.withdraw();
    if (!file_.store(record_)) return answer_.give(false, std::strerror(errno));
    if (answer_.awaited() == awaited::none) answer_.give(true, "");
}

// While the disk hangs nobody can replace the folder, and the lease must not end for it.
void guard::give_up_comparing() noexcept {
    if (answer_.awaited() != awaited::comparison || now_ - answer_.since() < compare_limit) return;
    answer_.stop_waiting();
    answer_.give(true, "");
}

void guard::open_anew() noexcept {
    answer_.wait_for(awaited::folder);
    opening_ = disk_.ask(disk_job::open);
    disk_.ask(disk_job::put_spare);
    next_note_ = now_;
}

// While a server lives in the previous folder, only that folder is guarded: the guard cannot know
// which of the two the daemon means.
void guard::on_compared() noexcept {
    answer_.stop_waiting();
    if (!server_.look.replaced) {
        folder_unsure_ = false;
        return answer_.give(true, "");
    }
    if (server_.life(record_.folder) != server_life::gone)
        return answer_.give(
            false, "the data directory was replaced, but a server is still running in the old one");
    say("the data directory was replaced");
    open_anew();
}

void guard::disarm(bool paused) noexcept {
    record_.armed_until.reset();
    record_.paused = paused;
    answer_.stop_waiting();
    opening_ = 0;
    server_.noted.clear();
    store_record();
}

void guard::on_folder_opened(int failed) noexcept {
    opening_ = 0;
    // Otherwise a newer order, to disarm, waits for a look at the server in this folder.
    const bool answers = answer_.awaited() == awaited::folder;
    if (answers) answer_.stop_waiting();
    if (failed == 0 && server_.look.folder.inode != 0) {
        if (!(record_.folder == server_.look.folder)) server_.noted.clear();
        record_.folder = server_.look.folder;
        if (!answers) return store_record();
        folder_unsure_ = false;
        if (!file_.store(record_)) return answer_.give(false, std::strerror(errno));
        return answer_.give(true, "");
    }
    // Without a folder there is no server to kill. A folder that was known before stays guarded.
    const bool unknown = record_.folder.inode == 0;
    if (unknown) disarm(false);
    if (answers || unknown) answer_.give(false, "could not open the data directory");
}

// Two looks in a row must agree. A server in recovery has a startup process; that process is there
// until a promotion has ended, but the promotion takes standby.signal away before the server is
// writable. Crash recovery of a primary has the process and not the file.
void guard::on_server_looked_at() noexcept {
    const auto life = server_.life(folder());
    const bool standby =
        life == server_life::standby && server_.look.signal_there && !server_.look.promote_there;
    if (life != server_life::gone && !standby) {
        answer_.stop_waiting();
        return answer_.give(false, life == server_life::standby
                                       ? "the server is in recovery and will become a primary"
                                       : "the server is still running and is not a standby");
    }
    if (answer_.looks() == 0) return answer_.look_again(disk_.ask(disk_job::look));
    disarm(false);
    answer_.give(true, "");
}

void guard::send_answer() noexcept {
    if (answer_.due() && connections_.attached() != connections::nobody)
        connections_.send_attached(answer_.pick_up());
}

}  // namespace repld::guard
