// wal_keep_size as earlier versions of repld left it. They raised it in postgresql.auto.conf while
// a server had no upstream. In some cases they never restored it, and copies inherited it. A slot
// does that work now (rewind_slot.hpp).
#include "platform/files.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* kept_setting = "wal_keep_size";
// Certainly repld's: nobody else sets a tebibyte and one megabyte.
constexpr const char* raised = "1048577MB";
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
    found.is_raised = *now == raised;
    if (!found.is_raised) return found;
    auto earlier = platform::read_file(data / earlier_name, 256);
    if (earlier)
        found.earlier = std::move(*earlier);
    else if (earlier.error().code != errc::refused)
        return std::move(earlier).error();
    return found;
}

}  // namespace

task<result<void>> local_server::state::return_kept_wal(boot_time deadline) {
    const fs::path data = settings.data_directory;
    std::function<result<left_setting>()> look = [data] { return find_left_setting(data); };
    const auto found = co_await looking.run(std::move(look), until(deadline));
    if (!found) co_return found.error();
    if (!found->is_raised) co_return result<void>{};
    const auto seen = co_await inside.answer(deadline);
    if (!seen) co_return seen.error();
    // A server that has parted from its cluster may not have a slot yet that keeps the WAL.
    if (seen->in_recovery && seen->walreceiver_status != "streaming") co_return result<void>{};
    setting_changes changes{{kept_setting, found->earlier}};
    auto changed = co_await running.change(std::move(changes), deadline);
    if (!changed) co_return changed;
    note(note_level::info, "wal_keep_size, which an earlier version of repld had raised, is " +
                               found->earlier.value_or("no longer set in postgresql.auto.conf"));
    std::function<result<void>()> forget = [data] {
        return platform::remove_file_durably(data / earlier_name);
    };
    co_return co_await disk.run(std::move(forget), file_limit);
}

}  // namespace repld::postgres
