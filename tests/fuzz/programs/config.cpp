// repld.yaml (lib/config): a file is accepted with everything it needs, or refused with a place.
// Input: the text of the file.
#include <algorithm>

#include "config/loader.hpp"
#include "core/types.hpp"
#include "fuzz.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::fuzz {

namespace {

result<void> check_conninfo(const std::string& text) {
    auto parsed = postgres::conninfo::parse(text);
    if (!parsed) return std::move(parsed).error();
    return {};
}

void try_accepted(const config::host_config& c) {
    require(c.node.id > 0 && !c.node.name.empty(), "an accepted file names the node");
    require(c.postgres.has_value() == (c.node.role == config::node_role::data),
            "a data node has a server, a witness has none");
    require(!c.peer.advertise.wildcard() && c.peer.advertise.port != 0,
            "others can connect to what is advertised");
    require(!c.postgres || c.postgres->data_directory.is_absolute(),
            "the data directory does not depend on where the daemon starts");
    for (const auto& row : config::describe(c))
        require(!row.key.empty(), "every setting has a name");
}

}  // namespace

void try_input(std::string_view input) {
    const std::string text(input);
    // As an editor shows them: a line may also end with a carriage return alone.
    const auto ends = [](char c) { return c == '\n' || c == '\r'; };
    const auto lines = 1 + std::count_if(text.begin(), text.end(), ends);
    const auto outcome = config::parse(text, check_conninfo);
    require(outcome.problems.size() <= config::problems_max, "problems are bounded");
    for (const auto& p : outcome.problems) {
        require(p.line >= 1 && p.line <= lines, "a problem names a line of the file");
        require(!p.text.empty(), "a problem says what it is");
    }
    require(config::parse(text, check_conninfo).problems.size() == outcome.problems.size(),
            "the same text gives the same answer");
    if (outcome.problems.empty())
        try_accepted(outcome.value);
    else
        require(!config::to_error("repld.yaml", outcome.problems).detail.empty(),
                "a refused file is refused with a reason");
}

}  // namespace repld::fuzz
