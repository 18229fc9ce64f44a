// postmaster.pid, and the conninfo that is made of it (lib/postgres).
// Input: the text of the file.
#include "postgres/server/postmaster.hpp"

#include "fuzz.hpp"

namespace repld::fuzz {

void try_input(std::string_view input) {
    const auto file = postgres::parse_postmaster_file(input);
    if (!file) {
        require(file.error().code == errc::corrupt, "a bad file is errc::corrupt");
        return;
    }
    require(file->pid > 0, "a file that is accepted names a process");
    require(file->port >= 0 && file->port <= 65535, "a port is one that there may be");
    const auto first = input.substr(0, input.find('\n'));
    require(first.find('-') == std::string_view::npos ? !file->standalone : file->standalone,
            "a single-user backend is not taken for a postmaster");

    const auto local = postgres::local_conninfo(*file, "postgres");
    const auto text = local.to_string();
    if (text.find('\0') != std::string::npos) return;
    const auto again = postgres::conninfo::parse(text);
    require(again.has_value(), "the local conninfo is understood");
    require(again->get("host") == local.get("host") && again->get("port") == local.get("port"),
            "it leads to this server");
}

}  // namespace repld::fuzz
