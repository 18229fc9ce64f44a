#include "operations/switchover/switchover_checks.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "core/quorum.hpp"
#include "core/units.hpp"
#include "core/upstream.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld {

namespace {

using grade = finding::verdict;

// A standby that has lost its primary tries again every 5 s (wal_retrieve_retry_interval).
constexpr duration standbys_return_within = std::chrono::seconds(10);
constexpr std::uint64_t megabyte = std::uint64_t{1024} * 1024;
// Even a slow disk replays this in a moment.
constexpr std::int64_t backlog_bytes_negligible = 2048;
constexpr std::uint64_t free_bytes_least = 64 * megabyte;
constexpr std::uint64_t free_bytes_wanted = 1024 * megabyte;

std::string count_text(std::int64_t number, const char* one, const char* many) {
    return fmt::format("{} {}", number, number == 1 ? one : many);
}

bool has_blocking_sessions(const api::server_facts& facts) {
    return facts.replay_held_by && !facts.replay_held_by->empty();
}

// Only a promotion would let its replay continue.
bool replay_is_held(const api::server_facts& facts) {
    return facts.replay_paused || facts.apply_delay_ms > 0 || has_blocking_sessions(facts);
}

// The checks of one switchover; each method is one topic.
class switchover_checkup {
public:
    explicit switchover_checkup(const switchover_view& view)
        : v_(view), state_(*view.state), to_(name(view.to)), from_(name(view.from)) {}

    std::vector<finding> all() {
        const switchover_basis& known = v_;
        switchover_basis basis = known;
        basis.to_replay_paused = facts_of(v_.to).replay_paused;
        if (!check_switchover_basis(basis, found_)) return std::move(found_);
        if (const api::server_facts* primary = facts_or_finding(v_.from, cause_id::primary)) {
            sessions(*primary);
            backups(*primary);
            archiver(*primary);
            if (!state_.settings.slot_failover) slots(*primary);
        }
        connections();
        files();
        for (const auto& [id, wrong] : v_.wrong_programs)
            add(cause_id::programs, grade::blocked, fmt::format("on {} {}", name(id), wrong.text),
                fmt::format("{} Or use --force.", wrong.hint));
        if (const api::server_facts* standby = facts_or_finding(v_.to, cause_id::standby)) {
            replay(*standby);
            disk(*standby);
            limits(*standby);
            standby_capacity(*standby);
        }
        changed_roles();
        rewind();
        return std::move(found_);
    }

private:
    [[nodiscard]] std::string name(node_id id) const {
        const member* m = state_.find(id);
        return m != nullptr ? fmt::format("\"{}\"", m->name) : "?";
    }

    void add(cause_id check, grade is, std::string text, std::string hint = {}) {
        found_.push_back({check, is, std::move(text), std::move(hint)});
    }

    // Empty facts if that node sent none.
    [[nodiscard]] const api::server_facts& facts_of(node_id id) const {
        static const api::server_facts none;
        const auto found = v_.facts.find(id);
        return found != v_.facts.end() ? found->second : none;
    }

    // Null if its server could not be queried, which is a finding.
    const api::server_facts* facts_or_finding(node_id id, cause_id check) {
        const api::server_facts& facts = facts_of(id);
        if (facts.answered()) return &facts;
        const std::string why = facts.failure.value_or("");
        add(check, id == v_.from ? grade::blocked : grade::refused,
            fmt::format("could not query PostgreSQL on {}{}{}", name(id), why.empty() ? "" : ": ",
                        why),
            id == v_.from ? facts.hint + " Or use --force." : facts.hint);
        return nullptr;
    }

    void sessions(const api::server_facts& facts) {
        if (facts.long_transactions > 0)
            add(cause_id::transactions, grade::warning,
                fmt::format(
                    "{} been open for more than a minute (the longest for {} s) and will be rolled "
                    "back",
                    count_text(facts.long_transactions, "transaction has", "transactions have"),
                    static_cast<long long>(facts.longest_seconds.value_or(0))));
        else
            add(cause_id::transactions, grade::good,
                fmt::format("no transaction has been open for more than a minute; {} terminated by "
                            "the shutdown",
                            count_text(facts.sessions, "session will be", "sessions will be")));
        if (facts.prepared > 0)
            add(cause_id::prepared_transactions, grade::warning,
                fmt::format("{} locks on the new primary until committed or rolled back there",
                            count_text(facts.prepared, "prepared transaction keeps its",
                                       "prepared transactions keep their")));
        else
            add(cause_id::prepared_transactions, grade::good, "there are none");
    }

    void backups(const api::server_facts& facts) {
        if (facts.backups > 0)
            add(cause_id::backups, grade::blocked,
                fmt::format("{} running on the primary and would be terminated",
                            count_text(facts.backups, "base backup is", "base backups are")),
                "Wait for it to finish, or use --force.");
        else
            add(cause_id::backups, grade::good, "no base backup is running");
    }

