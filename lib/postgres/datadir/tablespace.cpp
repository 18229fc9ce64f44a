#include "postgres/datadir/tablespace.hpp"

#include <spdlog/fmt/fmt.h>

#include <sstream>

#include "platform/files.hpp"
#include "postgres/datadir/layout.hpp"

namespace repld::postgres {

std::vector<std::filesystem::path> own_directories_in(const std::filesystem::path& location,
                                                      int major) {
    auto found = list_directory(location).value_or(std::vector<std::filesystem::path>());
    std::erase_if(found, [major](const std::filesystem::path& entry) {
        return !entry.filename().string().starts_with(fmt::format("PG_{}_", major));
    });
    return found;
}

result<std::map<std::string, std::filesystem::path>> mapped_tablespaces(
    const std::filesystem::path& data_directory) {
    constexpr std::size_t bytes_max = 1024 * 1024;
    std::map<std::string, std::filesystem::path> locations;
    if (!lies_there(data_directory / tablespace_map)) return locations;
    const auto text = platform::read_file(data_directory / tablespace_map, bytes_max);
    if (!text) return text.error();
    // Each line is "OID path". A backslash escapes the next character, which may be a line break.
    std::istringstream in(*text);
    for (std::string oid; in >> oid && in.ignore();) {
        std::string path;
        for (char c = 0; in.get(c) && c != '\n' && c != '\r';)
            if (c != '\\' || in.get(c)) path += c;
        locations[oid] = path;
    }
    return locations;
}

}  // namespace repld::postgres
