// follow() sets the upstream. keep_settings() restores settings of a standby.
#include "postgres/format/settings_file.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration follow_limit = 10s;

}  // namespace

// Errors: those of a statement.
task<result<upstream_target>> local_server::state::upstream_now(boot_time deadline) {
    auto rows = co_await statement_until(
        "SELECT pg_is_in_recovery() AS rec, current_setting('primary_conninfo') AS conninfo, "
        "current_setting('primary_slot_name') AS slot",
        deadline);
    bool standby = false;
    upstream_target now;
    if (rows) {
        standby = rows->flag(0, "rec");
        now = {rows->text(0, "conninfo"), rows->text(0, "slot")};
    } else {
        const observation seen = co_await look(until(deadline));
        if (!seen.by_files) co_return std::move(rows).error();
        standby = seen.core.state == server_state::standby;
        now = {seen.primary_conninfo, seen.primary_slot_name};
    }
    if (!standby)
        co_return error{errc::refused, "cannot follow an upstream: PostgreSQL is no standby"};
    co_return now;
}

task<result<void>> local_server::follow(std::string conninfo_text, std::string slot) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + follow_limit;
    const auto now = co_await held->upstream_now(deadline);
    if (!now) co_return now.error();
    auto stored_conninfo = co_await held->stored_setting("primary_conninfo", until(deadline));
    auto stored_slot = co_await held->stored_setting("primary_slot_name", until(deadline));
    if (!stored_conninfo) co_return std::move(stored_conninfo).error();
    if (!stored_slot) co_return std::move(stored_slot).error();

    setting_changes changes;
    // Without an entry in the file the setting counts as ''.
    if (stored_slot->value_or("") != slot || now->slot != slot) changes["primary_slot_name"] = slot;
    if (*stored_conninfo != conninfo_text || now->conninfo != conninfo_text)
        changes["primary_conninfo"] = conninfo_text;
    if (changes.empty()) co_return result<void>{};
    held->frozen = {};
    auto ended = co_await held->link.end_abandoned("primary_conninfo", deadline);
    if (!ended) co_return ended;
    co_return co_await held->running.change(std::move(changes), deadline);
}

task<result<void>> local_server::keep_settings() {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + follow_limit;
    if (auto back = co_await held->return_kept_wal(deadline); !back) co_return back;
    if (auto back = co_await held->archive_away.give_back(deadline); !back) co_return back;
    if (held->archive_away.lasts()) co_return result<void>{};
    setting_changes changes;
    for (const auto& [name, value] : held->settings.standby) {
        const auto stored = co_await held->stored_setting(name, until(deadline));
        if (!stored) co_return stored.error();
        if (*stored != value) changes[name] = value;
    }
    if (changes.empty()) co_return result<void>{};
    co_return co_await held->running.change(std::move(changes), deadline);
}

}  // namespace repld::postgres
