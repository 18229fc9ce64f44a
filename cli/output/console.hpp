// Where replctl writes: results to stdout; errors, notices and progress to stderr, so that a script
// reads stdout alone. In JSON format an error is also an object on stdout.
#pragma once

#include <string_view>

#include "core/error.hpp"
#include "output/table_printer.hpp"

namespace repld::cli {

enum class output_format { as_table, as_json, as_csv };

class console {
public:
    output_format format = output_format::as_table;
    colours stdout_colours = colours::off;
    colours stderr_colours = colours::off;
    bool verbose = false;
    std::size_t width = 0;  // of the terminal, which tables have to fit; 0: no limit
    // The file that the commands in messages must name with -f; empty: they need none.
    std::string config_file;
    std::string node;  // the same for --node

    // To stdout, as it is.
    void print(std::string_view text) const;
    // Sentences, to the width of the terminal. Like all that goes to stderr, they are in_context().
    void print_wrapped(std::string_view text) const;
    // The text, with its commands completed for the cluster and node addressed. Never for data.
    [[nodiscard]] std::string in_context(std::string_view text) const;

    // To stderr, control characters replaced: "NOTICE: ...", "WARNING: ...", or the bare line.
    void notice(std::string_view text) const;
    void warning(std::string_view text) const;
    void remark(std::string_view text) const;

    // Only with --verbose: how the command goes about it.
    void explain(std::string_view text) const;

    // "ERROR: ..", "DETAIL: ..", "HINT: .." to stderr; with JSON also {"error":{...}} to stdout.
    void fail(const error& e) const;

    // A table goes out as text or CSV; The caller prints JSON itself, verbatim.
    void print(const table& rows) const;

    // False: the output could not be written, for instance to a full disk.
    [[nodiscard]] static bool flush();
};

}  // namespace repld::cli
