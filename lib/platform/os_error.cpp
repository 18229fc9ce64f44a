#include "platform/os_error.hpp"

#include <spdlog/fmt/fmt.h>

#include <cerrno>

namespace repld::platform {

error os_error(const std::string& what, int number, errc code) {
    const bool full = number == ENOSPC || number == EDQUOT;
    return error{code,
                 what + ": " + std::generic_category().message(number),
                 {},
                 {},
                 full ? error_kind::disk_full : error_kind::other};
}

error path_error(const std::string& what, const std::filesystem::path& path,
                 const std::error_code& code) {
    return path_error(what, path, code.value());
}

error path_error(const std::string& what, const std::filesystem::path& path, int number) {
    return os_error(fmt::format(R"(could not {} "{}")", what, path.string()), number);
}

}  // namespace repld::platform
