#include "postgres/client/channel_binding.hpp"

#include <algorithm>
#include <array>

namespace repld::postgres {

bool requires_binding(const conninfo& c) {
    return c.get("channel_binding") == "require";
}

bool requires_tls(const conninfo& c) {
    const std::string mode = c.get("sslmode").value_or("");
    return requires_binding(c) || mode == "require" || mode.starts_with("verify-");
}

bool chooses_security(const conninfo& c) {
    constexpr std::array keywords{"sslmode",    "sslcert",      "sslrootcert",
                                  "gssencmode", "require_auth", "service"};
    return (c.has("channel_binding") && !requires_binding(c)) ||
           std::ranges::any_of(keywords, [&c](const char* keyword) { return c.has(keyword); });
}

conninfo with_binding(conninfo c, bool required) {
    if (chooses_security(c)) return c;
    return required ? c.with("channel_binding", "require") : c.without("channel_binding");
}

conninfo with_implied_tls(conninfo c) {
    if (!requires_binding(c) || chooses_security(c)) return c;
    // With "prefer", libpq tries again without TLS, and that error hides a wrong password.
    c.set("sslmode", "require");
    // libpq would verify the certificate against any ~/.postgresql/root.crt that it finds.
    c.set("sslrootcert", "/nonexistent");
    return c;
}

bool requires_binding(const std::string& text) {
    return requires_binding(conninfo::parse_foreign(text).value_or(conninfo()));
}

bool requires_tls(const std::string& text) {
    return requires_tls(conninfo::parse_foreign(text).value_or(conninfo()));
}

std::string with_binding(const std::string& text, bool required) {
    const auto parsed = conninfo::parse(text);
    return parsed && !text.empty() ? with_binding(*parsed, required).to_string() : text;
}

}  // namespace repld::postgres
