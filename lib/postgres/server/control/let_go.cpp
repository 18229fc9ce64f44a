// let_go() and hand_over(): give the server back to its owner after its node has left the cluster.
#include <spdlog/fmt/fmt.h>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

constexpr duration files_back_limit = 5s;
constexpr duration reconnect_poll_interval = 20ms;
constexpr const char* read_stream =
    "SELECT pg_is_in_recovery() AS rec, coalesce((SELECT pid::text "
    "FROM pg_catalog.pg_stat_wal_receiver WHERE status = 'streaming'), '') AS receiver";

// Keeps the first error.
void note_first(result<void>& outcome, result<void> done) {
    if (outcome && !done) outcome = std::move(done);
}

// Fails if the owner's own files set an upstream, or cannot be read. postgresql.auto.conf hides
// such an upstream, and the server would stream again as soon as the entry there is gone.
result<void> no_upstream_below(const std::filesystem::path& data_directory,
                               const std::string& config_file) {
    const std::string name = "primary_conninfo";
    std::vector<std::filesystem::path> files{config_file};
    if (config_file.empty()) files = conf_candidates(data_directory);
    for (const auto& file : files) {
        const auto set = read_conf(file, {name});
        if (set && (!set->contains(name) || set->at(name).empty())) continue;
        return error{
            errc::refused, fmt::format("leaving {} empty in postgresql.auto.conf", name),
            set ? fmt::format("The server would otherwise resume streaming, because {} sets it.",
                              file.string())
                : fmt::format("The other configuration files could not be read: {}.",
                              set.error().message),
            fmt::format("Remove it there, then run ALTER SYSTEM RESET {}.", name)};
    }
    return {};
}

// Returns the changes of postgresql.auto.conf that make it independent of repld.
result<setting_changes> hand_files_over(const fs::path& data, const std::string& passfile,
                                        bool standby) {
    constexpr std::size_t passfile_max = std::size_t{64} * 1024;
    if (!passfile.empty()) {
        const auto passwords = platform::read_file(passfile, passfile_max);
        if (!passwords) return passwords.error();
        if (auto put = platform::write_file_durably(data / standby_passfile, *passwords, 0600);
            !put)
            return put.error();
    }
    if (auto gone = drop_spare_signal(data); !gone) return gone.error();
    setting_changes changes;
    const char* const name = standby ? "primary_conninfo" : "synchronous_standby_names";
    const auto stored = read_auto_setting(data, name);
    if (!stored) return stored.error();
    std::string value = stored->value_or("");
    if (standby) {
        auto upstream = conninfo::parse(value);
        if (passfile.empty() || !upstream || upstream->get("passfile") != passfile) return changes;
        upstream->set("passfile", (data / standby_passfile).string());
        changes[name] = upstream->to_string();
    } else if (const std::string mark = fmt::format(",\"{}\")", list_mark); value.ends_with(mark)) {
        changes[name] = value.replace(value.size() - mark.size(), mark.size(), ")");
    }
    return changes;
}

constexpr const char* kept_setting = "wal_keep_size";
// Certainly repld's: nobody else sets a tebibyte and one megabyte.
constexpr const char* raised_keep_size = "1048577MB";
// Has the earlier value of the file. Missing if the setting was not there.
constexpr const char* earlier_name = "repld.wal_keep_size";

struct left_setting {
    bool is_raised = false;
    std::optional<std::string> earlier{};
};

result<left_setting> find_left_setting(const fs::path& data) {
    const auto now = read_auto_setting(data, kept_setting);
    if (!now) return now.error();
    left_setting found;
    found.is_raised = *now == raised_keep_size;
    if (!found.is_raised) return found;
    auto earlier = platform::read_file(data / earlier_name, 256);
    if (earlier)
        found.earlier = std::move(*earlier);
    else if (earlier.error().code != errc::refused)
        return std::move(earlier).error();
    return found;
}

}  // namespace

