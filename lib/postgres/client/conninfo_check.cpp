#include "postgres/client/conninfo_check.hpp"

#include <algorithm>
#include <sstream>
#include <string_view>

#include "postgres/client/conninfo.hpp"

namespace repld::postgres {
namespace {

constexpr const char* percent_encode =
    "in a URI, write \"/\" in the user name or password as %2F, and \"@\" as %40";

// libpq ends the credentials at the first "/", and would take the password for port and database.
bool has_slash_in_password(std::string_view text) {
    if (!text.starts_with("postgresql://") && !text.starts_with("postgres://")) return false;
    text.remove_prefix(text.find("//") + 2);
    text = text.substr(0, text.find('?'));
    const auto slash = text.find('/');
    const auto at = text.find('@');
    return at != std::string_view::npos && slash < at && text.find(':') < slash;
}

// Empty if it may be a socket directory, an address or a name.
std::string what_is_wrong_with_host(const std::string& host) {
    if (host.starts_with('/') || host.starts_with('@')) return {};
    if (host.find('@') != std::string::npos) return percent_encode;
    const auto foreign = [](unsigned char c) {
        return c <= ' ' || c >= 0x80 || c == '=' || c == ';';
    };
    if (std::any_of(host.begin(), host.end(), foreign))
        return "the host contains an invalid character; separate keywords with ordinary spaces";
    if (host.starts_with('['))
        return "write an IPv6 address without brackets, as in \"host=fd00::1 port=5432\"";
    if (std::count(host.begin(), host.end(), ':') != 1) return {};
    return "the host contains a port; write \"host=HOST port=PORT\"";
}

}  // namespace

result<void> check_conninfo(const std::string& text) {
    if (has_slash_in_password(text)) return error{errc::configuration, percent_encode};
    const auto parsed = conninfo::parse(text);
    if (!parsed) {
        const error& e = parsed.error();
        return error{e.code, e.detail.empty() ? e.message : e.message + ": " + e.detail};
    }
    // Beside hostaddr, the host is only a name for authentication.
    const auto address = parsed->get("hostaddr").value_or("");
    std::istringstream hosts(address.empty() ? parsed->get("host").value_or("") : address);
    for (std::string host; std::getline(hosts, host, ',');)
        if (auto wrong = what_is_wrong_with_host(host); !wrong.empty())
            return error{errc::configuration, std::move(wrong)};
    if (parsed->get("port").value_or("").find_first_not_of("0123456789,+ ") != std::string::npos)
        return error{errc::configuration, "the port is not a number"};
    return {};
}

}  // namespace repld::postgres
