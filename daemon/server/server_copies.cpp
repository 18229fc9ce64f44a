#include "server/server_copies.hpp"

#include <spdlog/fmt/fmt.h>

#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/upgrade/seeded_copy.hpp"
#include "server/rewind_marks.hpp"

namespace repld {

namespace {

// Longer than the checkpoint that the source writes before it sends anything.
constexpr duration clone_stall_limit = std::chrono::minutes(15);
constexpr duration copy_stop_limit = std::chrono::seconds(60);
constexpr duration check_replayed_limit = std::chrono::seconds(5);
constexpr duration sweep_again = std::chrono::seconds(2);
constexpr duration interrupt_again = std::chrono::milliseconds(100);
constexpr int sweeps_max = 30;

error was_given_up() {
    return {errc::refused, "the clone was superseded by another one"};
}

task<result<std::string>> no_more_seed() {
    co_return was_given_up();
}

// Falls back also when the task is cancelled.
struct raised_flag {
    bool& flag;
    bool before;
    explicit raised_flag(bool& f) : flag(f), before(f) { flag = true; }
    ~raised_flag() { flag = before; }
    raised_flag(const raised_flag&) = delete;
    raised_flag& operator=(const raised_flag&) = delete;
};

}  // namespace

postgres::clone_options server_copies::options_for(const clone_wish& wish) {
    postgres::clone_options options;
    // Removing the files of an earlier copy may take minutes, in which the server may be needed.
    options.disk = [this](std::function<result<void>()> work, duration limit) {
        return disk_.run(std::move(work), limit);
    };
    options.bin_directory = server_.settings().bin_directory;
    options.other_programs = server_.settings().other_programs;
    options.slot = wish.slot;
    options.upstream_conninfo = wish.upstream;
    options.keep_config_from = server_.settings().data_directory;
    options.own_conninfo = context_.host.config.postgres->conninfo;
    options.local_conninfo = server_.settings().local_conninfo.value_or("");
    const postgres::mark_wish mark = server_.settings().membership();
    if (mark.mark == postgres::mark_wish::kind::keep) options.owner = mark.owner;
    options.tablespaces = wish.tablespaces;
    options.verify = wish.verify;
    options.transfer = wish.transfer;
    options.command = wish.command;
    options.history = [&cluster = context_.cluster](const wal_position& last) {
        const cluster_state* const state = cluster.state();
        if (state == nullptr || locate(*state, last).is == lineage::relation::on_branch)
            return std::string();
        return fmt::format("It ends at {}, which is not part of the cluster's timeline history.",
                           to_string(last));
    };
    if (wish.by_links)
        options.seed = [this](std::uint64_t from) {
            return aborted_ ? no_more_seed() : context_.upgrade_seed(from);
        };
    options.limit = clone_stall_limit;
    options.on_warning = [&log = context_.events.log](const std::string& text) {
        log.warning(text);
    };
    // The task that it belongs to may be over when the last report comes.
    options.on_progress = [progress = copied_, status = status_](
                              std::uint64_t done, std::uint64_t total, const std::string& text) {
        *progress = {done, total, text};
        if (const auto held = status.lock()) held->progress = text;
    };
    return options;
}

result<void> server_copies::check_staging_free() const {
    if (under_way_) return error{errc::refused, "this node is already being cloned", copied_->text};
    if (placing_) return error{errc::refused, "a clone is replacing this node's data directory"};
    return {};
}

result<operation_guard> server_copies::lock(operation::phase at) {
    auto locked = context_.operations.acquire(operation::kind::clone, at);
    if (!locked) return locked;
    (*locked)->title =
        fmt::format("clone of {}", context_.cluster.quoted_name(context_.cluster.id()));
    status_ = *locked;
    return locked;
}

// Repeated, because the next program may not have started yet. The copy then fails and removes its
// files, as after any error.
task<void> server_copies::interrupt_copy() {
    asio::steady_timer pause(context_.host.loop);
    while (under_way_ && aborted_ && !stopped_) {
        std::function<result<void>()> kill = [data = server_.settings().data_directory,
                                              state = context_.host.config.paths.state] {
            static_cast<void>(
                postgres::kill_programs_in(postgres::command_directory(state)).has_value());
            return postgres::kill_programs_in(postgres::clone_place(data));
        };
        static_cast<void>(co_await context_.host.disk.run(std::move(kill), copy_stop_limit));
        pause.expires_after(interrupt_again);
        co_await pause.async_wait(as_result);
    }
}

result<operation_guard> server_copies::begin_copy() {
    if (auto idle = check_staging_free(); !idle) return idle.error();
    auto locked = lock(operation::phase::preparing);
    if (!locked) return locked;
    (*locked)->step = "copy";
    (*locked)->interrupt = [this]() -> task<void> {
        if (!std::exchange(aborted_, true)) context_.host.spawn(interrupt_copy());
        co_return;
    };
    aborted_ = false;
    copy_.reset();
    copied_ = std::make_shared<copy_progress>();
    return locked;
}

result<void> server_copies::check_may_begin() {
    const auto locked = begin_copy();
    return locked ? result<void>() : locked.error();
}

task<postgres::in_place_outcome> server_copies::restore_in_place(clone_wish wish,
                                                                 postgres::clone_source source,
                                                                 bool was_whole) {
    postgres::in_place_outcome outcome;
    const auto locked = begin_copy();
    if (!locked) {
        outcome.done = locked.error();
        co_return outcome;
    }
    const raised_flag busy(under_way_);
    postgres::clone_options options = options_for(wish);
    options.on_progress(0, 0, "restoring in place with the clone command");
    postgres::repair_paths paths{server_.settings().data_directory,
                                 context_.host.config.paths.state};
    outcome = co_await postgres::restore_in_place(std::move(paths), std::move(source),
                                                  std::move(options), was_whole);
    if (aborted_ && !outcome.done) outcome.done = (*locked)->check_not_aborted();
    co_return outcome;
}

// This is no task of the core, since the server is left alone: the node votes, follows and may be
// elected meanwhile.
task<result<void>> server_copies::make(clone_wish wish) {
    const auto locked = begin_copy();
    if (!locked) co_return locked.error();
    active_operation& status = **locked;
    std::optional<raised_flag> busy(std::in_place, under_way_);
    const timeline_id timeline = context_.last_timeline();
    auto made = co_await copy_with(wish);
    if (aborted_) {
        busy.reset();
        co_await sweep();
        co_return status.check_not_aborted();
    }
    if (!made) co_return std::move(made).error();
    if (!made->warning.empty()) context_.events.log.warning(made->warning);
    warning_ = made->warning;
    const server_copy state{timeline, platform::boot_now()};
    copy_.emplace(prepared_copy{std::move(*made), std::move(wish), state});
    co_return result<void>{};
}

task<result<postgres::finished_copy>> server_copies::copy_with(clone_wish& wish) {
    const std::filesystem::path data = server_.settings().data_directory;
    if (no_links_) wish.by_links = false;
    if (wish.by_links) {
        postgres::clone_options options = options_for(wish);
        auto made = co_await postgres::copy_beside(wish.source, data, std::move(options));
        result<void> fits;
        if (made) fits = co_await check_replayed(made->seeded->head.old.end);
        if ((made && fits) || aborted_) co_return made;
        log_fallback_to_clone(made ? fits.error() : made.error());
        wish.by_links = false;
    }
    postgres::clone_options options = options_for(wish);
    co_return co_await postgres::copy_beside(wish.source, data, std::move(options));
}

// A server that is behind goes on while the copy is made.
task<result<void>> server_copies::check_replayed(lsn end) {
    const auto behind = co_await server_.failover_query(
        fmt::format("SELECT (pg_catalog.pg_last_wal_replay_lsn() < '{}')::text", to_string(end)),
        check_replayed_limit, postgres::disk_wait::never);
    if (!behind || *behind != "true") co_return result<void>{};
    error why{errc::refused, "the standby has not replayed all WAL of the old primary"};
    why.detail = fmt::format("The old primary's WAL ends at {}.", to_string(end));
    co_return why;
}

task<result<void>> server_copies::link_files() {
    postgres::disk_runner disk = options_for({}).disk;
    const auto linked =
        co_await postgres::link_old_files(copy_->made.seeded, server_.settings().bin_directory,
                                          server_.settings().data_directory, std::move(disk));
    if (linked) {
        context_.events.log.info(fmt::format("reusing the existing data files: {} files linked",
                                             copy_->made.seeded->links.size()));
        co_return linked;
    }
    // A clone may take hours: it is made beside the old server, which has to run again first.
    log_fallback_to_clone(linked.error());
    no_links_ = true;
    copy_.reset();
    co_return linked;
}

void server_copies::log_fallback_to_clone(const error& why) {
    const std::string more = why.detail.empty() ? "" : fmt::format(" ({})", why.detail);
    context_.events.log.warning(fmt::format(
        "cannot reuse the existing data files, cloning instead: {}{}", why.message, more));
}

task<void> server_copies::sweep() {
    result<void> swept;
    for (int tries = 0; tries < sweeps_max && !stopped_ && !copy_ && check_staging_free();
         ++tries) {
        postgres::disk_runner disk = options_for({}).disk;
        swept = co_await postgres::sweep_copy(server_.settings().data_directory, std::move(disk));
        if (swept) co_return;
        asio::steady_timer pause(co_await asio::this_coro::executor, sweep_again);
        co_await pause.async_wait(as_result);
    }
    if (!swept)
        context_.events.log.warning(
            fmt::format("could not remove the files of an earlier clone: {} {}",
                        swept.error().message, swept.error().detail));
}

bool server_copies::is_current() const {
    return copy_ && repld::is_current(copy_->state, context_.last_timeline(), platform::boot_now());
}

task<result<void>> server_copies::drop() {
    if (auto idle = check_staging_free(); !idle) co_return idle;
    copy_.reset();
    postgres::disk_runner disk = options_for({}).disk;
    co_return co_await postgres::drop_copy(server_.settings().data_directory, std::move(disk));
}

task<void> server_copies::drop_outdated() {
    if (!copy_ || is_current()) co_return;
    const auto dropped = co_await drop();
    if (!dropped)
        context_.events.log.warning(
            fmt::format("could not remove an outdated clone: {}", dropped.error().message));
}

task<result<void>> server_copies::stop_old_server() {
    const auto stopped = co_await server_.stop(postgres::stop_mode::fast, copy_stop_limit);
    if (stopped) co_return stopped;
    co_return co_await server_.fence(platform::boot_now(), "its data is being replaced");
}

task<result<void>> server_copies::replace_data(bool stops_server) {
    if (!copy_) co_return was_given_up();
    const auto locked = lock(operation::phase::replacing);
    if (!locked) co_return locked.error();
    active_operation& status = **locked;
    {
        const raised_flag busy(placing_);
        status.step = "stop server";
        if (stops_server) {
            const auto stopped = co_await stop_old_server();
            if (!stopped) co_return stopped;
        }
        if (!status.abort_requested) {
            // The swap is one job on the disk worker, which nothing interrupts.
            status.at = operation::phase::serving;
            status.step = "swap";
            co_return co_await swap_in();
        }
    }
    static_cast<void>(co_await drop());
    co_return status.check_not_aborted();
}

task<result<void>> server_copies::swap_in() {
    // The clone keeps the configuration that it finds, and pg_rewind may have left the source's.
    auto own_files = async::job(restore_own_files, server_.settings().data_directory,
                                context_.host.config.paths.state);
    const auto restored = co_await disk_.run(std::move(own_files), copy_stop_limit);
    // The command of an interrupted repair is still writing there.
    if (!restored && restored.error().code == errc::refused) co_return restored;
    if (!restored)
        context_.events.log.warning(fmt::format(
            "could not restore the configuration that was saved before a rewind or a repair: {}",
            restored.error().message));
    if (!copy_) co_return was_given_up();
    if (copy_->made.seeded) {
        const auto linked = co_await link_files();
        if (!linked) co_return linked;
    }
    if (!copy_->made.programs.empty()) {
        const auto entered = co_await context_.enter_version();
        if (!entered) co_return entered;
    }
    prepared_copy ready = std::move(*copy_);
    copy_.reset();
    kept_wal_ = ready.made.wal;
    linked_ = ready.made.seeded != nullptr;
    kept_since_ = platform::boot_now();
    postgres::clone_options options = options_for(ready.wish);
    const auto placed = co_await postgres::put_in_place(
        std::move(ready.made), server_.settings().data_directory, std::move(options));
    if (!placed) co_return placed;
    no_links_ = false;
    std::function<result<void>()> forget = [state = context_.host.config.paths.state] {
        auto forgotten = forget_rewind(state);
        return forgotten ? postgres::forget_repair(state) : forgotten;
    };
    co_return co_await disk_.run(std::move(forget), copy_stop_limit);
}

void server_copies::release_wal(bool streams) {
    const boot_time now = platform::boot_now();
    if (kept_wal_ && (streams || !keeps_wal({0, kept_since_}, false, now))) kept_wal_.reset();
    // The task that was to take the copy has failed, or never came.
    if (copy_ && !keeps_wal(copy_->state, placing_, now)) copy_->made.wal.reset();
}

task<result<void>> server_copies::finish_disk_work(duration limit) {
    std::function<result<void>()> nothing = [] { return result<void>(); };
    co_return co_await disk_.run(std::move(nothing), limit);
}

}  // namespace repld
