#include "postgres/format/unlogged_files.hpp"

#include <algorithm>
#include <charconv>

#include "platform/os_error.hpp"
#include "postgres/format/controldata.hpp"

namespace repld::postgres {

namespace {

namespace fs = std::filesystem;

// A directory that is missing, or is dropped meanwhile, is empty.
result<std::vector<fs::path>> entries_ending_in(const fs::path& directory,
                                                std::string_view ending = {}) {
    std::vector<fs::path> found;
    std::error_code failed;
    for (fs::directory_iterator it(directory, failed), end; !failed && it != end;
         it.increment(failed))
        if (it->path().native().ends_with(ending)) found.push_back(it->path());
    if (failed && failed != std::errc::no_such_file_or_directory &&
        failed != std::errc::not_a_directory)
        return platform::path_error("read directory", directory, failed);
    return found;
}

// The initialization fork of a table is empty; that of an index or a sequence is not.
result<bool> has_unlogged_pages(const fs::path& database) {
    constexpr std::string_view fork = "_init";
    const auto forks = entries_ending_in(database, fork);
    if (!forks) return forks.error();
    return std::ranges::any_of(*forks, [&](const fs::path& init) {
        std::error_code gone;
        if (fs::file_size(init, gone) != 0) return false;
        const std::string& name = init.native();
        return fs::file_size(name.substr(0, name.size() - fork.size()), gone) > 0 && !gone;
    });
}

// "base", and this version's directory in each tablespace.
result<std::vector<fs::path>> database_roots(const fs::path& data_directory) {
    const auto version = data_directory_version(data_directory);
    if (!version) return version.error();
    const auto spaces = entries_ending_in(data_directory / "pg_tblspc");
    if (!spaces) return spaces.error();
    const std::string prefix = "PG_" + std::to_string(*version) + "_";
    std::vector<fs::path> roots{data_directory / "base"};
    for (const fs::path& space : *spaces) {
        const auto versions = entries_ending_in(space);
        if (!versions) return versions.error();
        for (const fs::path& each : *versions)
            if (each.filename().native().starts_with(prefix)) roots.push_back(each);
    }
    return roots;
}

}  // namespace

result<std::set<std::uint32_t>> find_unlogged_pages(const fs::path& data_directory) {
    const auto roots = database_roots(data_directory);
    if (!roots) return roots.error();
    std::set<std::uint32_t> found;
    for (const fs::path& root : *roots) {
        const auto databases = entries_ending_in(root);
        if (!databases) return databases.error();
        for (const fs::path& database : *databases) {
            const std::string name = database.filename();
            std::uint32_t oid = 0;
            std::from_chars(name.data(), name.data() + name.size(), oid);
            if (oid == 0 || found.contains(oid)) continue;
            const auto has = has_unlogged_pages(database);
            if (!has) return has.error();
            if (*has) found.insert(oid);
        }
    }
    return found;
}

bool accepts_unlogged_loss(const std::vector<std::string>& entries, const std::string& database) {
    const std::string name = "database " + database;
    return std::ranges::any_of(entries, [&](std::string_view entry) {
        if (entry.ends_with('*')) return name.starts_with(entry.substr(0, entry.size() - 1));
        return entry == "unlogged" || entry == name;
    });
}

bool was_shut_down_as_primary(const fs::path& data_directory) {
    const auto control = stored_control_of(data_directory);
    return control && control->state == cluster_state_on_disk::shut_down;
}

}  // namespace repld::postgres
