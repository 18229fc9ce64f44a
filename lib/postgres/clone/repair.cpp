#include "postgres/clone/repair.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <memory>
#include <system_error>
#include <vector>

#include "api/stored.hpp"
#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/datadir/tablespace.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/rewind/rewind_marker.hpp"
#include "postgres/rewind/rewind_wal.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t repair_bytes_max = std::size_t{1024} * 1024;
// For work that grows with the number of files, and reports no progress.
constexpr duration all_files_limit = std::chrono::hours(12);

// While it exists, the configuration in the data directory may be the backup's.
fs::path saved_configuration(const repair_paths& paths) {
    return paths.state / "repair-config";
}

// Copies of the links pg_wal and pg_tblspc/OID, which a restore may remove or replace.
fs::path saved_links(const repair_paths& paths) {
    return paths.state / "repair-links";
}

std::vector<fs::path> entries_in(const fs::path& directory) {
    return list_directory(directory).value_or(std::vector<fs::path>());
}

std::vector<fs::path> table_directories(const fs::path& data, int major) {
    std::vector<fs::path> found{data / "base"};
    for (const fs::path& link : entries_in(data / "pg_tblspc"))
        for (const fs::path& own : own_directories_in(link, major)) found.push_back(own);
    return found;
}

struct stored_repair {
    repair_record record{};
    std::map<std::string, std::string> tablespaces{};

    void fields(auto& field) {
        api::format_field(field, "format", 1);
        field.required("command", record.command);
        field.required("tablespaces", tablespaces);
        field.required("max_rate", record.transfer.max_rate);
        field.required("compression", record.transfer.compression);
        field.required("verify", record.verify);
        field.required("halted", record.halted);
        field.required("data_directory", record.data_directory);
    }
};

// For a comparison with the record, which holds only UTF-8.
std::string recorded_path(const fs::path& data) {
    const json path = real_directory(data).string();
    return json::parse(path.dump(-1, ' ', false, json::error_handler_t::replace));
}

std::vector<disk_usage> usage_of(const std::vector<fs::path>& directories) {
    std::vector<disk_usage> usage;
    usage.reserve(directories.size());
    for (const fs::path& each : directories) usage.push_back({each, directory_size(each)});
    return usage;
}

// Changes with every write, rename and replacement.
std::string stamp_of(const fs::path& file) {
    struct stat seen {};
    if (::lstat(file.c_str(), &seen) != 0) return {};
    return fmt::format("{} {} {}.{} {}", seen.st_ino, seen.st_size, seen.st_ctim.tv_sec,
                       seen.st_ctim.tv_nsec, file.string());
}

struct file_stamps {
    std::size_t digest = 0;  // of all files; 0: some could not be read
    std::map<fs::path, std::string> wal{};
};

file_stamps stamp_files(const fs::path& data) {
    file_stamps stamps;
    std::error_code failed;
    fs::recursive_directory_iterator it(data,
                                        fs::directory_options::follow_directory_symlink |
                                            fs::directory_options::skip_permission_denied,
                                        failed);
    for (const fs::recursive_directory_iterator end; !failed && it != end; it.increment(failed)) {
        std::string stamp = stamp_of(it->path());
        stamps.digest += std::hash<std::string>{}(stamp);
        std::error_code unknown;
        const std::string name = it->path().lexically_relative(data).string();
        if (name.starts_with("pg_wal/") && it->is_regular_file(unknown))
            stamps.wal.emplace(it->path(), std::move(stamp));
    }
    if (failed) stamps.digest = 0;
    return stamps;
}

result<void> save_links(const repair_paths& paths) {
    std::error_code failed;
    for (const fs::path& directory : {saved_links(paths), command_directory(paths.state)})
        if (fs::create_directory(directory, failed); failed)
            return platform::path_error("create directory", directory, failed);
    std::vector<fs::path> links = entries_in(paths.data / "pg_tblspc");
    links.push_back(paths.data / "pg_wal");
    for (const fs::path& link : links)
        if (const fs::path target = fs::read_symlink(link, failed); !failed)
            if (auto saved = point_link(saved_links(paths) / link.filename(), target); !saved)
                return saved;
    return {};
}

