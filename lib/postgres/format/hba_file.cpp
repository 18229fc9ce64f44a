#include "postgres/format/hba_file.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <bit>
#include <set>

#include "async/asio.hpp"
#include "core/strings.hpp"
#include "core/utf8.hpp"
#include "platform/files.hpp"
#include "platform/parse_number.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/networks.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t hba_file_bytes_max = std::size_t{16} << 20U;

using hba_fields = std::vector<std::vector<std::string>>;

// A field is a list of items, which goes on after a comma, with or without blanks.
hba_fields split_hba_fields(std::string_view line) {
    hba_fields fields;
    bool quoted = false;
    bool in_item = false;
    bool after_comma = false;
    for (const char c : line) {
        if (!quoted && c == '#') break;
        if (!quoted && (c == ',' || white_space.find(c) != std::string_view::npos)) {
            after_comma = after_comma || (c == ',' && in_item);
            in_item = false;
            continue;
        }
        if (!in_item) {
            if (!after_comma) fields.emplace_back();
            fields.back().emplace_back();
            in_item = true;
            after_comma = false;
        }
        if (c == '"')
            quoted = !quoted;
        else
            fields.back().back() += c;
    }
    return fields;
}

int netmask_length(const std::string& mask) {
    boost::system::error_code failed;
    const auto parsed = asio::ip::make_address(mask, failed);
    if (parsed.is_v4()) return std::popcount(parsed.to_v4().to_uint());
    int length = 0;
    for (const unsigned char byte : parsed.to_v6().to_bytes()) length += std::popcount(byte);
    return length;
}

class hba_reader {
public:
    result<void> read(const fs::path& file) {
        std::error_code failed;
        if (!visited_.insert(fs::weakly_canonical(file, failed)).second) return {};
        const auto text = platform::read_file(file, hba_file_bytes_max);
        if (!text) return text.error();
        const std::vector<std::string> lines = split_lines(without_bom(*text));
        for (std::size_t i = 0; i < lines.size(); ++i) {
            const std::size_t number = i + 1;
            std::string line(trimmed(lines[i], "\r"));
            while (line.ends_with('\\') && i + 1 < lines.size()) {
                line.pop_back();
                line += trimmed(lines[++i], "\r");
            }
            if (auto done = read_line(file, number, line); !done) return done;
        }
        return {};
    }

    std::vector<host_rule> take() { return std::move(rules_); }

private:
    result<void> read_line(const fs::path& file, std::size_t number, const std::string& line) {
        const hba_fields fields = split_hba_fields(line);
        if (fields.size() == 2) return include(fields[0][0], file.parent_path() / fields[1][0]);
        if (fields.size() < 5 || !fields[0][0].starts_with("host")) return {};
        host_rule rule{fields[0][0],
                       fields[1],
                       fields[2],
                       fields[3][0],
                       fields[4][0],
                       fmt::format("{}:{}", file.string(), number),
                       line.ends_with(setup_line_marker)};
        if (is_ip_address(rule.address) && fields.size() > 5) {
            rule.address += fmt::format("/{}", netmask_length(fields[4][0]));
            rule.method = fields[5][0];
        }
        rules_.push_back(std::move(rule));
        return {};
    }

    result<void> include(const std::string& directive, const fs::path& target) {
        std::error_code failed;
        if (directive == "include_dir") {
            for (const fs::path& each : included_files(target))
                if (auto done = read(each); !done) return done;
        } else if (directive.starts_with("include") && fs::exists(target, failed)) {
            return read(target);
        }
        return {};
    }

    std::set<fs::path> visited_;
    std::vector<host_rule> rules_;
};

}  // namespace

bool host_rule::admits_role(const std::string& role) const {
    return method != "reject" && std::ranges::count(users, role) > 0;
}

bool host_rule::trusts_other_hosts() const {
    if (method != "trust" && method != "ident") return false;
    if (address == "localhost" || address == "samehost" || address == "::1/128") return false;
    const std::size_t slash = address.find('/');
    return slash == std::string::npos ||
           !network_contains("127.0.0.0/8", address.substr(0, slash)) ||
           platform::parse_number<int>(address.substr(slash + 1)).value_or(0) < 8;
}

bool host_rule::names_one_host_in(const std::vector<std::string>& networks) const {
    const std::string host = address.substr(0, address.find('/'));
    return is_private_address(host) && address == host_network(host) &&
           std::ranges::any_of(
               networks, [&host](const std::string& each) { return network_contains(each, host); });
}

std::string host_rule::describe() const {
    return fmt::format("{} ({} {} {} {} {})", place, type, fmt::join(databases, ","),
                       fmt::join(users, ","), address, method);
}

result<std::vector<host_rule>> read_host_rules(const fs::path& file) {
    hba_reader reader;
    if (auto done = reader.read(file); !done) return done.error();
    return reader.take();
}

}  // namespace repld::postgres
