#include "report/status/public_text.hpp"

#include <algorithm>

#include <nlohmann/json.hpp>

#include "core/strings.hpp"

namespace repld {

namespace {

// In lower case, since a sentence may have become part of another one.
constexpr std::string_view private_text_introductions[] = {
    // Output of any program.
    "its output was:",
    "last line of output:",
    "could not parse the list of backups",
    "could not read the backup repository",
    // The server's log has its commands and their output, and pg_rewind runs restore_command.
    "the server log ends with:",
    "postgresql reported:",
    "archive command failed",
    "archive command was terminated",
    "pg_rewind: error:",
    "pg_rewind: fatal:",
    // The last line that hooks.before_promotion has printed.
    "hooks.before_promotion refused:",
    "hooks.before_promotion refused the promotion of this node:",
    "so it does not block the promotion:",
    // A command, or its first word.
    "could not run \"",
    "could not watch \"",
    "unusable service command \"",
    "--command",
    // The errors in repld.yaml quote its lines.
    "\" contains errors",
};

constexpr std::string_view withheld_remark = " (hidden here; see replctl or the log)";

}  // namespace

std::string public_text(std::string_view text) {
    const std::string lower = to_lower(text);
    std::size_t end = text.size();
    for (const std::string_view phrase : private_text_introductions)
        if (const auto at = lower.find(phrase); at != std::string::npos)
            end = std::min(end, at + phrase.size());
    if (end == text.size()) return std::string(text);
    std::string shown(text.substr(0, end));
    if (shown.ends_with('"')) shown.resize(shown.size() - 2);
    return shown.append(withheld_remark);
}

void make_public(nlohmann::json& value) {
    if (value.is_string()) value = public_text(value.get_ref<const std::string&>());
    if (!value.is_structured()) return;
    for (nlohmann::json& part : value) make_public(part);
}

}  // namespace repld
