#include "features/lost_rows/report_store.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "protocol/base64.hpp"

namespace repld::lost {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t summary_bytes_max = std::size_t{64} << 20U;
constexpr std::size_t chunk_bytes = std::size_t{512} << 10U;  // fits a control socket's frame
constexpr mode_t owner_only = S_IRUSR | S_IWUSR;

fs::path summary_path(const fs::path& directory, const std::string& id) {
    return directory / (id + ".json");
}

fs::path rows_path(const fs::path& directory, const std::string& id) {
    return directory / (id + ".rows");
}

platform::unique_fd open_rows(const fs::path& path) {
    return platform::unique_fd(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, owner_only));
}

}  // namespace

result<api::lost_report> read_report(const fs::path& directory, const std::string& id) {
    const auto text = platform::read_file(summary_path(directory, id), summary_bytes_max);
    if (!text) return text.error();
    return api::decode<api::lost_report>(json::parse(*text, nullptr, false));
}

result<void> write_report(const fs::path& directory, const api::lost_report& report) {
    if (::mkdir(directory.c_str(), S_IRWXU) != 0 && errno != EEXIST)
        return platform::path_error("create directory", directory, errno);
    if (auto synced = platform::sync_directory(directory.parent_path()); !synced) return synced;
    const fs::path path = rows_path(directory, report.id);
    const platform::unique_fd rows = open_rows(path);
    if (!rows.valid() || ::ftruncate(rows.get(), static_cast<off_t>(report.rows_bytes)) != 0 ||
        ::fsync(rows.get()) != 0)
        return platform::path_error("write file", path, errno);
    return platform::write_file_durably(summary_path(directory, report.id),
                                        api::encode(report).dump(), owner_only);
}

result<void> write_rows(const fs::path& directory, const std::string& id, std::uint64_t offset,
                        const std::string& lines) {
    const fs::path path = rows_path(directory, id);
    const platform::unique_fd rows = open_rows(path);
    if (!rows.valid()) return platform::path_error("open file", path, errno);
    for (std::size_t done = 0; done < lines.size();) {
        const ssize_t written = ::pwrite(rows.get(), lines.data() + done, lines.size() - done,
                                         static_cast<off_t>(offset + done));
        if (written <= 0) return platform::path_error("write file", path, errno);
        done += static_cast<std::size_t>(written);
    }
    return {};
}

result<std::uint64_t> room_for_rows(const fs::path& directory) {
    std::error_code failed;
    const fs::space_info space = fs::space(directory, failed);
    if (failed) return platform::path_error("examine directory", directory, failed);
    return std::uint64_t{space.available / 4};
}

result<std::vector<std::string>> expire_reports(const fs::path& directory, duration retention,
                                                const std::set<std::string>& kept) {
    std::vector<std::string> ids;
    std::error_code failed;
    fs::directory_iterator it(directory, failed);
    if (failed == std::errc::no_such_file_or_directory) return ids;
    for (; !failed && it != fs::directory_iterator(); it.increment(failed)) {
        // Rows expire with their summary. Other files are left by interrupted writes.
        const fs::path& path = it->path();
        const fs::path summary = summary_path(directory, path.stem().string());
        std::error_code gone;
        const auto written = fs::last_write_time(fs::exists(summary, gone) ? summary : path, gone);
        if (gone) continue;
        if (fs::file_time_type::clock::now() - written <= retention ||
            kept.contains(path.stem().string())) {
            if (path == summary) ids.push_back(path.stem().string());
        } else {
            fs::remove(rows_path(directory, path.stem().string()), gone);
            fs::remove(path, gone);
        }
    }
    if (failed) return platform::path_error("read directory", directory, failed);
    return ids;
}

result<api::lost_file_response> read_report_file(const fs::path& directory,
                                                 const api::lost_file_request& wanted) {
    const std::string& id = wanted.report.id;
    if (id.empty() || id.find_first_not_of("0123456789ABCDEF-") != std::string::npos)
        return error{errc::refused, "invalid incident ID"};
    const fs::path path = wanted.rows ? rows_path(directory, id) : summary_path(directory, id);
    const platform::unique_fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file.valid()) return platform::path_error("open file", path, errno);
    std::string chunk(chunk_bytes, '\0');
    const ssize_t size =
        ::pread(file.get(), chunk.data(), chunk.size(), static_cast<off_t>(wanted.offset));
    if (size < 0) return platform::path_error("read file", path, errno);
    chunk.resize(static_cast<std::size_t>(size));
    return api::lost_file_response{protocol::to_base64(chunk)};
}

}  // namespace repld::lost
