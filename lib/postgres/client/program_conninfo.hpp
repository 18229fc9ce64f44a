// Passes connection strings to PostgreSQL's programs. Other users can read their command line in
// the process list, so it must not contain a secret.
#pragma once

#include <memory>
#include <string>

#include "core/result.hpp"
#include "platform/unique_fd.hpp"
#include "process/runner.hpp"

namespace repld::postgres {

struct program_conninfo {
    std::string text{};      // for the command line
    std::string password{};  // empty: from a passfile, or none
    // A service file with all other secrets. It exists only in memory, until the last copy of this
    // object is gone.
    std::shared_ptr<platform::unique_fd> service{};

    // Precondition: this object lives as long as the program.
    void hand_secrets_to(process::command& program) const;
};

// Errors: configuration, io.
[[nodiscard]] result<program_conninfo> for_program(const std::string& conninfo_text);

}  // namespace repld::postgres
