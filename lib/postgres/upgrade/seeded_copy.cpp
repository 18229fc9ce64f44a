#include "postgres/upgrade/seeded_copy.hpp"

#include <spdlog/fmt/fmt.h>

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <system_error>

#include <nlohmann/json.hpp>

#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/clone/staging.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using json = nlohmann::json;

constexpr std::size_t line_bytes_max = 64 * 1024;
constexpr std::uint64_t piece_bytes_max = 16 * 1024 * 1024;
constexpr duration control_limit = std::chrono::seconds(10);
constexpr duration link_limit = std::chrono::minutes(10);
constexpr duration unpack_limit = std::chrono::minutes(1);  // for each answer
// A clone in place of the links may take hours.
constexpr duration silence_max = std::chrono::minutes(1);
constexpr duration broken_link_pause = std::chrono::seconds(1);
// A primary makes tables longer before it needs the room, and writes no WAL of that: the empty
// pages at the end may be there on one side only. More than that is no such difference.
constexpr std::uint64_t spare_bytes_max = 64 * 1024 * 1024;

error came_damaged(std::string why) {
    return {errc::corrupt, "the pg_upgrade files received from the primary are corrupt",
            std::move(why)};
}

// "16385_fsm": a standby may have none, or another one.
bool may_differ(const std::string& file) {
    return file.find("_fsm") != std::string::npos || file.find("_vm") != std::string::npos;
}

result<void> sync_all_of(const fs::path& folder) {
    const platform::unique_fd opened(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (opened.valid() && ::syncfs(opened.get()) == 0) return {};
    return platform::os_error(fmt::format("could not fsync \"{}\"", folder.string()), errno);
}

result<void> link_file(const file_to_link& file, const fs::path& data, const fs::path& place) {
    const fs::path from = data / file.old;
    std::error_code failed;
    const std::uint64_t size = fs::file_size(from, failed);
    const bool differs = may_differ(file.old.filename().string());
    if (failed == std::errc::no_such_file_or_directory && differs) return {};
    if (failed) return platform::path_error("stat file", from, failed);
    const std::uint64_t apart = size > file.size ? size - file.size : file.size - size;
    if (apart > spare_bytes_max && !differs)
        return error{errc::refused,
                     fmt::format("\"{}\" has {} bytes, but had {} on the old primary",
                                 from.string(), size, file.size)};
    fs::create_hard_link(from, place / file.fresh, failed);
    // An earlier attempt has come so far.
    std::error_code unlike;
    if (failed == std::errc::file_exists && fs::equivalent(from, place / file.fresh, unlike))
        return {};
    if (failed) return platform::path_error("link file", from, failed);
    return {};
}

result<void> make_links(const copy_target& to) {
    std::error_code failed;
    fs::create_directory(to.place / "pg_tblspc", to.place, failed);
    for (const tablespace_place& each : to.tablespaces)
        if (!failed)
            fs::create_directory_symlink(each.growing(), to.place / "pg_tblspc" / each.oid, failed);
    if (!failed && !to.wal.empty()) fs::create_directories(to.wal, failed);
    if (!failed && !to.wal.empty()) fs::permissions(to.wal, fs::perms::owner_all, failed);
    if (!failed && !to.wal.empty())
        fs::create_directory_symlink(to.wal, to.place / "pg_wal", failed);
    if (failed) return platform::path_error("create links in", to.place, failed);
    return {};
}

// A link between two daemons may break, and come back.
task<result<std::string>> ask_for_bytes(seed_source source, std::uint64_t from) {
    const boot_time give_up = platform::boot_now() + silence_max;
    for (;;) {
        auto bytes = co_await source(from);
        const bool silent = !bytes && (bytes.error().code == errc::unreachable ||
                                       bytes.error().code == errc::timed_out);
        if (!silent || platform::boot_now() >= give_up) co_return bytes;
        co_await async::delay(broken_link_pause);
    }
}

}  // namespace

