// ensure_slots(): slots that keep WAL for other nodes, and for a rewind of this server.
#include "postgres/server/control/slots.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <chrono>
#include <limits>

#include "core/strings.hpp"
#include "postgres/datadir/slot_files.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration slots_limit = 10s;
constexpr std::string_view own_prefix = "repld_";
constexpr int knows_idle_slots = 180000;

struct slot_work {
    std::vector<std::string> create{};
    std::vector<std::string> drop{};
    std::vector<std::pair<std::string, lsn>> advance{};
    bool create_own = false;  // for a rewind, after all others
    bool no_room = false;     // for the slot of the rewind
};

// True if this server and the others have one history. If it has parted from them, their positions
// say nothing about its WAL, and it keeps the WAL that its rewind needs.
bool shares_history(const observation& seen) {
    return !seen.in_recovery || seen.walreceiver_status == "streaming";
}

// The slot for a rewind must not use up a slot that a node needs. `seen` is from a session.
void plan_own_slot(const observation& seen, slot_work& out) {
    const auto own = std::find_if(seen.slots.begin(), seen.slots.end(),
                                  [](const slot_facts& s) { return s.name == rewind_slot; });
    const bool dropped = std::find(out.drop.begin(), out.drop.end(), rewind_slot) != out.drop.end();
    const bool there = own != seen.slots.end() && !dropped;
    const std::size_t others =
        seen.slots.size() - out.drop.size() + out.create.size() - (there ? 1 : 0);
    out.no_room = others >= static_cast<std::size_t>(seen.parameters->max_replication_slots);
    out.create_own = !there && !out.no_room;
    if (there && out.no_room && !own->active) out.drop.emplace_back(rewind_slot);
}

slot_work plan_slots(const observation& seen, const std::vector<std::string>& names,
                     const std::map<std::string, lsn>& advance_to) {
    slot_work out;
    for (const auto& name : names) {
        const bool there = std::any_of(seen.slots.begin(), seen.slots.end(),
                                       [&](const slot_facts& s) { return s.name == name; });
        if (!there && name != rewind_slot) out.create.push_back(name);
    }
    for (const auto& slot : seen.slots) {
        if (!slot.physical || !slot.name.starts_with(own_prefix)) continue;
        if (slot.name == staged_wal_slot && !names.empty()) continue;
        const bool wanted = std::find(names.begin(), names.end(), slot.name) != names.end();
        // One that was created by hand may reserve no WAL, and cannot be advanced.
        const bool lost = slot.wal_status == "lost" || !slot.restart.valid();
        if ((!wanted || lost) && !slot.active) out.drop.push_back(slot.name);
        // A slot that has lost its WAL is useless, even for WAL that is still there.
        if (wanted && lost && !slot.active && slot.name != rewind_slot)
            out.create.push_back(slot.name);
        const auto target = advance_to.find(slot.name);
        if (!wanted || lost || slot.active || target == advance_to.end() || !shares_history(seen))
            continue;
        // Beyond replay the slot would release WAL that this server needs after a promotion.
        const lsn to = std::min(target->second, seen.in_recovery ? seen.replay : seen.wal_end);
        if (to > slot.restart) out.advance.emplace_back(slot.name, to);
    }
    if (std::find(names.begin(), names.end(), rewind_slot) != names.end()) plan_own_slot(seen, out);
    return out;
}

// The position that the slowest of the others has received, by its slot; nullopt: a slot is
// missing.
std::optional<lsn> slowest(const observation& seen, const std::vector<std::string>& names) {
    lsn least{std::numeric_limits<std::uint64_t>::max()};
    for (const auto& name : names) {
        if (name == rewind_slot) continue;
        const auto slot = std::find_if(seen.slots.begin(), seen.slots.end(),
                                       [&](const slot_facts& s) { return s.name == name; });
        if (slot == seen.slots.end() || !slot->restart.valid()) return std::nullopt;
        least = std::min(least, slot->restart);
    }
    return least;
}

// Several nodes that join at a time make each other's slots, too, so one may be there since the
// look. Likewise one to be dropped may be gone.
std::string create_statement(const std::string& name) {
    return fmt::format(
        "SELECT pg_create_physical_replication_slot({}, true) WHERE NOT EXISTS (SELECT FROM "
        "pg_get_replication_slots() WHERE slot_name = {})",
        quote_literal(name), quote_literal(name));
}

std::vector<std::string> statements_for(const slot_work& work) {
    std::vector<std::string> statements;
    // Dropped first, since max_replication_slots may otherwise leave no room.
    for (const auto& name : work.drop)
        statements.push_back(
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_get_replication_slots() WHERE "
            "slot_name = " +
            quote_literal(name));
    for (const auto& name : work.create) statements.push_back(create_statement(name));
    for (const auto& [name, to] : work.advance)
        statements.push_back(fmt::format("SELECT pg_replication_slot_advance({}, '{}')",
                                         quote_literal(name), to_string(to)));
    return statements;
}

// Some slots are unused by design, and would reach idle_replication_slot_timeout. Advancing a slot
// to its own position acquires it and restarts that time.
std::string touch_idle_slots() {
    return fmt::format(
        "SELECT count(pg_replication_slot_advance(slot_name, restart_lsn)) FROM "
        "pg_get_replication_slots() WHERE slot_type = 'physical' AND NOT active AND "
        "restart_lsn IS NOT NULL AND wal_status <> 'lost' AND "
        "current_setting('idle_replication_slot_timeout') <> '0' AND "
        "starts_with(slot_name, 'repld_') AND (pg_is_in_recovery() OR slot_name = '{}')",
        rewind_slot);
}

