#include "features/parameters/config_files.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "async/disk_worker.hpp"
#include "platform/files.hpp"
#include "platform/os_error.hpp"
#include "postgres/clone/clone_config.hpp"
#include "postgres/format/conf_files.hpp"
#include "protocol/base64.hpp"

namespace repld {

namespace {

namespace fs = std::filesystem;

constexpr std::size_t config_file_bytes_max = std::size_t{4} << 20U;

bool stays_inside(const fs::path& relative) {
    return !relative.empty() && relative.is_relative() && relative != "." &&
           std::ranges::none_of(relative, [](const fs::path& part) { return part == ".."; });
}

bool is_private_file(const fs::path& file) {
    std::error_code failed;
    return (fs::status(file, failed).permissions() & fs::perms::others_read) == fs::perms::none;
}

result<api::file_tree> read_tree(const fs::path& file, const auto& referenced) {
    auto text = platform::read_file(file, config_file_bytes_max);
    if (!text) return text.error();
    api::file_tree tree{file.parent_path().string(), std::move(*text)};
    tree.is_private = is_private_file(file);
    for (const fs::path& each : referenced) {
        const fs::path path = (file.parent_path() / each).lexically_normal();
        const fs::path relative = path.lexically_relative(file.parent_path());
        if (!stays_inside(relative) || relative == file.filename()) continue;
        std::error_code failed;
        if (fs::is_directory(path, failed)) tree.directories.insert(relative.string());
        if (!fs::is_regular_file(path, failed)) continue;
        auto included = platform::read_file(path, config_file_bytes_max);
        if (!included) return included.error();
        tree.included[relative.string()] = std::move(*included);
        tree.is_private = tree.is_private || is_private_file(path);
    }
    return tree;
}

std::vector<std::string*> texts_of(api::config_files& files) {
    std::vector<std::string*> texts;
    for (api::file_tree* tree : {&files.settings, &files.hba, &files.ident}) {
        texts.push_back(&tree->text);
        for (auto& [name, text] : tree->included) texts.push_back(&text);
    }
    return texts;
}

result<void> rename_durably(const fs::path& from, const fs::path& to) {
    std::error_code failed;
    fs::rename(from, to, failed);
    if (failed) return platform::path_error("rename file", from, failed);
    return platform::sync_directory(to.parent_path());
}

// A hard link keeps the mode and the time of the last edit. No earlier original is overwritten.
result<fs::path> save_original(const fs::path& file) {
    std::error_code failed;
    for (int number = 1;; ++number) {
        fs::path saved = saved_original_path(file, number);
        fs::create_hard_link(file, saved, failed);
        if (!failed) return saved;
        if (failed != std::errc::file_exists) return platform::path_error("save", file, failed);
    }
}

bool has_text(const fs::path& file, const std::string& text) {
    const auto present = platform::read_file(file, config_file_bytes_max);
    return present && *present == text;
}

result<void> replace_file(const fs::path& file, const std::string& text, fs::perms mode,
                          replaced_files& done) {
    std::error_code failed;
    const bool exists = fs::exists(file, failed);
    if (has_text(file, text)) return {};
    if (exists) mode &= fs::status(file, failed).permissions();
    fs::create_directories(file.parent_path(), failed);
    if (failed) return platform::path_error("create directory", file.parent_path(), failed);
    const fs::path fresh = fs::path(file) += ".repld-new";
    if (auto written = platform::place_file(fresh, text, static_cast<mode_t>(mode)); !written)
        return written;
    const result<fs::path> saved = exists ? save_original(file) : result<fs::path>(fs::path());
    if (!saved) return saved.error();
    done[file] = *saved;
    return rename_durably(fresh, file);
}

}  // namespace

task<result<config_paths>> find_config_paths(postgres::local_server& server) {
    std::vector<fs::path> found;
    for (const char* name : {"config_file", "hba_file", "ident_file"}) {
        const auto path =
            co_await server.query_value(fmt::format("SHOW {}", name), config_file_limit);
        if (!path) co_return path.error();
        found.push_back(fs::path(*path).lexically_normal());
    }
    co_return config_paths{found[0], found[1], found[2]};
}

task<result<api::config_files>> export_config_files(postgres::local_server& server) {
    const auto paths = co_await find_config_paths(server);
    if (!paths) co_return paths.error();
    auto files =
        co_await server.read_disk(async::job(read_config_files, *paths), config_file_limit);
    if (!files) co_return files;
    files->data_directory = server.settings().data_directory.string();
    for (std::string* text : texts_of(*files)) *text = protocol::to_base64(*text);
    co_return files;
}

result<api::config_files> import_config_files(api::config_files sent) {
    const error malformed{errc::protocol, "received malformed configuration files"};
    for (std::string* text : texts_of(sent)) {
        auto decoded = protocol::from_base64(*text);
        if (!decoded) return malformed;
        *text = std::move(*decoded);
    }
    for (const api::file_tree* tree : {&sent.settings, &sent.hba, &sent.ident}) {
        if (tree->directory.empty() || !std::ranges::all_of(tree->directories, stays_inside))
            return malformed;
        for (const auto& [name, text] : tree->included)
            if (!stays_inside(name)) return malformed;
    }
    return sent;
}

fs::path saved_original_path(fs::path file, int number) {
    file += number == 1 ? ".repld-old" : fmt::format(".repld-old-{}", number);
    return file;
}

result<api::config_files> read_config_files(const config_paths& paths) {
    auto settings = read_tree(paths.settings, postgres::scan_conf(paths.settings).paths);
    if (!settings) return settings.error();
    auto hba = read_tree(paths.hba, postgres::find_auth_paths(paths.hba));
    if (!hba) return hba.error();
    // PostgreSQL runs without this one.
    std::error_code failed;
    result<api::file_tree> ident = api::file_tree{paths.ident.parent_path().string()};
    if (fs::exists(paths.ident, failed))
        ident = read_tree(paths.ident, postgres::find_auth_paths(paths.ident));
    if (!ident) return ident.error();
    return api::config_files{{}, std::move(*settings), std::move(*hba), std::move(*ident)};
}

bool is_replaceable(const fs::path& file) {
    struct stat info {};
    if (::lstat(file.c_str(), &info) != 0) return true;
    return S_ISREG(info.st_mode) && info.st_uid == ::geteuid() && (info.st_mode & S_IWUSR) != 0;
}

result<void> check_replaceable(const file_texts& files) {
    for (const auto& [file, text] : files)
        if (!is_replaceable(file) && !has_text(file, text))
            return error{errc::refused,
                         fmt::format("\"{}\" is a symbolic link, read-only or another user's",
                                     file.string()),
                         {},
                         "Change it where it is managed."};
    return {};
}

result<replaced_files> replace_files(const file_texts& files, fs::perms allowed) {
    if (auto allowed_to = check_replaceable(files); !allowed_to) return allowed_to.error();
    replaced_files done;
    for (const auto& [file, text] : files) {
        auto replaced = replace_file(file, text, allowed, done);
        if (replaced) continue;
        if (auto restored = restore_files(done); !restored)
            return error{errc::needs_person, restored.error().message};
        return replaced.error();
    }
    return done;
}

result<void> restore_files(const replaced_files& files) {
    for (const auto& [file, saved] : files) {
        auto done =
            saved.empty() ? platform::remove_file_durably(file) : rename_durably(saved, file);
        if (!done) return done;
    }
    return {};
}

}  // namespace repld