result<void> prepare_for_command(const repair_paths& paths, bool was_whole) {
    auto done = check_no_server(paths.data);
    if (done) done = clear_clone_place(paths.data);
    if (done) done = undo_command_layout(paths);
    // A backup tool takes it for a running server.
    if (done) done = platform::remove_file_durably(paths.data / "postmaster.pid");
    // Otherwise the backup's WAL from an earlier attempt would later be taken for the old WAL.
    if (done && !was_whole) done = empty_directory(paths.data / "pg_wal");
    if (done) done = save_links(paths);
    const fs::path partial = saved_configuration(paths).string() + ".new";
    if (done) done = remove_tree(partial);
    if (done) done = save_local_files(paths.data, partial);
    if (done) done = rename_durably(partial, saved_configuration(paths));
    if (done) set_logs_aside(paths.data);
    return done;
}

// Renamed first, so that a crash cannot leave a part of it.
result<void> drop_saved_configuration(const repair_paths& paths) {
    const fs::path partial = saved_configuration(paths).string() + ".new";
    if (auto gone = remove_tree(partial); !gone || !lies_there(saved_configuration(paths)))
        return gone;
    if (auto moved = rename_durably(saved_configuration(paths), partial); !moved) return moved;
    return remove_tree(partial);
}

result<void> restore_wal_link(const repair_paths& paths) {
    std::error_code no_link;
    const fs::path link = fs::read_symlink(saved_links(paths) / "pg_wal", no_link);
    if (no_link) return {};
    if (!lies_there(paths.data / "pg_wal")) return point_link(paths.data / "pg_wal", link);
    return move_wal_out(paths.data, (paths.data / link).lexically_normal());
}

result<void> restore_tablespace_links(const repair_paths& paths) {
    for (const fs::path& saved : entries_in(saved_links(paths))) {
        const fs::path link = paths.data / "pg_tblspc" / saved.filename();
        if (saved.filename() == "pg_wal" || lies_there(link)) continue;
        std::error_code failed;
        fs::create_directory(link.parent_path(), failed);
        if (auto made = point_link(link, fs::read_symlink(saved, failed)); !made) return made;
    }
    return {};
}

// The backup lacks a tablespace that was created later. Replay would create it over the old files.
result<void> empty_unlinked_tablespaces(const repair_paths& paths, int major) {
    const std::vector<fs::path> linked = entries_in(paths.data / "pg_tblspc");
    for (const fs::path& saved : entries_in(saved_links(paths))) {
        const auto is_same = [&saved](const fs::path& link) {
            std::error_code unknown;
            return fs::equivalent(link, saved, unknown);
        };
        if (saved.filename() == "pg_wal" || std::any_of(linked.begin(), linked.end(), is_same))
            continue;
        for (const fs::path& own : own_directories_in(saved, major))
            if (auto gone = remove_tree(own); !gone) return gone;
        if (lies_there(saved / "."))
            if (auto synced = platform::sync_directory(saved / "."); !synced) return synced;
    }
    return {};
}

// Not every command does this.
result<void> sync_file_systems(const fs::path& data, int major) {
    std::vector<fs::path> directories = table_directories(data, major);
    directories.push_back(data / "pg_wal");
    for (const fs::path& each : directories) {
        const platform::unique_fd fd(::open(each.c_str(), O_RDONLY | O_CLOEXEC));
        if (!fd.valid() || ::syncfs(fd.get()) != 0)
            return platform::path_error("sync the file system of", each, errno);
    }
    return {};
}

