// `replctl cluster matrix` and `replctl cluster crosscheck`: which nodes reach each other, in
// repmgr's table.
#include <spdlog/fmt/fmt.h>

#include "api/doctor.hpp"
#include "commands/commands.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

// The daemons try their connections, and may ask each other in turn.
constexpr duration matrix_limit = std::chrono::seconds(15);

cell mark_between(const api::matrix_response& matrix, node_id from, node_id to) {
    for (const api::matrix_cell& pair : matrix.cells) {
        if (pair.from != from || pair.to != to) continue;
        if (pair.state == api::connection_state::ok) return {"*", tint::good};
        if (pair.state == api::connection_state::failed) return {"x", tint::bad};
    }
    return {"?", tint::doubtful};
}

table matrix_table(const api::matrix_response& matrix) {
    std::vector<std::string> header{"Name", "ID"};
    for (const api::matrix_node& node : matrix.nodes) header.push_back(fmt::to_string(node.id));
    table rows(std::move(header));
    for (const api::matrix_node& from : matrix.nodes) {
        std::vector<cell> row{printable(from.name), fmt::to_string(from.id)};
        for (const api::matrix_node& to : matrix.nodes)
            row.push_back(mark_between(matrix, from.id, to.id));
        rows.add(std::move(row));
    }
    return rows;
}

// "sql: ...", one entry for each probe that failed.
std::vector<std::string> failed_probes(const api::matrix_cell& pair) {
    std::vector<std::string> lines;
    for (const auto& [name, probe] : pair.probes)
        if (!probe.ok) lines.push_back(printable(fmt::format("{}: {}", name, probe.failure)));
    return lines;
}

std::string remarks(const api::matrix_response& matrix, colours use) {
    std::string text;
    for (const api::matrix_node& node : matrix.nodes) {
        if (node.through)
            text += fmt::format("{} is not reachable from this node; queried through {}\n",
                                printable(node.name), printable(*node.through));
        if (!node.answered)
            text +=
                fmt::format("{} could not query {}: {}\n", tinted("UNKNOWN:", tint::doubtful, use),
                            printable(node.name), printable(node.failure));
    }
    for (const api::matrix_cell& pair : matrix.cells)
        for (const std::string& line : failed_probes(pair))
            text += fmt::format("{} {} -> {}, {}\n", tinted("FAILED:", tint::bad, use),
                                printable(pair.from_name), printable(pair.to_name), line);
    return text;
}

table pair_rows(const api::matrix_response& matrix) {
    table rows({"from", "to", "from_name", "to_name", "state", "link", "sql", "failure"});
    for (const api::matrix_cell& pair : matrix.cells) {
        const auto works = [&pair](const char* probe) -> std::string {
            if (!pair.probes.contains(probe)) return "";
            return pair.probes.at(probe).ok ? "t" : "f";
        };
        rows.add({fmt::to_string(pair.from), fmt::to_string(pair.to), printable(pair.from_name),
                  printable(pair.to_name), api::name_of(pair.state), works(api::probe::link),
                  works(api::probe::sql), fmt::to_string(fmt::join(failed_probes(pair), "; "))});
    }
    return rows;
}

template <class Request>
exit_code run_matrix(session& s) {
    auto [code, answer, result] = ask(s, Request(), effect::reads, {matrix_limit});
    if (!answer) return code;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); break;
        case output_format::as_csv: s.out.print(pair_rows(*answer)); break;
        case output_format::as_table: {
            s.out.print(matrix_table(*answer));
            const std::string below = remarks(*answer, s.out.stdout_colours);
            if (!below.empty()) s.out.print("\n" + s.out.in_context(below));
            break;
        }
    }
    return code;
}

}  // namespace

void add_cluster_matrix(CLI::App* group, command& chosen) {
    auto* matrix = add_command(
        group, "matrix", "Test the connections between all nodes; \"?\" marks an unreachable node.",
        "replctl cluster matrix");
    matrix->callback([&chosen] { chosen = run_matrix<api::matrix_request>; });
    auto* crosscheck = add_command(
        group, "crosscheck", "Like matrix, but query unreachable nodes through the other nodes.",
        "replctl cluster crosscheck --format csv");
    crosscheck->callback([&chosen] { chosen = run_matrix<api::crosscheck_request>; });
}

}  // namespace repld::cli
