#include "features/archive/archiver.hpp"

#include <spdlog/fmt/fmt.h>

#include <filesystem>

#include "postgres/archive/archive_status.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/gate/gate_setting.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

using postgres::archive_state;

// Looks at the server use the same connection. If they wait for too long, the lease is lost.
constexpr duration shared_link_limit = 1s;

constexpr const char* archiver_question = R"(
SELECT json_build_object('mode', current_setting('archive_mode'),
  'command', current_setting('archive_command'),
  'slot_bytes', pg_size_bytes(current_setting('max_slot_wal_keep_size')),
  'cleanup', current_setting('archive_cleanup_command'),
  'failed_on', CASE WHEN last_failed_time > coalesce(last_archived_time, '-infinity')
    THEN last_failed_wal ELSE '' END,
  'archived', coalesce(last_archived_wal, ''), 'failures', failed_count,
  'counted_since', coalesce(extract(epoch FROM stats_reset)::text, ''),
  'works', last_archived_time >= coalesce(last_failed_time, '-infinity'))::text
FROM pg_catalog.pg_stat_archiver)";

}  // namespace

std::string other_copy_text(const std::string& name) {
    return fmt::format(
        "the archive rejects \"{}\" but accepts other files, so it already has a file of that name",
        name);
}

local_archiver::local_archiver(const node_services& node)
    : attempts(node.host.config.paths.state),
      cluster_(node.cluster),
      local_(*node.server),
      events_(node.events),
      host_(node.host),
      server_(local_.instance()),
      marks_(server_.settings().data_directory, host_.config.paths.state) {}

bool local_archiver::serves_writes() const {
    const cluster_state* const state = cluster_.state();
    return cluster_.leads() && cluster_.view().writable && state != nullptr && !state->switchover &&
           local_.last().core.state == server_state::primary &&
           local_.last().timeline == state->last_timeline();
}

void local_archiver::say(severity level, const char* name, std::string text) const {
    note n{level, name, "", {}};
    n.text = std::move(text);
    events_.record(n);
}

// False: the server does not answer. Its last answer still counts.
task<bool> local_archiver::ask() {
    const auto answered = co_await server_.query_value(archiver_question, shared_link_limit);
    if (!answered) co_return false;
    if (local_.last().wal_segment_size != 0) segment_size_ = local_.last().wal_segment_size;
    const auto told = nlohmann::json::parse(*answered, nullptr, false);
    if (!told.is_object()) co_return false;
    const auto text = [&](const char* key) {
        const auto at = told.find(key);
        return at != told.end() && at->is_string() ? at->get<std::string>() : std::string();
    };
    const auto works = told.find("works");
    const auto failures = told.find("failures");
    const bool counted = failures != told.end() && failures->is_number_unsigned();
    facts_ = {text("mode"),
              text("command"),
              text("failed_on"),
              works != told.end() && works->is_boolean() && works->get<bool>(),
              text("archived"),
              counted ? failures->get<std::uint64_t>() : 0,
              text("counted_since"),
              !text("cleanup").empty(),
              told.value("slot_bytes", UINT64_MAX)};
    co_return true;
}

task<bool> local_archiver::mark(std::string name, archive_state wanted) {
    std::function<result<void>()> work = [marks = marks_, wanted, name,
                                          postmaster = local_.last().postmaster] {
        auto set = marks.set(name, wanted);
        postgres::wake_archiver(postmaster);
        return set;
    };
    const auto done = co_await server_.on_disk(std::move(work), archive_look_limit);
    co_return done.has_value();
}

// The order starts anew, since it remembers the files that it has withdrawn.
task<bool> local_archiver::give_marks_back() {
    const auto given =
        co_await server_.on_disk(async::job(&archive_marks::give_back, marks_), archive_look_limit);
    if (given) order = {};
    co_return given.has_value();
}

task<archived_copy> local_archiver::compare(std::string name) {
    const fs::path file = server_.settings().data_directory / "pg_wal" / name;
    std::string command = co_await restore_command();
    co_return co_await compare_with_archive(server_, std::move(command), file);
}

// Up to version 13 the server keeps the value of its last start.
task<std::string> local_archiver::restore_command() {
    const auto& running = local_.last().parameters;
    const std::string command = running ? running->restore_command : "";  // empty: nothing is run
    if (local_.last().server_version >= 140000) co_return command;
    const auto configured = co_await server_.read_disk(
        async::job(postgres::configured_restore_command, server_.settings().data_directory),
        archive_look_limit);
    co_return configured.value_or(command);
}

// Call this before a file that the archive refuses counts as archived. True: there is nothing more
// to tell, because the archive has the same file, or because its file may be wrong. In the second
// case the own file is kept, and the audit reports it until the archive has it.
task<result<bool>> local_archiver::keep_if_half(std::string name, archived_copy there) {
    const fs::path file = server_.settings().data_directory / "pg_wal" / name;
    const bool own_history =
        name == postgres::history_name(local_.last().timeline) && serves_writes();
    std::function<result<fs::path>()> keep = [attempts = attempts, file, name, there,
                                              own_history]() -> result<fs::path> {
        if (there == archived_copy::same) {
            if (auto forgotten = attempts.forget(name); !forgotten) return forgotten.error();
            return fs::path();
        }
        // Two servers may each have such a file of one name, and no restore depends on it.
        const bool of_many = (name.ends_with(".history") && !own_history) ||
                             name.ends_with(".partial") || name.ends_with(".backup");
        std::error_code failed;
        const bool suspect = there == archived_copy::half || (!of_many && fs::exists(file, failed));
        return suspect || attempts.was_cut_off(name) ? attempts.keep(file) : fs::path();
    };
    const auto kept = co_await server_.read_disk(std::move(keep), archive_look_limit);
    if (!kept && there == archived_copy::same) co_return kept.error();
    if (kept && kept->empty()) co_return there == archived_copy::same;
    const char* const problem =
        there == archived_copy::half    ? "is truncated because archive_command was interrupted"
        : there == archived_copy::other ? "differs from this server's"
                                        : "could not be verified with restore_command";
    if (!kept) {
        say(severity::error, "archive_refused",
            fmt::format("the archived copy of \"{}\" {}. Compare it with \"{}\", which could not "
                        "be saved: {}",
                        name, problem, file.string(), to_string(kept.error())));
        co_return kept.error();
    }
    say(severity::error, "archive_refused",
        fmt::format("the archived copy of \"{}\" {}. This server's copy is saved as \"{}\"", name,
                    problem, kept->string()));
    co_return true;
}

}  // namespace repld
