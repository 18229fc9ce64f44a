// The lines that `replctl setup` has added to a server's configuration, and what follows from
// them. Every function blocks on the disk.
#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <string>

#include "core/result.hpp"

namespace repld::postgres {

struct server_configuration {
    std::map<std::string, std::string> values{};      // with postgresql.auto.conf
    std::map<std::string, std::string> from_setup{};  // whether or not they take effect
    std::filesystem::path hba_file{};

    [[nodiscard]] std::string value(const std::string& name, const std::string& usual) const;
    [[nodiscard]] bool has_tls() const;
};

[[nodiscard]] bool is_on(const std::string& value);

// Skips what cannot be read. `data`: where the data directory's files are, if not yet in place.
[[nodiscard]] server_configuration read_server_configuration(
    const std::filesystem::path& data_directory, const std::filesystem::path& data = {});

// PostgreSQL binds its addresses only when it starts, and skips one that the host lacks. So where
// setup has named the node's address, a start has to wait for it. Nothing: it need not.
[[nodiscard]] std::optional<error> why_address_is_awaited(
    const std::filesystem::path& data_directory);

// For a server that joins a cluster without TLS: comments out setup's "ssl = on", and makes its
// rules match connections without TLS. Returns whether there was such a line. Errors: io.
[[nodiscard]] result<bool> undo_setup_tls(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
