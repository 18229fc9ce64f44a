// Checks of one server that `doctor`, `node check`, switchover and joining share. A finding has one
// text and one hint; each caller decides how serious it is. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/diagnostic.hpp"
#include "api/server_facts.hpp"
#include "core/cluster_state.hpp"

namespace repld {

enum class server_role { primary, standby };

struct setting_finding {
    std::string setting;
    bool fatal = false;  // the server is useless in that role, and not just less safe
    std::string text;    // a clause: "hot_standby is off, so ..."
    std::string hint;
};

// The settings that do harm in that role. Settings missing from `values` are not checked.
[[nodiscard]] std::vector<setting_finding> check_settings(const api::setting_values& values,
                                                          server_role as);
// The settings that check_settings() knows.
[[nodiscard]] std::vector<std::string> checked_settings();

// Why pg_rewind could not rewind this server if it ran with `values`.
[[nodiscard]] std::optional<diagnostic> check_rewind(const api::server_facts& facts,
                                                     const api::setting_values& values);
// Directories in the data directory on which pg_rewind or pg_basebackup fails, or which pg_rewind
// would delete.
[[nodiscard]] std::optional<diagnostic> check_directories(const api::server_facts& facts);
// Why pg_basebackup could not copy this server.
[[nodiscard]] std::optional<diagnostic> check_copy_source(const api::server_facts& facts);

[[nodiscard]] std::vector<diagnostic> check_config_files(const api::config_file_errors& errors);

// A clean shutdown waits for an archiver that is behind.
struct archiver_remark : diagnostic {
    enum class state { off, keeps_up, slow, fails };
    state is = state::off;
};
[[nodiscard]] archiver_remark check_archiver(const api::server_facts& facts);

// The settings of `standby` that are too low for it to start as a standby of `primary`:
// "max_connections 50 < 100, ...". Empty: none, or not known.
[[nodiscard]] std::string limits_below(const api::server_facts& standby,
                                       const api::server_facts& primary);

struct slot_findings {
    std::vector<std::string> lost{};
    std::vector<std::string> missing{};  // repld should have created them
    std::vector<api::slot_facts> idle{};
    std::vector<api::slot_facts> idle_logical{};  // on a standby, except copies of the primary's
    std::vector<std::string> stranded{};          // synchronized slots that nothing advances
};
// Some slots are idle by design: on a standby those for the other members, and on the primary that
// of a cascaded standby.
[[nodiscard]] slot_findings check_slots(const cluster_state& state, node_id self, server_role as,
                                        const api::server_facts& facts);

// Counts only limits that rise: repld raises a lowered one again when it starts a standby.
[[nodiscard]] api::server_facts with_limits_of_next_start(api::server_facts facts);

}  // namespace repld
