#include "features/lost_rows/commit_mark.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <fstream>
#include <optional>
#include <set>
#include <string_view>

#include "platform/unique_fd.hpp"

namespace repld::lost {
namespace {

// SyncRepWaitForLSN in syncrep.c. A session that is terminated instead reports no success.
constexpr std::string_view cancelled_wait_message =
    "canceling wait for synchronous replication due to user request";
constexpr std::uint64_t log_search_bytes_max = std::uint64_t{256} << 20U;
constexpr std::size_t log_chunk_bytes = std::size_t{1} << 16U;

// "xmin:xmax:xip,xip". Nothing: it is not a snapshot.
std::optional<bool> has_ended_any(std::string_view snapshot,
                                  const std::vector<std::uint32_t>& xids) {
    std::vector<std::uint32_t> numbers;
    const char* const end = snapshot.data() + snapshot.size();
    for (const char* at = snapshot.data(); at != end;) {
        std::uint64_t number = 0;
        const auto read = std::from_chars(at, end, number);
        if (read.ec != std::errc()) return std::nullopt;
        numbers.push_back(static_cast<std::uint32_t>(number));  // without the epoch
        at = read.ptr == end ? end : read.ptr + 1;
    }
    if (numbers.size() < 2) return std::nullopt;
    const std::set<std::uint32_t> running(numbers.begin() + 2, numbers.end());
    return std::ranges::any_of(xids, [&](std::uint32_t xid) {
        return static_cast<std::int32_t>(xid - numbers[1]) < 0 && !running.contains(xid);
    });
}

api::early_return search_log_file(const std::filesystem::path& file, std::uint64_t offset,
                                  std::uint64_t& budget) {
    std::ifstream in(file, std::ios::binary);
    if (!in.seekg(static_cast<std::streamoff>(offset))) return api::early_return::unknown;
    std::string text;
    for (std::string chunk(log_chunk_bytes, '\0'); in;) {
        in.read(chunk.data(), static_cast<std::streamsize>(chunk.size()));
        const auto size = static_cast<std::size_t>(in.gcount());
        text.erase(0, text.size() - std::min(text.size(), cancelled_wait_message.size()));
        text.append(chunk, 0, size);
        if (text.find(cancelled_wait_message) != std::string::npos) return api::early_return::seen;
        if (size > budget) return api::early_return::unknown;
        budget -= size;
    }
    return in.bad() ? api::early_return::unknown : api::early_return::none;
}

api::early_return search_log(const log_place& from) {
    namespace fs = std::filesystem;
    struct stat now {};
    if (from.file.empty() || ::stat(from.file.c_str(), &now) != 0 || now.st_ino != from.inode ||
        static_cast<std::uint64_t>(now.st_size) < from.offset)
        return api::early_return::unknown;
    std::uint64_t budget = log_search_bytes_max;
    const fs::path first = from.file;
    api::early_return found = search_log_file(first, from.offset, budget);
    if (!from.rotates || found != api::early_return::none) return found;
    std::error_code failed;
    const auto left_at = fs::last_write_time(first, failed);
    for (fs::directory_iterator it(first.parent_path(), failed);
         !failed && it != fs::directory_iterator() && found == api::early_return::none;
         it.increment(failed)) {
        std::error_code gone;
        if (it->path() != first && it->path().extension() == first.extension() &&
            it->is_regular_file(gone) && it->last_write_time(gone) >= left_at)
            found = search_log_file(it->path(), 0, budget);
    }
    return failed && found == api::early_return::none ? api::early_return::unknown : found;
}

}  // namespace

log_place find_log_place(const std::filesystem::path& file, bool rotates, const log_place& before) {
    std::error_code failed;
    const auto real = std::filesystem::canonical(file, failed);
    if (failed || !std::filesystem::is_regular_file(real, failed)) return {};
    const platform::unique_fd log(::open(real.c_str(), O_RDONLY | O_CLOEXEC));
    struct stat now {};
    if (!log.valid() || ::fstat(log.get(), &now) != 0) return {};
    log_place place{real.string(), now.st_ino, static_cast<std::uint64_t>(now.st_size), rotates};
    if (place != before) ::fdatasync(log.get());
    return place;
}

api::early_return find_early_return(const commit_mark& mark,
                                    const std::vector<std::uint32_t>& xids) {
    const std::optional<bool> ended = has_ended_any(mark.snapshot, xids);
    if (!ended) return api::early_return::unknown;
    return *ended ? api::early_return::seen : search_log(mark.log);
}

}  // namespace repld::lost
