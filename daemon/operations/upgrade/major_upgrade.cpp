#include "operations/upgrade/major_upgrade.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/delay.hpp"
#include "node/limits.hpp"
#include "platform/boottime.hpp"
#include "platform/host.hpp"

namespace repld {

namespace {

constexpr duration journal_retry_interval = std::chrono::seconds(1);
// After the start of the daemon, another leader has been heard from by then.
constexpr duration leader_known_limit = std::chrono::seconds(3);
constexpr duration server_up_limit = std::chrono::hours(24);

journal_file<upgrade_journal> journal_reader(host_service& host) {
    return upgrade_journal_file(host.config,
                                [&host](std::function<result<void>()> job, duration limit) {
                                    return host.disk.run(std::move(job), limit);
                                });
}

}  // namespace

bool major_upgrade::starts(const std::string& system_identifier) const {
    return running_ && running_->starting() &&
           fmt::to_string(*running_->starting()) == system_identifier;
}

task<result<upgrade_summary>> major_upgrade::run(upgrade_journal journal, upgrade_options options,
                                                 std::string by) {
    auto acquired = node_.operations.acquire(operation::kind::upgrade);
    if (!acquired) co_return acquired.error();
    lock_ = std::move(*acquired);
    lock_->by = std::move(by);
    if (leftovers_) {
        running_.emplace(node_, *lock_, leftovers_->journal);
        co_await running_->remove_leftovers();
        if (running_->leftovers()) {
            conclude();
            co_return error{errc::refused, "a PostgreSQL upgrade is already in progress",
                            leftovers()};
        }
    }
    journal.from = node_.server->last().server_version / 10000;
    journal.pause = platform::random_nonce();
    running_.emplace(node_, *lock_, std::move(journal));
    const auto done = co_await running_->run(std::move(options));
    conclude();
    co_return done;
}

void major_upgrade::conclude() {
    leftovers_ = running_->leftovers();
    running_.reset();
    lock_->interrupt = nullptr;
    if (!lock_->failure) lock_.reset();
}

task<result<void>> major_upgrade::load_journal() {
    const journal_file<upgrade_journal> file = journal_reader(node_.host);
    auto found = co_await file.read(look_limit);
    running_.reset();
    lock_.reset();
    if (found && !found->has_value()) co_return result<void>();
    // Only a restore can be in the way, and that began while this journal named mere leftovers.
    auto acquired = node_.operations.acquire(operation::kind::upgrade);
    if (!acquired) co_return acquired.error();
    lock_ = std::move(*acquired);
    if (found) {
        running_.emplace(node_, *lock_, std::move(**found));
        co_return result<void>();
    }
    // Only the journal says which data may serve. A server that is running is left alone.
    lock_->owns_server = true;
    lock_->failure = found.error();
    lock_->progress = "waiting for the journal of an earlier upgrade";
    co_return found.error();
}

task<void> major_upgrade::find_unfinished() {
    if (node_.server == nullptr) co_return;
    const auto loaded = co_await load_journal();
    if (!loaded) load_failure_ = loaded.error();
}

void major_upgrade::add_jobs(scheduler& jobs) {
    jobs.add({.name = "upgrade recovery",
              .runs_in = situation::any,
              .interval = [this] { return load_failure_ ? journal_retry_interval : job::never; },
              .prepare = at_once([this] { report_unreadable_journal(); }),
              .run = [this] { return recover(); }});
}

void major_upgrade::report_unreadable_journal() {
    if (!load_failure_ || !lock_) return;
    node_.events.record(
        {severity::error,
         "upgrade_failed",
         fmt::format("not starting PostgreSQL because an upgrade may have been in progress; "
                     "could not read \"{}\": {}",
                     journal_reader(node_.host).path().string(), to_string(*load_failure_)),
         {}});
}

task<void> major_upgrade::recover() {
    if (load_failure_) {
        const auto loaded = co_await load_journal();
        if (!loaded) co_return;
        load_failure_.reset();
        node_.events.log.info("the upgrade journal is readable again");
    }
    if (!running_) co_return;
    lock_->progress = "recovering an interrupted upgrade";
    // If only the statistics are missing, the core starts the server as usual.
    const bool finishing = lock_->at == operation::phase::finishing;
    const auto ready = [this, finishing] {
        const server_state server = node_.server->last().core.state;
        const bool up = server == server_state::primary || server == server_state::standby;
        return node_.host.stopped() || (finishing ? up : node_.cluster.leader() != 0);
    };
    const duration limit = finishing ? server_up_limit : leader_known_limit;
    co_await node_.cluster.changes.until(ready, platform::boot_now() + limit);
    if (node_.host.stopped()) co_return;
    if (!finishing)
        node_.events.log.warning(fmt::format("repld was interrupted during the {}", lock_->title));
    co_await running_->resume();
    conclude();
}

}  // namespace repld
