// How an upgrade ends: taken back, given to a person, or finished by a later daemon.
#include <algorithm>
#include <thread>

#include "operations/paused_server.hpp"
#include "operations/upgrade/major_upgrade.hpp"
#include "platform/boottime.hpp"
#include "poolers/hold_clients.hpp"
#include "postgres/client/program_conninfo.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "postgres/upgrade/upgrade_home.hpp"
#include "process/runner.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration statistics_limit = std::chrono::hours(24);
constexpr duration kill_again = std::chrono::milliseconds(20);
constexpr duration read_again = std::chrono::seconds(1);
// After a start of the daemon: by then another leader has been heard.
constexpr duration others_limit = std::chrono::seconds(3);
constexpr unsigned statistics_jobs_max = 4;
constexpr int statistics_carried_from = 18;

}  // namespace

result<void> major_upgrade::still_wanted() const {
    if (!aborted_) return {};
    return error{errc::refused, "a person has called it off"};
}

// Precondition: no restore holds the lock.
void major_upgrade::update_lock() {
    if (!under_way()) return lock_.reset();
    if (!lock_) lock_ = *here_.operations.acquire(operation::kind::upgrade);
    if (!journal_) return;
    lock_->at = journal_->served ? operation::phase::finishing
                                 : static_cast<operation::phase>(journal_->step);
    lock_->title = reason_of(*journal_);
    lock_->pause = journal_->work;
    lock_->interrupt = [this] { return interrupt(); };
}

// The upgrade's programs end at once. The steps between them see the request, and take it back.
task<void> major_upgrade::interrupt() {
    aborted_ = true;
    std::function<result<std::size_t>()> end = [place = journal_->place] {
        return place.empty() ? result<std::size_t>(0) : postgres::kill_processes_in(place);
    };
    co_await here_.disk.run(std::move(end), end_old_limit);
}

// Kills all processes in both directories: pg_upgrade, the programs that it started, and servers.
task<result<void>> major_upgrade::end_programs() {
    const boot_time deadline = platform::boot_now() + end_old_limit;
    for (int quiet = 0; quiet < 2;) {
        std::function<result<std::size_t>()> look = [place = journal_->place, old = journal_->old] {
            auto first = postgres::kill_processes_in(place);
            if (!first || old.empty()) return first;
            const auto second = postgres::kill_processes_in(old);
            return second ? result<std::size_t>(*first + *second) : second;
        };
        const auto found = co_await here_.disk.run(std::move(look), end_old_limit);
        if (!found) co_return found.error();
        quiet = *found == 0 ? quiet + 1 : 0;
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out, "pg_upgrade cannot be ended"};
        asio::steady_timer pause(here_.loop, kill_again);
        co_await pause.async_wait(as_result);
    }
    co_return result<void>{};
}

// The configuration goes first, and that is noted: a later one in its place is the owner's.
task<result<void>> major_upgrade::drop_new(int version) {
    result<void> gone;
    if (journal_->makes_configuration) {
        std::function<result<void>()> drop = [now = journal_->home.now] {
            return postgres::drop_configuration(now);
        };
        gone = co_await on_disk(std::move(drop));
        journal_->makes_configuration = !gone;
        result<void> noted;
        if (gone) noted = co_await write_down();
        // On a full disk there is room once the data are gone.
        if (!noted) here_.log.warning(to_string(noted.error()));
    }
    std::function<result<void>()> rest = [old = journal_->home.before.data, place = journal_->place,
                                          version] {
        return postgres::drop_new_data(old, place, version);
    };
    const auto dropped = co_await on_disk(std::move(rest));
    co_return gone ? dropped : gone;
}

// The journal names repld's files for the next attempt, or the next daemon. It names none in
// tablespaces: by then a folder of the new version there may belong to another server.
task<result<void>> major_upgrade::keep_remains(error why) {
    here_.log.warning(to_string(why));
    doing_ = "could not remove the new data: " + why.message;
    const auto written = co_await enter(upgrade_step::preparing);
    remains_ = true;
    update_lock();
    co_return written;
}

