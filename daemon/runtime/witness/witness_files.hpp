// One witness of a folder (witness_folder.hpp): from its configuration to everything that its node
// needs. Blocks on the disk.
#pragma once

#include <filesystem>
#include <memory>
#include <optional>

#include "config/host_config.hpp"
#include "core/durable_state.hpp"
#include "core/error.hpp"
#include "features/security/secrets.hpp"
#include "logging/log.hpp"
#include "net/certificate.hpp"
#include "storage/register_store.hpp"

namespace repld {

// The log of the process in both formats. Each witness chooses one.
struct process_logs {
    logging::logger text{{logging::level::info, logging::format::text}};
    logging::logger json{{logging::level::info, logging::format::json}};
};

struct opened_witness {
    config::host_config config;
    std::shared_ptr<logging::logger> log;
    storage::register_store state;
    durable_state durable;
    host_secrets secrets;
    net::own_certificate_ptr certificate;
};

struct witness_opening {
    std::filesystem::path run{};  // where its replctl asks; empty: not known
    std::optional<opened_witness> witness{};
    error why{};  // where there is none
};

[[nodiscard]] witness_opening open_witness(const std::filesystem::path& file,
                                           const process_logs& logs);

}  // namespace repld
