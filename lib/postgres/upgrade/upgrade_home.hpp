// The homes of two major versions on a host with packages that keep them apart. The data are in a
// folder of the version, the configuration perhaps in another one (Debian). Functions that take
// paths alone block on the disk.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/result.hpp"

namespace repld::postgres {

struct server_home {
    std::filesystem::path data{};
    std::filesystem::path configuration{};  // the folder of postgresql.conf; empty: in `data`
    bool operator==(const server_home&) const = default;
};

struct unknown_setting {
    std::string name{};
    std::filesystem::path file{};
    std::size_t line = 0;  // from 1
    bool operator==(const unknown_setting&) const = default;
};

// Paths and names of one version in configuration files, each with its replacement.
using renamed_texts = std::vector<std::pair<std::string, std::string>>;
// Only certain replacements: the homes themselves, the folder of the version's libraries, and names
// that Debian makes of the configuration's folder ("15-main.pid", "15/main"). Pure.
[[nodiscard]] renamed_texts texts_of_move(const server_home& before, const server_home& now,
                                          int from, int to);
// A path counts where it ends, or goes on with a folder or an ending. Pure.
[[nodiscard]] std::string rename_texts(std::string_view text, const renamed_texts& names);

// Checks that the new version can live there. A configuration that is there already is the owner's,
// and is used as it is if it fits. Errors: refused, with the remedy.
[[nodiscard]] result<void> check_home(const server_home& before, const server_home& now);

// Copies the configuration's folder, with owners, modes and the new names. The lines of `unknown`
// settings become comments. Does nothing if a copy is there or `now` has no such folder. The copy
// is there as a whole or not at all. Errors: io.
[[nodiscard]] result<void> copy_configuration(const server_home& before, const server_home& now,
                                              const renamed_texts& names,
                                              const std::vector<unknown_setting>& unknown = {});
// Removes a configuration that copy_configuration() has made. Errors: io.
[[nodiscard]] result<void> drop_configuration(const server_home& now);

// Puts the new names into the configuration files of a data directory. Precondition: no server runs
// there. Errors: io.
[[nodiscard]] result<void> rename_in_data(const std::filesystem::path& data,
                                          const renamed_texts& names);

// Makes the parent folder of the new data directory, like that of the old one. Errors: io.
[[nodiscard]] result<void> make_parent(const server_home& before, const server_home& now);

// Moves the server's folder, and a clone beside it that takes its place later. Precondition: no
// server runs there. A second call does nothing. Errors: io.
[[nodiscard]] result<void> move_home(const server_home& before, const server_home& now);

}  // namespace repld::postgres
