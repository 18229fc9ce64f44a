// The server programs of a major version, on a host that may have several.
#pragma once

#include <filesystem>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld::postgres {

// Folders that may have the programs of `version`, the best first: `named` by a person (may be
// empty), beside `known`, and the folders of Debian's and PGDG's packages. Pure.
[[nodiscard]] std::vector<std::filesystem::path> program_places(const std::filesystem::path& named,
                                                                const std::filesystem::path& known,
                                                                int version);

// Checks a directory that a request names, before any program in it runs: nobody but root, and this
// user unless `root_only`, may be able to change it, a file in it or the path to it. One that does
// not exist passes if nobody else could create it. Blocks on the disk. Errors: refused.
[[nodiscard]] result<void> check_trusted_programs(const std::filesystem::path& directory,
                                                  bool root_only);

// The first of the places with a server of that version. Errors: configuration (there is none; the
// text lists the places).
[[nodiscard]] task<result<std::filesystem::path>> find_programs(
    std::vector<std::filesystem::path> places, int version, duration limit);

}  // namespace repld::postgres