result<void> finish_command(const repair_paths& paths, const file_stamps& before, int major,
                            const clone_options& options) {
    // What the command has left of the old WAL may have diverged.
    for (const auto& [file, stamp] : before.wal)
        if (stamp_of(file) == stamp)
            if (auto gone = remove_tree(file); !gone) return gone;
    auto done = empty_directory(paths.data / "pg_replslot");
    if (done) done = remove_tree(discarded_mark(paths.data));
    if (done) done = empty_unlinked_tablespaces(paths, major);
    if (done) done = restore_wal_link(paths);
    if (done) done = bring_logs_back(paths.data);
    if (done) done = make_standby(paths.data, paths.data, options, {}, saved_configuration(paths));
    if (done) done = sync_file_systems(paths.data, major);
    return done ? drop_saved_configuration(paths) : done;
}

}  // namespace

fs::path repair_marker(const fs::path& state_directory) {
    return state_directory / "repair.json";
}

bool repair_unfinished(const fs::path& state_directory) {
    std::error_code failed;
    return fs::exists(repair_marker(state_directory), failed) || failed;
}

result<repair_record> read_repair(const fs::path& state_directory) {
    const auto text = platform::read_file(repair_marker(state_directory), repair_bytes_max);
    if (!text) return text.error();
    auto stored = api::decode_stored<stored_repair>(
        *text, fmt::format(R"(could not read "{}")", repair_marker(state_directory).string()));
    if (!stored) return stored.error();
    for (const auto& [from, to] : stored->tablespaces) stored->record.tablespaces[from] = to;
    return std::move(stored->record);
}

result<void> write_repair(const repair_paths& paths, const repair_record& record) {
    stored_repair stored{record};
    stored.record.data_directory = recorded_path(paths.data);
    for (const auto& [from, to] : record.tablespaces)
        stored.tablespaces[from.string()] = to.string();
    const std::string text =
        api::encode(stored).dump(-1, ' ', false, json::error_handler_t::replace);
    return platform::write_file_durably(repair_marker(paths.state), text + "\n", S_IRUSR | S_IWUSR);
}

result<void> halt_repair(const fs::path& state_directory, const std::string& why) {
    auto record = read_repair(state_directory);
    if (!record) return record.error();
    record->halted = why;
    return write_repair({record->data_directory, state_directory}, *record);
}

result<repair_record> repair_to_resume(const repair_paths& paths, std::uint64_t system_identifier) {
    auto record = read_repair(paths.state);
    if (!record) return record;
    if (record->data_directory != recorded_path(paths.data))
        return error{errc::needs_person,
                     fmt::format(R"(it was begun for "{}")", record->data_directory)};
    if (!record->halted.empty()) return error{errc::needs_person, record->halted};
    if (stored_system_identifier(paths.data).value_or(system_identifier) != system_identifier)
        return error{errc::needs_person, "the directory holds the data of another cluster"};
    return record;
}

fs::path command_directory(const fs::path& state_directory) {
    return state_directory / "repair-command";
}

result<void> forget_repair(const fs::path& state_directory) {
    const repair_paths paths{{}, state_directory};
    auto done = drop_saved_configuration(paths);
    if (done) done = remove_tree(saved_links(paths));
    if (done) done = remove_tree(command_directory(state_directory));
    return done ? platform::remove_file_durably(repair_marker(state_directory)) : done;
}

result<void> check_repair(const repair_paths& paths, const clone_source& source,
                          const clone_options& options) {
    if (lies_there(command_directory(paths.state)))
        if (auto idle = check_unused(command_directory(paths.state)); !idle) return idle;
    // An unfinished repair has checked this while the data was still there.
    const auto earlier = read_repair(paths.state);
    if ((!earlier || earlier->data_directory != recorded_path(paths.data)) &&
        (!is_own_data(paths.data, source, options) ||
         data_directory_version(paths.data).value_or(0) != source.major))
        return error{errc::refused, "cannot overwrite the data directory",
                     fmt::format(R"("{}" does not hold this cluster's data for PostgreSQL {}.)",
                                 paths.data.string(), source.major),
                     "Repeat the command without --discard and --in-place; it deletes nothing."};
    if (!options.command.empty()) {
        for (const fs::path& entry : entries_in(paths.data))
            if (is_repld_directory(entry) && !entry.filename().string().starts_with(clone_prefix))
                return error{errc::refused, "cannot overwrite the data directory",
                             fmt::format(R"(The command could delete "{}".)", entry.string()),
                             "Delete it if it is no longer needed, or move it elsewhere."};
        return {};
    }
    const auto places = choose_tablespaces(source, options.tablespaces, paths.data, true);
    if (!places) return places.error();
    std::vector<fs::path> freed = table_directories(paths.data, source.major);
    freed.push_back(paths.data / "pg_wal");
    return check_room(room_for_clone(source, *places, paths.data), usage_of(freed));
}

