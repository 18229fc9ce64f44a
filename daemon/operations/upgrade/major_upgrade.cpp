#include "operations/upgrade/major_upgrade.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "operations/paused_server.hpp"
#include "platform/boottime.hpp"
#include "platform/host.hpp"
#include "poolers/hold_clients.hpp"
#include "postgres/upgrade/column_options.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration small_files_limit = std::chrono::minutes(5);
constexpr duration initdb_limit = std::chrono::minutes(5);
constexpr duration checkpoint_before_limit = std::chrono::minutes(10);
constexpr duration stop_old_limit = std::chrono::minutes(2);
constexpr duration pg_upgrade_limit = std::chrono::hours(6);

}  // namespace

task<result<void>> major_upgrade::on_disk(std::function<result<void>()> work) {
    return here_.server->server().on_disk(std::move(work), small_files_limit);
}

postgres::disk_runner major_upgrade::disk_of_server() {
    return [this](std::function<result<void>()> work, duration limit) {
        return here_.server->server().on_disk(std::move(work), limit);
    };
}

task<result<void>> major_upgrade::write_down() {
    std::function<result<void>()> work = [state = here_.config.paths.state, journal = journal_] {
        return write_journal(state, journal);
    };
    co_return co_await on_disk(std::move(work));
}

task<result<void>> major_upgrade::enter(upgrade_step step) {
    const upgrade_step before = std::exchange(journal_->step, step);
    update_lock();
    const auto written = co_await write_down();
    // Either step may be on the disk. The later one counts, since it may not be taken back.
    if (!written) journal_->step = std::max(before, step);
    update_lock();
    co_return written;
}

postgres::upgrade_request major_upgrade::request_of() {
    postgres::upgrade_request request;
    request.old_programs = here_.server->server().settings().bin_directory;
    request.new_programs = journal_->programs;
    request.old = journal_->home.before;
    request.fresh = growing();
    request.sockets = here_.config.paths.run;
    request.owner = properties_.owner;
    request.limit = pg_upgrade_limit;
    request.old_version = journal_->from;
    request.disk = disk_of_server();
    return request;
}

postgres::server_home major_upgrade::growing() const {
    return {journal_->place, journal_->home.now.configuration};
}

// The settings that are left out of a copy of the old configuration.
task<result<major_upgrade::unknown_settings>> major_upgrade::unknown_in_copy() {
    if (!journal_->makes_configuration) co_return unknown_settings();
    co_return co_await postgres::find_unknown_settings(journal_->programs, journal_->home.before,
                                                       initdb_limit);
}

void major_upgrade::tell_left_out(const std::string& name) {
    here_.log.warning("PostgreSQL " + std::to_string(journal_->to) + " does not know setting " +
                      name + ", which is left out");
}

// Gives the new server the configuration of the old one.
result<void> major_upgrade::carry(const upgrade_journal& journal, const unknown_settings& unknown) {
    const new_home& home = journal.home;
    auto done = postgres::carry_configuration(home.before.data, journal.place);
    if (!done || !home.is_another()) return done;
    const auto names = postgres::texts_of_move(home.before, home.now, journal.from, journal.to);
    done = postgres::rename_in_data(journal.place, names);
    if (done && journal.makes_configuration) done = postgres::drop_configuration(home.now);
    return done ? postgres::copy_configuration(home.before, home.now, names, unknown) : done;
}

// --- before anything is stopped -----------------------------------------------------------------

