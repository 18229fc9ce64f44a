#include "postgres/clone/clone_backup.hpp"

#include "logging/redact.hpp"
#include "postgres/client/program_conninfo.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

// An unescaped '=' would end the path.
std::string escaped(const fs::path& path) {
    std::string out;
    for (const char c : path.string()) out += c == '=' ? std::string("\\=") : std::string(1, c);
    return out;
}

task<result<void>> run_base_backup(clone_options options, program_conninfo source, copy_target to,
                                   duration limit) {
    std::vector<std::string> words{(options.bin_directory / "pg_basebackup").string(),
                                   "-D",
                                   to.place.string(),
                                   "-d",
                                   source.text,
                                   "-X",
                                   "stream",
                                   "-c",
                                   "fast",
                                   "-P",
                                   "--no-password"};
    if (to.without_slot) {
        words.push_back("--no-slot");
    } else if (!options.slot.empty()) {
        words.push_back("-S");
        words.push_back(options.slot);
    }
    if (options.rate_max > 0)
        words.push_back("--max-rate=" + std::to_string(options.rate_max) + "M");
    if (!to.wal.empty()) words.push_back("--waldir=" + to.wal.string());
    for (const tablespace_place& each : to.tablespaces) {
        words.push_back("-T");
        words.push_back(escaped(each.source) + "=" + escaped(each.growing()));
    }
    process::command what(std::move(words));
    what.extra_env = {{"LC_ALL", "C"}};
    what.working_dir = to.place;
    source.hand_secrets_to(what);
    what.on_line = [&options](std::string_view line) {
        const auto progress = parse_progress(line);
        if (progress && options.on_progress)
            options.on_progress(progress->done, progress->total, "copying the data directory");
    };
    // Its child streams WAL, and continues to do so when the copy itself hangs.
    what.progress_of = process::command::watch::process;
    auto outcome = co_await process::run_command(std::move(what), limit);
    auto done = process::require_success(std::move(outcome), "copy the data directory");
    if (done) co_return result<void>{};
    error e = std::move(done).error();
    e.detail = logging::redact(e.detail);
    co_return e;
}

task<result<void>> verify(clone_options options, fs::path place, duration limit) {
    if (options.on_progress) options.on_progress(0, 0, "verifying the copy");
    process::command what({(options.bin_directory / "pg_verifybackup").string(), place.string()});
    what.extra_env = {{"LC_ALL", "C"}};
    what.progress_of = process::command::watch::process_tree;
    auto outcome = co_await process::run_command(std::move(what), limit);
    const auto done = process::require_success(std::move(outcome), "verify the copy");
    if (done) co_return result<void>{};
    co_return done.error();
}

}  // namespace

task<result<void>> copy_by_backup(clone_options options, std::string source_conninfo,
                                  copy_target to, duration limit) {
    auto program = for_program(source_conninfo);
    if (!program) co_return std::move(program).error();
    const fs::path place = to.place;
    auto copied = co_await run_base_backup(options, std::move(*program), std::move(to), limit);
    if (copied && options.verify) copied = co_await verify(options, place, limit);
    co_return copied;
}

}  // namespace repld::postgres
