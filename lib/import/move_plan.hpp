// The plan of a move from another manager to repld, and the parts that all such plans share. Pure.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "config/loader.hpp"
#include "core/result.hpp"
#include "import/repmgr_conf.hpp"
#include "import/repmgr_nodes.hpp"
#include "import/repmgr_options.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::import {

inline constexpr std::uint16_t peer_port = 7432;

// repld.yaml of one host.
struct host_file {
    int id = 0;
    std::string node{};  // its name under repld
    std::string host{};  // how other hosts reach it
    repmgr_role role = repmgr_role::standby;
    bool former_primary = false;
    std::string address{};    // where its connections come from; `host` when that is not known
    std::string file_name{};  // "n1.repld.yaml"
    std::string yaml{};
    std::optional<bool> uses_tls{};  // its server and repld's connections to it; nothing: not known
};

struct chosen_setting {
    std::string key{};
    std::string value{};
    std::string reason{};
};

struct option_report {
    conf_entry entry{};
    fate becomes = fate::nothing;
    std::string to{};
    std::string text{};
};

// The steps for a person, in this order.
struct move_step {
    std::string title{};
    std::string where{};  // "n1", "every host"
    std::vector<std::string> commands{};
    std::string text{};
};

struct move_plan {
    std::vector<host_file> files{};
    std::vector<chosen_setting> settings{};  // of `cluster create --set`
    std::string list_for_joins{};  // synchronous_standby_names with new node names; may be empty
    std::vector<std::string> unlisted{};  // nodes that the source's commits never wait for
    std::vector<option_report> options{};
    std::vector<move_step> steps{};
    std::vector<std::string> warnings{};
    std::filesystem::path directory{};  // where the files are written; may be empty
};

// A YAML scalar on one line.
[[nodiscard]] std::string yaml_scalar(const std::string& text);
// One word of a command that people read: quoted only if it has to be.
[[nodiscard]] std::string shell_text(const std::string& word);
// The nearest name that repld accepts: for a node with `lower_case`, else for a location.
[[nodiscard]] std::string nearest_name(const std::string& given, bool lower_case);
// The section `peer` of repld.yaml.
[[nodiscard]] std::string peer_part(const std::string& host);
// Errors: configuration (repld would not accept the file).
[[nodiscard]] result<void> judge(const host_file& file, const config::conninfo_check& check);

// `ssl`: the server's parameter, if known. `sslmode`: that of repld's connections; may be empty.
[[nodiscard]] std::optional<bool> uses_tls(std::optional<bool> ssl, std::string_view sslmode);
// Requires channel binding, unless the server has no TLS or the operator has chosen otherwise.
[[nodiscard]] postgres::conninfo with_default_security(postgres::conninfo own,
                                                       std::optional<bool> ssl);

// An IPv6 address as the host of "host:port".
[[nodiscard]] std::string bracketed(const std::string& host);
// `local`: the node on whose host the files were written. `tool`: "repmgr" or "patroni".
[[nodiscard]] std::vector<move_step> place_files(const move_plan& plan, const std::string& local,
                                                 const std::string& tool);
// " --set KEY=VALUE" for each setting.
[[nodiscard]] std::string set_options(const move_plan& plan);
[[nodiscard]] move_step open_hba(const move_plan& plan);

}  // namespace repld::import
