// repld-gate: answers one request of recovery. Status 0 delivers the file. Status 1 declines it:
// PostgreSQL then reads pg_wal, tries to stream, and asks again.
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <cstdio>
#include <functional>
#include <span>

#include "background_fetch.hpp"
#include "inspection.hpp"
#include "platform/files.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "version/version.hpp"

namespace {

namespace fs = std::filesystem;
using namespace repld;
using postgres::fetch_kind;
using postgres::fetch_outcome;
using postgres::fetch_record;

constexpr int delivered = 0;
constexpr int declined = 1;
constexpr int not_runnable = 127;  // ends a recovery with an error, not early
constexpr int attempts_max = 3;    // for a file that is known to be archived
constexpr duration retry_interval = std::chrono::seconds(1);

constexpr const char* usage =
    "repld-gate: runs restore_command for a member, and checks the file that it returns\n"
    "\n"
    "Usage: repld-gate STATE_DIRECTORY FILE PATH [RESTART_POINT]\n"
    "  --version, --help\n"
    "\n"
    "Example:\n"
    "  repld-gate /var/lib/repld %f %p\n";

// With PostgreSQL's own handling of errors.
int run_directly(const gate::request& wanted) {
    if (wanted.command.empty())
        std::fputs("repld-gate: restore_command is not set\n", stderr);
    else
        ::execl("/bin/sh", "sh", "-c", wanted.line(wanted.name, wanted.destination).c_str(),
                nullptr);
    return not_runnable;
}

class gate_run {
public:
    gate_run(fs::path state_directory, gate::request wanted, fetch_kind kind)
        : state_directory_(std::move(state_directory)),
          wanted_(std::move(wanted)),
          fetch_(kind, wanted_) {}

    int run() {
        auto facts = gate::read_server_facts();
        if (!facts) throw std::runtime_error(facts.error().message);
        facts_ = std::move(*facts);
        gate::refresh(facts_, state_directory_);
        if (const auto timeline = postgres::parse_history_name(wanted_.name))
            return history(*timeline);
        const auto parsed = postgres::parse_segment_name(wanted_.name, facts_.segment_size);
        return parsed ? segment(*parsed) : declined;
    }

private:
    int history(timeline_id timeline) {
        // The promotion must not take a number that the archive has.
        if (facts_.promoted_by_hand && !fs::exists("promote")) return run_directly(wanted_);
        const fs::path accepted = gate::accepted_history(timeline);
        if (!fs::exists(accepted) && !fs::exists(fs::path("pg_wal") / wanted_.name)) {
            is_needed_ = [&] { return postgres::may_fetch_history(facts_, timeline); };
            if (auto record = await_fetch(false)) accept_histories(timeline, *record);
        }
        if (!fs::exists(accepted)) return declined;
        fs::copy_file(accepted, wanted_.destination, fs::copy_options::overwrite_existing);
        return delivered;
    }

    // Recovery aims at the last number in a row. The files before it may be placeholders.
    void accept_histories(timeline_id first, fetch_record record) {
        const auto file = [&](timeline_id of) {
            return fetch_.fetched(postgres::history_name(of));
        };
        timeline_id last = first;
        while (first > facts_.checkpoint.timeline && fs::exists(file(last + 1))) ++last;
        while (last >= first && !gate::is_acceptable_history(facts_, last, file(last))) --last;
        record.outcome = last >= first ? fetch_outcome::delivered : fetch_outcome::unneeded;
        fetch_.save(record);
        for (; last >= first; --last) fs::rename(file(last), gate::accepted_history(last));
    }

    int segment(postgres::wal_segment wanted) {
        if (!facts_.promoted_by_hand && facts_.now >= facts_.state.limit_until) {
            gate::ask_for_promotion();
            gate::refresh(facts_, state_directory_);
        }
        const fetch_record last = fetch_.record();
        if (!postgres::may_fetch_segment(facts_, wanted) ||
            postgres::awaits_history(facts_,
                                     postgres::read_fetch_record(".", fetch_kind::history)) ||
            (fetch_.matches(last) && postgres::is_settled(facts_, last)))
            return declined;
        const postgres::local_segment own = gate::inspect_local(facts_, wanted);
        is_needed_ = [&] { return postgres::needs_segment(facts_, wanted, own); };
        is_awaited_ = [&] { return postgres::is_awaited(facts_, wanted); };
        const std::string previous =
            postgres::segment_name({wanted.timeline, wanted.number - 1}, facts_.segment_size);
        const bool follows = last.outcome == fetch_outcome::delivered && last.name == previous &&
                             own.written_bytes == 0;
        const bool is_reported =
            postgres::segment_start(wanted.number, facts_.segment_size) < facts_.state.reported;
        for (int attempt = 1; auto record = await_fetch(follows); ++attempt) {
            if (deliver(wanted, *record)) return delivered;
            // A fetch may have met a copy in progress, or a broken connection.
            const bool may_improve = !has_started_ || (is_reported && attempt < attempts_max);
            if (!may_improve || !is_awaited_()) break;
        }
        return declined;
    }

