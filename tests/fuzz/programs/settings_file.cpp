// postgresql.auto.conf (lib/postgres): a changed setting reads back unchanged, and no
// other setting changes.
// Input: which setting, its new value, then the file.
#include "postgres/format/settings_file.hpp"

#include <algorithm>
#include <array>
#include <cctype>

#include "fuzz.hpp"

namespace repld::fuzz {

namespace {

constexpr std::array names{"primary_conninfo", "port", "synchronous_standby_names",
                           "restore_command"};

// Values that write_auto_settings refuses.
bool storable(std::string_view value) {
    return value.find_first_of(std::string_view("\n\r\0", 3)) == std::string_view::npos;
}

}  // namespace

void try_input(std::string_view input) {
    choices from(input);
    const std::string name = names[from.up_to(names.size() - 1)];
    const bool remove = from.coin();
    const std::string value(from.piece());
    const auto file = from.rest();
    if (!storable(value)) return;

    postgres::setting_changes change;
    change[name] = remove ? std::nullopt : std::optional<std::string>(value);
    const auto changed = postgres::change_settings(file, change);
    require(postgres::find_setting(changed, name) == change[name],
            "a setting reads as what was set");
    require(postgres::change_settings(changed, change) == changed, "setting twice is setting once");
    for (const char* other : names)
        if (other != name)
            require(postgres::find_setting(changed, other) == postgres::find_setting(file, other),
                    "other settings stay as they are");
    std::string upper = name;
    std::transform(upper.begin(), upper.end(), upper.begin(),
                   [](unsigned char c) { return static_cast<char>(std::toupper(c)); });
    require(postgres::find_setting(changed, upper) == change[name], "names are not case sensitive");
}

}  // namespace repld::fuzz
