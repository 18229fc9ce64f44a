#include "server/restore_failures.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "async/disk_worker.hpp"
#include "logging/redact.hpp"
#include "node/limits.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/gate/gate_state.hpp"
#include "server/archived_copy.hpp"

namespace repld {
namespace {

using postgres::fetch_outcome;
using postgres::fetch_record;

constexpr duration fetch_watch_interval = std::chrono::seconds(2);
constexpr duration suspicious_fetch_time = std::chrono::seconds(20);
constexpr duration first_recheck_pause = std::chrono::seconds(5);
constexpr duration longest_recheck_pause = std::chrono::minutes(2);

class restore_watch {
public:
    restore_watch(postgres::local_server& server, const server_host_context& context,
                  const postgres::observation& last)
        : server_(server), context_(context), last_(last) {}

    task<std::vector<diagnostic>> look() {
        const bool recovers = last_.core.state == server_state::starting ||
                              (last_.core.state == server_state::standby && last_.is_gated());
        if (recovers) {
            const auto record = co_await server_.read_disk(
                async::job(postgres::read_fetch_record, server_.settings().data_directory,
                           postgres::fetch_kind::segment),
                look_limit);
            if (record) note(*record);
        }
        const bool is_set = !last_.lacks_restore_command();
        if (!is_set || (!is_broken_ && (!recovers || last_.core.streaming))) failure_ = {};
        if (failure_.name.empty()) co_return std::vector<diagnostic>();
        if (is_broken_ && platform::boot_now() >= recheck_at_) co_await recheck();
        co_return failure_.name.empty() ? std::vector<diagnostic>() : std::vector{trouble()};
    }

private:
    // Most commands fail alike for a missing file and for an outage.
    [[nodiscard]] bool is_archived(const std::string& name) const {
        const auto& written = context_.cluster.durable().written;
        const std::uint64_t size = last_.wal_segment_size;
        if (!written || size == 0) return false;
        const auto wanted = postgres::parse_segment_name(name, size);
        const auto newest = postgres::parse_segment_name(written->archived, size);
        return wanted && newest && wanted->timeline == newest->timeline &&
               wanted->number <= newest->number;
    }

    void note(fetch_record record) {
        if (record.outcome == fetch_outcome::running) {
            if (record.slowest != duration::zero() ||
                platform::boot_now() < record.started + suspicious_fetch_time)
                return;
            record.outcome = fetch_outcome::failed;
            record.problem = fmt::format("did not finish within {} s",
                                         suspicious_fetch_time / std::chrono::seconds(1));
        }
        if (record.name.empty() || std::exchange(noted_, record) == record) return;
        if (record.outcome == fetch_outcome::failed && !is_broken_) {
            pause_ = first_recheck_pause;
            recheck_at_ = platform::boot_now() + pause_;
        }
        is_broken_ = record.outcome == fetch_outcome::failed;
        const bool is_useless =
            record.outcome == fetch_outcome::absent || record.outcome == fetch_outcome::unneeded;
        const bool is_failure = is_broken_ || record.outcome == fetch_outcome::rejected ||
                                (is_useless && is_archived(record.name));
        failure_ = is_failure ? record : fetch_record();
    }

    // A server that streams, or has been promoted, does not run the command again.
    task<void> recheck() {
        if (!last_.has_restore_command()) co_return;
        const auto outcome =
            co_await try_restore_command(server_, last_.parameters->restore_command, failure_.name,
                                         std::max(pause_, suspicious_fetch_time));
        pause_ = std::min(2 * pause_, longest_recheck_pause);
        recheck_at_ = platform::boot_now() + pause_;
        if (!outcome || outcome->timed_out || outcome->signal != 0 ||
            outcome->exit_code > postgres::highest_ordinary_status)
            co_return;
        is_broken_ = false;
        failure_ = {};
    }

    [[nodiscard]] diagnostic trouble() const {
        std::string text = fmt::format("could not restore \"{}\": restore_command {}",
                                       failure_.name, failure_.problem);
        if (!failure_.output.empty())
            text += ". Its output was: " + logging::redact(failure_.output);
        return {std::move(text),
                "Repair the archive or restore_command. Streaming and failovers do not need it, "
                "but a standby that has fallen far behind does.",
                cause_id::archive};
    }

    postgres::local_server& server_;
    const server_host_context& context_;
    const postgres::observation& last_;
    fetch_record noted_{};
    fetch_record failure_{};
    bool is_broken_ = false;  // the command itself, whichever file it is asked for
    duration pause_{};
    boot_time recheck_at_{};
};

task<void> report_fetches(std::shared_ptr<restore_watch> watch, health_monitor* health) {
    auto found = co_await watch->look();
    health->set("restore_command", std::move(found));
}

}  // namespace

void add_restore_command_job(scheduler& jobs, postgres::local_server& server,
                             const server_host_context& context,
                             const postgres::observation& last) {
    jobs.add({.name = "restore_command failures",
              .runs_in = situation::any,
              .interval = every(fetch_watch_interval),
              .runs_at_start = false,
              .run = std::bind_front(report_fetches,
                                     std::make_shared<restore_watch>(server, context, last),
                                     &context.events.health)});
}

}  // namespace repld
