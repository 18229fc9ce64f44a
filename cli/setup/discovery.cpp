#include "setup/discovery.hpp"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <sys/utsname.h>

#include <algorithm>
#include <array>

#include "async/asio.hpp"
#include "client.hpp"
#include "config/loader.hpp"
#include "core/strings.hpp"
#include "output/json_view.hpp"
#include "postgres/client/conninfo.hpp"
#include "setup/servers.hpp"
#include "setup/system.hpp"

namespace repld::cli::setup {
namespace {

namespace fs = std::filesystem;

using config_list = std::vector<config::host_config>;

// Routable IPv4 addresses of interfaces that have a carrier; IPv6 ones only if there are none.
std::vector<choice> host_addresses() {
    ifaddrs* list = nullptr;
    if (::getifaddrs(&list) != 0) return {};
    std::vector<choice> v4;
    std::vector<choice> v6;
    for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
        if (entry->ifa_addr == nullptr || (entry->ifa_flags & IFF_RUNNING) == 0 ||
            (entry->ifa_flags & IFF_LOOPBACK) != 0)
            continue;
        std::array<char, INET6_ADDRSTRLEN> text{};
        if (entry->ifa_addr->sa_family == AF_INET) {
            const auto& address = reinterpret_cast<const sockaddr_in*>(entry->ifa_addr)->sin_addr;
            ::inet_ntop(AF_INET, &address, text.data(), text.size());
            if (!std::string_view(text.data()).starts_with("169.254."))
                v4.push_back({text.data(), entry->ifa_name});
        } else if (entry->ifa_addr->sa_family == AF_INET6) {
            const auto& address = reinterpret_cast<const sockaddr_in6*>(entry->ifa_addr)->sin6_addr;
            ::inet_ntop(AF_INET6, &address, text.data(), text.size());
            if (!IN6_IS_ADDR_LINKLOCAL(&address)) v6.push_back({text.data(), entry->ifa_name});
        }
    }
    ::freeifaddrs(list);
    return v4.empty() ? v6 : v4;
}

result<std::string> select_address(const options& given, const chooser& choose) {
    if (!given.address.empty()) return given.address;
    const auto addresses = host_addresses();
    if (addresses.empty())
        return error{errc::refused, "this host has no address that other hosts could reach", "",
                     "Bring the network up, or pass --address."};
    const auto index = choose("addresses", "--address", addresses);
    if (!index) return index.error();
    return addresses[*index].value;
}

// Empty if the name is unknown.
std::vector<std::string> resolve_address(const std::string& address) {
    if (postgres::is_ip_address(address)) return {address};
    asio::io_context loop(1);
    boost::system::error_code failed;
    std::vector<std::string> found;
    for (const auto& entry : asio::ip::tcp::resolver(loop).resolve(address, "0", failed))
        found.push_back(entry.endpoint().address().to_string());
    return found;
}

result<std::string> select_name(const options& given) {
    if (!given.name.empty()) return given.name;
    utsname system{};
    ::uname(&system);
    std::string name = system.nodename;
    name = to_lower(name.substr(0, name.find('.')));
    if (name != "localhost") return name;
    return error{errc::refused, "the host name \"localhost\" cannot identify a node", "",
                 "Pass --name."};
}

// The other daemons of this host: their ports and servers are taken.
config_list other_configs(const options& given) {
    const acting_as service_user(given.user());
    config_list others;
    std::error_code failed;
    for (fs::directory_iterator it(given.config_file().parent_path(), failed), end;
         !failed && it != end; it.increment(failed)) {
        if (it->path().extension() != ".yaml" || it->path() == given.config_file()) continue;
        if (auto loaded = config::load(it->path())) others.push_back(std::move(*loaded));
    }
    return others;
}

result<std::uint16_t> select_port(const options& given, const config_list& others) {
    const auto user_of = [&](std::uint16_t port) {
        return std::ranges::find(others, port, [](const auto& c) { return c.peer.listen.port; });
    };
    std::uint16_t port = given.port != 0 ? given.port : config::peer_section{}.listen.port;
    if (given.port != 0 && user_of(port) != others.end())
        return error{errc::refused, fmt::format("port {} is already used by {}", port,
                                                user_of(port)->file.string())};
    while (user_of(port) != others.end()) ++port;
    return port;
}

bool is_same_directory(const fs::path& a, const fs::path& b) {
    std::error_code ignored;
    return (a / "").lexically_normal() == (b / "").lexically_normal() ||
           fs::equivalent(a, b, ignored);
}

bool is_called(const server& candidate, const std::string& word) {
    return word == candidate.name || word == candidate.unit ||
           word == candidate.unit + ".service" ||
           word == fmt::format("{}/{}", candidate.version, candidate.cluster) ||
           (word.starts_with('/') && is_same_directory(word, candidate.data_directory));
}

result<server> select_server(const options& given, const host_facts& host,
                             const config_list& others, const chooser& choose) {
    const std::vector<server> all = find_servers();
    if (all.empty())
        return error{errc::refused, "could not find PostgreSQL on this host",
                     "Setup knows the package layouts of Debian, PGDG and Red Hat.",
                     "Install PostgreSQL, pass --witness for a host without it, or follow \"Other "
                     "layouts\" in docs/install.md."};
    std::vector<server> eligible;
    std::vector<choice> choices;
    std::string rejected;
    for (const server& each : all) {
        const auto manages = [&](const config::host_config& c) {
            return c.postgres && is_same_directory(c.postgres->data_directory, each.data_directory);
        };
        const auto manager = std::ranges::find_if(others, manages);
        if (host.config && !manages(*host.config)) {
            rejected +=
                fmt::format("{} is not the server in {}. ", each.name, host.config->file.string());
        } else if (!host.config && manager != others.end()) {
            rejected +=
                fmt::format("{} is already managed by {}. ", each.name, manager->file.string());
        } else if (!given.postgres.empty() && !is_called(each, given.postgres)) {
            rejected += fmt::format("{} does not match \"{}\". ", each.name, given.postgres);
        } else {
            eligible.push_back(each);
            choices.push_back(
                {each.name, each.must_create ? "to be created" : each.data_directory.string()});
        }
    }
    if (eligible.empty())
        return error{errc::refused, "there is no matching PostgreSQL server on this host",
                     rejected.substr(0, rejected.size() - 1),
                     "Select one with --postgres. Each additional server needs --instance NAME."};
    const auto index = choose("PostgreSQL servers", "--postgres", choices);
    if (!index) return index.error();
    return eligible[*index];
}

result<std::vector<unit_state>> inspect_units(const options& given) {
    if (!fs::is_directory("/run/systemd/system"))
        return error{errc::refused, "setup needs systemd, which is not running", "",
                     "Follow \"Other layouts\" in docs/install.md."};
    using names = std::vector<std::string>;
    std::vector<unit_state> units;
    for (std::string name :
         given.witness ? names{"repld-witness"} : names{"repld-guard", "repld"}) {
        if (!given.instance.empty()) name += "@" + given.instance;
        if (!run_program({"systemctl", "cat", name}))
            return error{errc::refused, fmt::format("unit {}.service is not installed", name), "",
                         "A data host needs the package repld. A witness needs the package "
                         "repld-witness and the option --witness."};
        units.push_back({name, run_program({"systemctl", "is-enabled", name}).has_value(),
                         run_program({"systemctl", "is-active", name}).has_value()});
    }
    return units;
}

// An earlier setup for the other role has left the directory, and none of its nodes is left.
bool belongs_to_other_role(const options& given) {
    const auto other = find_account(given.witness ? "postgres" : "repld");
    const fs::path directory = given.config_file().parent_path();
    struct stat status {};
    if (!other || ::lstat(directory.c_str(), &status) != 0 || status.st_uid != other->uid)
        return false;
    std::error_code failed;
    return std::ranges::none_of(
        fs::directory_iterator(directory, failed), [](const fs::directory_entry& each) {
            return each.path().extension() == ".yaml" || each.path().extension() == ".key";
        });
}

result<void> read_existing_config(const options& given, host_facts& host) {
    std::error_code ignored;
    if (!fs::exists(fs::symlink_status(given.config_file(), ignored))) return {};
    const acting_as service_user(given.user());
    auto loaded = config::load(given.config_file());
    if (!loaded) return loaded.error();
    if (given.witness == loaded->postgres.has_value())
        return error{
            errc::refused,
            fmt::format("{} configures a {} node", given.config_file().string(),
                        to_string(loaded->node.role)),
            "",
            fmt::format("To keep that role, {} --witness. If this host is in no cluster and is to "
                        "be a {}, move "
                        "that file away, and run setup again.",
                        given.witness ? "omit" : "pass", given.witness ? "witness" : "data node")};
    host.name = loaded->node.name;
    host.address = loaded->peer.advertise.host;
    host.peer_port = loaded->peer.advertise.port;
    if (loaded->postgres)
        if (const auto conninfo = postgres::conninfo::parse(loaded->postgres->conninfo))
            host.address = conninfo->get("host").value_or(host.address);
    host.config = std::move(*loaded);
    return {};
}

// The mark in the data directory appears only a moment after a node has become a member.
bool daemon_has_primary(const options& given, const host_facts& host) {
    if (!host.units.back().active) return false;
    const fs::path run = host.config ? host.config->paths.run : fs::path("/run") / given.stem();
    host_settings daemon;
    daemon.control_socket = run / "repld.sock";
    daemon.daemon_user = find_account(given.user()).value_or(account{}).uid;
    const auto status = ask_local(daemon, {"daemon status"}, {}, {});
    return status && !text_of(status->result, "leader").empty();
}

result<void> select_identity(const options& given, host_facts& host, const config_list& others,
                             const chooser& choose) {
    const auto name = select_name(given);
    if (!name) return name.error();
    const auto port = select_port(given, others);
    if (!port) return port.error();
    const auto address = select_address(given, choose);
    if (!address) return address.error();
    host.name = *name;
    host.peer_port = *port;
    host.address = *address;
    return {};
}

}  // namespace

result<host_facts> discover(const options& given, const chooser& choose) {
    host_facts host;
    auto units = inspect_units(given);
    if (!units) return units.error();
    host.units = std::move(*units);
    host.user_exists = find_account(given.user()).has_value();
    host.config_directory_exists = fs::is_directory(given.config_file().parent_path());
    host.config_directory_is_foreign = host.config_directory_exists && belongs_to_other_role(given);
    if (auto read = read_existing_config(given, host); !read) return read.error();
    const config_list others = other_configs(given);
    if (!given.witness) {
        const auto which = select_server(given, host, others, choose);
        if (!which) return which.error();
        auto inspected = inspect_server(*which, given, host.config);
        if (!inspected) return inspected.error();
        host.postgres = std::move(*inspected);
        if (daemon_has_primary(given, host)) host.postgres->member = true;
    }
    if (!host.config)
        if (auto selected = select_identity(given, host, others, choose); !selected)
            return selected.error();
    host.resolved = resolve_address(host.address);
    host.interfaces = postgres::local_interfaces();
    return host;
}

}  // namespace repld::cli::setup
