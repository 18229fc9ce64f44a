// A standby whose restore_command hangs starts without it. Recovery asks the archive before the
// server accepts connections, and a node whose server is starting can neither vote nor follow. The
// command comes back when the server streams, since recovery does not use it then; or after a
// while, since only the archive may have the missing WAL.
#include "postgres/server/server_archive.hpp"

#include <spdlog/fmt/fmt.h>

#include <csignal>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_kill.hpp"
#include "postgres/server/size_check.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

constexpr const char* restore_command = "restore_command";
// The earlier value in postgresql.auto.conf: '=' and the command; empty: it was not set.
constexpr const char* kept_name = "repld.restore_command";
constexpr std::size_t kept_bytes_max = 64 * 1024;
constexpr duration archive_file_limit = 5s;
constexpr duration rest_time = 1min;

result<void> save_command(const fs::path& data) {
    const auto set = read_auto_setting(data, restore_command);
    if (!set) return set.error();
    std::error_code failed;
    if (*set == no_archive && fs::exists(data / kept_name, failed)) return {};  // it is away
    const std::string text = *set ? "=" + **set : "";
    return platform::write_file_durably(data / kept_name, text, file_mode_in(data));
}

result<void> take_away(const fs::path& data) {
    if (auto saved = save_command(data); !saved) return saved;
    return write_auto_settings(data, {{restore_command, no_archive}});
}

// The outer optional: whether the command was taken away. The inner one: its earlier value, which
// may have been unset.
using saved_command = std::optional<std::optional<std::string>>;

result<saved_command> read_saved(const fs::path& data) {
    const auto now = read_auto_setting(data, restore_command);
    if (!now) return now.error();
    if (auto earlier = before_size_check(now->value_or(""))) return earlier;
    std::error_code failed;
    if (!fs::exists(data / kept_name, failed)) return saved_command();
    // A person has set another value since. That one counts.
    if (*now != no_archive) return saved_command();
    auto text = platform::read_file(data / kept_name, kept_bytes_max);
    if (!text) return std::move(text).error();
    if (text->empty()) return saved_command(std::optional<std::string>());
    return saved_command(text->substr(1));
}

// The same, and removes a saved value that no longer counts.
result<saved_command> read_taken(const fs::path& data) {
    auto saved = read_saved(data);
    std::error_code failed;
    if (saved && !*saved && fs::exists(data / kept_name, failed))
        if (auto gone = platform::remove_file_durably(data / kept_name); !gone) return gone.error();
    return saved;
}

bool was_primary(cluster_state_on_disk state) {
    return state == cluster_state_on_disk::shut_down ||
           state == cluster_state_on_disk::shutting_down ||
           state == cluster_state_on_disk::in_crash_recovery ||
           state == cluster_state_on_disk::in_production;
}

// A base backup or a rewound server is none: it may need WAL that only the archive has.
result<bool> is_former_primary(const fs::path& data) {
    std::error_code failed;
    if (fs::exists(data / "backup_label", failed)) return false;
    const auto control = stored_control_of(data);
    if (!control) return control.error();
    return was_primary(control->state);
}

}  // namespace

result<std::string> configured_restore_command(const fs::path& data) {
    const auto saved = read_saved(data);
    if (!saved) return saved.error();
    // postgresql.auto.conf counts after the other files.
    const auto set = read_auto_setting(data, restore_command);
    if (!set) return set.error();
    if (const auto own = saved->value_or(*set)) return *own;
    for (const fs::path& file : conf_candidates(data)) {
        const auto found = read_conf(file, {restore_command});
        if (!found) return found.error();
        if (found->contains(restore_command) && !found->at(restore_command).empty())
            return found->at(restore_command);
    }
    return std::string();
}

result<bool> has_archive(const fs::path& data) {
    const auto command = configured_restore_command(data);
    if (!command) return command.error();
    return !command->empty();
}

result<void> bypass_archive(const fs::path& data) {
    const auto has = has_archive(data);
    if (!has) return has.error();
    return *has ? take_away(data) : result<void>{};
}

result<void> keep_primary_from_archive(const fs::path& data_directory) {
    const auto primary = is_former_primary(data_directory);
    if (!primary) return primary.error();
    return *primary ? bypass_archive(data_directory) : result<void>{};
}

result<std::string> restore_command_at_start(const fs::path& data) {
    // A former primary starts without the archive anyway.
    const auto primary = is_former_primary(data);
    if (!primary) return primary.error();
    if (*primary) return std::string();
    // An earlier start may have taken it away. This one gives it back.
    return configured_restore_command(data);
}

result<void> give_archive_back(const fs::path& data_directory) {
    const auto earlier = read_taken(data_directory);
    if (!earlier) return earlier.error();
    if (!*earlier) return {};
    if (auto put = write_auto_settings(data_directory, {{restore_command, **earlier}}); !put)
        return put;
    return platform::remove_file_durably(data_directory / kept_name);
}

void archive_bypass::cut_short() {
    if (lasts()) since_ = platform::boot_now() - rest_time;
}

task<bool> archive_bypass::is_tainted(duration limit, bool if_unreadable) {
    const timeline_id tainted = server_.settings.tainted();
    if (tainted == 0) co_return false;
    // A backup has confirmed nothing, and may not open without the archive.
    std::function<result<bool>()> look = [data = server_.settings.data_directory, tainted] {
        std::error_code failed;
        const auto control = stored_control_of(data);
        if (fs::exists(data / "backup_label", failed)) return result<bool>(false);
        return control ? result<bool>(control->timeline <= tainted) : control.error();
    };
    const auto found = co_await server_.looking.run(std::move(look), limit);
    co_return found.value_or(if_unreadable);
}

task<result<void>> archive_bypass::take(boot_time deadline) {
    const auto stored = co_await server_.stored_setting(restore_command, until(deadline));
    if (!stored) co_return stored.error();
    if (*stored == no_archive) co_return co_await running_.reload(deadline);
    const auto saved = co_await server_.disk.run(
        async::job(save_command, server_.settings.data_directory), until(deadline));
    if (!saved) co_return saved;
    server_.note(
        note_level::warning,
        "disabling restore_command: the archive has another server's files of this timeline");
    setting_changes none{{restore_command, no_archive}};
    co_return co_await running_.change(std::move(none), deadline);
}

task<result<void>> archive_bypass::give_back(boot_time deadline) {
    const auto earlier = co_await server_.looking.run(
        async::job(read_taken, server_.settings.data_directory), until(deadline));
    if (!earlier) co_return earlier.error();
    if (!*earlier) {
        since_ = {};
        co_return result<void>{};
    }
    if (!lasts()) begin();
    const auto seen = co_await inside_.answer(deadline);
    if (!seen) co_return seen.error();
    if (seen->in_recovery && seen->walreceiver_status != "streaming" && !passed(since_ + rest_time))
        co_return result<void>{};
    setting_changes command{{restore_command, **earlier}};
    auto changed = co_await running_.change(std::move(command), deadline);
    if (!changed) co_return changed;
    since_ = {};
    co_return co_await server_.disk.run(
        async::job(platform::remove_file_durably, server_.settings.data_directory / kept_name),
        archive_file_limit);
}

}  // namespace repld::postgres