    bool deliver(postgres::wal_segment wanted, fetch_record record) {
        const fs::path file = fetch_.fetched(wanted_.name);
        const postgres::fetched_segment found = gate::inspect_fetched(facts_, wanted, file);
        const postgres::gate_verdict verdict = postgres::judge_segment(facts_, wanted, found);
        record.outcome = verdict.is;
        if (verdict.is == fetch_outcome::rejected)
            fmt::print(stderr, "repld-gate: ignoring the archive's \"{}\": it {}\n", wanted_.name,
                       verdict.why);
        if (verdict.is != fetch_outcome::delivered) {
            record.problem = "returned a file that " + verdict.why;
            record.output.clear();
            fetch_.save(record);
            fs::remove(file);
            return false;
        }
        std::error_code other_volume;
        fs::rename(file, wanted_.destination, other_volume);
        if (other_volume)
            fs::copy_file(file, wanted_.destination, fs::copy_options::overwrite_existing);
        fs::remove(file);
        // PostgreSQL removes its own copy before it syncs this one.
        const platform::unique_fd fd(::open(wanted_.destination.c_str(), O_RDONLY | O_CLOEXEC));
        const bool is_safe = found.own.written_bytes == 0 || ::fsync(fd.get()) == 0;
        // In this order: a vote sets the limit first, and then reads the record.
        fetch_.save(record);
        gate::refresh(facts_, state_directory_);
        if (is_safe && is_needed_()) return true;
        fs::remove(wanted_.destination);
        return false;
    }

    // Starts a fetch or joins one. Nothing: it has failed, takes too long, or is not needed.
    std::optional<fetch_record> await_fetch(bool follows) {
        for (; is_needed_(); gate::refresh(facts_, state_directory_)) {
            const bool is_busy = fetch_.is_busy();
            const fetch_record record = fetch_.record();
            const bool matches = fetch_.matches(record);
            if (is_busy) {
                // It may hang on a connection from before the failover.
                const bool joins =
                    matches && !(is_awaited_() && record.started < facts_.state.wait_from &&
                                 facts_.now > record.started + 2 * record.slowest);
                if (!joins) fetch_.cancel(record);
                has_joined_ = has_joined_ || joins;
                const fetch_record waited = joins || record.name.empty() ? record : fetch_.record();
                if (facts_.now >= postgres::wait_until(facts_, waited, is_awaited_(), follows))
                    break;
                fetch_.pause();
                continue;
            }
            fetch_.log_output();
            if (matches && record.outcome == fetch_outcome::fetched) return record;
            if (matches && record.outcome == fetch_outcome::failed)
                fmt::print(stderr, "repld-gate: restore_command {} for \"{}\"\n", record.problem,
                           record.name);
            if (has_started_ || has_joined_) {
                if (!is_awaited_() && !postgres::retries(facts_, record)) break;
                ::sleep(retry_interval / std::chrono::seconds(1));
            }
            if (!fetch_.start(record)) break;
            has_started_ = true;
        }
        return std::nullopt;
    }

    fs::path state_directory_;
    gate::request wanted_;
    gate::background_fetch fetch_;
    postgres::gate_facts facts_{};
    std::function<bool()> is_needed_{};
    std::function<bool()> is_awaited_ = [] { return false; };
    bool has_started_ = false;
    bool has_joined_ = false;
};

int answer(const fs::path& state_directory, gate::request wanted) {
    const auto state = postgres::read_gate_state(state_directory);
    std::error_code failed;
    const bool is_member = state && (state->data_directory.empty() ||
                                     fs::equivalent(state->data_directory, ".", failed));
    // pg_rewind runs the command in any directory, with a path into the target's pg_wal.
    const fs::path target = fs::path(wanted.destination).parent_path().parent_path();
    const fs::path data =
        fs::exists(target / "PG_VERSION", failed) && !target.empty() ? target : ".";
    const auto command =
        postgres::restore_command_in(data, is_member ? state->config_file : fs::path());
    wanted.command = command.value_or("");
    const bool is_history = wanted.destination == "pg_wal/RECOVERYHISTORY";
    const bool is_recovery = is_history || wanted.destination == "pg_wal/RECOVERYXLOG";
    const bool is_point_in_time =
        fs::exists("recovery.signal", failed) && !fs::exists("standby.signal", failed);
    if (!is_member || !is_recovery || is_point_in_time) return run_directly(wanted);
    if (wanted.command.empty()) return declined;
    const fetch_kind kind = is_history ? fetch_kind::history : fetch_kind::segment;
    return gate_run(state_directory, std::move(wanted), kind).run();
}

}  // namespace

int main(int argc, char** argv) {
    const std::span words(argv, static_cast<std::size_t>(argc));
    const std::string_view first = words.size() > 1 ? words[1] : "";
    if (first == "--version") return std::printf("repld-gate %s\n", version_line) < 0 ? 1 : 0;
    if (first == "--help") return std::fputs(usage, stdout) < 0 ? 1 : 0;
    if (words.size() < 4 || words.size() > 5) return std::fputs(usage, stderr) < 0 ? 1 : 2;
    try {
        return answer(words[1], {"", words[2], words[3],
                                 words.size() > 4 ? words[4] : postgres::oldest_segment_name});
    } catch (const std::exception& e) {
        // Any other end would stop the server.
        std::fprintf(stderr, "repld-gate: could not restore \"%s\": %s\n", words[2], e.what());
        return declined;
    }
}
