// Tells PostgreSQL's processes apart by their titles in /proc. Pure.
#pragma once

#include <string_view>

namespace repld::postgres {

// True for the walreceiver: "postgres: walreceiver streaming 0/3000148", with "<cluster_name>: "
// before the word if that is set. Never true for a session of a user of that name.
[[nodiscard]] bool is_walreceiver_title(std::string_view title) noexcept;
// True for the startup process. Its title changes with every segment that it replays.
[[nodiscard]] bool is_startup_title(std::string_view title) noexcept;
[[nodiscard]] bool is_walwriter_title(std::string_view title) noexcept;

// The role of a server process, as far as it can delay a start, a promotion or a stop.
enum class server_role { session, walsender, checkpointer, archiver, startup, summarizer, other };
[[nodiscard]] server_role role_of_title(std::string_view title) noexcept;
// The title without the common beginning.
[[nodiscard]] std::string_view short_title(std::string_view title) noexcept;

}  // namespace repld::postgres
