// The order of a rewind. First come all steps that can refuse it, and a rehearsal of pg_rewind.
// Then files that must not be lost are copied, and the marker is written. Then pg_rewind runs, and
// the copies are put back. The marker goes last.
#include "postgres/rewind/rewind.hpp"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/rewind/rewind_marker.hpp"
#include "postgres/rewind/rewind_plan.hpp"
#include "postgres/rewind/rewind_run.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/control/torn_record.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

// Regardless of the caller's limit: half-restored files are worse than a late answer.
constexpr duration put_back_limit = 5min;

// Lists the WAL that this server has not archived yet, while pg_rewind replaces its archive_status
// with the source's.
fs::path unarchived_list(const rewind_plan& p) {
    return p.request.state_directory / "rewind-unarchived";
}

// Before anything is changed. After an interrupted attempt the data directory may have the source's
// configuration, so the saved one counts.
result<void> set_aside(const rewind_plan& p) {
    std::error_code failed;
    // On a full disk pg_rewind would end half-way, without the copies that a second attempt needs.
    const fs::space_info space = fs::space(p.data / "pg_wal", failed);
    if (!failed && !p.resumed && space.available < 2 * p.control.wal_segment_size)
        return error{
            errc::io, "cannot rewind: not enough disk space in pg_wal",
            fmt::format("{} bytes are free, but two WAL segments are needed.", space.available),
            "Nothing was changed. Free some space; repld will retry."};
    const fs::path config = rewind_config(p.request.state_directory);
    const bool saved = p.resumed && fs::exists(config, failed);
    if (!saved) {
        fs::remove_all(config, failed);
        if (auto done = save_local_files(p.data, config); !done) return done;
    }
    if (p.fork.timeline != 0) {
        if (auto kept = keep_common_wal(p.data, p.fork); !kept) return kept;
        undo_wish wish{p.data, p.request.state_directory, p.fork, p.redo, {p.checkpoint, p.aside}};
        if (auto kept = keep_for_undo(wish); !kept) return kept;
    }
    if (!p.resumed)
        if (auto noted = remember_unarchived(p.data, unarchived_list(p)); !noted) return noted;
    auto marked = write_rewind_marker(
        p.request.state_directory,
        fmt::format(
            "rewind of \"{}\" has begun: rewind it again or clone it, never start it as it is\n",
            p.data.string()));
    if (!marked) return marked;
    // pg_rewind stops half-way at a file that it cannot open for writing, such as a read-only key.
    for (const fs::path& name : local_files(p.data).value_or(std::vector<fs::path>()))
        if (fs::is_regular_file(fs::symlink_status(p.data / name, failed)) &&
            ::access((p.data / name).c_str(), W_OK) != 0 && fs::exists(config / name, failed))
            fs::remove(p.data / name, failed);
    set_logs_aside(p.data);
    return {};
}

// A directory that pg_rewind left unchanged still has all its WAL and needs no copy of it.
result<void> put_back(const rewind_plan& p, bool rewound) {
    if (auto put = put_standby_signal(p.data); !put) return put;
    if (auto back = restore_host_files(p.data, p.request.state_directory); !back) return back;
    if (rewound)
        if (auto forgotten = forget_straying(p.data); !forgotten) return forgotten;
    if (p.fork.timeline != 0) {
        const fs::path divergent = rewound ? p.aside : fs::path();
        if (auto put = put_back_common_wal(p.data, p.fork, divergent); !put) return put;
    }
    if (auto recalled = recall_unarchived(p.data, unarchived_list(p)); !recalled) return recalled;
    // The marker first: as long as it is there, the copies may be needed.
    if (auto cleared = clear_rewind_marker(p.request.state_directory); !cleared) return cleared;
    std::error_code failed;
    if (!rewound && !p.aside.empty()) fs::remove_all(p.aside, failed);
    return drop_kept_wal(p.data);
}

// Call this if no rewind is required: the rehearsal may have kept WAL.
result<void> tidy_up(const rewind_plan& p, bool file_edits) {
    if (auto put = put_standby_signal(p.data); !put) return put;
    if (p.fork.timeline != 0 && file_edits)
        if (auto erased = erase_torn_record(p.data, {p.fork.timeline, p.fork.fork}); !erased)
            return erased;
    return drop_kept_wal(p.data);
}

}  // namespace

result<void> restore_host_files(const fs::path& data_directory, const fs::path& state_directory) {
    if (auto back = bring_links_back(data_directory); !back) return back;
    if (auto back = bring_logs_back(data_directory); !back) return back;
    return restore_local_files(rewind_config(state_directory), data_directory);
}

task<result<rewind_report>> rewind(server_controller& server, rewind_request request) {
    rewind_plan p;
    p.data = server.settings().data_directory;
    p.bin = server.settings().bin_directory;
    p.request = std::move(request);
    p.request.source_conninfo = under_name(p.request.source_conninfo, copy_name);
    p.resumed = rewind_interrupted(p.request.state_directory);
    auto source = for_program(p.request.source_conninfo);
    if (!source) co_return std::move(source).error();

    const auto needed = co_await plan_rewind(server, p, *source);
    if (!needed) co_return needed.error();
    rewind_report report;
    if (!*needed) {
        auto tidy = async::job(tidy_up, p, server.settings().file_edits());
        if (auto tidied = co_await server.on_disk(std::move(tidy), put_back_limit); !tidied)
            co_return std::move(tidied).error();
        report.method = "none";
        report.lost.counted = true;
        report.text = "no rewind was required";
        co_return report;
    }
    if (p.fork.timeline != 0) {
        report.lost = co_await count_lost_wal(server, p.fork, p.own_timeline, p.step_deadline());
        check_for_gap(report.lost, p.fork.fork,
                      std::max(p.control.checkpoint, p.control.min_recovery_end));
        std::function<result<fs::path>()> save = [p] {
            return save_divergent_wal(p.data, p.fork, p.request.aside_directory);
        };
        auto saved = co_await server.read_disk(std::move(save), p.request.limit);
        if (!saved) co_return std::move(saved).error();
        p.aside = std::move(*saved);
    }
    auto ready = co_await server.on_disk(async::job(set_aside, p), p.request.limit);
    if (ready && p.request.before_change) ready = co_await p.request.before_change();
    if (!ready) co_return std::move(ready).error();

    auto ran = co_await run_without_links(server, p, *source, rewind_run::in_earnest);
    const bool untouched = ran && !ran->touched && !p.resumed;
    if (!ran || (!ran->succeeded && !untouched)) {
        co_return error{errc::needs_person, "could not rewind the data directory",
                        ran ? ran->words : to_string(ran.error()),
                        "The data directory is inconsistent until a rewind succeeds. Its "
                        "configuration files are saved and will be restored."};
    }
    const bool rewound = ran->succeeded;
    auto done = co_await server.on_disk(async::job(put_back, p, rewound), put_back_limit);
    if (!done) co_return std::move(done).error();
    if (!rewound) {
        co_return error{errc::refused, "cannot rewind the data directory", ran->words};
    }
    report.method = "pg_rewind";
    report.lost.aside = p.aside;
    if (!p.aside.empty()) {
        std::function<result<std::vector<std::string>>()> prune = [aside = p.aside] {
            return result<std::vector<std::string>>(prune_divergent_wal(aside));
        };
        const auto pruned = co_await server.read_disk(std::move(prune), put_back_limit);
        if (pruned) report.lost.pruned = *pruned;
    }
    report.text = fmt::format("rewound to {} on timeline {}, {}", to_string(p.fork.fork),
                              p.fork.timeline, describe(report.lost));
    co_return report;
}

}  // namespace repld::postgres