bool has_room_for_copy(const fs::path& data_directory) {
    const int major = data_directory_version(data_directory).value_or(0);
    return check_room(usage_of(table_directories(data_directory, major)), {}).has_value();
}

result<void> discard_data(const repair_paths& paths, int major) {
    auto done = check_no_server(paths.data);
    if (done) done = clear_clone_place(paths.data);
    if (done) done = undo_command_layout(paths);
    if (done) done = drop_kept_wal(paths.data);
    for (const fs::path& tables : table_directories(paths.data, major))
        if (done)
            done = tables.filename() == "base" ? empty_directory(tables) : remove_tree(tables);
    if (done) done = empty_directory(paths.data / "pg_wal");
    // Without it a clone would not keep the configuration, and a failed command may have taken it.
    if (done && !lies_there(paths.data / "PG_VERSION"))
        done = platform::write_file_durably(paths.data / "PG_VERSION", fmt::format("{}\n", major),
                                            S_IRUSR | S_IWUSR);
    return done ? mark_as_discarded(paths.data) : done;
}

result<void> undo_command_layout(const repair_paths& paths) {
    if (!lies_there(saved_configuration(paths))) return {};
    auto done = check_unused(command_directory(paths.state));
    if (done) done = restore_wal_link(paths);
    if (done) done = restore_tablespace_links(paths);
    if (done) done = bring_logs_back(paths.data);
    if (done) done = restore_local_files(saved_configuration(paths), paths.data);
    return done ? drop_saved_configuration(paths) : done;
}

task<in_place_outcome> restore_in_place(repair_paths paths, clone_source source,
                                        clone_options options, bool was_whole) {
    const auto before = std::make_shared<file_stamps>();
    const auto untouched = std::make_shared<bool>();
    std::function<result<void>()> prepare = [paths, before, untouched, was_whole] {
        auto prepared = prepare_for_command(paths, was_whole);
        if (prepared) *before = stamp_files(paths.data);
        *untouched = !prepared && undo_command_layout(paths).has_value();
        return prepared;
    };
    in_place_outcome outcome;
    outcome.done = co_await options.disk(std::move(prepare), all_files_limit);
    outcome.untouched = !outcome.done && outcome.done.error().code != errc::timed_out && *untouched;
    if (!outcome.done) co_return outcome;
    restore_request request = request_for_command(options, source, paths.data);
    request.working_directory = command_directory(paths.state);
    outcome.ran = true;
    outcome.done = co_await restore_by_command(std::move(request));

    std::function<result<void>()> finish = [paths, before, untouched, options, major = source.major,
                                            ran = outcome.done]() -> result<void> {
        *untouched = before->digest != 0 && stamp_files(paths.data).digest == before->digest;
        result<void> done = ran;
        if (done && *untouched)
            done = error{errc::refused, "the clone command has restored nothing",
                         "It succeeded, but no file in the data directory has changed."};
        if (auto idle = check_unused(command_directory(paths.state)); !idle) {
            *untouched = false;
            return done ? idle : done;
        }
        if (done) return finish_command(paths, *before, major, options);
        if (auto back = undo_command_layout(paths); !back) *untouched = false;
        return done;
    };
    outcome.done = co_await options.disk(std::move(finish), all_files_limit);
    outcome.untouched = !outcome.done && outcome.done.error().code != errc::timed_out && *untouched;
    co_return outcome;
}

}  // namespace repld::postgres
