// The command line: from arguments to a command that is ready to run.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "core/error.hpp"
#include "session.hpp"

namespace CLI {
class App;
}

namespace repld::cli {

struct global_options {
    std::string config_file;  // as typed; empty without --config
    output_format format = output_format::as_table;
    bool no_colour = false;
    bool verbose = false;
    bool wide = false;
};

struct typed_command {
    global_options global;
    command run;
    std::vector<std::string> notices{};  // words of repmgr that stand for others here
    std::string named_file{};            // as in typing_error
};

// Text that was asked for (--help, --version), to be printed as it is.
struct asked_text {
    std::string text;
};

// The command line is wrong. `format` is as typed, if that was readable.
struct typing_error {
    error what;
    output_format format = output_format::as_table;
    std::string named_file{};  // repld's configuration file, if the command line names one
};

// Fills `root` with the whole command line: parse() reads it, and the manual and the shell
// completion are made from it. `typed` must outlive `root`.
void describe(CLI::App& root, typed_command& typed);

// `arguments` without the program's name.
[[nodiscard]] std::variant<typed_command, asked_text, typing_error> parse(
    std::vector<std::string> arguments);

}  // namespace repld::cli