task<result<void>> major_upgrade::go_back() {
    doing_ = "takes the upgrade back";
    const bool stopped = exit_of(journal_->step) == upgrade_exit::old_serves;
    std::function<result<void>()> back = [journal = *journal_]() -> result<void> {
        const std::filesystem::path& data = journal.home.before.data;
        auto moved = postgres::return_old_data(data, journal.old, "");
        if (moved) moved = postgres::take_wal_back(journal.wal, data);
        if (!moved) return moved;
        auto written = postgres::return_old_data(data, journal.old, journal.options);
        if (written) return written;
        // The new data may have filled the disk.
        auto gone = postgres::drop_new_data(data, journal.place, journal.to);
        return gone ? postgres::return_old_data(data, journal.old, journal.options) : written;
    };
    const new_home home = journal_->home;
    auto done = co_await end_programs();
    if (done && stopped) done = co_await return_home(here_, home, std::move(back));
    if (done && stopped) co_await keep_interrupted_logs();
    // Files that cannot be removed keep no server down, and no cluster paused.
    result<void> dropped;
    const int version = stopped ? journal_->to : nothing_in_tablespaces;
    if (done) dropped = co_await drop_new(version);
    // Where another node leads by now, this server becomes its standby as ever.
    const auto another_leads = [this] {
        return here_.leader() != 0 && here_.leader() != here_.id();
    };
    if (done && stopped && !another_leads()) {
        done = co_await start_as_it_was();
        // A host that was cut off hears of it only now.
        if (!done && another_leads()) done = result<void>();
    }
    if (!done) co_return done;
    lock_->owns_server = false;
    here_.upgrade_programs.clear();
    done = co_await resume();
    if (!done) co_return done;
    here_.tell({severity::warning,
                "upgrade_undone",
                "the " + reason_of(*journal_) + " was undone; the old data serve as before",
                {}});
    if (!dropped) co_return co_await keep_remains(dropped.error());
    std::optional<upgrade_journal> finished = std::move(journal_);
    journal_.reset();
    const auto written = co_await write_down();
    // The next daemon finds it, and finds nothing left to do.
    if (!written) journal_ = std::move(finished);
    update_lock();
    doing_.clear();
    co_return written;
}

task<result<void>> major_upgrade::start_as_it_was() {
    if (const node_id leader = here_.leader(); leader != 0 && leader != here_.id())
        co_return error{errc::needs_person, here_.quoted_name(leader) + " is the primary now"};
    auto& server = here_.server->server();
    const std::uint64_t wanted = journal_->step == upgrade_step::serving
                                     ? journal_->system_identifier
                                     : here_.state()->data_identifier();
    auto seen = co_await server.observe(look_limit);
    // A server in an unknown state is not stopped.
    const boot_time clear = platform::boot_now() + agree_limit;
    while (stopped_at_ == boot_time{} && (seen.core.state == server_state::unknown ||
                                          seen.core.state == server_state::starting)) {
        if (platform::boot_now() >= clear)
            co_return error{errc::needs_person, "PostgreSQL does not answer"};
        asio::steady_timer pause(here_.loop, agree_again);
        co_await pause.async_wait(as_result);
        seen = co_await server.observe(look_limit);
    }
    // A server that this daemon has told to stop may be about to.
    const bool runs = stopped_at_ == boot_time{} && seen.core.state == server_state::primary &&
                      seen.system_identifier == wanted;
    result<void> done;
    if (!runs) {
        // No deadline: after one, a person would be needed although the majority comes back.
        for (;;) {
            done = co_await may_start_own(here_);
            const bool later = here_.state()->paused.has_value() &&
                               (here_.leader() == 0 || here_.leader() == here_.id());
            if (done || here_.stopped || !later) break;
            here_.log.warning("PostgreSQL still waits for its start: " + to_string(done.error()));
        }
        if (done) done = co_await server.stop(postgres::stop_mode::immediate, end_old_limit);
        // A unit that asks whether it may start the server is told by us.
        starting_ = wanted;
        if (done) done = co_await server.start_as_primary(start_limit);
        starting_ = 0;
    }
    if (!done) co_return done;
    lock_->owns_server = false;
    if (stopped_at_ != boot_time{}) interrupted_ = platform::boot_now() - stopped_at_;
    stopped_at_ = {};
    co_await here_.server->look();
    co_return done;
}

task<result<void>> major_upgrade::resume() {
    doing_ = "resumes the cluster";
    const boot_time deadline = platform::boot_now() + agree_limit;
    result<void> done;
    const auto is_ours = [this] {
        const auto& paused = here_.state()->paused;
        return paused && paused->is_for(journal_->work, reason_of(*journal_));
    };
    while (is_ours()) {
        const resume_cluster order;
        done = co_await here_.core.request(order, commit_limit);
        if (done || platform::boot_now() >= deadline) break;
        asio::steady_timer pause(here_.loop, agree_again);
        co_await pause.async_wait(as_result);
    }
    // Somebody else may have ended it.
    if (!is_ours()) done = result<void>();
    co_await release_clients_of_all(here_);
    co_return done;
}

