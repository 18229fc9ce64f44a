#include "postgres/gate/gate_state.hpp"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <cerrno>
#include <fstream>
#include <map>

#include "core/utf8.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/parse_number.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* gate_state_name = "archive-gate";
constexpr const char* fetch_record_name = "record";
constexpr int gate_file_version = 1;
constexpr std::size_t gate_file_max = std::size_t{1} << 20U;

class gate_file_writer {
public:
    template <class T>
    void operator()(const char* key, const T& value) {
        if constexpr (std::is_same_v<T, boot_time>)
            (*this)(key, value.time_since_epoch());
        else if constexpr (std::is_same_v<T, duration>)
            (*this)(key, value.count());
        else if constexpr (std::is_convertible_v<T, std::string>)
            text += fmt::format("{} = {}\n", key, quote_setting(std::string(value)));
        else
            text += fmt::format("{} = {}\n", key, static_cast<std::uint64_t>(value));
    }
    std::string text = fmt::format("version = {}\n", gate_file_version);
};

class gate_file_reader {
public:
    explicit gate_file_reader(const std::string& text) {
        for (auto& [key, value] : parse_settings(text)) values[key] = std::move(value);
        if (values["version"] != std::to_string(gate_file_version)) values.clear();
    }
    template <class T>
    void operator()(const char* key, T& value) {
        const auto number = platform::parse_number<std::uint64_t>(values[key]).value_or(0);
        if constexpr (std::is_same_v<T, boot_time> || std::is_same_v<T, duration>)
            value = T(duration(static_cast<duration::rep>(number)));
        else if constexpr (std::is_convertible_v<T, std::string>)
            value = values[key];
        else
            value = static_cast<T>(number);
    }
    std::map<std::string, std::string> values;
};

void state_fields(auto& field, auto& state) {
    field("data_directory", state.data_directory);
    field("config_file", state.config_file);
    field("timeline", state.timeline);
    field("tainted", state.tainted);
    field("daemon", state.daemon);
    field("daemon_start", state.daemon_start);
    field("is_current", state.is_current);
    field("limit_until", state.limit_until);
    field("limit", state.limit.value);
    field("wait_from", state.wait_from);
    field("wait_until", state.wait_until);
    field("archived", state.archived.value);
    field("reported", state.reported.value);
}

void record_fields(auto& field, auto& record) {
    field("name", record.name);
    field("command", record.command);
    field("outcome", record.outcome);
    field("problem", record.problem);
    field("output", record.output);
    field("started", record.started);
    field("slowest", record.slowest);
    field("timeouts", record.timeouts);
    field("is_first", record.is_first);
}

// Readers see the old file or the new one.
result<void> replace_gate_file(const fs::path& path, const std::string& text) {
    const fs::path fresh = path.string() + ".new";
    std::ofstream file(fresh);
    file << text;
    file.close();
    if (file && ::rename(fresh.c_str(), path.c_str()) == 0) return {};
    return platform::path_error("write file", path, errno);
}

}  // namespace

std::optional<gate_state> read_gate_state(const fs::path& directory) {
    const auto text = platform::read_file(directory / gate_state_name, gate_file_max);
    if (!text && text.error().code == errc::refused) return std::nullopt;
    gate_file_reader reader(text.value_or(""));
    gate_state state;
    state_fields(reader, state);
    for (const auto& [key, value] : reader.values)
        if (key.starts_with("fork_"))
            state.forks.push_back({platform::parse_number<timeline_id>(key.substr(5)).value_or(0),
                                   parse_lsn(value).value_or(lsn{})});
    return state;
}

result<void> write_gate_state(const fs::path& directory, const std::optional<gate_state>& state) {
    const fs::path path = directory / gate_state_name;
    if (!state) {
        if (::unlink(path.c_str()) == 0 || errno == ENOENT) return {};
        return platform::path_error("remove file", path, errno);
    }
    gate_file_writer writer;
    state_fields(writer, *state);
    for (const wal_position& fork : state->forks)
        writer(fmt::format("fork_{:010}", fork.timeline).c_str(), to_string(fork.end));
    const bool is_new_taint =
        state->tainted != read_gate_state(directory).value_or(gate_state()).tainted;
    return is_new_taint ? platform::write_file_durably(path, writer.text, 0600)
                        : replace_gate_file(path, writer.text);
}

fs::path spool_of(fetch_kind kind) {
    return fs::path(gate_spool) / (kind == fetch_kind::segment ? "segment" : "history");
}

fetch_record read_fetch_record(const fs::path& data, fetch_kind kind) {
    const auto text = platform::read_file(data / spool_of(kind) / fetch_record_name, gate_file_max);
    fetch_record record;
    if (!text) return record;
    gate_file_reader reader(*text);
    record_fields(reader, record);
    record.output = valid_utf8(record.output);
    return record;
}

result<void> write_fetch_record(const fs::path& data, fetch_kind kind, const fetch_record& record) {
    gate_file_writer writer;
    record_fields(writer, record);
    return replace_gate_file(data / spool_of(kind) / fetch_record_name, writer.text);
}

}  // namespace repld::postgres
