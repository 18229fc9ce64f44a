// Channel binding in connection strings. With it a server has to prove, within the TLS session,
// that it knows the role's password. So members authenticate each other without a CA. Pure.
#pragma once

#include "postgres/client/conninfo.hpp"

namespace repld::postgres {

[[nodiscard]] bool requires_binding(const conninfo& c);
[[nodiscard]] bool requires_tls(const conninfo& c);
// It has sslmode, a client certificate or the like, so repld changes nothing about its security.
[[nodiscard]] bool chooses_security(const conninfo& c);

// Adds or removes "channel_binding=require", unless chooses_security().
[[nodiscard]] conninfo with_binding(conninfo c, bool required);
// Adds what "channel_binding=require" implies to a connection string that is about to be used.
[[nodiscard]] conninfo with_implied_tls(conninfo c);

// The same for a member's connection string. One that cannot be parsed requires nothing.
[[nodiscard]] bool requires_binding(const std::string& text);
[[nodiscard]] bool requires_tls(const std::string& text);
[[nodiscard]] std::string with_binding(const std::string& text, bool required);

}  // namespace repld::postgres
