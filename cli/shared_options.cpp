#include "shared_options.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/units.hpp"
#include "text.hpp"

namespace repld::cli {

void add_copy_options(CLI::App* app, api::copy_options& options) {
    app->add_option("--from", options.from, "copy from this standby, to spare the primary")
        ->type_name("NAME");
    app->add_option("--command", options.command,
                    "restore a backup instead: a command line with %d where the data directory "
                    "belongs (default: postgres.clone_command of repld.yaml)")
        ->type_name("COMMAND");
    app->add_option("--tablespace-mapping", options.tablespaces,
                    "put the tablespace that the source has in OLD into NEW here; repeatable")
        ->type_name("OLD=NEW")
        ->allow_extra_args(false);
    app->add_flag("--verify", options.verify, "read the copy again and compare its checksums");
}

bool read_seconds(session& s, const char* option, const std::string& text,
                  std::optional<std::chrono::seconds>& into) {
    if (text.empty()) return true;
    const auto span = parse_duration(text);
    if (span && *span >= std::chrono::seconds(1)) {
        into = std::chrono::duration_cast<std::chrono::seconds>(*span);
        return true;
    }
    s.out.fail({errc::usage, fmt::format("invalid value \"{}\" of {}", printable(text), option),
                span ? "It is shorter than one second." : span.error().message,
                "Give a number with a unit, such as 10s or 2min."});
    return false;
}

}  // namespace repld::cli
