// repld.yaml and the cluster key on the disk, and the copies with which a member starts when they
// cannot be used. Everything here blocks on the disk.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "config/host_config.hpp"
#include "core/durable_state.hpp"
#include "core/result.hpp"
#include "features/security/secrets.hpp"
#include "logging/log.hpp"
#include "net/certificate.hpp"
#include "node/node_status.hpp"
#include "storage/register_store.hpp"

namespace repld {

// The file, completed with the defaults of this host. An error lists all mistakes of the file.
[[nodiscard]] result<config::host_config> load_config(const std::filesystem::path& file);

// The content of the state directory; nothing: this host is in no cluster, or has left it.
[[nodiscard]] std::optional<durable_state> member_state(const config::host_config& c);

struct start_config {
    config::host_config config{};
    // Why the last accepted configuration is used and not the file; only a member may do that.
    std::optional<error> instead_of{};
};
// The last accepted configuration is also used when the file can be read but cannot be meant: it
// has another node id, names a state directory without a state, or a data directory without the
// server.
[[nodiscard]] result<start_config> load_start_config(const std::filesystem::path& file);

// For a running daemon. Refuses a file that a start would replace by the last accepted one.
[[nodiscard]] result<config::host_config> load_meant_config(const std::filesystem::path& file);

// The message about a file with another node's id.
[[nodiscard]] diagnostic of_another_node(const config::host_config& now,
                                         const config::host_config& accepted);

struct files_found {
    std::optional<config::host_config> config{};  // nothing: it is wrong
    net::own_certificate_ptr certificate{};       // null: none is configured, or it is wrong
    net::own_certificate_ptr ended{};             // load_ended_certificate()
    bool has_key = true;                          // there is a key file
    std::vector<diagnostic> troubles{};
};
// The problems that a daemon would have if it started now. `shown`: its present certificate.
[[nodiscard]] files_found look_at_files(const config::host_config& accepted,
                                        const net::own_certificate_ptr& shown);

// The run directory may be gone after a reboot; it holds sockets only. Makes it. An error says why
// this user cannot have sockets there.
[[nodiscard]] result<void> make_run_directory(const std::filesystem::path& path);

// The files that a node needs at its start: register, keys, certificate. Everything here blocks on
// the disk.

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
