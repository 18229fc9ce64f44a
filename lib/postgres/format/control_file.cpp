#include "postgres/format/control_file.hpp"

#include <spdlog/fmt/fmt.h>

#include <array>
#include <cstring>
#include <string>

#include "platform/files.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {

namespace fs = std::filesystem;

namespace {

// The file, if it begins as a control file does: uint64 system_identifier, uint32
// pg_control_version, in the machine's byte order. The server pads it to 8 KiB.
result<std::string> stored_control_file(const fs::path& data_directory) {
    constexpr std::size_t file_bytes_max = 64 * 1024;
    constexpr std::uint32_t version_least = 1000;
    constexpr std::uint32_t version_most = 9999;
    const auto path = data_directory / "global" / "pg_control";
    auto bytes = platform::read_file(path, file_bytes_max);
    if (!bytes) return error{errc::io, bytes.error().message};
    std::uint64_t identifier = 0;
    std::uint32_t version = 0;
    if (bytes->size() >= sizeof identifier + sizeof version) {
        std::memcpy(&identifier, bytes->data(), sizeof identifier);
        std::memcpy(&version, bytes->data() + sizeof identifier, sizeof version);
    }
    if (identifier == 0 || version < version_least || version > version_most)
        return error{errc::corrupt,
                     fmt::format(R"(file "{}" is not a valid control file)", path.string())};
    return bytes;
}

}  // namespace

result<std::uint64_t> stored_system_identifier(const fs::path& data_directory) {
    const auto bytes = stored_control_file(data_directory);
    if (!bytes) return bytes.error();
    std::uint64_t identifier = 0;
    std::memcpy(&identifier, bytes->data(), sizeof identifier);
    return identifier;
}

result<stored_control> stored_control_of(const fs::path& data_directory) {
    // After the first two fields come uint32 catalog version, the state (an enum), int64 time,
    // uint64 checkpoint, and a copy of the checkpoint record, which begins with uint64 redo, uint32
    // timeline.
    constexpr std::size_t state_at = 16;
    constexpr std::size_t checkpoint_at = 32;
    constexpr std::size_t timeline_at = 48;
    const auto bytes = stored_control_file(data_directory);
    if (!bytes) return bytes.error();
    stored_control c;
    std::uint32_t state = 0;
    if (bytes->size() < timeline_at + sizeof c.timeline)
        return error{errc::corrupt, "the control file is too short"};
    std::memcpy(&state, bytes->data() + state_at, sizeof state);
    std::memcpy(&c.checkpoint.value, bytes->data() + checkpoint_at, sizeof c.checkpoint.value);
    std::memcpy(&c.timeline, bytes->data() + timeline_at, sizeof c.timeline);
    if (state > static_cast<std::uint32_t>(cluster_state_on_disk::in_production))
        return error{errc::corrupt, "invalid database cluster state in the control file"};
    // The enum has the order of the server's.
    c.state = static_cast<cluster_state_on_disk>(state);
    return c;
}

// Its offset differs between versions. It follows xlog_blcksz, a few fields after floatFormat and
// blcksz.
result<std::uint64_t> stored_wal_segment_size(const fs::path& data_directory) {
    constexpr double float_format = 1234567.0;
    const auto bytes = stored_control_file(data_directory);
    if (!bytes) return bytes.error();
    std::string mark(sizeof float_format, '\0');
    std::memcpy(mark.data(), &float_format, mark.size());
    std::array<std::uint32_t, 2> sizes{};
    for (auto at = std::min(bytes->find(mark), bytes->size()) + mark.size() + sizeof sizes[0];
         at + sizeof sizes <= bytes->size(); at += sizeof sizes[0]) {
        std::memcpy(sizes.data(), bytes->data() + at, sizeof sizes);
        if (sizes[0] == wal_page_size && valid_segment_size(sizes[1]))
            return std::uint64_t{sizes[1]};
    }
    return error{errc::corrupt, "could not find the WAL segment size in the control file"};
}

}  // namespace repld::postgres
