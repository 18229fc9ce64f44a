#include "if_needed.hpp"

#include <CLI/CLI.hpp>

namespace repld::cli {

void add_if_needed(CLI::App* app, bool& value, const std::string& done) {
    app->add_flag("--if-needed", value, "exit 0 and change nothing if " + done);
}

void fill_in_changed(const json& args, bool succeeded, json& result) {
    if (bool_of(args, "if_needed") != true || !result.is_object()) return;
    result["changed"] =
        succeeded && bool_of(args, "dry_run") != true && bool_of(result, "already_done") != true;
}

}  // namespace repld::cli