task<result<void>> major_upgrade::prepare(upgrade_wish wish) {
    if (remains_) co_await forget();
    if (journal_)
        co_return error{errc::refused, "an upgrade of PostgreSQL is under way already", doing_};
    if (auto free = here_.operations.check(operation::kind::upgrade); !free) co_return free;
    journal_.emplace();
    aborted_ = false;
    journal_->from = here_.server->last().server_version / 10000;
    journal_->to = wish.to;
    journal_->programs = wish.programs;
    journal_->named_programs = wish.named_programs;
    journal_->work = platform::random_nonce();
    update_lock();
    by_ = wish.by;
    doing_ = "makes the new data directory";
    const auto home = co_await find_home(here_, wish.to);
    result<void> done;
    if (home) {
        journal_->home = *home;
        done = co_await make_place();
    } else {
        done = home.error();
    }
    if (done) done = still_wanted();
    if (done) done = co_await judge_columns(wish.column_options);
    if (done) {
        doing_ = "asks pg_upgrade for its checks";
        postgres::upgrade_request request = request_of();
        request.logs = upgrade_logs(here_, "check");
        auto warnings = co_await postgres::check_upgrade(std::move(request));
        if (warnings)
            warnings_ = std::move(*warnings);
        else
            done = warnings.error();
    }
    if (done) {
        using found = std::pair<std::filesystem::path, std::string>;
        std::function<result<found>()> look = [data = journal_->home.before.data,
                                               from = journal_->from] {
            return result<found>(
                found(postgres::free_old_place(data, from), postgres::start_options(data)));
        };
        const auto old = co_await here_.disk.run(std::move(look), small_files_limit);
        if (!old) done = old.error();
        if (old) std::tie(journal_->old, journal_->options) = *old;
    }
    if (const auto wanted = still_wanted(); !wanted) done = wanted;
    if (!done) co_await forget();
    co_return done;
}

// pg_upgrade --check does not look at them, and pg_upgrade fails.
task<result<void>> major_upgrade::judge_columns(std::vector<std::string> options) {
    if (options.empty()) co_return result<void>();
    postgres::disk_runner disk = disk_of_server();
    const auto unknown = co_await postgres::unknown_column_options(
        journal_->programs, growing(), std::move(options), std::move(disk), initdb_limit);
    if (!unknown) co_return unknown.error();
    if (unknown->empty()) co_return result<void>();
    const std::string version = std::to_string(journal_->to);
    co_return error{
        errc::refused,
        "pg_upgrade would fail: the installed release of PostgreSQL " + version +
            " does not know the column option \"" + unknown->front() + "\"",
        "The databases have columns with it.",
        "Install a later minor release of PostgreSQL " + version + " on every data node."};
}

task<result<void>> major_upgrade::make_place() {
    using path = std::filesystem::path;
    std::function<result<upgrade_journal>()> find =
        [journal = *journal_]() mutable -> result<upgrade_journal> {
        journal.place = postgres::upgrade_place(journal.home.before.data);
        auto wal = postgres::find_wal(journal.home.before.data);
        if (!wal) return std::move(wal).error();
        journal.wal = std::move(*wal);
        // A configuration that is there already belongs to the owner.
        std::error_code failed;
        const path& folder = journal.home.now.configuration;
        journal.makes_configuration = folder != journal.home.before.configuration &&
                                      std::filesystem::symlink_status(folder, failed).type() ==
                                          std::filesystem::file_type::not_found;
        return journal;
    };
    const auto found = co_await here_.disk.run(std::move(find), small_files_limit);
    if (!found) co_return found.error();
    *journal_ = *found;
    auto written = co_await enter(upgrade_step::preparing);
    if (!written) co_return written;
    auto old = co_await postgres::ask_properties(here_.conninfo.own_session(), look_limit);
    if (!old) co_return old.error();
    properties_ = std::move(*old);
    std::function<result<void>()> clear = [data = journal_->home.before.data,
                                           place = journal_->place] {
        return postgres::drop_new_data(data, place, nothing_in_tablespaces);
    };
    auto done = co_await on_disk(std::move(clear));
    if (!done) co_return done;
    auto arguments =
        postgres::initdb_arguments(properties_, journal_->place, journal_->wal.fresh, journal_->to);
    done = co_await postgres::make_new_data(journal_->programs, std::move(arguments), initdb_limit);
    if (!done) co_return done;
    const auto unknown = co_await unknown_in_copy();
    if (!unknown) co_return unknown.error();
    std::function<result<void>()> settings = [journal = *journal_, unknown = *unknown] {
        return carry(journal, unknown);
    };
    done = co_await on_disk(std::move(settings));
    if (!done) co_return done;
    const postgres::disk_runner disk = disk_of_server();
    const auto left_out =
        co_await postgres::leave_unknown_out(journal_->programs, growing(), disk, initdb_limit);
    if (!left_out) co_return left_out.error();
    co_return result<void>{};
}

