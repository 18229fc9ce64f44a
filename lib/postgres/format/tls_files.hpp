// A server's certificate and key, and the self-signed pair for a server that has none. Every
// function blocks on the disk.
#pragma once

#include <filesystem>

#include "core/result.hpp"

namespace repld::postgres {

// PostgreSQL's defaults, in the data directory. The generated pair has these names, so that any
// ssl_cert_file of the operator's takes precedence, wherever it is set.
inline constexpr const char* default_certificate = "server.crt";
inline constexpr const char* default_key = "server.key";

// PostgreSQL would accept them without a passphrase.
[[nodiscard]] bool is_usable_pair(const std::filesystem::path& certificate,
                                  const std::filesystem::path& key);
// Its signature has no hash function, as with an Ed25519 CA, which rules out channel binding.
[[nodiscard]] bool prevents_binding(const std::filesystem::path& certificate);
[[nodiscard]] bool is_generated_certificate(const std::filesystem::path& certificate);

// Creates what is missing of the default pair. Errors: io; refused (a file is there, but unusable).
[[nodiscard]] result<void> generate_certificate(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
