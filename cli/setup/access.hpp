// The part of setup's plan that decides who can reach this host, and how the members authenticate
// each other's PostgreSQL. Pure. Except for choose_peer_listen(), the host is a data host.
#pragma once

#include <string>

#include "core/result.hpp"
#include "setup/change.hpp"
#include "setup/facts.hpp"

namespace repld::cli::setup {

// Errors: refused (the changes would activate dormant rules, or TLS would do harm).
[[nodiscard]] result<void> check_access_changes(const options& given, const host_facts& host);

// For a server that has no value. Adds a notice that explains it.
[[nodiscard]] std::string choose_listen_addresses(plan& result, const host_facts& host);
[[nodiscard]] std::string choose_peer_listen(const host_facts& host);

// TLS and pg_hba.conf. Returns whether the server has to reload.
bool plan_access(plan& result, const options& given, const host_facts& host);

// What a new postgres.conninfo ends with, beginning with a blank; may be empty.
[[nodiscard]] std::string security_keywords(const server_facts& pg);

}  // namespace repld::cli::setup
