#include "topics.hpp"

#include <sstream>

#include <CLI/CLI.hpp>

namespace repld::cli {
namespace {

const CLI::App* find_command(const CLI::App* root, const std::string& path) {
    const CLI::App* found = root;
    std::istringstream words(path);
    for (std::string word; words >> word;) found = found->get_subcommand(word);
    return found;
}

// Lists of commands have only the first line of each description.
std::string list_row(const std::string& name, const CLI::App* command, std::size_t column) {
    std::string row = "  " + name + " ";
    row.resize(std::max(row.size(), column), ' ');
    const std::string description = command->get_description();
    return row + description.substr(0, description.find('\n')) + "\n";
}

class topic_formatter : public CLI::Formatter {
public:
    std::string make_subcommand(const CLI::App* command) const override {
        return list_row(command->get_name(), command, get_column_width());
    }

    std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode mode) const override {
        const CLI::App* const root = app->get_parent();
        if (root == nullptr) return everyday(app) + Formatter::make_subcommands(app, mode);
        if (root->get_parent() != nullptr) return {};
        std::string text;
        for (const topic& each : topics()) {
            std::string rows;
            for (const std::string& path : each.commands)
                if (const CLI::App* command = find_command(root, path);
                    command->get_parent() == app)
                    rows += make_subcommand(command);
            if (!rows.empty()) text += "\n" + each.title + ":\n" + rows;
        }
        return text;
    }

private:
    [[nodiscard]] std::string everyday(const CLI::App* root) const {
        std::string text = "\n" + topics().front().title + ":\n";
        for (const std::string& path : topics().front().commands)
            text += list_row(path, find_command(root, path), get_column_width());
        return text;
    }
};

}  // namespace

const std::vector<topic>& topics() {
    static const std::vector<topic> all{
        {"Everyday commands",
         {"cluster show", "cluster explain", "cluster event", "cluster whatif", "node check",
          "doctor", "standby switchover", "cluster restart", "node ok-to-stop", "node drain",
          "node undrain", "cluster pause", "cluster resume", "cluster settings"}},
        {"Status and diagnosis",
         {"cluster status", "cluster watch", "cluster dsn", "cluster slots", "cluster diff",
          "cluster matrix", "cluster crosscheck", "node status", "daemon status", "config check"}},
        {"Recovery",
         {"standby promote", "node rejoin", "standby clone", "cluster lost", "cluster abort",
          "cluster restore", "cluster force-quorum", "node adopt"}},
        {"Installation and membership",
         {"setup", "cluster create", "cluster token", "node join", "witness join", "node set",
          "node voter", "node leave", "standby unregister", "primary unregister",
          "witness unregister", "import repmgr", "import patroni", "cluster dissolve"}},
        {"Maintenance",
         {"node service", "node sync", "cluster parameter", "cluster hba", "standby follow",
          "standby replay", "cluster upgrade", "cluster password", "cluster key",
          "cluster cleanup"}},
        {"For scripts written for repmgr", {"standby register", "primary register"}},
        {"Called by systemd units", {"node start-check", "node prepare-stop"}}};
    return all;
}

std::shared_ptr<CLI::Formatter> make_topic_formatter() {
    return std::make_shared<topic_formatter>();
}

}  // namespace repld::cli
