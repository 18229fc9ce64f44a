// Owners for libpq's handles, and libpq's errors as repld's. For the sources of this folder only.
#pragma once

#include <libpq-fe.h>

#include <memory>
#include <string>
#include <string_view>

#include "core/error.hpp"

namespace repld::postgres::pq {

struct finish {
    void operator()(PGconn* c) const noexcept { PQfinish(c); }
};
struct clear {
    void operator()(PGresult* r) const noexcept { PQclear(r); }
};
using connection_handle = std::unique_ptr<PGconn, finish>;
using result_handle = std::unique_ptr<PGresult, clear>;

// The error of a failed result: code postgres, with "(SQLSTATE ...)" at the end of the detail; or
// unreachable if the error is libpq's own, which means that the link is gone.
[[nodiscard]] error result_error(const PGresult* r);

// The error of a failed connection attempt. Precondition: its verbosity is PQERRORS_VERBOSE, the
// only way to get the SQLSTATE of a refusal from libpq. `where` names the server for people.
// `wants_password`: the server asked for a password, and there is none.
[[nodiscard]] error connect_error(const char* libpq_text, const std::string& where,
                                  bool wants_password = false);

// The error of a connection that broke while it was used.
[[nodiscard]] error broken_error(const char* libpq_text);

}  // namespace repld::postgres::pq
