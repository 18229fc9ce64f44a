// The port that a clone writes to postgresql.auto.conf, where it overrides postgresql.conf. After a
// failed join, it must not override the operator's correction too.
#pragma once

#include <optional>
#include <string>

#include "config/host_config.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/server/server.hpp"

namespace repld {

struct port_facts {
    std::optional<std::string> line{};  // in postgresql.auto.conf
    std::string configured{};           // by postgresql.conf
    std::string source{};               // of the primary
    std::string wanted{};               // what a new clone would get from repld.yaml
    bool never_ran = false;             // the data is a copy that has not been started yet
};
// Pure. The change of postgresql.auto.conf. Once a server has run, the line may be the operator's,
// so it gives way only if both repld.yaml and an edited postgresql.conf contradict it.
[[nodiscard]] postgres::setting_changes revise_port(const port_facts& facts);

// Nothing: the data directory has no such line and needs none, or that cannot be determined.
task<std::optional<port_facts>> find_port_facts(postgres::local_server& server,
                                                const config::postgres_section& config,
                                                std::string primary);

// For a join that has failed: names the line, if there is one.
task<std::string> cloned_port_hint(postgres::local_server& server);

}  // namespace repld
