#include "postgres/format/list_note.hpp"

#include "platform/files.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/control/rule.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

// True if there is no note that says that the lists of this member have the mark.
bool awaits_note(const fs::path& data_directory) {
    std::error_code failed;
    return fs::exists(data_directory / mark_name, failed) &&
           !fs::exists(data_directory / list_note_name, failed) && !failed;
}

}  // namespace

bool is_own_entry(const fs::path& data_directory, std::string_view stored) {
    if (is_own_rule(stored)) return true;
    return is_unmarked_list(stored) && awaits_note(data_directory);
}

result<void> note_lists(const fs::path& data_directory) {
    return platform::write_file_durably(data_directory / list_note_name, "# marked\n",
                                        file_mode_in(data_directory));
}

result<void> note_lists_of_member(const fs::path& data_directory) {
    if (!awaits_note(data_directory)) return {};
    const auto stored = read_auto_setting(data_directory, "synchronous_standby_names");
    if (!stored) return stored.error();
    if (*stored && is_unmarked_list(**stored)) return {};
    return note_lists(data_directory);
}

result<void> forget_lists(const fs::path& data_directory) {
    return platform::remove_file_durably(data_directory / list_note_name);
}

}  // namespace repld::postgres
