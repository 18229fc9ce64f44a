// `replctl import repmgr`: the settings for a cluster of repmgr under repld, and the steps of the
// move.
#include <fcntl.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <memory>
#include <string>

#include <spdlog/fmt/fmt.h>

#include "async/asio.hpp"
#include "async/spawn.hpp"
#include "commands.hpp"
#include "import/repmgr_plan.hpp"
#include "import/repmgr_schema.hpp"
#include "logging/redact.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/client/conninfo.hpp"
#include "text.hpp"

namespace repld::cli {
namespace {

// Lets root act for a while as the operating system user that owns the server's data directory.
// Passwords and peer authentication are that user's.
class as_owner {
public:
    // Acts as the owner of this data directory. Only root changes its user, and not if the
    // directory is root's.
    explicit as_owner(const std::filesystem::path& data_directory);
    ~as_owner();
    as_owner(const as_owner&) = delete;
    as_owner& operator=(const as_owner&) = delete;

    // The user it stands in for, if any.
    [[nodiscard]] const std::string& user() const noexcept { return user_; }

private:
    std::string user_{};
    std::string home_{};  // of root
    gid_t group_ = 0;
};

as_owner::as_owner(const std::filesystem::path& data_directory) : group_(::getegid()) {
    struct stat folder {};
    if (::geteuid() != 0 || ::stat(data_directory.c_str(), &folder) != 0 || folder.st_uid == 0)
        return;
    const passwd* owner = ::getpwuid(folder.st_uid);
    if (owner == nullptr) return;
    const char* home = std::getenv("HOME");
    home_ = home != nullptr ? home : "";
    if (::setegid(owner->pw_gid) != 0) return;
    if (::seteuid(owner->pw_uid) != 0) {
        if (::setegid(group_) != 0) std::abort();
        return;
    }
    user_ = owner->pw_name;
    // libpq looks there for .pgpass and certificates.
    ::setenv("HOME", owner->pw_dir, 1);
}

as_owner::~as_owner() {
    if (user_.empty()) return;
    if (::seteuid(0) != 0 || ::setegid(group_) != 0) std::abort();
    if (home_.empty())
        ::unsetenv("HOME");
    else
        ::setenv("HOME", home_.c_str(), 1);
}

namespace fs = std::filesystem;

// For the connection and for each query, of each server; they are asked one after the other.
constexpr duration server_limit = std::chrono::seconds(3);

struct import_options {
    std::string repmgr_conf = "/etc/repmgr.conf";
    std::string connection;
    std::string output;
};

result<void> check_conninfo(const std::string& text) {
    auto parsed = postgres::conninfo::parse(text);
    if (!parsed) return std::move(parsed).error();
    return {};
}

using node_list = std::vector<import::repmgr_node>;

task<void> read_nodes(std::string conninfo, std::optional<result<node_list>>& answer) {
    answer = co_await import::read_repmgr_nodes(std::move(conninfo), server_limit);
}

result<node_list> nodes_of(const std::string& conninfo) {
    asio::io_context loop(1);
    std::optional<result<node_list>> answer;
    async::spawn(loop.get_executor(), read_nodes(conninfo, answer));
    loop.run();
    if (!answer) return error{errc::internal, "the query on repmgr.nodes returned no result"};
    return std::move(*answer);
}

// A connection that was asked for must come about; the one of repmgr.conf may be missing, for the
// file alone says enough for its own host.
result<node_list> find_nodes(const session& s, const import::repmgr_conf& conf,
                             const std::string& connection) {
    const std::string conninfo = connection.empty() ? conf.text("conninfo") : connection;
    if (conninfo.empty()) return node_list{};
    const as_owner owner(conf.text("data_directory"));
    if (!owner.user().empty())
        s.out.explain(fmt::format("connecting as operating system user {}", owner.user()));
    auto nodes = nodes_of(conninfo);
    if (nodes || !connection.empty()) return nodes;
    const error& e = nodes.error();
    s.out.warning(fmt::format("could not read repmgr.nodes, so only this host is imported: {}{}{}",
                              e.message, e.detail.empty() ? "" : ": ", e.detail));
    s.out.remark("HINT: Use --connection, or run this command as the owner of the data directory.");
    return node_list{};
}

error not_written(const fs::path& path, int number) {
    return {
        number == EEXIST ? errc::refused : errc::io,
        fmt::format("could not write \"{}\"", path.string()),
        fmt::format("{}.", std::strerror(number)),
        number == EEXIST
            ? "Existing files are not overwritten. Move the file away, or choose another directory."
            : ""};
}

result<void> write_new(const fs::path& path, std::string_view text) {
    platform::unique_fd file(
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0644));
    if (!file.valid()) return not_written(path, errno);
    while (!text.empty()) {
        const ssize_t done = ::write(file.get(), text.data(), text.size());
        if (done < 0 && errno == EINTR) continue;
        if (done < 0) {
            const int number = errno;
            ::unlink(path.c_str());
            return not_written(path, number);
        }
        text.remove_prefix(static_cast<std::size_t>(done));
    }
    return {};
}

// All files or none.
result<void> write_files(const import::move_plan& plan, const fs::path& folder) {
    std::error_code ec;
    fs::create_directories(folder, ec);
    if (ec)
        return error{errc::io, fmt::format("could not create directory \"{}\"", folder.string()),
                     ec.message() + "."};
    std::vector<fs::path> written;
    for (const auto& file : plan.files) {
        const auto path = folder / file.file_name;
        if (auto done = write_new(path, file.yaml); !done) {
            for (const auto& each : written) fs::remove(each, ec);
            return done;
        }
        written.push_back(path);
    }
    return {};
}

json plan_json(const import::move_plan& plan) {
    json all = {{"nodes", json::array()},
                {"settings", json::array()},
                {"options", json::array()},
                {"steps", json::array()},
                {"warnings", plan.warnings}};
    for (const auto& file : plan.files)
        all["nodes"].push_back({{"id", file.id},
                                {"name", file.node},
                                {"role", import::to_string(file.role)},
                                {"host", file.host},
                                {"file", file.file_name},
                                {"yaml", file.yaml}});
    for (const auto& setting : plan.settings)
        all["settings"].push_back(
            {{"key", setting.key}, {"value", setting.value}, {"reason", setting.reason}});
    for (const auto& option : plan.options)
        all["options"].push_back({{"key", option.entry.key},
                                  {"value", logging::redact(option.entry.value)},
                                  {"file", option.entry.file},
                                  {"line", option.entry.line},
                                  {"becomes", import::to_string(option.becomes)},
                                  {"to", option.to},
                                  {"text", option.text}});
    for (const auto& step : plan.steps)
        all["steps"].push_back({{"title", step.title},
                                {"where", step.where},
                                {"commands", step.commands},
                                {"text", step.text}});
    return all;
}

std::string files_text(const import::move_plan& plan, const std::string& folder) {
    std::string text = "Configuration files\n";
    if (!folder.empty()) {
        for (const auto& file : plan.files)
            text += "  " + (fs::path(folder) / file.file_name).string() + "\n";
        return text;
    }
    for (const auto& file : plan.files) text += "--- # " + file.file_name + "\n" + file.yaml;
    return text + "---\n";
}

std::string options_text(const import::move_plan& plan, bool carried) {
    std::string text = carried ? "\nParameters of repmgr.conf that are carried over\n"
                               : "\nParameters of repmgr.conf without an equivalent\n";
    bool any = false;
    for (const auto& option : plan.options) {
        if ((option.becomes == import::fate::nothing) == carried) continue;
        any = true;
        text += "  " + option.entry.key;
        if (!option.to.empty()) text += " -> " + option.to;
        if (option.becomes == import::fate::server) text += " -> PostgreSQL setting";
        text += ": " + option.text + "\n";
    }
    return any ? text : "";
}

std::string settings_text(const import::move_plan& plan) {
    std::string text = "\nCluster settings (passed to \"cluster create\" below)\n";
    for (const auto& setting : plan.settings)
        text += fmt::format("  {} = {}: {}\n", setting.key, setting.value, setting.reason);
    return text;
}

std::string steps_text(const import::move_plan& plan) {
    std::string text =
        "\nMigration steps (data stays in place, PostgreSQL is not restarted; run commands as "
        "root, psql as postgres)\n";
    int number = 0;
    for (const auto& step : plan.steps) {
        text += fmt::format("{}. {}  [{}]\n", ++number, step.title, step.where);
        for (const auto& command : step.commands) text += "     " + command + "\n";
        if (!step.text.empty()) text += "   " + step.text + "\n";
    }
    return text;
}

void show(const session& s, const import::move_plan& plan, const std::string& folder) {
    for (const auto& warning : plan.warnings) s.out.warning(warning);
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(plan_json(plan))); return;
        case output_format::as_csv: {
            table rows({"key", "value", "becomes", "to", "text"});
            for (const auto& option : plan.options)
                rows.add({option.entry.key, printable(logging::redact(option.entry.value)),
                          import::to_string(option.becomes), option.to, option.text});
            s.out.print(rows);
            return;
        }
        case output_format::as_table:
            s.out.print(files_text(plan, folder) + options_text(plan, true) +
                        options_text(plan, false) + settings_text(plan) + steps_text(plan));
            return;
    }
}

