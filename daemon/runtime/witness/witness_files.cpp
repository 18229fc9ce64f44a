#include "witness_files.hpp"

#include <spdlog/fmt/fmt.h>

#include <string>
#include <utility>

#include "config/kept_config.hpp"
#include "platform/files.hpp"
#include "runtime/host_files.hpp"

namespace repld {

namespace {

namespace fs = std::filesystem;

error data_node(const fs::path& file) {
    return {errc::configuration,
            fmt::format("\"{}\" is the configuration of a data node", file.string()),
            "A configuration directory may contain only witnesses.",
            fmt::format("Start a separate daemon for it: repld --config {}", file.string())};
}

// A file that was copied for another cluster still has the paths of the first one. Whichever of the
// two came first after a restart would take the state.
result<void> check_owner(const config::host_config& c) {
    const auto content =
        platform::read_file(c.paths.state / config::kept_name, 2 * config::file_size_max);
    const auto kept = content ? config::decode_kept(*content) : std::nullopt;
    if (!kept) return {};
    const fs::path owner = kept->file;
    std::error_code unknown;
    const bool beside = fs::equivalent(owner.parent_path(), c.file.parent_path(), unknown);
    if (!beside || owner.filename() == c.file.filename() || !fs::exists(owner, unknown)) return {};
    return error{errc::configuration,
                 fmt::format("paths.state in \"{}\" belongs to another cluster", c.file.string()),
                 fmt::format("\"{}\" belongs to \"{}\".", c.paths.state.string(), owner.string()),
                 "Give each file its own paths.state, paths.run and peer.key_file."};
}

// The lock may be this process's own: a witness that has begun goes on when its file gets another
// name.
error why_not_opened(const fs::path& file, error why) {
    if (why.kind != error_kind::directory_locked) return why;
    why.message = fmt::format("paths.state in \"{}\" is in use", file.string());
    why.hint =
        "If the file was renamed, its witness keeps running under the old name until repld "
        "restarts. Otherwise give each file its own paths.state, or stop the other repld.";
    return why;
}

result<opened_witness> open_files(config::host_config c, std::shared_ptr<logging::logger> log) {
    if (auto own = check_owner(c); !own) return std::move(own).error();
    if (auto made = make_run_directory(c.paths.run); !made) {
        if (!is_member(c)) return std::move(made).error();
        log->error(to_string(made.error()));
    }
    auto state = storage::register_store::open(c.paths.state);
    if (!state) return why_not_opened(c.file, std::move(state).error());
    auto durable = load_durable(*state, c);
    if (!durable) return std::move(durable).error();
    host_secrets secrets(c.peer.key_file, c.paths.state);
    if (auto loaded = load_secrets(secrets, c, *log); !loaded) return std::move(loaded).error();
    auto certificate = load_shown_certificate(c, *log);
    if (!certificate) return std::move(certificate).error();
    if (auto kept = state->keep_reserve(); !kept) log->warning(to_string(kept.error()));
    return opened_witness{std::move(c),        std::move(log),     std::move(*state),
                          std::move(*durable), std::move(secrets), std::move(*certificate)};
}

}  // namespace

witness_opening open_witness(const fs::path& file, const process_logs& logs) {
    witness_opening found;
    auto start = load_start_config(file);
    if (!start) {
        found.why = std::move(start).error();
        return found;
    }
    if (start->config.postgres) {
        found.why = data_node(file);
        return found;
    }
    const logging::options& wanted = start->config.log;
    const auto& whole = wanted.format == logging::format::json ? logs.json : logs.text;
    auto log = std::make_shared<logging::logger>(whole, file.stem().string(), wanted.level);
    if (start->instead_of)
        log->error(fmt::format("{}; starting with the last valid configuration",
                               trouble_of(*start->instead_of).text));
    found.run = start->config.paths.run;
    auto opened = open_files(std::move(start->config), std::move(log));
    if (opened)
        found.witness.emplace(std::move(*opened));
    else
        found.why = std::move(opened).error();
    return found;
}

}  // namespace repld