task<result<void>> local_server::state::take_settings_back(boot_time deadline) {
    setting_changes changes{{"primary_conninfo", std::nullopt},
                            {"primary_slot_name", std::nullopt}};
    const auto alone = co_await looking.run(
        async::job(no_upstream_below, settings.data_directory, config_file), until(deadline));
    if (!alone) changes["primary_conninfo"] = "";
    for (const auto& [name, value] : settings.standby) changes[name] = std::nullopt;
    // While the server still streams.
    result<void> outcome = co_await return_kept_wal(link, deadline);
    note_first(outcome, co_await running.change(std::move(changes), deadline));
    note_first(outcome, co_await change_gate(*this, running, std::nullopt, deadline));
    if (auto given = co_await rule.give_back(deadline); !given && outcome)
        outcome = std::move(given).error();
    note_first(outcome, alone);
    co_return outcome;
}

task<result<void>> server_controller::let_go(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    auto rows = co_await held->statement_until("SELECT pg_is_in_recovery() AS rec", deadline);
    if (!rows) co_return std::move(rows).error();
    if (!rows->flag(0, "rec"))
        co_return error{errc::refused,
                        "cannot remove repld's settings: PostgreSQL is not running as a standby"};
    auto outcome = co_await held->take_settings_back(deadline);
    std::vector<std::string> no_slots;

    note_first(outcome, co_await ensure_slots(std::move(no_slots)));
    std::function<result<void>()> files = [directory = held->settings.data_directory] {
        auto gone = drop_spare_signal(directory);
        if (auto dropped = drop_reservations(directory); gone && !dropped) gone = dropped;
        // Last: from here on repld no longer keeps the server from being a primary.
        auto unmarked = remove_mark(directory);
        return unmarked ? gone : unmarked;
    };
    held->mark.begin_epoch();
    note_first(outcome, co_await held->disk.run(std::move(files), files_back_limit));
    held->mark.removed();
    co_return outcome;
}

task<result<void>> server_controller::hand_over(std::string passfile, duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    auto rows = co_await held->statement_until(read_stream, deadline);
    if (!rows) co_return std::move(rows).error();
    const bool standby = rows->flag(0, "rec");
    const std::string receiver(rows->text(0, "receiver"));
    auto changes = co_await held->disk.run(
        async::job(hand_files_over, held->settings.data_directory, std::move(passfile), standby),
        files_back_limit);
    if (!changes) co_return changes.error();
    result<void> outcome = co_await held->return_kept_wal(held->link, deadline);
    const bool reconnects = changes->contains("primary_conninfo");
    // Also without a change: an earlier call may have ended before its reload.
    note_first(outcome, co_await held->running.change(std::move(*changes), deadline));
    // Recovery asks the archive before it reconnects, so the gate stays until the stream is back.
    while (reconnects && outcome && until(deadline) > limit / 3) {
        rows = co_await held->statement_until(read_stream, deadline);
        if (!rows) break;
        if (const auto now = rows->text(0, "receiver"); !now.empty() && now != receiver) break;
        co_await pause_for(reconnect_poll_interval);
    }
    note_first(outcome, co_await change_gate(*held, held->running, std::nullopt, deadline));
    if (!standby) co_return outcome;
    // Its list was meant for a promotion by repld.
    if (auto given = co_await held->rule.give_back(deadline); !given && outcome)
        outcome = std::move(given).error();
    co_return outcome;
}

// wal_keep_size as earlier versions of repld left it. They raised it in postgresql.auto.conf while
// a server had no upstream. In some cases they never restored it, and copies inherited it. A slot
// does that work now (rewind_slot.hpp).

task<result<void>> local_server::state::return_kept_wal(kept_link& session, boot_time deadline) {
    const fs::path data = settings.data_directory;
    const auto found = co_await looking.run(async::job(find_left_setting, data), until(deadline));
    if (!found) co_return found.error();
    if (!found->is_raised) co_return result<void>{};
    const auto seen = co_await inside.answer_on(session, deadline);
    if (!seen) co_return seen.error();
    // A server that has parted from its cluster may not have a slot yet that keeps the WAL.
    if (seen->in_recovery && seen->walreceiver_status != "streaming") co_return result<void>{};
    setting_changes changes{{kept_setting, found->earlier}};
    running_settings writer(*this, session, repair);
    auto changed = co_await writer.change(std::move(changes), deadline);
    if (!changed) co_return changed;
    note(note_level::info,
         fmt::format(
             "restored wal_keep_size, which an earlier repld version had raised; it is now {}",
             found->earlier.value_or("unset in postgresql.auto.conf")));
    co_return co_await disk.run(async::job(platform::remove_file_durably, data / earlier_name),
                                file_limit);
}

}  // namespace repld::postgres
