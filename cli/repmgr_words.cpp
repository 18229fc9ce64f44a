#include "repmgr_words.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <string_view>

#include <spdlog/fmt/fmt.h>

namespace repld::cli {
namespace {

struct command_row {
    std::string_view typed;
    std::string_view ours;  // empty: there is none
    std::string_view hint;
};

// docs/design/repmgr.md has the whole comparison. Commands that exist here are not in this list.
constexpr std::array commands{
    command_row{"service status", "cluster show", ""},
    command_row{"service pause", "cluster pause", ""},
    command_row{"service unpause", "cluster resume", ""},
    command_row{"master register", "primary register", ""},
    command_row{"master unregister", "primary unregister", ""},
    command_row{"witness create", "", "Run \"replctl witness join MEMBER:7432\" on the witness."},
    command_row{"witness register", "", "Run \"replctl witness join MEMBER:7432\" on the witness."},
    command_row{"daemon start", "", "Run \"systemctl start repld\"."},
    command_row{"daemon stop", "", "Run \"systemctl stop repld\"."},
    command_row{"node control", "",
                "No command is needed: a standby stops its WAL receiver before it votes."},
};

enum class takes { nothing, value, perhaps };  // perhaps: only as --option=VALUE

struct option_row {
    std::string_view name;
    std::string_view letter;
    takes value;
    std::string_view ours;  // stands in its place; empty: it is left out
    std::string_view why;   // why nothing is lost by that
};

constexpr std::string_view connects = "the daemon has its own connection settings";
constexpr std::string_view finds = "the path is set in repld.yaml";
constexpr std::string_view streams = "messages go to stderr, the result to stdout";
constexpr std::string_view copies = "a clone keeps this host's configuration files";
constexpr std::string_view waits =
    "commands wait for completion; Ctrl-C does not cancel the operation";
constexpr std::string_view carries = "the daemons perform the switchover themselves";

// Only for commands that have no option of that name.
constexpr std::array repmgr_options{
    option_row{"--csv", "", takes::nothing, "--format=csv", ""},
    option_row{"--config-file", "", takes::value, "--config", ""},
    option_row{"--help", "-?", takes::nothing, "--help", ""},
    option_row{"--version", "-V", takes::nothing, "--version", ""},
    option_row{"--version-number", "", takes::nothing, "--version", ""},
    option_row{"--verify-backup", "", takes::nothing, "--verify", ""},
    option_row{"--force", "-F", takes::nothing, "", "this command has no check to skip"},
    option_row{"--dry-run", "", takes::nothing, "", "this command changes nothing"},
    option_row{"--host", "-h", takes::value, "", connects},
    option_row{"--port", "-p", takes::value, "", connects},
    option_row{"--username", "-U", takes::value, "", connects},
    option_row{"--dbname", "-d", takes::value, "", connects},
    option_row{"--superuser", "-S", takes::value, "", connects},
    option_row{"--upstream-conninfo", "", takes::value, "", connects},
    option_row{"--replication-user", "", takes::value, "", connects},
    option_row{"--remote-user", "-R", takes::value, "", "repld does not use SSH"},
    option_row{"--remote-config-file", "-C", takes::value, "", "repld does not use SSH"},
    option_row{"--pgdata", "-D", takes::value, "", finds},
    option_row{"--pg_bindir", "-b", takes::value, "", finds},
    option_row{"--log-level", "-L", takes::value, "", streams},
    option_row{"--log-to-file", "", takes::nothing, "", streams},
    option_row{"--quiet", "-q", takes::nothing, "", streams},
    option_row{"--terse", "-t", takes::nothing, "", streams},
    option_row{"--compact", "", takes::nothing, "", "use --format csv or json in scripts"},
    option_row{"--detail", "", takes::nothing, "", "--format json shows all details"},
    option_row{"--no-wait", "-W", takes::nothing, "", waits},
    option_row{"--wait", "-w", takes::perhaps, "", waits},
    option_row{"--wait-start", "", takes::value, "", waits},
    option_row{"--wait-sync", "", takes::perhaps, "", waits},
    option_row{"--siblings-follow", "", takes::nothing, "", "the other standbys always follow"},
    option_row{"--always-promote", "", takes::nothing, "", "the most advanced standby is promoted"},
    option_row{"--force-rewind", "", takes::perhaps, "", "the \"rejoin\" setting controls this"},
    option_row{"--repmgrd-no-pause", "", takes::nothing, "", carries},
    option_row{"--repmgrd-force-unpause", "", takes::nothing, "", carries},
    option_row{"--fast-checkpoint", "-c", takes::nothing, "",
               "a clone always requests a fast checkpoint"},
    option_row{"--copy-external-config-files", "", takes::perhaps, "", copies},
    option_row{"--config-files", "", takes::value, "", copies},
    option_row{"--config-archive-dir", "", takes::value, "", copies},
    option_row{"--no-upstream-connection", "", takes::nothing, "",
               "--from selects the clone source"},
    option_row{"--without-barman", "", takes::nothing, "", "--from selects the clone source"},
};

template <class Rows, class Matches>
const auto* find_row(const Rows& rows, Matches matches) {
    const auto found = std::find_if(rows.begin(), rows.end(), matches);
    return found == rows.end() ? nullptr : &*found;
}

const option_row* row_of(std::string_view name) {
    return find_row(repmgr_options, [&](const option_row& row) {
        return row.name == name || (!row.letter.empty() && row.letter == name);
    });
}

bool knows(const std::vector<std::string>& words, const std::string& word) {
    return std::find(words.begin(), words.end(), word) != words.end();
}

bool is_number(std::string_view text) {
    return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

// repmgr's own configuration is never repld.yaml.
bool is_repmgr_conf(std::string_view path) {
    const auto file = path.substr(path.rfind('/') + 1);
    return file.find("repmgr") != std::string_view::npos && file.ends_with(".conf");
}

class translation {
public:
    translation(const std::vector<std::string>& typed, const vocabulary& ours)
        : typed_(typed), ours_(ours) {}

    in_our_words all() {
        find_command();
        if (out_.stopped) return std::move(out_);
        for (at_ = 0; at_ < typed_.size() && !out_.stopped; ++at_) {
            if (typed_[at_] == "--") break;
            one();
        }
        for (; at_ < typed_.size() && !out_.stopped; ++at_) out_.arguments.push_back(typed_[at_]);
        return std::move(out_);
    }

private:
    [[nodiscard]] bool complete() const {
        return command_.size() == 2 || (command_.size() == 1 && knows(ours_.groups, command_[0]) &&
                                        ours_.commands(command_[0]).empty());
    }

    // "-h" is --help, but in front of something that can only be a host; judged by the words
    // before.
    [[nodiscard]] bool names_host(std::size_t at) const {
        if (at + 1 >= typed_.size() || typed_[at + 1].starts_with("-")) return false;
        const std::string& next = typed_[at + 1];
        if (complete()) return !ours_.has_arguments(command_);
        return command_.empty() ? !knows(ours_.groups, next) && !is_group_of_repmgr(next)
                                : !knows(ours_.commands(command_[0]), next);
    }
    [[nodiscard]] static bool is_group_of_repmgr(const std::string& word) {
        return find_row(commands, [&](const command_row& row) {
                   return row.typed.starts_with(word + " ");
               }) != nullptr;
    }

    // Does the value of this option stand in the next word?
    [[nodiscard]] bool value_follows(std::size_t at) const {
        const std::string& word = typed_[at];
        if (word == "--config" || word == "-f" || word == "--format") return true;
        if (word == "-h") return hosts_.contains(at);
        const auto* row = row_of(word);
        return row != nullptr && row->value == takes::value;
    }

    // The two words of the command, in ours.
    void find_command() {
        std::vector<std::size_t> places;
        for (std::size_t i = 0; i < typed_.size(); ++i) {
            if (typed_[i] == "-h" && names_host(i)) hosts_.insert(i);
            if (typed_[i].starts_with("-")) {
                if (value_follows(i)) ++i;
                continue;
            }
            if (complete()) continue;
            command_.push_back(typed_[i]);
            places.push_back(i);
        }
        if (command_.size() != 2 || knows(ours_.commands(command_[0]), command_[1])) return;
        const std::string typed = command_[0] + " " + command_[1];
        const auto* row =
            find_row(commands, [&](const command_row& each) { return each.typed == typed; });
        if (row == nullptr) return;
        if (row->ours.empty()) {
            out_.stopped = error{errc::usage,
                                 fmt::format("unknown command \"{}\"", typed),
                                 {},
                                 std::string(row->hint)};
            return;
        }
        const auto blank = row->ours.find(' ');
        command_ = {std::string(row->ours.substr(0, blank)),
                    std::string(row->ours.substr(blank + 1))};
        for (std::size_t i = 0; i < places.size(); ++i) replaced_.emplace_back(places[i], i);
        out_.notices.push_back(fmt::format("\"{}\" is called \"{}\" in replctl", typed, row->ours));
    }

    void one() {
        const std::string& word = typed_[at_];
        for (const auto& [place, which] : replaced_)
            if (place == at_) return out_.arguments.push_back(command_[which]);
        const auto equals = word.find('=');
        const std::string name = word.substr(0, equals);
        if (name == "-f" || name == "--config" || name == "--config-file") {
            if (leave_out_repmgr_conf(equals)) return;
        }
        const auto* row = word.starts_with("-") ? row_of(name) : nullptr;
        const bool host = hosts_.contains(at_);
        const bool changes = name == "--dry-run";
        if (row == nullptr || changes ||
            (!host && ours_.takes(command_, name) && !lacks_unit(name, equals)))
            return out_.arguments.push_back(word);
        translate(*row, equals);
    }

    // True: the file is repmgr's, which this command does not read.
    bool leave_out_repmgr_conf(std::size_t equals) {
        if (!command_.empty() && command_[0] == "import") return false;
        const bool apart = equals == std::string::npos;
        if (apart && at_ + 1 >= typed_.size()) return false;
        const std::string file = apart ? typed_[at_ + 1] : typed_[at_].substr(equals + 1);
        if (!is_repmgr_conf(file)) return false;
        out_.notices.push_back(fmt::format("ignoring \"{}\": replctl reads repld.yaml", file));
        if (apart) ++at_;
        return true;
    }

    // repmgr's --wait stands alone or has a number of seconds; ours has a unit.
    [[nodiscard]] bool lacks_unit(const std::string& name, std::size_t equals) const {
        if (name != "--wait") return false;
        if (equals != std::string::npos) return is_number(typed_[at_].substr(equals + 1));
        return at_ + 1 >= typed_.size() || typed_[at_ + 1].starts_with("-") ||
               is_number(typed_[at_ + 1]);
    }

    void translate(const option_row& row, std::size_t equals) {
        const std::string typed = typed_[at_];
        const bool attached = equals != std::string::npos;
        std::string value = attached ? typed.substr(equals + 1) : "";
        const bool apart = !attached && at_ + 1 < typed_.size();
        if (apart &&
            (row.value == takes::value || (row.name == "--wait" && is_number(typed_[at_ + 1]))))
            value = typed_[++at_];
        if (stops(row, value)) return;
        if (row.name == "--wait" && !value.empty() && ours_.takes(command_, "--wait"))
            return out_.arguments.push_back("--wait=" + value + "s");
        if (row.name == "--force-rewind" && ours_.takes(command_, "--allow"))
            return out_.arguments.push_back("--allow=rewind");
        if (row.ours.empty()) {
            out_.notices.push_back(
                fmt::format("{} is not needed: {}", typed.substr(0, equals), row.why));
            return;
        }
        out_.arguments.emplace_back(row.ours);
        if (row.value == takes::value) out_.arguments.push_back(std::move(value));
    }

    // repmgr clones from a host that it is told; here a new standby joins the cluster.
    bool stops(const option_row& row, const std::string& value) {
        const std::vector<std::string> clone{"standby", "clone"};
        if (row.name != "--host" || command_ != clone) return false;
        out_.stopped =
            error{errc::usage,
                  "\"standby clone\" re-clones an existing member and does not take a host",
                  {},
                  fmt::format("To add a new standby, run \"replctl node join {}:7432\".", value)};
        return true;
    }

    const std::vector<std::string>& typed_;
    const vocabulary& ours_;
    in_our_words out_{};
    std::vector<std::string> command_{};
    std::set<std::size_t> hosts_{};  // places of a "-h" that names one
    // Places in `typed_` where a word of `command_` goes.
    std::vector<std::pair<std::size_t, std::size_t>> replaced_{};
    std::size_t at_ = 0;
};

}  // namespace

in_our_words from_repmgr(const std::vector<std::string>& typed, const vocabulary& ours) {
    return translation(typed, ours).all();
}

}  // namespace repld::cli
