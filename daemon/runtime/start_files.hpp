// The files that a node needs at its start: register, keys, certificate. Everything here blocks on
// the disk.
#pragma once

#include "config/host_config.hpp"
#include "core/durable_state.hpp"
#include "core/result.hpp"
#include "logging/log.hpp"
#include "net/certificate.hpp"
#include "security/secrets.hpp"
#include "storage/register_store.hpp"

namespace repld {

// A new node has only an identity. errc::configuration: the state is that of another node id; the
// others are register_store::load's.
[[nodiscard]] result<durable_state> load_durable(storage::register_store& store,
                                                 const config::host_config& config);

// Only members start in spite of a wrong file. A host without a cluster has nothing to lose by a
// refusal.
[[nodiscard]] bool is_member(const config::host_config& c);

[[nodiscard]] result<void> load_secrets(host_secrets& secrets, const config::host_config& c,
                                        logging::logger& log);

// Null: no certificate is configured, or this member's cannot be used at present.
[[nodiscard]] result<net::own_certificate_ptr> load_shown_certificate(const config::host_config& c,
                                                                      logging::logger& log);

}  // namespace repld