    void archiver(const api::server_facts& facts) {
        const archiver_remark found = check_archiver(facts);
        // Every node has the history files, and the archive often has them from an earlier primary.
        // An archiver that hangs, or goes on failing, has the verdict "no".
        const bool is_broken =
            facts.archive_path && facts.archive_path->answer == api::archive_verdict::no;
        if (found.is == archiver_remark::state::fails && facts.archive_ready == 1 && !is_broken &&
            postgres::parse_history_name(facts.archive_failed_wal.value_or("")))
            return add(
                cause_id::archiver, grade::warning,
                fmt::format("archive_command has rejected {}; no WAL is waiting",
                            facts.archive_failed_wal.value_or("")),
                R"(If "replctl cluster show" still reports it afterwards, fix the command.)");
        const bool waits =
            found.is == archiver_remark::state::fails || found.is == archiver_remark::state::slow;
        add(cause_id::archiver, waits ? grade::blocked : grade::good, found.text,
            waits ? fmt::format("{} Or use --force.", found.hint) : "");
    }

    void slots(const api::server_facts& facts) {
        std::vector<std::string> logical;
        std::vector<std::string> foreign;
        for (const api::slot_facts& slot : facts.slots) {
            if (slot.is_logical() && !facts_of(v_.to).has_synced_slot(slot.name))
                logical.push_back(slot.name);
            if (!slot.is_logical() && !slot.name.starts_with("repld_"))
                foreign.push_back(slot.name);
        }
        std::vector<std::string> stranded;
        for (const api::slot_facts& slot : facts_of(v_.to).slots)
            if (slot.is_stranded) stranded.push_back(slot.name);
        if (!logical.empty())
            add(cause_id::slots, grade::blocked,
                fmt::format("logical slots do not exist on the new primary: {}",
                            fmt::join(logical, ", ")),
                "Their consumers would lose their position. Stop them and recreate the slots "
                "afterwards, or use --force.");
        else if (!stranded.empty())
            add(cause_id::slots, grade::warning,
                fmt::format("no worker synchronizes these slots to the new primary: {}",
                            fmt::join(stranded, ", ")),
                "Their consumers may receive changes again, and a slot that was dropped will come "
                "back. See \"replctl doctor\".");
        else if (!foreign.empty())
            add(cause_id::slots, grade::warning,
                fmt::format(
                    "slots that repld does not manage will be missing on the new primary: {}",
                    fmt::join(foreign, ", ")));
        else
            add(cause_id::slots, grade::good, "no slot will be missing on the new primary");
    }

    void connections() {
        if (!v_.wrong_address.empty())
            add(cause_id::connections, grade::refused,
                fmt::format("on {}, {}", from_, v_.wrong_address),
                fmt::format("Correct postgres.conninfo on {}, and restart repld there.", to_));
        else if (v_.to_refuses.empty())
            add(cause_id::connections, grade::good,
                fmt::format("{} can connect to PostgreSQL on {}", from_, to_));
        else
            add(cause_id::connections, grade::blocked,
                fmt::format("{} cannot connect to PostgreSQL on {} and could not follow it: {}",
                            from_, to_, v_.to_refuses),
                "Check listen_addresses, port and pg_hba.conf there and see \"replctl doctor\", or "
                "use --force.");
    }

    void files() {
        for (const diagnostic& e : v_.file_errors)
            add(cause_id::files, grade::blocked, fmt::format("on {} {}", from_, e.text),
                fmt::format("{} Or use --force.", e.hint));
        if (v_.file_errors.empty())
            add(cause_id::files, grade::good,
                fmt::format("{} has no errors in its configuration files", from_));
    }

    void replay(const api::server_facts& facts) {
        const auto behind = static_cast<std::uint64_t>(
            std::max<std::int64_t>(facts.replay_bytes_behind.value_or(0), 0));
        if (has_blocking_sessions(facts))
            add(cause_id::sessions_there, grade::warning,
                fmt::format("sessions on {} are blocking replay and will be terminated if they "
                            "still do at the promotion: {}",
                            to_, fmt::join(*facts.replay_held_by, ", ")));
        const std::string backlog = fmt::format(
            "{} has {} of WAL to replay before it can be promoted", to_, rounded_size(behind));
        const bool large = behind > state_.settings.max_lag_bytes;
        if (facts.replay_paused) return;  // refused already
        if (!v_.replay_obstacle.empty() || (large && replay_is_held(facts)))
            add(cause_id::replay, grade::blocked,
                fmt::format("{}, and {}", backlog,
                            v_.replay_obstacle.empty() ? "its replay is delayed or blocked"
                                                       : v_.replay_obstacle),
                "Writes would stop for the whole replay. Try again when it has caught up, or use "
                "--force.");
        else if (large)
            add(cause_id::replay, grade::warning,
                fmt::format("{}; the switchover waits for that while the primary accepts writes",
                            backlog));
        else if (facts.apply_delay_ms > 0)
            add(cause_id::replay, grade::warning, backlog);
        else
            add(cause_id::replay, grade::good,
                fmt::format("{} has {} to replay", to_, rounded_size(behind)));
    }