exit_code run_import(session& s, const import_options& options) {
    const auto failed = [&](const error& e) {
        s.out.fail(e);
        // A file that cannot be read is a wrong command line or a wrong host, as for repld.yaml.
        return e.code == errc::io ? exit_code::usage : exit_code_of(e.code);
    };
    const auto conf = import::repmgr_conf::load(fs::absolute(options.repmgr_conf));
    if (!conf) return failed(conf.error());
    // The file is judged before any server is asked, so that its errors come first.
    if (const auto alone = import::nodes_to_import(*conf, {}); !alone) return failed(alone.error());
    const auto nodes = find_nodes(s, *conf, options.connection);
    if (!nodes) return failed(nodes.error());
    const auto plan = import::plan_move(*conf, *nodes, check_conninfo);
    if (!plan) return failed(plan.error());
    if (!options.output.empty())
        if (const auto written = write_files(*plan, options.output); !written)
            return failed(written.error());
    show(s, *plan, options.output);
    return exit_code::done;
}

}  // namespace

void add_import_commands(CLI::App& root, command& chosen) {
    auto* group = add_group(root, "import", "Migrate a cluster from another tool to repld.");
    auto* app = add_command(
        group, "repmgr",
        "Generate repld.yaml for every node of a repmgr cluster, and print the migration steps.",
        "replctl import repmgr --config /etc/repmgr.conf --output repld");
    auto options = std::make_shared<import_options>();
    // Here --config is repmgr's file: no setting of repld is read.
    app->add_option("-f,--config", options->repmgr_conf,
                    "repmgr.conf of this host (default /etc/repmgr.conf)")
        ->type_name("FILE");
    app->add_option("--connection", options->connection,
                    "connection for reading repmgr.nodes (default: conninfo in repmgr.conf)")
        ->type_name("CONNINFO");
    app->add_option("--output", options->output,
                    "write one file per node to this directory; existing files are not overwritten")
        ->type_name("DIRECTORY");
    on_parsed(app, chosen, options, run_import);
}

}  // namespace repld::cli
