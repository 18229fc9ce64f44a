// The pg_hba.conf lines that a server of the cluster needs, as text for a person.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace repld::schema {

// Two lines (the database, and replication) for each host: an address gets /32 or /128, a name
// stands as it is, a network ("10.0.0.0/24") too. A host that comes twice is listed once; anything
// else is left out, since it could change the meaning of the line.
[[nodiscard]] std::vector<std::string> hba_lines(std::string_view role, std::string_view database,
                                                 const std::vector<std::string>& hosts,
                                                 bool tls_only = false);

// The address that PostgreSQL saw, out of a refusal that names pg_hba.conf, in any language:
// `no pg_hba.conf entry for host "10.0.0.13", ...`. `otherwise` where there is none.
[[nodiscard]] std::string refused_host(std::string_view refusal, std::string otherwise);

// A database or role as one word of pg_hba.conf, in quotes where it would mean something else.
[[nodiscard]] std::string hba_word(std::string_view name);

}  // namespace repld::schema
