#include "postgres/datadir/tablespace.hpp"

#include <spdlog/fmt/fmt.h>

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

}  // namespace repld::postgres
