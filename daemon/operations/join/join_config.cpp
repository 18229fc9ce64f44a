#include "operations/join/join_config.hpp"

#include <spdlog/fmt/fmt.h>

#include <array>

#include "features/parameters/file_copy.hpp"
#include "platform/os_error.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/settings_file.hpp"

namespace repld {

namespace {

namespace fs = std::filesystem;

// pg_createcluster finishes postgresql.conf just after it has written "environment". This finds a
// changed time zone or locale, which the content does not give away.
bool was_written_later(const fs::path& file, const std::string& text) {
    if (text.find(postgres::setup_line_marker) != std::string::npos) return false;
    std::array<std::error_code, 2> failed;
    const auto created = fs::last_write_time(file.parent_path() / "environment", failed[0]);
    const auto written = fs::last_write_time(file, failed[1]);
    return failed[0] || failed[1] || written > created + std::chrono::seconds(10);
}

// The server would not start without these files.
std::set<std::string> find_missing_tls_files(const api::file_tree& source,
                                             const postgres::conf_contents& own,
                                             const fs::path& data_directory,
                                             std::vector<std::string>& notices) {
    std::string all = source.text;
    for (const auto& [path, text] : source.included) all += "\n" + text;
    std::set<std::string> names;
    for (const auto& [name, value] : postgres::parse_settings(all)) {
        std::error_code failed;
        if (!name.starts_with("ssl_") || !(name.ends_with("_file") || name.ends_with("_dir")) ||
            own.values.contains(name) || fs::exists(data_directory / value, failed))
            continue;
        if (names.insert(name).second)
            notices.push_back(fmt::format(
                "{} was not copied from the primary, because \"{}\" does not exist on this host",
                name, value));
    }
    if (names.contains("ssl_cert_file") || names.contains("ssl_key_file")) {
        names.insert("ssl");
        notices.emplace_back("ssl was not copied from the primary either");
    }
    return names;
}

result<void> create_include_directories(const api::file_tree& source, const fs::path& file) {
    for (const std::string& name : source.directories) {
        std::error_code failed;
        fs::create_directories(file.parent_path() / name, failed);
        if (failed) return platform::path_error("create directory", name, failed);
    }
    return {};
}

}  // namespace

result<config_copy> prepare_config_copy(const api::config_files& sent,
                                        const fs::path& data_directory,
                                        const std::string& remote_role) {
    config_copy adopted;
    const auto file = postgres::conf_outside(data_directory);
    if (!file) return adopted;
    const auto source = import_config_files(sent);
    if (!source) return source.error();
    const postgres::conf_contents conf = postgres::scan_conf(*file);
    const auto path_of = [&](const char* parameter, const char* otherwise) {
        const auto set = conf.values.find(parameter);
        return set != conf.values.end() ? data_directory / set->second
                                        : file->parent_path() / otherwise;
    };
    const config_paths paths{*file, path_of("hba_file", "pg_hba.conf"),
                             path_of("ident_file", "pg_ident.conf")};
    auto own = read_config_files(paths);
    if (!own) return own.error();
    own->data_directory = data_directory.string();

    const auto may_replace = [&adopted](const fs::path& path, bool is_packaged) {
        if (is_packaged && is_replaceable(path)) return true;
        adopted.notices.push_back(
            fmt::format("kept \"{}\" instead of the primary's, because it is not as the package "
                        "installed it",
                        path.string()));
        return false;
    };
    if (!source->settings.is_private) adopted.settings_mode |= fs::perms::others_read;
    if (may_replace(*file, has_packaged_settings(own->settings.text) &&
                               !was_written_later(*file, own->settings.text))) {
        adopted.settings = copy_settings_files(
            *source, *own, *file,
            find_missing_tls_files(source->settings, conf, data_directory, adopted.notices));
        if (auto made = create_include_directories(source->settings, *file); !made)
            return made.error();
    }
    if (may_replace(paths.hba, has_packaged_rules(own->hba.text)))
        adopted.auth = copy_auth_files(source->hba, own->hba, paths.hba, remote_role);
    if (may_replace(paths.ident, active_lines(own->ident.text).empty()))
        adopted.auth.merge(copy_auth_files(source->ident, own->ident, paths.ident, remote_role));
    return adopted;
}

result<std::string> missing_config_hint(const std::string& primary_directory,
                                        const fs::path& data_directory) {
    if (!postgres::conf_candidates(data_directory).empty()) return std::string();
    return fmt::format(
        "This host has no postgresql.conf. Copy the configuration files from \"{}\" on the primary "
        "to \"{}\", adapt their paths and addresses, and join again without --replace; the data "
        "is not copied again.",
        primary_directory, data_directory.string());
}

result<replaced_files> install_config_copy(const config_copy& copy) {
    auto settings = replace_files(copy.settings, copy.settings_mode);
    if (!settings) return settings;
    auto auth = replace_files(copy.auth, private_file_mode);
    if (auth)
        auth->merge(*settings);
    else if (const auto restored = restore_files(*settings); !restored)
        return error{errc::needs_person, restored.error().message};
    return auth;
}

}  // namespace repld
