#include "server/archived_copy.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <fstream>
#include <system_error>

#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "async/spawn.hpp"
#include "node/change_signal.hpp"
#include "platform/boottime.hpp"
#include "platform/os_error.hpp"
#include "postgres/archive/archive_fetch.hpp"
#include "postgres/format/segment_check.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/gate/gate_state.hpp"

namespace repld {
namespace {

namespace fs = std::filesystem;

constexpr duration fetch_limit = std::chrono::seconds(10);
constexpr duration compare_limit = std::chrono::seconds(10);
// For the server.
constexpr std::uintmax_t room_left = 64U * 1024 * 1024;

// The place of one fetch, in the gate's spool. A command that was killed leaves its file to a later
// fetch with the same name, or to PostgreSQL's next start.
class fetch_place {
public:
    explicit fetch_place(const postgres::local_server& server)
        : relative(fs::path(postgres::gate_spool) / fmt::format("copy.{}", made_++ % names)),
          file(server.settings().data_directory / relative) {
        ++in_use;
    }
    ~fetch_place() { --in_use; }
    fetch_place(const fetch_place&) = delete;
    fetch_place& operator=(const fetch_place&) = delete;

    const fs::path relative;  // %p
    const fs::path file;
    static inline unsigned in_use = 0;

private:
    static constexpr unsigned names = 1024;
    static inline unsigned made_ = 0;
};

bool needs_quotes(std::string_view path) {
    return path.find_first_not_of(
               "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
               "/._-+=:@") != std::string_view::npos;
}

result<void> remove_copy(const fs::path& copy) {
    std::error_code failed;
    fs::remove(copy, failed);
    return failed ? platform::path_error("remove file", copy, failed) : result<void>();
}

// Creates nothing in a data directory that is missing or empty.
result<void> clear_place(const fs::path& copy) {
    const fs::path spool = copy.parent_path();
    const fs::path temporary = spool.parent_path();
    std::error_code failed;
    for (const fs::path& folder : {temporary, spool}) {
        if (fs::create_directory(folder, failed))
            fs::permissions(folder, fs::status(folder.parent_path(), failed).permissions(), failed);
        if (failed) return platform::path_error("create directory", folder, failed);
    }
    return remove_copy(copy);
}

result<void> make_room(std::uintmax_t size, const fs::path& copy) {
    if (auto cleared = clear_place(copy); !cleared) return cleared;
    std::error_code failed;
    const fs::space_info room = fs::space(copy.parent_path(), failed);
    if (failed) return platform::path_error("read directory", copy.parent_path(), failed);
    if (room.available < size + room_left)
        return platform::os_error(fmt::format(R"(could not create file "{}")", copy.string()),
                                  ENOSPC);
    return {};
}

result<std::uintmax_t> size_of_file(const fs::path& file) {
    std::error_code failed;
    const std::uintmax_t size = fs::file_size(file, failed);
    if (failed) return platform::path_error("read file", file, failed);
    return size;
}

result<examined_copy> examine_copy(const copy_judge& judge, const fs::path& got) {
    const auto is = judge(got);
    if (!is) return is.error();
    std::uint32_t checksum = 1;  // so that an empty file has one
    std::ifstream file(got, std::ios::binary);
    for (postgres::wal_page page{}; file.read(page.data(), page.size()).gcount() > 0;)
        checksum =
            postgres::crc32c({page.data(), static_cast<std::size_t>(file.gcount())}, checksum);
    return examined_copy{*is, false, checksum};
}

task<void> drop_copy(postgres::local_server& server, fs::path got) {
    const auto removed =
        co_await server.on_disk(async::job(remove_copy, std::move(got)), compare_limit);
    static_cast<void>(removed.has_value());  // the next comparison tries again
}

struct archive_probe {
    explicit archive_probe(const postgres::local_server& server) : place(server) {}
    fetch_place place;
    change_signal wake{};
    bool ended = false;
    std::optional<bool> there{};
};

task<void> run_probe(postgres::local_server& server, std::string restore_command, std::string name,
                     std::shared_ptr<archive_probe> probe) {
    const auto given = co_await postgres::fetch_archived(server, std::move(restore_command), name,
                                                         probe->place.relative, fetch_limit);
    std::function<result<bool>()> remove = [got = probe->place.file, name] {
        const bool is_wal = postgres::is_wal_file(got, name);
        std::error_code failed;
        return result<bool>(fs::remove(got, failed) && is_wal);
    };
    const auto there = co_await server.read_disk(std::move(remove), compare_limit);
    if (given && there) probe->there = given.value() && there.value();
    probe->ended = true;
    probe->wake.notify();
}

constexpr duration shortest_pause = std::chrono::seconds(10);
constexpr duration longest_pause = std::chrono::minutes(5);

// An archive that is down for two minutes is no news. At the first look the archiver may be writing
// the file, or a second place may be down where archive_command stores it.
unsigned looks_needed(archived_copy there) {
    if (there == archived_copy::unknown) return 5;
    return there == archived_copy::same ? 3 : 2;
}

}  // namespace

result<archived_copy> compare_copies(const fs::path& own, const fs::path& archived) {
    std::ifstream ours(own, std::ios::binary);
    if (!ours) return platform::path_error("read", own, errno);
    std::ifstream theirs(archived, std::ios::binary);
    if (!theirs) return platform::path_error("read", archived, errno);
    std::array<char, 64 * 1024> mine{};
    std::array<char, 64 * 1024> other{};
    const postgres::segment_contents records = postgres::check_segment(own);
    bool differs = false;
    for (std::uint64_t offset = 0;; offset += mine.size()) {
        ours.read(mine.data(), mine.size());
        theirs.read(other.data(), other.size());
        const auto wanted = static_cast<std::size_t>(ours.gcount());
        const auto got = static_cast<std::size_t>(theirs.gcount());
        if (ours.bad() || theirs.bad()) return platform::path_error("compare", own, EIO);
        const auto equal = static_cast<std::size_t>(
            std::mismatch(other.begin(), other.begin() + got, mine.begin()).first - other.begin());
        const bool matters = records.valid_bytes == 0 || offset + equal < records.valid_bytes;
        if (got > wanted || (equal < got && matters)) return archived_copy::other;
        if (got < wanted) return archived_copy::half;
        differs = differs || equal < got;
        if (wanted < mine.size()) break;
    }
    return !differs || postgres::check_segment(archived).complete ? archived_copy::same
                                                                  : archived_copy::other;
}

task<archived_copy> compare_with_archive(postgres::local_server& server,
                                         std::string restore_command, fs::path own) {
    const auto size = co_await server.read_disk(async::job(size_of_file, own), compare_limit);
    if (!size) co_return archived_copy::unknown;
    copy_judge judge = std::bind_front(compare_copies, own);
    const examined_copy found = co_await examine_archived(
        server, std::move(restore_command), own.filename().string(), *size, std::move(judge));
    co_return found.is;
}

task<examined_copy> examine_archived(postgres::local_server& server, std::string restore_command,
                                     std::string name, std::uintmax_t size, copy_judge judge) {
    examined_copy found;
    if (restore_command.empty()) co_return found;
    const fetch_place place(server);
    const fs::path& got = place.file;
    const auto prepared = co_await server.on_disk(async::job(make_room, size, got), compare_limit);
    if (!prepared) co_return found;
    const auto there = co_await postgres::fetch_archived(server, std::move(restore_command), name,
                                                         place.relative, fetch_limit);
    found.absent = there == false;
    if (there.value_or(false)) {
        const auto compared =
            co_await server.read_disk(async::job(examine_copy, judge, got), compare_limit);
        if (compared) found = *compared;
    }
    co_await drop_copy(server, got);
    co_return found;
}

// A failover may be waiting, so the beginning of a segment is enough. The command is left to
// finish: a killed barman-wal-restore leaves truncated files in its spool.
task<std::optional<bool>> archive_has(postgres::local_server& server, std::string restore_command,
                                      std::string name, duration limit) {
    if (restore_command.empty()) co_return false;
    const auto probe = std::make_shared<archive_probe>(server);
    const fs::path& got = probe->place.file;
    const auto prepared = co_await server.on_disk(async::job(clear_place, got), limit);
    if (!prepared) co_return std::nullopt;
    const boot_time deadline = platform::boot_now() + limit;
    const auto executor = co_await asio::this_coro::executor;
    async::spawn(executor, run_probe(server, std::move(restore_command), name, probe));
    while (!probe->ended && platform::boot_now() < deadline) {
        co_await probe->wake.next(platform::boot_now() + std::chrono::milliseconds(5));
        if (probe->ended) break;
        const auto begun =
            co_await server.read_disk(async::job(postgres::is_wal_file, got, name), limit);
        if (begun.value_or(false)) co_return true;
    }
    co_return probe->there;
}

task<std::optional<bool>> archive_answers(postgres::local_server& server,
                                          std::string restore_command,
                                          std::vector<std::string> known, duration limit) {
    // The names come from other members, and end up in a shell command.
    std::erase_if(known,
                  [](const std::string& name) { return name.empty() || needs_quotes(name); });
    if (known.empty() || restore_command.empty()) co_return true;
    const boot_time deadline = platform::boot_now() + limit;
    std::optional<bool> there = false;
    for (const std::string& name : known)
        if (there && !*there)
            there = co_await archive_has(server, restore_command, name,
                                         std::max(deadline - platform::boot_now(), duration(1)));
    co_return there;
}

task<result<process::command_outcome>> try_restore_command(postgres::local_server& server,
                                                           std::string restore_command,
                                                           std::string name, duration limit) {
    const fetch_place place(server);
    const auto prepared = co_await server.on_disk(async::job(clear_place, place.file), limit);
    if (!prepared) co_return prepared.error();
    auto outcome = co_await postgres::run_restore_command(server, std::move(restore_command),
                                                          std::move(name), place.relative, limit);
    co_await drop_copy(server, place.file);
    co_return outcome;
}

task<void> await_fetches() {
    const boot_time deadline = platform::boot_now() + fetch_limit + std::chrono::seconds(2);
    while (fetch_place::in_use > 0 && platform::boot_now() < deadline)
        co_await async::delay(std::chrono::milliseconds(20));
}

bool copy_inquiry::due(const std::string& name, boot_time now) const {
    const auto at = asked_.find(name);
    return at == asked_.end() || now >= at->second.next;
}

copy_inquiry::verdict copy_inquiry::found(const std::string& name, archived_copy there,
                                          boot_time now) {
    inquiry& last = asked_[name];
    if (last.there != there) last.times = 0;
    last.there = there;
    ++last.times;
    const unsigned needed = looks_needed(there);
    const bool again_soon = there != archived_copy::unknown && last.times < needed;
    last.pause =
        again_soon ? shortest_pause : std::clamp(2 * last.pause, shortest_pause, longest_pause);
    last.next = now + last.pause;
    return {last.times >= needed, last.times == needed};
}

std::string refusal_text(const std::string& name, archived_copy there, bool has_restore_command) {
    if (there == archived_copy::half || there == archived_copy::other)
        return fmt::format(
            "the archived copy of \"{}\" {}, and the archive rejects this server's copy. Remove it "
            "from the archive; archiving is blocked until then",
            name, there == archived_copy::half ? "is truncated" : "differs from this server's");
    if (there == archived_copy::same)
        return fmt::format(
            "archive_command fails on \"{0}\" although the archive has an identical file; "
            "archiving is blocked until it succeeds. If the command writes to several "
            "destinations, one of them may be down. If all of them work, remove \"{0}\" from the "
            "archive, and then each later file that is rejected; this server will archive them "
            "again",
            name);
    const std::string why =
        has_restore_command ? "restore_command could not fetch it" : "restore_command is not set";
    return fmt::format(
        "archive_command fails on \"{}\"; archiving is blocked until it succeeds. Could not check "
        "whether the archive has a file of that name: {}. If it has one, remove it; this server "
        "will archive its own copy again",
        name, why);
}

std::string same_copy_text(const std::string& name) {
    return fmt::format(
        "the archive rejects \"{}\" but already has an identical file, so it is marked as "
        "archived. If archive_command writes to several destinations, check that each one has it",
        name);
}

}  // namespace repld
