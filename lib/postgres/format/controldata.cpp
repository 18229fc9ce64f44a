#include "postgres/format/controldata.hpp"

#include <spdlog/fmt/fmt.h>

#include <array>
#include <charconv>
#include <cstring>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/strings.hpp"
#include "platform/files.hpp"
#include "platform/parse_number.hpp"
#include "postgres/format/wal_file.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::array<std::pair<cluster_state_on_disk, const char*>, 7> state_names{{
    {cluster_state_on_disk::starting_up, "starting up"},
    {cluster_state_on_disk::shut_down, "shut down"},
    {cluster_state_on_disk::shut_down_in_recovery, "shut down in recovery"},
    {cluster_state_on_disk::shutting_down, "shutting down"},
    {cluster_state_on_disk::in_crash_recovery, "in crash recovery"},
    {cluster_state_on_disk::in_archive_recovery, "in archive recovery"},
    {cluster_state_on_disk::in_production, "in production"},
}};

std::optional<cluster_state_on_disk> parse_state(std::string_view text) {
    for (const auto& [state, name] : state_names) {
        if (text == name) return state;
    }
    return std::nullopt;
}

std::optional<bool> parse_on_off(std::string_view text) {
    if (text == "on") return true;
    if (text == "off") return false;
    return std::nullopt;
}

// Reads labelled lines one after the other and remembers the first one that is missing or wrong.
class label_reader {
public:
    explicit label_reader(std::string_view text) {
        while (!text.empty()) {
            const auto line = text.substr(0, text.find('\n'));
            text.remove_prefix(std::min(line.size() + 1, text.size()));
            const auto colon = line.find(':');
            if (colon == std::string_view::npos) continue;
            values_.emplace(trimmed(line.substr(0, colon)), trimmed(line.substr(colon + 1)));
        }
    }

    template <class T, class Parse>
    void read(T& field, std::string_view label, Parse parse) {
        if (failure_) return;
        const auto found = values_.find(label);
        if (found == values_.end()) {
            failure_ = error{errc::corrupt, "could not parse the output of pg_controldata",
                             fmt::format(R"(The line "{}" is missing.)", label)};
            return;
        }
        if (auto value = parse(found->second)) {
            field = *value;
            return;
        }
        failure_ = error{errc::corrupt, "could not parse the output of pg_controldata",
                         fmt::format(R"(The line "{}" has the value "{}".)", label, found->second)};
    }

    [[nodiscard]] const std::optional<error>& failure() const noexcept { return failure_; }

private:
    std::map<std::string_view, std::string_view> values_{};
    std::optional<error> failure_{};
};

process::command in_c_locale(std::vector<std::string> argv) {
    process::command what(std::move(argv));
    what.extra_env = {{"LC_ALL", "C"}};
    return what;
}

}  // namespace

const char* to_string(cluster_state_on_disk state) noexcept {
    for (const auto& [known, name] : state_names) {
        if (known == state) return name;
    }
    return "unknown";
}

result<control_data> parse_control_data(std::string_view text) {
    // pg_controldata still prints the values then, and succeeds.
    if (text.find("CRC checksum does not match") != std::string_view::npos) {
        return error{errc::corrupt, "incorrect checksum in the control file",
                     "The file is corrupt, or was written by a different PostgreSQL version."};
    }
    control_data c;
    label_reader lines(text);
    lines.read(c.pg_control_version, "pg_control version number",
               platform::parse_number<std::uint32_t>);
    lines.read(c.system_identifier, "Database system identifier",
               platform::parse_number<std::uint64_t>);
    lines.read(c.state, "Database cluster state", parse_state);
    lines.read(c.checkpoint, "Latest checkpoint location", parse_lsn);
    lines.read(c.redo, "Latest checkpoint's REDO location", parse_lsn);
    lines.read(c.timeline, "Latest checkpoint's TimeLineID", platform::parse_number<timeline_id>);
    lines.read(c.previous_timeline, "Latest checkpoint's PrevTimeLineID",
               platform::parse_number<timeline_id>);
    lines.read(c.min_recovery_end, "Minimum recovery ending location", parse_lsn);
    lines.read(c.min_recovery_end_timeline, "Min recovery ending loc's timeline",
               platform::parse_number<timeline_id>);
    lines.read(c.backup_start, "Backup start location", parse_lsn);
    lines.read(c.wal_log_hints, "wal_log_hints setting", parse_on_off);
    lines.read(c.data_checksum_version, "Data page checksum version",
               platform::parse_number<std::uint32_t>);
    lines.read(c.wal_segment_size, "Bytes per WAL segment", platform::parse_number<std::uint64_t>);
    constexpr std::array limits{
        std::pair{"max_connections", "max_connections setting"},
        std::pair{"max_worker_processes", "max_worker_processes setting"},
        std::pair{"max_wal_senders", "max_wal_senders setting"},
        std::pair{"max_prepared_transactions", "max_prepared_xacts setting"},
        std::pair{"max_locks_per_transaction", "max_locks_per_xact setting"}};
    for (const auto& [name, label] : limits)
        lines.read(c.primary_limits[name], label, platform::parse_number<std::int64_t>);
    if (lines.failure()) return *lines.failure();
    if (!valid_segment_size(c.wal_segment_size)) {
        return error{errc::corrupt, "invalid WAL segment size in the control file",
                     fmt::format("The size is {} bytes.", c.wal_segment_size)};
    }
    return c;
}

task<result<control_data>> read_control_data(fs::path bin_directory, fs::path data_directory,
                                             duration limit) {
    auto what =
        in_c_locale({(bin_directory / "pg_controldata").string(), "-D", data_directory.string()});
    auto outcome = process::require_success(
        co_await process::run_command(std::move(what), limit),
        fmt::format(R"(read the control file of "{}")", data_directory.string()));
    if (!outcome) co_return std::move(outcome).error();
    co_return parse_control_data(outcome->output);
}

result<int> data_directory_version(const fs::path& data_directory) {
    const auto path = data_directory / "PG_VERSION";
    auto text = platform::read_file(path, 64);
    if (!text) return std::move(text).error();
    const auto version = platform::parse_number<int>(trimmed(*text));
    if (!version || *version < 10) {
        return error{errc::corrupt,
                     fmt::format(R"(file "{}" does not contain a valid version)", path.string()),
                     fmt::format(R"(It contains "{}".)", trimmed(*text))};
    }
    return *version;
}

result<int> parse_program_version(std::string_view text) {
    // "postgres (PostgreSQL) 15.10 (Debian 15.10-0+deb12u1)", "postgres (PostgreSQL) 18beta1"
    constexpr std::string_view mark = "(PostgreSQL) ";
    const auto at = text.find(mark);
    int version = 0;
    if (at != std::string_view::npos) {
        const auto rest = text.substr(at + mark.size());
        std::from_chars(rest.data(), rest.data() + rest.size(), version);
    }
    if (version < 10 || version > 999) {
        return error{errc::protocol, "could not determine the version of the PostgreSQL binaries",
                     fmt::format(R"("postgres --version" printed: {})", trimmed(text))};
    }
    return version;
}

task<result<int>> server_programs_version(fs::path bin_directory, duration limit) {
    const auto program = bin_directory / "postgres";
    auto what = in_c_locale({program.string(), "--version"});
    auto outcome =
        process::require_success(co_await process::run_command(std::move(what), limit),
                                 fmt::format(R"(get the version of "{}")", program.string()));
    if (!outcome) co_return std::move(outcome).error();
    co_return parse_program_version(outcome->output);
}

}  // namespace repld::postgres
