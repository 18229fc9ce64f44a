#include "postgres/rewind/rewind_run.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>

#include "async/disk_worker.hpp"
#include "core/utf8.hpp"
#include "platform/boottime.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"
#include "process/runner.hpp"

namespace repld::postgres {

namespace {

// The LSN after `mark`, up to the next blank or punctuation.
std::optional<lsn> lsn_after(std::string_view line, std::string_view mark) {
    const auto at = line.find(mark);
    if (at == std::string_view::npos) return std::nullopt;
    line.remove_prefix(at + mark.size());
    return parse_lsn(line.substr(0, line.find_first_not_of("0123456789ABCDEF/")));
}

bool commits_transaction(const wal_record& record) {
    constexpr std::uint8_t transaction_manager = 1;
    const unsigned operation = record.info & 0x70U;  // XLOG_XACT_OPMASK
    // XLOG_XACT_COMMIT and XLOG_XACT_COMMIT_PREPARED
    return record.manager == transaction_manager && (operation == 0x00 || operation == 0x30);
}

result<wal_count> count_records(const std::filesystem::path& directory, wal_position from,
                                std::uint64_t segment_size, boot_time deadline) {
    wal_count out{.missing = true};
    platform::unique_fd file;
    wal_segment opened{};
    const wal_pages pages = [&](lsn at, wal_page& into) {
        if (const auto wanted = segment_of(from.timeline, at, segment_size); wanted != opened) {
            if (platform::boot_now() >= deadline) return false;
            const auto path = directory / segment_name(wanted, segment_size);
            file = platform::unique_fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
            opened = wanted;
            if (file.valid() || errno != ENOENT) out.missing = false;
        }
        return ::pread(file.get(), into.data(), into.size(),
                       static_cast<off_t>(at.value % segment_size)) == ssize_t{wal_page_size};
    };
    read_records(pages, from, segment_size, [&](const wal_record& record) {
        if (record.start < from.end) return true;
        if (commits_transaction(record)) ++out.commits;
        out.end = record.end;
        return true;
    });
    if (platform::boot_now() >= deadline)
        return error{errc::timed_out, "could not count the divergent WAL in time"};
    return out;
}

}  // namespace

std::optional<wal_position> common_checkpoint(std::string_view line) {
    constexpr std::string_view timeline_mark = " on timeline ";
    const auto at = lsn_after(line, "rewinding from last common checkpoint at ");
    const auto number = line.find(timeline_mark);
    if (!at || number == std::string_view::npos) return std::nullopt;
    line.remove_prefix(number + timeline_mark.size());
    wal_position found{0, *at};
    std::from_chars(line.data(), line.data() + line.size(), found.timeline);
    if (found.timeline == 0) return std::nullopt;
    return found;
}

std::string old_copy_removed(std::string_view line) {
    constexpr std::string_view said_before = ": ";
    const auto old = line.find(old_prefix);
    if (!line.ends_with(" (REMOVE)") || old == std::string_view::npos) return {};
    const auto begin = line.rfind(said_before, old);
    const auto from = begin == std::string_view::npos ? 0 : begin + said_before.size();
    return std::string(line.substr(from, line.find_first_of("/ ", old) - from));
}

task<result<lsn>> redo_of(std::filesystem::path bin_directory, std::filesystem::path wal_directory,
                          wal_position checkpoint, std::uint64_t segment_size, duration limit) {
    // The segment is named. Otherwise pg_waldump learns the segment size from the first file that
    // it finds, and a file left by an interrupted rewind may have no header yet.
    const auto segment = segment_of(checkpoint.timeline, checkpoint.end, segment_size);
    process::command what({(bin_directory / "pg_waldump").string(), "-p", wal_directory.string(),
                           "-s", to_string(checkpoint.end), "-n", "1",
                           segment_name(segment, segment_size)});
    what.extra_env = {{"LC_ALL", "C"}};
    auto ran = co_await process::run_command(std::move(what), limit);
    auto done = process::require_success(std::move(ran), "read the last common checkpoint");
    if (!done) co_return std::move(done).error();
    // rmgr: XLOG ... desc: CHECKPOINT_ONLINE redo 0/3000028; tli 1; ...
    if (const auto redo = lsn_after(done->output, " redo ")) co_return *redo;
    co_return error{errc::corrupt,
                    fmt::format("could not find a checkpoint record at {}", to_string(checkpoint)),
                    done->output};
}

task<result<rewind_outcome>> run_pg_rewind(std::filesystem::path bin_directory,
                                           std::filesystem::path data_directory,
                                           program_conninfo source, rewind_run how,
                                           duration limit) {
    // Without -R: pg_rewind must not write the upstream. Without pg_rewind's own shutdown: the
    // checkpoint at the end of its single-user recovery recycles the WAL that it needs.
    process::command what({(bin_directory / "pg_rewind").string(), "--target-pgdata",
                           data_directory.string(), "--source-server", source.text, "--progress",
                           "--no-ensure-shutdown"});
    const bool rehearsal = how == rewind_run::rehearsal;
    // With --debug it prints its action for each file.
    if (rehearsal) what.argv.insert(what.argv.end(), {"--dry-run", "--debug"});
    what.extra_env = {{"LC_ALL", "C"}};
    source.hand_secrets_to(what);
    what.progress_of = process::command::watch::process;
    bool copying = false;
    bool not_needed = false;
    rewind_outcome out;
    what.on_line = [&](std::string_view line) {
        // pg_rewind prints this after it has read everything and before its first write.
        copying = copying || line.find("need to copy") != std::string_view::npos;
        out.connected = out.connected || line.ends_with("connected to server");
        not_needed = not_needed || line.find("no rewind required") != std::string_view::npos;
        if (const auto checkpoint = common_checkpoint(line)) out.checkpoint = *checkpoint;
        if (auto old = old_copy_removed(line); !old.empty()) out.deletes = std::move(old);
    };
    // After this it would fetch everything, for nothing.
    if (rehearsal) what.ends_after = [&](std::string_view) { return copying; };
    auto ran = co_await process::run_command(std::move(what), limit);
    if (!ran) co_return std::move(ran).error();
    out.needed = !not_needed;
    out.succeeded = ran->succeeded() || (rehearsal && copying);
    out.touched = copying && !rehearsal;
    // What it printed before its first error is progress and debug output.
    const auto error_at =
        std::min(ran->output.find("pg_rewind: error: "), ran->output.find("pg_rewind: fatal: "));
    if (error_at != std::string::npos)
        out.words = ran->output.substr(error_at);
    else if (!out.succeeded)
        out.words =
            fmt::format("pg_rewind {}; last line of output: {}", process::describe(*ran),
                        ran->output.substr(ran->output.rfind('\n', ran->output.size() - 2) + 1));
    if (out.words.size() > 2000)
        out.words = "pg_rewind failed. Its output was: " + utf8_tail(out.words, 2000);
    while (!out.words.empty() && out.words.back() == '\n') out.words.pop_back();
    co_return out;
}

task<result<wal_count>> count_wal(std::filesystem::path wal_directory, wal_position from,
                                  std::uint64_t segment_size, duration limit) {
    // A thread of its own: a fence must not queue behind the scan, nor the loop wait for its end.
    async::disk_worker worker(duration::zero());
    const boot_time deadline = platform::boot_now() + limit;
    co_return co_await worker.run(
        async::job(count_records, wal_directory, from, segment_size, deadline), limit);
}

}  // namespace repld::postgres
