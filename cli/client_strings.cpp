#include "client_strings.hpp"

#include <algorithm>

#include "postgres/client/conninfo.hpp"

namespace repld::cli {
namespace {

// A session to a host that has gone silent ends after `silence`; the next login tries that host
// once more. Together they take as long as a failover with the default lease.
constexpr int login_seconds = 2;
constexpr int silence_seconds = 5;
constexpr int probe_after_seconds = 2;

std::string joined(const std::vector<server_address>& servers, std::string server_address::*part) {
    std::string list;
    for (const auto& server : servers) list += (list.empty() ? "" : ",") + server.*part;
    return list;
}

// The keywords that libpq and pgx share.
postgres::conninfo keywords(const client_target& target, client_use use) {
    postgres::conninfo c;
    c.set("host", joined(target.servers, &server_address::host));
    const std::string& port = target.servers.front().port;
    const bool same = std::all_of(target.servers.begin(), target.servers.end(),
                                  [&](const auto& server) { return server.port == port; });
    c.set("port", same ? port : joined(target.servers, &server_address::port));
    if (!target.database.empty()) c.set("dbname", target.database);
    if (!target.user.empty()) c.set("user", target.user);
    c.set("target_session_attrs", use == client_use::writes ? "read-write" : "prefer-standby");
    c.set("connect_timeout", std::to_string(login_seconds));
    return c;
}

std::string libpq_string(const client_target& target, client_use use) {
    auto c = keywords(target, use);
    c.set("keepalives_idle", std::to_string(probe_after_seconds));
    c.set("keepalives_interval", "1");
    c.set("keepalives_count", std::to_string(silence_seconds - probe_after_seconds));
    c.set("tcp_user_timeout", std::to_string(silence_seconds * 1000));
    return c.to_string();
}

std::string url_encoded(const std::string& text) {
    constexpr std::string_view plain =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.~";
    constexpr std::string_view digits = "0123456789ABCDEF";
    std::string encoded;
    for (const char c : text) {
        if (plain.find(c) != std::string_view::npos) {
            encoded.push_back(c);
            continue;
        }
        const auto byte = static_cast<unsigned char>(c);
        encoded += {'%', digits[byte / 16U], digits[byte % 16U]};
    }
    return encoded;
}

std::string jdbc_string(const client_target& target, client_use use) {
    std::string servers;
    for (const auto& [host, port] : target.servers) {
        const bool ipv6 = host.find(':') != std::string::npos;
        servers += (servers.empty() ? "" : ",") + (ipv6 ? "[" + host + "]" : host) + ":" + port;
    }
    std::string url = "jdbc:postgresql://" + servers + "/" + url_encoded(target.database) + "?";
    if (!target.user.empty()) url += "user=" + url_encoded(target.user) + "&";
    url +=
        use == client_use::writes ? "targetServerType=primary" : "targetServerType=preferSecondary";
    // loginTimeout is for all servers together, and the last one needs its time after silent ones.
    const auto all = static_cast<int>(target.servers.size()) * login_seconds + 1;
    return url + "&connectTimeout=" + std::to_string(login_seconds) +
           "&loginTimeout=" + std::to_string(all) +
           "&socketTimeout=" + std::to_string(silence_seconds) + "&tcpKeepAlive=true";
}

}  // namespace

std::vector<client_string> client_strings(const client_target& target, client_use use) {
    const std::string libpq = libpq_string(target, use);
    return {{"libpq", libpq},
            {"jdbc", jdbc_string(target, use)},
            {"go", keywords(target, use).to_string()},
            {"python", libpq}};
}

}  // namespace repld::cli
