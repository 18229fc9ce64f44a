#include "server/inspect/programs.hpp"

#include <spdlog/fmt/fmt.h>

#include <unistd.h>

#include <cerrno>

#include "async/disk_worker.hpp"
#include "node/server.hpp"
#include "postgres/format/controldata.hpp"
#include "process/proc_table.hpp"
#include "server/inspect/host_facts.hpp"

namespace repld {
namespace {

task<std::optional<diagnostic>> check_bin_directory(server_service& server, duration limit) {
    const int version = server.last().server_version / 10000;
    if (server.last().postmaster == 0 || version == 0) co_return std::nullopt;
    const std::filesystem::path directory = server.instance().settings().bin_directory;
    // The missing programs, and whether the server runs the directory's "postgres".
    using contents = std::pair<std::vector<std::string>, bool>;
    std::function<result<contents>()> look = [directory, pid = server.last().postmaster] {
        std::error_code ignored;
        const bool in_use =
            std::filesystem::equivalent(process::executable(pid), directory / "postgres", ignored);
        return result<contents>(contents(missing_programs(directory), in_use));
    };
    const auto found = co_await server.instance().read_disk(std::move(look), limit);
    if (!found) co_return std::nullopt;
    std::string fault = fmt::format("lacks {}", fmt::join(found->first, ", "));
    if (found->first.empty()) {
        if (found->second) co_return std::nullopt;
        const auto has = co_await postgres::server_programs_version(directory, limit);
        if (has ? *has == version : has.error().code == errc::timed_out) co_return std::nullopt;
        fault = has ? fmt::format("has PostgreSQL {}", *has) : "has a postgres that does not run";
    }
    // After a major upgrade repld finds the new programs by itself.
    co_await server.instance().learn_versions();
    if (server.instance().settings().bin_directory != directory) co_return std::nullopt;
    diagnostic remark{
        fmt::format("postgres.bin_directory \"{}\" {}, so repld could not restart or rewind the "
                    "server",
                    directory.string(), fault),
        fmt::format("Install the programs of PostgreSQL {} there, or correct "
                    "postgres.bin_directory in repld.yaml on that node and restart repld.",
                    version)};
    co_return remark;
}

}  // namespace

task<std::optional<diagnostic>> check_server_control(server_service& server) {
    constexpr duration limit = std::chrono::seconds(1);
    const std::string data = server.instance().settings().data_directory.string();
    const std::string file = data + "/postgresql.auto.conf";
    std::function<result<bool>()> look = [file] {
        return result<bool>(::access(file.c_str(), R_OK | W_OK) != 0 && errno != ENOENT);
    };
    const auto denied = co_await server.instance().read_disk(std::move(look), limit);
    if (!denied || !*denied) co_return co_await check_bin_directory(server, limit);
    diagnostic remark{
        fmt::format("file \"{}\" is not writable, so the server could not change its role", file),
        fmt::format(
            R"(As root there, run "chattr -i {1}; chown --reference={0} {1}; chmod u+rw {1}".)",
            data, file)};
    co_return remark;
}

}  // namespace repld
