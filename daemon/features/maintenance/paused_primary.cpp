#include "features/maintenance/paused_primary.hpp"

#include <sys/stat.h>

#include <spdlog/fmt/fmt.h>

#include "node/limits.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/format/controldata.hpp"

namespace repld {

namespace {

constexpr duration shutdown_record_limit = std::chrono::seconds(10);
constexpr std::size_t shutdown_record_bytes_max = 256;
// Less than `replctl node start-check` waits for its answer.
constexpr duration confirmation_wait = std::chrono::seconds(2);
// systemd starts the server at the same time, possibly as a standby.
constexpr int primary_start_attempts = 3;

// Identifies the state of the data. Running as a standby without an upstream does not change it.
result<std::string> last_checkpoint_of(const std::filesystem::path& data_directory) {
    const auto control = postgres::stored_control_of(data_directory);
    if (!control) return control.error();
    return fmt::format("{} {}\n", control->timeline, to_string(control->checkpoint));
}

}  // namespace

std::filesystem::path paused_primary_restart::record_file() const {
    return node_.host.config.paths.state / "paused-primary";
}

// A restore or an upgrade that has paused the cluster resumes its own work.
bool paused_primary_restart::is_paused_for_this_node() const {
    const cluster_state* state = node_.cluster.state();
    return state != nullptr && state->paused && state->paused->work == 0 &&
           state->leader == node_.cluster.id() && !node_.cluster.durable().went_back;
}

task<void> paused_primary_restart::record_shutdown() {
    if (!is_paused_for_this_node()) co_return;
    std::function<result<void>()> write =
        [file = record_file(),
         data = node_.host.config.postgres->data_directory]() -> result<void> {
        const auto checkpoint = last_checkpoint_of(data);
        if (!checkpoint) return checkpoint.error();
        return platform::write_file_durably(file, *checkpoint, S_IRUSR | S_IWUSR);
    };
    const auto written = co_await node_.host.disk.run(std::move(write), shutdown_record_limit);
    if (!written)
        node_.events.log.warning(fmt::format("the primary will be read-only after the reboot: {}",
                                             written.error().message));
}

task<bool> paused_primary_restart::record_matches_data() {
    std::function<result<bool>()> compare = [file = record_file(),
                                             data = node_.host.config.postgres->data_directory] {
        const auto recorded = platform::read_file(file, shutdown_record_bytes_max);
        if (!recorded) return result<bool>(false);
        const auto checkpoint = last_checkpoint_of(data);
        return result<bool>(checkpoint && *checkpoint == *recorded);
    };
    const auto matches = co_await node_.host.disk.run(std::move(compare), shutdown_record_limit);
    co_return matches.value_or(false);
}

task<result<void>> paused_primary_restart::start_as_primary() {
    if (node_.server.last().postmaster != 0) {
        const auto stopped = co_await node_.server.stop(postgres::stop_mode::fast, start_limit);
        if (!stopped) co_return stopped;
    }
    co_return co_await node_.server.start_as_primary(true);
}

task<void> paused_primary_restart::restart() {
    auto outcome = co_await node_.confirm_pause();
    // The majority may have taken minutes.
    const bool unchanged = co_await record_matches_data();
    if (outcome && unchanged) {
        phase_ = phase::confirmed;
        node_.cluster.changes.notify();
        node_.events.record(
            {severity::notice,
             "server_start",
             "the cluster is still paused after the reboot; starting PostgreSQL as the "
             "primary again",
             {}});
    }
    for (int attempt = 0; phase_ == phase::confirmed; ++attempt) {
        const auto is_settled = [this] {
            return node_.server.last().core.state != server_state::starting;
        };
        co_await node_.server.observe();
        co_await node_.cluster.changes.until(is_settled, platform::boot_now() + start_limit);
        if (node_.server.last().core.state == server_state::primary || node_.host.leaving() ||
            !is_paused_for_this_node())
            co_return;
        if (attempt == primary_start_attempts) break;
        outcome = co_await start_as_primary();
    }
    if (!outcome)
        node_.events.log.warning(fmt::format("could not start PostgreSQL as the primary again: {}",
                                             to_string(outcome.error())));
}

task<void> paused_primary_restart::run() {
    bool pending = is_paused_for_this_node();
    if (pending) pending = co_await record_matches_data();
    if (pending) co_await restart();
    phase_ = phase::done;
    node_.cluster.changes.notify();
    if (node_.host.leaving()) co_return;  // the next daemon tries again
    std::function<result<void>()> remove = [file = record_file()] {
        std::error_code failed;
        if (!std::filesystem::exists(file, failed)) return result<void>();
        return platform::remove_file_durably(file);
    };
    const auto removed = co_await node_.host.disk.run(std::move(remove), shutdown_record_limit);
    if (!removed) node_.events.log.warning(to_string(removed.error()));
}

task<bool> paused_primary_restart::allows_start() {
    if (!is_paused_for_this_node()) co_return false;
    const auto is_decided = [this] { return phase_ != phase::checking; };
    co_await node_.cluster.changes.until(is_decided, platform::boot_now() + confirmation_wait);
    co_return phase_ == phase::confirmed&& is_paused_for_this_node();
}

}  // namespace repld
