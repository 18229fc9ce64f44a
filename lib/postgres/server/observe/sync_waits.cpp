#include "postgres/server/observe/sync_waits.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "platform/boottime.hpp"
#include "postgres/server/server_types.hpp"

namespace repld::postgres {
namespace {

constexpr std::size_t suspects_max = 100;
// A session that was released shows its wait until it gets a CPU, and looks can follow each other
// within milliseconds.
constexpr duration time_to_wake = std::chrono::milliseconds(500);

// The look itself reads no catalogue, so it has only the oids.
std::string names_sql(const sync_wait& wait) {
    const auto oid = [](const std::string& text) { return quote_literal(text) + "::oid"; };
    return fmt::format(
        "SELECT pg_get_userbyid({}) AS role, (SELECT datname FROM pg_database WHERE oid = {}) AS "
        "database",
        oid(wait.user), oid(wait.database));
}

// Everything that can release a commit, as text to compare. Positions are not enough: a walsender
// releases commits only when its standby replies, which may be long after the flush, as when it was
// still catching up then or has read a new list since (ProcessStandbyReplyMessage in walsender.c).
std::string release_state(const observation& seen) {
    std::string state = seen.synchronous_standby_names;
    for (const sender_facts& s : seen.senders)
        if (s.sync_priority > 0)
            state += fmt::format("\n{} {} {} {}", s.pid, s.state, to_string(s.flush), s.last_reply);
    // The only trace of a walsender that began and ended between two looks.
    for (const slot_facts& s : seen.slots)
        if (s.physical && !s.active) state += fmt::format("\n{} {}", s.name, to_string(s.restart));
    return state;
}

bool waits(const observation& seen, const sync_wait& before) {
    return std::any_of(seen.sync_waits.begin(), seen.sync_waits.end(), [&](const sync_wait& w) {
        return w.session == before.session && w.statement == before.statement;
    });
}

}  // namespace

// PostgreSQL only tells when the statement began, which may be long before its commit. One
// statement can commit many times, so sync_wait::statement includes the transaction ID.
void cancelled_waits::date_waits(observation& seen, bool same_primary) {
    const boot_time now = platform::boot_now();
    const boot_time before = same_primary ? looked_at_ : now;
    looked_at_ = now;
    std::map<std::string, boot_time> absent_at;
    duration longest{};
    for (const sync_wait& w : seen.sync_waits) {
        const std::string key = w.session + " " + w.statement;
        const auto known = absent_at_.find(key);
        absent_at[key] = known != absent_at_.end() ? known->second : before;
        longest = std::max(longest, now - absent_at[key]);
    }
    absent_at_ = std::move(absent_at);
    seen.core.longest_commit_wait = std::min(seen.core.longest_commit_wait, longest);
}

// A session that was ended shows its last statement until it is gone. One whose wait was cancelled
// goes on to something else. So a suspect is kept until one of the two is clear.
task<void> cancelled_waits::find(observation& seen, process_life life, boot_time deadline) {
    const bool same_primary = !seen.in_recovery && life == waited_in_;
    const bool was_quiet = looked_at_ - quiet_since_ >= time_to_wake;
    date_waits(seen, same_primary);
    std::string state = release_state(seen);
    // Without a list, the checkpointer releases all commits at a moment of its own.
    const bool quiet =
        same_primary && state == release_state_ && !seen.synchronous_standby_names.empty();
    // The interval after must be quiet too: a look is not atomic, so it can show that a wait has
    // ended and not yet show what released it.
    seen.cancelled_waits = std::exchange(found_, {});
    if (!quiet) {
        seen.cancelled_waits.clear();
        suspects_.clear();
        quiet_since_ = looked_at_;
    }
    if (quiet && was_quiet)
        for (sync_wait& w : waiting_)
            if (!waits(seen, w) && suspects_.size() < suspects_max)
                suspects_.push_back(std::move(w));
    waited_in_ = life;
    release_state_ = std::move(state);
    waiting_ = seen.sync_waits;
    if (suspects_.empty()) co_return;
    std::string pids;
    for (const auto& s : suspects_) pids += (pids.empty() ? "" : ",") + std::to_string(s.pid);
    const auto rows = co_await link_.statement_until(
        fmt::format(
            "SELECT pid || '@' || extract(epoch FROM backend_start) AS session, extract(epoch FROM "
            "query_start) AS statement, state FROM pg_stat_get_activity(NULL) WHERE pid IN ({})",
            pids),
        deadline);
    if (!rows) co_return;  // asked again at the next look
    std::vector<sync_wait> undecided;
    std::vector<sync_wait> found;
    for (auto& s : suspects_) {
        for (std::size_t row = 0; row < rows->size(); ++row) {
            if (rows->text(row, "session") != s.session) continue;
            const bool same = rows->text(row, "state") == "active" &&
                              s.statement.starts_with(rows->text(row, "statement") + "/");
            (same ? undecided : found).push_back(s);
        }
    }
    suspects_ = std::move(undecided);
    for (auto& cancelled : found) {
        const auto names = co_await link_.statement_until(names_sql(cancelled), deadline);
        if (!names) continue;
        cancelled.user = names->text(0, "role");
        cancelled.database = names->text(0, "database");
    }
    std::ranges::move(found, std::back_inserter(found_));
}

}  // namespace repld::postgres
