#include "server/paused_wal.hpp"

#include <sys/stat.h>

#include <utility>

#include "async/disk_worker.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/server/control/wal_salvage.hpp"

namespace repld {
namespace {

using stored_record = std::optional<postgres::wal_fingerprint>;

constexpr duration paused_wal_interval = std::chrono::seconds(1);
constexpr duration paused_wal_limit = std::chrono::seconds(10);
constexpr std::size_t paused_wal_bytes_max = 256;

const activity paused_wal_written{cause_id::pause, "record the end of the paused primary's WAL"};

// The record that takes the place of `known`. Without `flushed.end` the server has stopped. Its
// data may have been exchanged since the caller looked, so `known` is compared last.
result<postgres::wal_fingerprint> later_record(const std::filesystem::path& data,
                                               const stored_record& known, wal_position flushed) {
    if (!flushed.end.valid()) {
        const auto end = postgres::find_left_wal(
            data, flushed.timeline, known ? wal_position{known->timeline, known->end} : flushed);
        if (!end) return end.error();
        if (end->timeline != flushed.timeline) return error{errc::refused, "another timeline"};
        flushed = *end;
    }
    auto last = postgres::last_record_up_to(data, flushed);
    if (!last || !known || known->timeline != last->timeline) return last;
    const auto lacks = postgres::lacks_record(data, *known);
    if (!lacks) return lacks.error();
    return *lacks || last->end < known->end ? *known : *last;
}

}  // namespace

void paused_wal::add_jobs(scheduler& jobs) {
    jobs.add(
        {.name = "paused WAL record",
         .runs_in = situation::any,
         .interval = [this] { return applies() || stored_ ? paused_wal_interval : job::never; },
         .trigger = [this] { return is_due(); },
         .prepare = [this] { return load(); },
         .run = [this] { return update(); }});
}

std::filesystem::path paused_wal::file() const {
    return context_.host.config.paths.state / "paused-wal";
}

bool paused_wal::applies() const {
    const cluster_service& cluster = context_.cluster;
    return cluster.is_member() && is_paused_by_operator(*cluster.state()) &&
           cluster.state()->leader == cluster.id();
}

bool paused_wal::is_writing() const {
    return last_.core.state == server_state::primary && !last_.core.outdated &&
           last_.timeline == context_.last_timeline() &&
           last_.system_identifier == context_.cluster.state()->data_identifier();
}

bool paused_wal::has_stopped() const {
    return writer_ != 0 && last_.core.state == server_state::stopped;
}

// A start or a stop does not wait for the interval. The server may run for less than that, and a
// restore may follow at once.
bool paused_wal::is_due() const {
    if (!applies()) return record_.has_value();
    if (!is_writing()) return has_stopped();
    return writer_ != last_.postmaster || platform::boot_now() >= not_before_;
}

task<void> paused_wal::load() {
    std::function<result<std::string>()> read = [path = file()] {
        return platform::read_file(path, paused_wal_bytes_max);
    };
    const auto text = co_await context_.host.disk.run(std::move(read), paused_wal_limit);
    if (text) stored_ = record_ = postgres::parse_fingerprint(*text);
}

task<void> paused_wal::update() {
    not_before_ = platform::boot_now() + paused_wal_interval;
    std::optional<wal_position> flushed;
    if (!applies()) {
        record_.reset();
        writer_ = 0;
    } else if (last_.core.outdated) {
        // A standby's record may have exposed this server only after its own had been taken.
        if (std::exchange(writer_, 0) == last_.postmaster && last_.postmaster != 0)
            record_ = at_start_;
    } else if (has_stopped()) {
        writer_ = 0;
        flushed = wal_position{context_.last_timeline(), lsn{}};
    } else if (is_writing()) {
        if (std::exchange(writer_, last_.postmaster) != last_.postmaster) at_start_ = record_;
        if (last_.wal_end.valid() && (!record_ || last_.wal_end != read_at_))
            flushed = wal_position{last_.timeline, last_.wal_end};
    }
    if (flushed) {
        auto find = async::job(later_record, server_.settings().data_directory, record_, *flushed);
        const auto later = co_await server_.read_disk(std::move(find), paused_wal_limit);
        if (later) {
            record_ = *later;
            read_at_ = flushed->end;
        }
    }
    if (record_ != stored_) co_await store();
}

task<void> paused_wal::store() {
    const stored_record record = record_;
    std::function<result<void>()> write = [path = file(), record] {
        if (!record) return platform::remove_file_durably(path);
        return platform::write_file_durably(path, encode(*record) + "\n", S_IRUSR | S_IWUSR);
    };
    const auto written = co_await context_.host.disk.run(std::move(write), paused_wal_limit);
    context_.events.health.report(paused_wal_written, written);
    if (written) stored_ = record;
}

}  // namespace repld
