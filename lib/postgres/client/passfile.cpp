#include "postgres/client/passfile.hpp"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <sstream>
#include <vector>

#include "platform/files.hpp"

namespace repld::postgres {
namespace {

constexpr std::size_t passfile_bytes_max = 1024 * 1024;

std::vector<std::string> passfile_fields(std::string_view line) {
    std::vector<std::string> fields(1);
    while (line.ends_with('\r')) line.remove_suffix(1);
    for (std::size_t i = 0; i < line.size(); ++i) {
        if (line[i] == '\\' && i + 1 < line.size())
            fields.back() += line[++i];
        else if (line[i] == ':')
            fields.emplace_back();
        else
            fields.back() += line[i];
    }
    return fields;
}

std::filesystem::path default_passfile() {
    if (const char* file = ::secure_getenv("PGPASSFILE"); file != nullptr && *file != 0)
        return file;
    if (const char* home = ::secure_getenv("HOME"); home != nullptr && *home != 0)
        return std::filesystem::path(home) / ".pgpass";
    std::array<char, 4096> buffer{};
    passwd entry{};
    passwd* found = nullptr;
    ::getpwuid_r(::geteuid(), &entry, buffer.data(), buffer.size(), &found);
    return found != nullptr ? std::filesystem::path(found->pw_dir) / ".pgpass" : "";
}

}  // namespace

std::optional<std::string> find_password(std::string_view passfile, const conninfo& server) {
    const std::string host =
        server.get("host").value_or(server.get("hostaddr").value_or("localhost"));
    const std::string user = server.get("user").value_or("repld");
    const auto matches = [](const std::string& field, const std::string& value) {
        return field == "*" || field == value;
    };
    std::istringstream lines{std::string(passfile)};
    for (std::string line; std::getline(lines, line);) {
        const auto fields = passfile_fields(line);
        if (fields.size() >= 5 && matches(fields[0], host) &&
            matches(fields[1], server.get("port").value_or("5432")) &&
            (matches(fields[2], server.get("dbname").value_or(user)) ||
             fields[2] == "replication") &&
            matches(fields[3], user))
            return fields[4];
    }
    return std::nullopt;
}

std::string read_passfile(const conninfo& own) {
    const auto named = own.get("passfile");
    const std::filesystem::path file = named ? std::filesystem::path(*named) : default_passfile();
    struct stat info {};
    if (::stat(file.c_str(), &info) != 0 || !S_ISREG(info.st_mode) ||
        (info.st_mode & (S_IRWXG | S_IRWXO)) != 0)
        return {};
    return platform::read_file(file, passfile_bytes_max).value_or("");
}

}  // namespace repld::postgres