// The journal stays on disk: the next daemon goes on from there.
task<void> major_upgrade::end(error why) {
    lock_->owns_server = false;
    here_.tell({severity::error,
                "upgrade_failed",
                "the " + reason_of(*journal_) + " needs a person: " + to_string(why),
                {}});
    doing_ = "failed: " + why.message;
    lock_->failure = error{errc::needs_person, "could not undo the " + reason_of(*journal_), doing_,
                           "Mend that, and start repld again on this host: it goes on."};
    co_return;
}

// pg_upgrade leaves them out before version 18. Without them the server works, and chooses badly.
task<void> major_upgrade::gather_statistics() {
    doing_ = "gathers statistics";
    auto way_in = postgres::for_program(here_.conninfo.own_session());
    if (way_in) {
        const unsigned jobs =
            std::clamp(std::thread::hardware_concurrency() / 2, 1U, statistics_jobs_max);
        std::vector<std::string> words{(journal_->programs / "vacuumdb").string(),
                                       "--all",
                                       "--analyze-in-stages",
                                       "--no-password",
                                       "--jobs=" + std::to_string(jobs),
                                       "--maintenance-db=" + way_in->text};
        if (journal_->to >= statistics_carried_from) words.emplace_back("--missing-stats-only");
        process::command what(std::move(words));
        what.extra_env = {{"LC_ALL", "C"}};
        way_in->hand_secrets_to(what);
        auto outcome = co_await process::run_command(std::move(what), statistics_limit);
        const auto done = process::require_success(std::move(outcome), "gather statistics");
        if (!done) here_.log.warning("type ANALYZE in every database: " + to_string(done.error()));
    }
    journal_.reset();
    update_lock();
    doing_.clear();
    const auto written = co_await write_down();
    if (!written) here_.log.warning(to_string(written.error()));
}

// --- after the death of a daemon ----------------------------------------------------------------

task<result<void>> major_upgrade::read_left() {
    std::function<result<std::optional<upgrade_journal>>()> look =
        [state = here_.config.paths.state, data = here_.config.postgres->data_directory] {
            return read_journal(state, data);
        };
    auto found = co_await here_.disk.run(std::move(look), look_limit);
    if (!found) co_return found.error();
    journal_ = std::move(*found);
    unread_.reset();
    lock_.reset();
    update_lock();
    if (!journal_) co_return result<void>{};
    lock_->owns_server = !journal_->served && journal_->step != upgrade_step::preparing;
    here_.upgrade_programs = journal_->programs.string();
    co_return result<void>{};
}

task<void> major_upgrade::find_unfinished() {
    if (!here_.server) co_return;
    const auto read = co_await read_left();
    if (read) co_return;
    // The journal alone says which data may serve. A server that runs goes on.
    unread_ = read.error();
    update_lock();
    lock_->owns_server = true;
    lock_->failure = unread_;
    lock_->pause.reset();
}

task<void> major_upgrade::read_at_last() {
    doing_ = "waits for the journal of an earlier upgrade";
    here_.tell(
        {severity::error,
         "upgrade_failed",
         "starts no PostgreSQL here: whether an upgrade was under way is not known, until \"" +
             (here_.config.paths.state / "upgrade.json").string() +
             "\" can be read: " + to_string(*unread_),
         {}});
    while (unread_ && !here_.stopped) {
        const auto read = co_await read_left();
        if (read) {
            here_.log.info("the journal of upgrades can be read again");
            break;
        }
        asio::steady_timer pause(here_.loop, read_again);
        co_await pause.async_wait(as_result);
    }
    doing_.clear();
}

task<void> major_upgrade::finish() {
    if (unread_) co_await read_at_last();
    if (!journal_) co_return;
    doing_ = "finishes the upgrade of an earlier daemon";
    if (journal_->served) {
        const auto up = [this] {
            const auto is = here_.server->last().core.state;
            return here_.stopped || is == server_state::primary || is == server_state::standby;
        };
        co_await here_.changes.until(up, platform::boot_now() + statistics_limit);
        if (here_.stopped) co_return;
        co_return co_await gather_statistics();
    }
    const auto known = [this] { return here_.leader() != 0 || here_.stopped; };
    co_await here_.changes.until(known, platform::boot_now() + others_limit);
    if (here_.stopped) co_return;
    here_.log.warning("a daemon ended in the middle of the " + reason_of(*journal_));
    if (exit_of(journal_->step) != upgrade_exit::new_serves) {
        const auto back = co_await go_back();
        if (!back) co_await end(back.error());
        co_return;
    }
    auto done = co_await end_programs();
    if (done) done = co_await serve_new();
    // The cluster has refused the new data before any server ran on them.
    if (!done && exit_of(journal_->step) == upgrade_exit::old_serves) done = co_await go_back();
    if (!done) co_return co_await end(done.error());
    if (journal_ && !remains_) co_await gather_statistics();
}

}  // namespace repld