fs::path seed_reader::inside(const std::string& name) const {
    const fs::path path(name);
    const bool leaves =
        path.is_absolute() || path.empty() ||
        std::any_of(path.begin(), path.end(), [](const fs::path& part) { return part == ".."; });
    return leaves ? fs::path() : place_ / path;
}

result<void> seed_reader::take_line(const std::string& line) {
    if (!begun_) {
        auto head = decode_seed_head(line);
        if (!head) return std::move(head).error();
        found_.head = *head;
        begun_ = true;
        return {};
    }
    const json entry = json::parse(line);
    std::error_code failed;
    if (entry.contains("at")) {
        piece_ = {entry.at("at").get<std::uint64_t>(), entry.at("bytes").get<std::uint64_t>(),
                  entry.at("sum").get<std::uint32_t>()};
        if (file_.empty() || piece_.bytes == 0 || piece_.bytes > piece_bytes_max)
            return came_damaged("A data block belongs to no file.");
        return {};
    }
    if (entry.contains("end")) {
        ended_ = true;
        return {};
    }
    const char* const kind = entry.contains("folder") ? "folder"
                             : entry.contains("link") ? "link"
                                                      : "file";
    const fs::path path = inside(entry.at(kind).get<std::string>());
    if (path.empty()) return came_damaged("A path is outside the data directory.");
    if (entry.contains("folder")) {
        fs::create_directory(path, place_, failed);  // with the same mode
    } else if (entry.contains("link")) {
        const std::string old = entry.at("old").get<std::string>();
        if (inside(old).empty()) return came_damaged("A path is outside the data directory.");
        found_.links.push_back(
            {entry.at("link").get<std::string>(), old, entry.at("size").get<std::uint64_t>()});
    } else {
        file_ = path;
        if (!std::ofstream(path, std::ios::binary | std::ios::trunc))
            return error{errc::io, fmt::format("could not create file \"{}\"", path.string())};
        fs::permissions(path, fs::perms::owner_read | fs::perms::owner_write, failed);
        if (!failed) fs::resize_file(path, entry.at("size").get<std::uint64_t>(), failed);
    }
    if (failed) return platform::path_error("create", path, failed);
    return {};
}

result<void> seed_reader::take_piece(std::string_view piece) {
    if (crc32c(piece) != piece_.sum)
        return came_damaged(fmt::format("Checksum mismatch in \"{}\".", file_.string()));
    std::fstream out(file_, std::ios::binary | std::ios::in | std::ios::out);
    out.seekp(static_cast<std::streamoff>(piece_.at));
    out.write(piece.data(), static_cast<std::streamsize>(piece.size()));
    out.close();
    piece_ = {};
    if (out) return {};
    return error{errc::io, fmt::format("could not write file \"{}\"", file_.string())};
}

result<void> seed_reader::add(std::string_view bytes) {
    rest_ += bytes;
    std::size_t done = 0;
    result<void> taken;
    try {
        while (taken && !ended_) {
            const std::string_view left = std::string_view(rest_).substr(done);
            if (piece_.bytes > 0) {
                const auto length = static_cast<std::size_t>(piece_.bytes);
                if (left.size() < length) break;
                taken = take_piece(left.substr(0, length));
                done += length;
                continue;
            }
            const auto end = left.find('\n');
            if (end == std::string_view::npos && left.size() > line_bytes_max)
                return came_damaged("A line is too long.");
            if (end == std::string_view::npos) break;
            taken = take_line(std::string(left.substr(0, end)));
            done += end + 1;
        }
    } catch (const json::exception& e) {
        return came_damaged(e.what());
    }
    rest_.erase(0, done);
    return taken;
}

