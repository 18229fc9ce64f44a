#include "postgres/server/server_title.hpp"

namespace repld::postgres {
namespace {

// The text after the last ": ". The cluster name may also contain that.
std::string_view words_of(std::string_view title) noexcept {
    if (!title.starts_with("postgres: ")) return {};
    const auto colon = title.rfind(": ");
    title.remove_prefix(colon + 2);
    while (title.ends_with(' ')) title.remove_suffix(1);
    return title;
}

bool is_role(std::string_view title, std::string_view role) noexcept {
    const auto words = words_of(title);
    if (!words.starts_with(role)) return false;
    const auto rest = words.substr(role.size());
    if (rest.empty()) return true;
    // The title of a session is "user database host activity". These words are the server's own.
    for (const std::string_view state :
         {" streaming ", " recovering ", " waiting for ", " restarting at "}) {
        if (rest.starts_with(state)) return true;
    }
    return rest == " streaming" || rest == " waiting" || rest == " restarting" ||
           rest == " starting" || rest == " idle" || rest == " stopping";
}

}  // namespace

std::string_view short_title(std::string_view title) noexcept {
    const auto words = words_of(title);
    return words.empty() ? title : words;
}

server_role role_of_title(std::string_view title) noexcept {
    const auto words = words_of(title);
    if (words.empty()) return server_role::other;
    if (words.starts_with("walsender ")) return server_role::walsender;
    if (words.starts_with("checkpointer")) return server_role::checkpointer;
    if (words.starts_with("archiver")) return server_role::archiver;
    if (is_startup_title(title)) return server_role::startup;
    if (words == "walsummarizer") return server_role::summarizer;
    for (const std::string_view own :
         {"background writer", "walwriter", "autovacuum launcher", "logical replication launcher",
          "stats collector", "logger", "walreceiver", "io worker", "slotsync worker"}) {
        if (words.starts_with(own)) return server_role::other;
    }
    return server_role::session;
}

bool is_walreceiver_title(std::string_view title) noexcept {
    return is_role(title, "walreceiver");
}

bool is_startup_title(std::string_view title) noexcept {
    return is_role(title, "startup");
}

bool is_walwriter_title(std::string_view title) noexcept {
    return is_role(title, "walwriter");
}

}  // namespace repld::postgres
