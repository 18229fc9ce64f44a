// The conversation with the daemon: attaching, orders, disarming.
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "guard.hpp"
#include "say.hpp"

namespace repld::guard {
namespace {

using namespace std::chrono_literals;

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
                                     ? "this guard speaks version 1 of its protocol"
                                     : "this was no message to a guard");
        }
        const auto* said = std::get_if<message>(&got);
        if (const auto* o = std::get_if<order>(said)) {
            if (at != connections_.attached())
                return turn_away(at, "an order came before the attachment");
            on_order(*o);
        } else if (const auto* wish = std::get_if<attach>(said)) {
            return on_attach(at, *wish);
        } else if (std::holds_alternative<replace_request>(*said)) {
            return on_replace_request(at);
        } else {
            return turn_away(at, "only a guard sends such a message");
        }
    }
}

// The deadline stays: it exists for the loss of the daemon.
void guard::lose(std::size_t at) noexcept {
    if (at == connections_.attached()) {
        answer_.withdraw();
        if (armed()) say("daemon %d is gone, the deadline stays", record_.daemon.pid);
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
    if (wish.grace <= duration::zero()) return turn_away(at, "the grace must be above zero");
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
            return turn_away(at, "the data directory belongs to another user than the guard");
        }
        return hand_over();
    }
    if (now_ - newcomer_->since < take_over_limit) return;
    reason_text why = std::string_view("the guard is still fencing the server");
    if (!newcomer_->old_dead) {
        std::array<char, reason_bytes_max> text{};
        std::snprintf(text.data(), text.size(), "process %d of the previous daemon does not end",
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
        return answer_.give(false,
                            "another folder has taken the place of the data directory, and a "
                            "server lives in the one before");
    say("another folder has taken the place of the data directory");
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
    if (answers || unknown) answer_.give(false, "the data directory cannot be opened");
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
                                       ? "the server recovers and will be a primary"
                                       : "the server is no standby and not gone");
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
