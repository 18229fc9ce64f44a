// The certificate that PostgreSQL shows its clients. The private key is never read.
#pragma once

#include <filesystem>
#include <optional>
#include <string>

#include "api/parameters.hpp"

namespace repld {

// Blocks on the disk. Nothing: the file has no certificate that can be read.
[[nodiscard]] std::optional<api::server_certificate> read_server_certificate(
    const std::filesystem::path& file, const std::string& host);

// Nothing: clients that verify the primary's certificate are not known to reject the standby's.
[[nodiscard]] std::optional<api::difference> compare_certificates(
    const api::node_configuration& primary, const api::node_configuration& standby);

}  // namespace repld