task<void> major_upgrade::forget() {
    remains_ = false;  // under way: nobody else begins meanwhile
    if (here_.operations.check(operation::kind::upgrade)) update_lock();
    doing_ = "removes the new data";
    // Without a place nothing was made.
    result<void> dropped;
    if (!journal_->place.empty()) dropped = co_await end_programs();
    if (dropped && !journal_->place.empty()) dropped = co_await drop_new(nothing_in_tablespaces);
    result<void> written;
    if (dropped) {
        journal_.reset();
        update_lock();
        doing_.clear();
        written = co_await write_down();
    } else {
        written = co_await keep_remains(dropped.error());
    }
    if (!written) here_.log.warning(to_string(written.error()));
}

// --- the upgrade --------------------------------------------------------------------------------

task<result<void>> major_upgrade::carry_out() {
    if (here_.state()->paused) {
        co_await forget();
        co_return error{errc::refused, "the cluster was paused meanwhile", "",
                        "\"replctl cluster resume\" first."};
    }
    // This starts a program, so it comes before the pause.
    auto unknown = co_await unknown_in_copy();
    result<void> done;
    if (!unknown) done = unknown.error();
    doing_ = "writes a checkpoint";
    if (done) done = co_await here_.server->server().checkpoint(checkpoint_before_limit);
    if (done) done = still_wanted();
    if (done) {
        doing_ = "pauses the cluster";
        pause_note why{by_, reason_of(*journal_), {}, journal_->work};
        std::function<bool()> wanted = [this] { return !aborted_; };
        done = co_await pause_for_work(here_, std::move(why), std::move(wanted));
    }
    if (done) done = still_wanted();
    if (done) done = co_await hold_for_restart(here_);
    if (done) done = still_wanted();
    if (done) done = co_await find_subscriptions();
    if (done) done = co_await stop_old(std::move(*unknown));
    if (done) done = co_await link();
    if (done) done = co_await serve_new();
    if (done) {
        co_await gather_statistics();
        co_return done;
    }
    if (const auto wanted = still_wanted(); !wanted) done = wanted;
    const error why = done.error();
    if (exit_of(journal_->step) == upgrade_exit::new_serves) {
        co_await end(why);
        co_return error{errc::needs_person, "the upgrade is not complete: " + why.message,
                        why.detail + " The old data are never started again.",
                        "Mend that, and start repld again on this host: it goes on."};
    }
    const auto back = co_await go_back();
    if (back)
        co_return error{errc::failed_undone, "the upgrade was undone: " + why.message, why.detail,
                        why.hint.empty() ? "PostgreSQL serves as before." : why.hint};
    co_await end(back.error());
    co_return error{errc::needs_person, "the upgrade failed, and could not be undone",
                    why.message + ". " + why.detail + " Then: " + to_string(back.error()),
                    "Mend that, and start repld again on this host: it goes on."};
}

task<result<void>> major_upgrade::stop_old(unknown_settings unknown) {
    for (const postgres::unknown_setting& each : unknown) tell_left_out(each.name);
    doing_ = "stops PostgreSQL " + std::to_string(journal_->from);
    auto done = co_await enter(upgrade_step::replacing);
    if (!done) co_return done;
    lock_->owns_server = true;
    here_.upgrade_programs = journal_->programs.string();
    stopped_at_ = platform::boot_now();
    // A fast stop waits until the standbys have everything.
    done = co_await here_.server->server().stop(postgres::stop_mode::fast, stop_old_limit);
    if (!done) co_return done;
    std::function<result<void>()> aside = [journal = *journal_, unknown = std::move(unknown),
                                           c = here_.config]() -> result<void> {
        if (auto kept = keep_home(c, journal.home); !kept) return kept;
        if (auto carried = carry(journal, unknown); !carried) return carried;
        return postgres::set_old_data_aside(journal.home.before.data, journal.old);
    };
    co_return co_await on_disk(std::move(aside));
}

