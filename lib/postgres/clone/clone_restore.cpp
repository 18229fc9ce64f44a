#include "postgres/clone/clone_restore.hpp"

#include <spdlog/fmt/fmt.h>

#include <memory>

#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "core/quoting.hpp"
#include "logging/redact.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/datadir/tablespace.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/server_base.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

constexpr duration judge_limit = std::chrono::seconds(10);

error not_ours(std::string detail) {
    return {errc::refused,
            "the backup restored by the clone command does not belong to this cluster",
            std::move(detail),
            "Check the command's stanza or backup name, and that it restores into %d."};
}

// An upgrade changes the system identifier, so such a backup would seem to be another cluster's.
result<void> check_major_version(const std::filesystem::path& folder, int major) {
    const int restored = data_directory_version(folder).value_or(major);
    if (restored >= major) return {};
    return error{errc::refused,
                 "the backup restored by the clone command is of an older major version",
                 fmt::format("It is of PostgreSQL {}, but the cluster runs {}.", restored, major),
                 "Take a new backup after a major upgrade, or clone from a member with --from."};
}

// A standby starts without a tablespace's files, and would be promoted without them. The links are
// made now, so that later steps see the tablespaces that the server will use.
result<void> link_and_check_tablespaces(const std::filesystem::path& folder) {
    const auto major = data_directory_version(folder);
    if (!major) return major.error();
    const auto mapped = mapped_tablespaces(folder);
    if (!mapped) return mapped.error();
    for (const auto& [oid, location] : *mapped)
        if (auto made = point_link(folder / "pg_tblspc" / oid, location); !made) return made;
    const auto links = list_directory(folder / "pg_tblspc");
    if (!links) return links.error();
    for (const std::filesystem::path& link : *links)
        if (link.filename().native().find_first_not_of("0123456789") == std::string::npos &&
            own_directories_in(link, *major).empty())
            return error{
                errc::refused,
                fmt::format("the clone command has not restored tablespace {}",
                            link.filename().string()),
                fmt::format(R"("{}" has no directory PG_{}_*.)", real_directory(link).string(),
                            *major),
                "Make the command restore every tablespace, or clone from a member with --from."};
    return {};
}

// Updates `bytes` for as long as somebody else holds it.
task<void> track_size(disk_runner disk, std::filesystem::path directory, duration interval,
                      std::weak_ptr<std::uint64_t> bytes) {
    for (;;) {
        co_await pause_for(interval);
        if (bytes.expired()) co_return;
        const auto total = std::make_shared<std::uint64_t>(0);
        std::function<result<void>()> measure = [directory, total] {
            *total = directory_size(directory);
            return result<void>();
        };
        const auto measured = co_await disk(std::move(measure), interval);
        if (const auto to = bytes.lock(); to && measured) *to = *total;
    }
}

}  // namespace

result<std::string> restore_command_line(std::string_view command,
                                         const std::filesystem::path& folder) {
    std::string line;
    bool named = false;
    for (std::size_t i = 0; i < command.size(); ++i) {
        if (command[i] != '%') {
            line += command[i];
            continue;
        }
        const char letter = ++i < command.size() ? command[i] : ' ';
        if (letter != 'd' && letter != '%')
            return error{errc::configuration, "invalid clone command",
                         fmt::format("Unknown placeholder \"%{}\"; the valid ones are %d (the "
                                     "target directory) and %%.",
                                     letter)};
        named = named || letter == 'd';
        line += letter == 'd' ? shell_word(folder.string()) : "%";
    }
    if (!named)
        return error{errc::configuration, "invalid clone command",
                     "It does not name the target directory.", "Use %d for the data directory."};
    return line;
}

task<result<void>> restore_by_command(restore_request request) {
    const auto line = restore_command_line(request.command, request.folder);
    if (!line) co_return line.error();
    process::command what = process::shell_command(*line);
    // If this daemon ends first, the process is found by its working directory.
    what.working_dir =
        request.working_directory.empty() ? request.folder : request.working_directory;
    what.progress_of = process::command::watch::process_tree;
    // Barman pushes the files through sshd, which is no descendant of the command.
    const auto restored = std::make_shared<std::uint64_t>(0);
    what.other_progress = [restored] { return *restored; };
    const auto executor = co_await asio::this_coro::executor;
    async::spawn(executor,
                 track_size(request.disk, request.folder, request.stall_limit / 4, restored));
    auto outcome = co_await process::run_command(std::move(what), request.stall_limit);
    const auto done = process::require_success(std::move(outcome), "run the clone command");
    if (!done) {
        error e = done.error();
        e.detail = logging::redact(e.detail);
        co_return e;
    }
    std::function<result<void>()> compare = [folder = request.folder, major = request.major] {
        return check_major_version(folder, major);
    };
    const auto same_major = co_await request.disk(std::move(compare), judge_limit);
    if (!same_major && same_major.error().code == errc::refused) co_return same_major;
    const auto control =
        co_await read_control_data(request.bin_directory, request.folder, judge_limit);
    if (!control)
        co_return not_ours(fmt::format(R"("{}" is not a PostgreSQL data directory: {}.)",
                                       request.folder.string(), control.error().message));
    if (control->system_identifier != request.system_identifier)
        co_return not_ours(fmt::format("Its system identifier is {}, but the cluster's is {}.",
                                       control->system_identifier, request.system_identifier));
    const wal_position last{control->timeline, control->checkpoint};
    if (const std::string why = request.history ? request.history(last) : ""; !why.empty())
        co_return not_ours(why);
    co_return co_await request.disk(async::job(link_and_check_tablespaces, request.folder),
                                    judge_limit);
}

}  // namespace repld::postgres