task<result<std::shared_ptr<const seeded_copy>>> unpack_seed(clone_options options, copy_target to,
                                                             std::uint64_t system_identifier,
                                                             duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    const auto reader = std::make_shared<seed_reader>(to.place);
    auto done = co_await options.disk(async::job(make_links, to), unpack_limit);
    std::uint64_t from = 0;
    while (done && !reader->complete()) {
        if (platform::boot_now() >= deadline)
            co_return error{errc::timed_out,
                            "timed out fetching the pg_upgrade files from the primary"};
        auto bytes = co_await ask_for_bytes(options.seed, from);
        if (!bytes) co_return std::move(bytes).error();
        if (bytes->empty()) co_return came_damaged("The data is truncated.");
        from += bytes->size();
        std::function<result<void>()> work = [reader, bytes = std::move(*bytes)] {
            return reader->add(bytes);
        };
        done = co_await options.disk(std::move(work), unpack_limit);
        if (options.on_progress) options.on_progress(from, 0, "fetching the pg_upgrade files");
    }
    if (!done) co_return std::move(done).error();
    if (reader->found().head.system_identifier != system_identifier)
        co_return error{errc::refused,
                        "the primary's pg_upgrade files belong to a different upgrade"};
    co_return std::make_shared<const seeded_copy>(std::move(reader->found()));
}

task<result<void>> link_old_files(std::shared_ptr<const seeded_copy> copy, fs::path bin_directory,
                                  fs::path data_directory, disk_runner disk) {
    const auto control = co_await read_control_data(bin_directory, data_directory, control_limit);
    if (!control) co_return control.error();
    const std::string why = why_no_links(copy->head.old, stopped_server_of(*control));
    if (!why.empty()) co_return error{errc::refused, why};
    std::function<result<void>()> work = [copy, data_directory] {
        return link_all(*copy, data_directory);
    };
    co_return co_await disk(std::move(work), link_limit);
}

result<void> link_all(const seeded_copy& copy, const fs::path& data) {
    const fs::path place = clone_place(data);
    for (const file_to_link& each : copy.links)
        if (auto linked = link_file(each, data, place); !linked) return linked;
    std::error_code failed;
    for (fs::directory_iterator it(place / "pg_tblspc", failed), end; !failed && it != end;
         it.increment(failed))
        if (auto synced = sync_all_of(it->path()); !synced) return synced;
    if (failed) return platform::path_error("read directory", place / "pg_tblspc", failed);
    if (auto synced = sync_all_of(place / "pg_wal"); !synced) return synced;
    return sync_all_of(place);
}

result<void> check_unchanged(const seeded_copy& copy, const fs::path& data_directory) {
    const auto control = stored_control_of(data_directory);
    if (!control) return control.error();
    const stopped_server& old = copy.head.old;
    const bool same = control->checkpoint == old.checkpoint.end &&
                      control->timeline == old.checkpoint.timeline &&
                      (control->state == cluster_state_on_disk::shut_down_in_recovery ||
                       control->state == cluster_state_on_disk::shut_down);
    if (same) return {};
    return error{errc::refused,
                 fmt::format("PostgreSQL was started on \"{}\" after its files had been linked",
                             data_directory.string())};
}

result<void> lock_old_data(const fs::path& old) {
    const fs::path control = old / "global" / "pg_control";
    std::error_code failed;
    fs::rename(control, fs::path(control.string() + ".old"), failed);
    if (failed) return platform::path_error("rename", control, failed);
    return platform::sync_directory(old / "global");
}

result<void> unlock_old_data(const fs::path& old) {
    const fs::path control = old / "global" / "pg_control";
    const fs::path locked = control.string() + ".old";
    if (lies_there(control) || !lies_there(locked)) return {};
    std::error_code failed;
    fs::rename(locked, control, failed);
    if (failed) return platform::path_error("rename", locked, failed);
    return platform::sync_directory(old / "global");
}

stopped_server stopped_server_of(const control_data& control) {
    using state = cluster_state_on_disk;
    stopped_server s;
    s.system_identifier = control.system_identifier;
    s.clean = control.state == state::shut_down || control.state == state::shut_down_in_recovery;
    s.checkpoint = {control.timeline, control.checkpoint};
    s.end = control.min_recovery_end;
    s.checksums = control.data_checksum_version != 0;
    return s;
}

}  // namespace repld::postgres
