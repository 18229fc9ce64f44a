#include "postgres/format/setup_lines.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "async/asio.hpp"
#include "core/strings.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/clone/clone_network.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t marked_file_bytes_max = std::size_t{16} << 20U;

bool has_setup_marker(const std::string& line) {
    return line.find(setup_line_marker) != std::string::npos;
}

fs::path main_conf_of(const fs::path& data_directory, const fs::path& data) {
    const fs::path found = last_config_file(data_directory);
    const bool is_inside = found.empty() || found.parent_path() == data_directory;
    return is_inside ? data / "postgresql.conf" : found;
}

// Unlike the list of interfaces, this knows of duplicate address detection and ip_nonlocal_bind.
bool is_unassigned(const std::string& text) {
    boost::system::error_code failed;
    const asio::ip::tcp::endpoint at(asio::ip::make_address(text, failed), 0);
    if (failed) return false;
    const platform::unique_fd probe(::socket(at.protocol().family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
    return probe.valid() &&
           ::bind(probe.get(), at.data(), static_cast<socklen_t>(at.size())) != 0 &&
           errno == EADDRNOTAVAIL;
}

// In setup's lines. Returns whether any began with `from`.
result<bool> replace_line_start(const fs::path& link, const std::string& from,
                                const std::string& to) {
    std::error_code failed;
    const fs::path file = fs::canonical(link, failed);
    if (failed || !fs::is_regular_file(file, failed)) return false;
    const auto text = platform::read_file(file, marked_file_bytes_max);
    if (!text) return text.error();
    std::vector<std::string> lines = split_at(*text, '\n');
    for (std::string& line : lines)
        if (line.starts_with(from) && has_setup_marker(line)) line.replace(0, from.size(), to);
    const std::string changed = fmt::to_string(fmt::join(lines, "\n"));
    if (changed == *text) return false;
    const fs::perms mode = fs::status(file, failed).permissions();
    if (failed) return platform::path_error("stat file", file, failed);
    const auto written = platform::write_file_durably(file, changed, static_cast<mode_t>(mode));
    if (!written) return written.error();
    return true;
}

}  // namespace

bool is_on(const std::string& value) {
    const std::string word = to_lower(value);
    return word == "on" || word == "1" || word.starts_with('t') || word.starts_with('y');
}

std::string server_configuration::value(const std::string& name, const std::string& usual) const {
    const auto found = values.find(name);
    return found != values.end() ? found->second : usual;
}

bool server_configuration::has_tls() const {
    return is_on(value("ssl", "off"));
}

server_configuration read_server_configuration(const fs::path& data_directory,
                                               const fs::path& data) {
    const fs::path& files = data.empty() ? data_directory : data;
    const fs::path main_file = main_conf_of(data_directory, files);
    conf_contents conf = scan_conf(main_file);
    server_configuration found{scan_conf(files / "postgresql.auto.conf").values};
    found.values.merge(conf.values);
    found.hba_file = files / found.value("hba_file", main_file.parent_path() / "pg_hba.conf");
    for (const fs::path& file : conf.paths)
        for (const std::string& line :
             split_lines(platform::read_file(file, marked_file_bytes_max).value_or("")))
            if (has_setup_marker(line))
                for (auto& [name, value] : parse_settings(line)) found.from_setup[name] = value;
    return found;
}

std::optional<error> why_address_is_awaited(const fs::path& data_directory) {
    const server_configuration conf = read_server_configuration(data_directory);
    if (!conf.from_setup.contains("listen_addresses")) return std::nullopt;
    // Setup and a clone both put the node's address after "localhost". The operator's list may
    // have a virtual IP or another host's address there, and this node's own further on.
    const std::vector<std::string> listed = list_items(conf.value("listen_addresses", ""));
    if (listed.size() < 2 || listed[0] != "localhost") return std::nullopt;
    const std::string& own = listed[1];
    if (!std::all_of(listed.begin() + 1, listed.end(), is_unassigned)) return std::nullopt;
    return error{
        errc::refused,
        fmt::format("cannot start PostgreSQL yet: this host does not have the address {}", own),
        "It is in listen_addresses, and PostgreSQL binds addresses only when it starts.",
        "repld starts PostgreSQL once the address is there. If the address has changed, "
        "update listen_addresses, pg_hba.conf and repld.yaml."};
}

result<bool> undo_setup_tls(const fs::path& data_directory) {
    const fs::path hba_file = read_server_configuration(data_directory).hba_file;
    auto changed = replace_line_start(hba_file, "hostssl ", "host ");
    for (const fs::path& file : scan_conf(main_conf_of(data_directory, data_directory)).paths) {
        if (!changed) break;
        const auto undone = replace_line_start(file, "ssl = ", "#ssl = ");
        if (!undone || *undone) changed = undone;
    }
    return changed;
}

}  // namespace repld::postgres
