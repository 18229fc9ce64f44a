// Blocking access to the host, for root: programs, PostgreSQL, and another user's identity.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "postgres/client/row_set.hpp"

namespace repld::cli::setup {

struct account {
    uid_t uid = 0;
    gid_t gid = 0;
};
[[nodiscard]] std::optional<account> find_account(const std::string& name);

// While it lives, the process has the effective user and the groups of `user`, so a symbolic link
// in one of that user's directories reveals nothing more. No effect if there is no such user.
class acting_as {
public:
    explicit acting_as(const std::string& user);
    ~acting_as();
    acting_as(const acting_as&) = delete;
    acting_as& operator=(const acting_as&) = delete;

private:
    gid_t group_;
    std::vector<gid_t> groups_;
};

// The program's output. Errors: io, with that output, unless it exits with 0.
[[nodiscard]] result<std::string> run_program(const std::vector<std::string>& arguments);
[[nodiscard]] bool has_program(const std::string& name);

// Runs one statement as the operating system user postgres.
[[nodiscard]] result<postgres::row_set> query_as_postgres(const std::string& conninfo,
                                                          const std::string& sql);

}  // namespace repld::cli::setup
