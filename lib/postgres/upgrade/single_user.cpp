#include "postgres/upgrade/single_user.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <system_error>
#include <utility>

#include "async/disk_worker.hpp"
#include "logging/redact.hpp"
#include "platform/files.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/programs.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* statements_name = "repld-statements.sql";
constexpr duration statements_limit = std::chrono::seconds(10);

// The server reads the statements from a file in its data directory, one per line. As in
// pg_upgrade's own starts nothing is archived, and the configuration may name another data
// directory.
process::command single_user_command(const fs::path& programs, const server_home& home) {
    std::vector<std::string> words{"/bin/sh",
                                   "-c",
                                   fmt::format(R"(exec "$0" "$@" < {})", statements_name),
                                   (programs / "postgres").string(),
                                   "--single",
                                   "-D",
                                   home.data.string()};
    const auto set = [&words](const std::string& setting) {
        words.emplace_back("-c");
        words.push_back(setting);
    };
    for (const char* setting :
         {"archive_mode=off", "synchronous_commit=local", "shared_buffers=128MB", "huge_pages=off",
          "ssl=off", "external_pid_file=", "log_destination=stderr", "logging_collector=off",
          "lc_messages=C"})
        set(setting);
    if (!home.configuration.empty()) {
        set("config_file=" + (home.configuration / "postgresql.conf").string());
        set("data_directory=" + home.data.string());
    }
    words.emplace_back("template1");
    process::command what = c_locale_command(std::move(words));
    what.working_dir = home.data;
    return what;
}

task<result<void>> write_statements(const server_home& home, const std::string& text,
                                    const disk_runner& disk) {
    return disk(async::job(platform::write_file_durably, home.data / statements_name, text,
                           S_IRUSR | S_IWUSR),
                statements_limit);
}

task<result<void>> remove_statements(const server_home& home, const disk_runner& disk) {
    return disk(async::job(platform::remove_file_durably, home.data / statements_name),
                statements_limit);
}

}  // namespace

// Each has a transaction of its own: a refusal ends it.
std::string statements_for_options(const std::vector<std::string>& options) {
    std::string text;
    for (const std::string& name : options) {
        if (name.find('\n') != std::string::npos) continue;
        text += fmt::format(
            "BEGIN\nCREATE TABLE public.repld_options (a int)\nALTER TABLE public.repld_options "
            "ALTER COLUMN a SET ({} = 1)\nROLLBACK\n",
            quote_identifier(name));
    }
    return text;
}

std::vector<std::string> refused_options(std::string_view output,
                                         const std::vector<std::string>& options) {
    std::vector<std::string> refused;
    for (const std::string& name : options)
        if (output.find(fmt::format("unrecognized parameter \"{}\"", name)) !=
            std::string_view::npos)
            refused.push_back(name);
    return refused;
}

task<result<std::vector<std::string>>> unknown_column_options(fs::path programs, server_home fresh,
                                                              std::vector<std::string> options,
                                                              disk_runner disk, duration limit) {
    const auto written = co_await write_statements(fresh, statements_for_options(options), disk);
    if (!written) co_return written.error();
    process::command server = single_user_command(programs, fresh);
    const auto output = co_await program_output(std::move(server),
                                                "check column options with the new version", limit);
    const auto removed = co_await remove_statements(fresh, disk);
    if (!output) co_return output.error();
    if (!removed) co_return removed.error();
    co_return refused_options(*output, options);
}

task<result<lsn>> make_first_slots(fs::path programs, server_home fresh,
                                   std::vector<std::string> names, disk_runner disk,
                                   duration limit) {
    std::string statements;
    for (const std::string& name : names)
        statements +=
            fmt::format("SELECT pg_catalog.pg_create_physical_replication_slot({}, true)\n",
                        quote_literal(name));
    const auto written = co_await write_statements(fresh, statements, disk);
    if (!written) co_return written.error();
    process::command server = single_user_command(programs, fresh);
    auto ran = co_await process::run_command(std::move(server), limit);
    const std::string output = ran ? logging::redact(ran->output) : std::string();
    const auto done = process::require_success(std::move(ran), "create replication slots");
    const auto control = co_await read_control_data(programs, fresh.data, statements_limit);
    if (!control) co_return control.error();
    if (control->state != cluster_state_on_disk::shut_down)
        co_return error{errc::io, "the new server did not shut down cleanly",
                        done ? output : done.error().detail};
    const auto removed = co_await remove_statements(fresh, disk);
    if (!removed) co_return removed.error();
    std::function<result<void>()> verify = [fresh, names, output]() -> result<void> {
        std::error_code failed;
        for (const std::string& name : names)
            if (!fs::exists(fresh.data / "pg_replslot" / name / "state", failed))
                return error{errc::refused,
                             fmt::format("could not create replication slot \"{}\"", name), output};
        return {};
    };
    const auto created = co_await disk(std::move(verify), statements_limit);
    if (!created) co_return created.error();
    if (!done) co_return error{errc::refused, done.error().message, done.error().detail};
    co_return control->redo;
}

}  // namespace repld::postgres
