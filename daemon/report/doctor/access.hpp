// What a node lacks of the protection that `replctl setup` gives a new one.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/diagnostic.hpp"
#include "config/host_config.hpp"
#include "postgres/format/hba_file.hpp"
#include "postgres/format/networks.hpp"
#include "postgres/format/setup_lines.hpp"

namespace repld {

struct access_facts {
    config::peer_section peer{};
    std::string conninfo{};  // of the member's entry; empty on a witness
    postgres::interface_list interfaces{};
    postgres::server_configuration server{};
    std::vector<postgres::host_rule> rules{};
};

// Blocks on the disk. Errors: pg_hba.conf cannot be read.
[[nodiscard]] result<access_facts> read_access_facts(const config::host_config& config,
                                                     const std::string& conninfo);
// Pure.
[[nodiscard]] std::vector<api::diagnostic> check_node_access(const access_facts& facts);

}  // namespace repld