task<result<void>> major_upgrade::link() {
    const auto place = journal_->place;
    const postgres::disk_runner disk = disk_of_server();
    const auto left_out =
        co_await postgres::leave_unknown_out(journal_->programs, growing(), disk, initdb_limit);
    if (!left_out) co_return left_out.error();
    for (const std::string& name : *left_out) tell_left_out(name);
    co_await note_old_end();
    auto done = co_await run_pg_upgrade();
    if (!done) co_return done;
    doing_ = "makes the new data ready";
    // Above the cluster's timelines, and above one that a promotion by hand may have taken (R26).
    journal_->timeline = here_.state()->last_timeline() + 2;
    const auto identifier = co_await postgres::put_on_timeline(journal_->programs, place,
                                                               journal_->timeline, initdb_limit);
    if (!identifier) co_return identifier.error();
    journal_->system_identifier = *identifier;
    const durable_state& own = here_.core.core().durable();
    const postgres::mark_owner owner{own.cluster, *identifier, own.id, own.identity};
    std::function<result<void>()> ready = [place, owner, journal = *journal_] {
        std::string options = journal.options;
        if (journal.home.is_another())
            options = postgres::rename_texts(
                options, postgres::texts_of_move(journal.home.before, journal.home.now,
                                                 journal.from, journal.to));
        return postgres::make_new_data_ready(place, journal.timeline, options, owner);
    };
    done = co_await on_disk(std::move(ready));
    if (done) done = co_await seed_standbys();
    co_return done;
}

// No member knows the new data, and no server has run on them: the old ones may serve.
task<result<void>> major_upgrade::call_off(error why) {
    const auto before = co_await enter(upgrade_step::replacing);
    if (!before) co_return before;
    co_return why;
}

task<result<void>> major_upgrade::serve_new() {
    const bool first = journal_->step != upgrade_step::serving;
    if (const auto wanted = still_wanted(); first && !wanted) co_return wanted;
    auto done = co_await enter(upgrade_step::serving);
    if (!done && first) co_return co_await call_off(done.error());
    if (!done) co_return done;
    // A daemon that was started in the middle leads again only when its server runs. One that has
    // lost its majority serves on in the pause, and is heard later.
    if (here_.leads()) done = co_await take_over(commit_limit);
    const bool agreed = here_.leads() && done;
    if (!done && done.error().code == errc::refused) {
        std::function<result<bool>()> look = [place = journal_->place] {
            std::error_code failed;
            return result<bool>(std::filesystem::exists(place, failed));
        };
        const auto waiting = co_await here_.disk.run(std::move(look), look_limit);
        // An earlier daemon may have started a server on them.
        if (!waiting || !*waiting) co_return done;
        co_return co_await call_off(done.error());
    }
    doing_ = "starts PostgreSQL " + std::to_string(journal_->to);
    std::function<result<void>()> place = [journal = *journal_]() -> result<void> {
        const new_home& home = journal.home;
        if (home.is_another())
            if (auto made = postgres::make_parent(home.before, home.now); !made) return made;
        return postgres::put_new_data_in_place(journal.place, journal.old, home.now.data,
                                               journal.wal);
    };
    const new_home home = journal_->home;
    done = co_await enter_home(here_, home, std::move(place));
    if (done) done = co_await start_as_it_was();
    if (done && !agreed) done = co_await take_over(agree_limit);
    if (done) done = co_await resume();
    if (!done) co_return done;
    journal_->served = true;
    update_lock();
    co_return co_await write_down();
}

// Tried until a majority answers: the new data must not be forgotten by the next leader.
task<result<void>> major_upgrade::take_over(duration limit) {
    doing_ = "has the members agree on the new data";
    adopt_upgrade order;
    order.data = {journal_->system_identifier, journal_->to, journal_->timeline,
                  journal_->named_programs};
    const boot_time deadline = platform::boot_now() + limit;
    std::optional<error> unsure;  // the members may still agree on an earlier request
    for (;;) {
        // A node that is about to lead again refuses, too.
        const bool led = here_.leads() && here_.core.core().view().has_quorum;
        auto done = co_await here_.core.request(order, limit);
        const bool final = !done && done.error().code == errc::refused && led;
        if (done || final) co_return done;
        if (done.error().code != errc::refused) unsure = done.error();
        if (platform::boot_now() >= deadline) {
            if (unsure) co_return *unsure;
            co_return done;
        }
        asio::steady_timer pause(here_.loop, agree_again);
        co_await pause.async_wait(as_result);
    }
}

}  // namespace repld