    void disk(const api::server_facts& facts) {
        if (!facts.free_bytes) return;
        const std::uint64_t free = *facts.free_bytes;
        add(cause_id::disk,
            free < free_bytes_least    ? grade::refused
            : free < free_bytes_wanted ? grade::warning
                                       : grade::good,
            fmt::format("{} is free in the data directory of {}", rounded_size(free), to_));
    }

    // A server with lower values than the new primary stops replaying as its standby.
    void limits(const api::server_facts& target) {
        std::vector<std::string> too_low;
        for (const auto& [id, facts] : v_.facts) {
            // The switchover restarts the old primary.
            const std::string lower =
                limits_below(id == v_.from ? with_limits_of_next_start(facts) : facts, target);
            if (id != v_.to && !lower.empty())
                too_low.push_back(fmt::format("{} {}", name(id), lower));
        }
        const std::string lowered = limits_below(target, facts_of(v_.from));
        if (!too_low.empty())
            add(cause_id::settings, grade::blocked,
                fmt::format("would not start as a standby of {}: {}", to_,
                            fmt::join(too_low, "; ")),
                "Raise those settings and restart, or use --force.");
        else if (!lowered.empty())
            add(cause_id::settings, grade::warning,
                fmt::format("{} has lower values than the primary: {}", to_, lowered));
        else
            add(cause_id::settings, grade::good,
                fmt::format("every other node can be a standby of {}", to_));
    }

    void standby_capacity(const api::server_facts& target) {
        const std::int64_t needed = std::ranges::count_if(state_.members, [&](const member& m) {
            return m.role == node_role::data && !m.leaving && m.id != v_.to;
        });
        const std::int64_t slots = target.limit("max_replication_slots");
        const std::int64_t capacity = std::min(target.limit("max_wal_senders"), slots);
        const std::string serves =
            fmt::format("{} can serve {} standbys, and {} are needed", to_, capacity, needed);
        // One more slot keeps the WAL for a rewind.
        if (capacity >= needed && slots == needed)
            add(cause_id::standbys, grade::warning,
                fmt::format("{}, plus one slot for a rewind", serves),
                "Raise max_replication_slots there and restart.");
        else
            add(cause_id::standbys, capacity >= needed ? grade::good : grade::refused, serves);
    }

    // Settings in the files of both servers that do no harm in the current roles, but may in the
    // new ones.
    void changed_roles() {
        const std::size_t before = found_.size();
        for (const auto& [id, role] :
             {std::pair(v_.from, server_role::standby), std::pair(v_.to, server_role::primary)})
            for (const setting_finding& f : check_settings(facts_of(id).next_start, role))
                add(cause_id::new_roles, f.fatal ? grade::blocked : grade::warning,
                    fmt::format("on {} {}", name(id), f.text),
                    f.fatal ? fmt::format("{} Or use --force.", f.hint) : f.hint);
        if (found_.size() == before)
            add(cause_id::new_roles, grade::good, "no setting conflicts with the new roles");
    }

    void rewind() {
        const api::server_facts& primary = facts_of(v_.from);
        if (!primary.answered()) return;
        auto why = check_rewind(primary, primary.next_start);
        if (!why) why = check_directories(primary);
        if (why)
            add(cause_id::rewind, grade::warning, fmt::format("{}: {}", from_, why->text),
                why->hint);
        else
            add(cause_id::rewind, grade::good,
                fmt::format("{} can be rewound if necessary", from_));
    }

    const switchover_view& v_;
    const cluster_state& state_;
    const std::string to_;  // quoted names
    const std::string from_;
    std::vector<finding> found_;
};

}  // namespace

bool may_come_back(const switchover_view& view, duration leading_for) {
    const cluster_state& state = *view.state;
    const member* to = state.find(view.to);
    const bool possible = to != nullptr && view.to != view.from && to->electable() &&
                          wished_upstream(state, view.to) == 0 && !state.paused &&
                          !state.switchover;
    const bool ready = view.from_writable && 2 * view.voters_reached > state.voters.size() &&
                       view.to_reachable && view.to_streaming &&
                       view.lag_bytes <= state.settings.max_lag_bytes;
    const duration undisturbed_for =
        std::min(leading_for, view.to_started_for.value_or(leading_for));
    return possible && !ready && undisturbed_for < standbys_return_within;
}

bool should_catch_up(const api::server_facts& facts) {
    return facts.replay_bytes_behind.value_or(0) > backlog_bytes_negligible &&
           !replay_is_held(facts);
}

std::vector<finding> check_switchover(const switchover_view& view) {
    std::vector<finding> all = switchover_checkup(view).all();
    all.insert(all.end(), view.differences.begin(), view.differences.end());
    return all;
}

}  // namespace repld