constexpr duration sync_slots_limit = std::chrono::seconds(5);

// Slot names are lower case and have no blanks, so quotes around one mean nothing.
std::string bare_name(std::string_view text) {
    return std::string(trimmed(text, " \t\""));
}

}  // namespace

task<result<void>> rewind_slot_keeper::move(observation seen, std::vector<std::string> names,
                                            boot_time deadline) {
    const auto own = std::find_if(seen.slots.begin(), seen.slots.end(),
                                  [](const slot_facts& s) { return s.name == rewind_slot; });
    const auto others = slowest(seen, names);
    if (own == seen.slots.end() || own->wal_status == "lost" || !others || !shares_history(seen))
        co_return result<void>{};
    if (!(waiting_in_ == server_.last_postmaster)) waiting_ = {};
    waiting_in_ = server_.last_postmaster;
    auto rows = co_await link_.disk_statement_until(
        "SELECT redo_lsn, checkpoint_lsn FROM pg_control_checkpoint()", deadline);
    if (!rows) co_return std::move(rows).error();
    const checkpoint_place latest{parse_lsn(rows->text(0, "redo_lsn")).value_or(lsn{}),
                                  parse_lsn(rows->text(0, "checkpoint_lsn")).value_or(lsn{})};
    auto next = next_rewind_place(latest, *others, waiting_);
    if (next && server_.settings.keep_wal_from)
        next = std::min(*next, server_.settings.keep_wal_from());
    if (!next || *next <= own->restart) co_return result<void>{};
    auto moved =
        co_await link_.statement_until(fmt::format("SELECT pg_replication_slot_advance('{}', '{}')",
                                                   rewind_slot, to_string(*next)),
                                       deadline);
    if (!moved) co_return std::move(moved).error();
    co_return result<void>{};
}

void rewind_slot_keeper::report(std::string trouble) {
    if (!trouble.empty() && trouble != reported_)
        server_.note(note_level::warning,
                     fmt::format("could not reserve WAL for a rewind of this server: {}; it may "
                                 "have to be re-cloned instead",
                                 trouble));
    reported_ = std::move(trouble);
}

task<result<void>> local_server::ensure_slots(std::vector<std::string> names) {
    return ensure_slots(std::move(names), std::map<std::string, lsn>());
}

task<result<void>> local_server::ensure_slots(std::vector<std::string> names,
                                              std::map<std::string, lsn> advance_to) {
    const auto held = state_;
    boot_time deadline = platform::boot_now() + slots_limit + held->settings.disk_allowance();
    auto seen = co_await held->inside.answer_on(held->feature_link, deadline);
    if (!seen) co_return std::move(seen).error();
    const slot_work work = plan_slots(*seen, names, advance_to);
    // A new slot takes seven fsyncs, and the join that waits for it does not retry.
    if (!work.create.empty()) deadline += 3 * slots_limit;
    auto statements = statements_for(work);
    if (seen->server_version >= knows_idle_slots) statements.push_back(touch_idle_slots());
    result<void> outcome;
    for (auto& statement : statements) {
        auto done =
            co_await held->feature_link.disk_statement_until(std::move(statement), deadline);
        if (!done && outcome) outcome = std::move(done).error();
    }
    std::string trouble;
    if (work.no_room)
        trouble = fmt::format("max_replication_slots ({}) is too low",
                              seen->parameters->max_replication_slots);
    result<void> own;
    if (work.create_own) {
        auto made = co_await held->feature_link.disk_statement_until(create_statement(rewind_slot),
                                                                     deadline);
        if (!made) own = std::move(made).error();
    }
    if (own) own = co_await held->own_slot.move(std::move(*seen), std::move(names), deadline);
    if (!own) trouble = fmt::format("{} {}", own.error().message, own.error().detail);
    held->own_slot.report(std::move(trouble));
    co_return outcome;
}

slot_list without_slots(std::string_view setting, const std::vector<std::string>& unused) {
    slot_list list;
    while (!setting.empty()) {
        const auto comma = setting.find(',');
        const std::string name = bare_name(setting.substr(0, comma));
        setting.remove_prefix(comma == std::string_view::npos ? setting.size() : comma + 1);
        if (name.empty()) continue;
        if (std::find(unused.begin(), unused.end(), name) != unused.end())
            list.taken.push_back(name);
        else
            list.kept += (list.kept.empty() ? "" : ",") + name;
    }
    return list;
}

task<result<std::vector<std::string>>> local_server::forget_synchronized_slots(
    std::vector<std::string> unused) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + sync_slots_limit;
    const auto rows = co_await held->feature_link.statement_until(
        "SELECT current_setting('synchronized_standby_slots', true) AS slots", deadline);
    if (!rows) co_return rows.error();
    slot_list list = without_slots(rows->text(0, "slots"), unused);
    if (list.taken.empty()) co_return std::move(list.taken);
    setting_changes change{{"synchronized_standby_slots", std::move(list.kept)}};
    const auto changed = co_await held->feature_settings.change(std::move(change), deadline);
    if (!changed) co_return changed.error();
    co_return std::move(list.taken);
}

task<result<void>> local_server::change_settings(setting_changes changes) {
    const auto held = state_;
    co_return co_await held->feature_settings.change(std::move(changes),
                                                     platform::boot_now() + sync_slots_limit);
}

}  // namespace repld::postgres
