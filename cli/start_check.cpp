#include "start_check.hpp"

#include <sys/stat.h>

#include <cerrno>
#include <optional>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "bounded_run.hpp"
#include "client.hpp"
#include "config/kept_config.hpp"
#include "config/loader.hpp"
#include "instances.hpp"
#include "platform/os_error.hpp"
#include "postgres/archive/archive_status.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/setup_lines.hpp"
#include "postgres/format/unlogged_files.hpp"
#include "postgres/gate/gate_setting.hpp"
#include "postgres/gate/gate_state.hpp"
#include "postgres/server/control/start_facts.hpp"
#include "postgres/server/control/unborn_timeline.hpp"
#include "postgres/server/postmaster.hpp"
#include "postgres/server/server_files.hpp"
#include "protocol/state_codec.hpp"
#include "storage/register_store.hpp"

namespace repld::cli {
namespace {

namespace fs = std::filesystem;
using verdict = start_finding::outcome;

// Nothing is known of a file that is not there; everything else that goes wrong is an error.
result<std::optional<struct stat>> look_at(const fs::path& path) {
    struct stat seen {};
    if (::stat(path.c_str(), &seen) == 0) return std::optional<struct stat>(seen);
    if (errno == ENOENT || errno == ENOTDIR) return std::optional<struct stat>();
    return platform::os_error(fmt::format("could not stat \"{}\"", path.string()), errno);
}

bool is_there(const result<std::optional<struct stat>>& looked) {
    return looked && looked->has_value();
}

// The error on one line.
std::string words_of(const error& e) {
    std::string text = e.message + (e.detail.empty() ? "" : ": " + e.detail);
    while (!text.empty() && (text.back() == '.' || text.back() == '\n')) text.pop_back();
    for (char& c : text)
        if (c == '\n') c = ' ';
    return text;
}

// The daemon marks the data directory of every server that it ever looked at. The mark decides if
// repld.yaml does not say which directory is meant.
bool bears_our_mark(const fs::path& data_directory) {
    return is_there(look_at(data_directory / "repld.standby.signal.spare"));
}

constexpr const char* signal_exists = "standby.signal already exists";

error keeps_unlogged(const std::string& why, std::string hint) {
    return {errc::needs_person,
            "PostgreSQL must not be started now, because that would empty its unlogged tables",
            fmt::format("It could only start as a standby: {}.", why), std::move(hint)};
}

// One call of check_start().
class start_check {
public:
    start_check(const session& s, const start_question& question) : s_(s), question_(question) {
        found_.data_directory = question.data_directory;
    }

    result<start_finding> run() {
        auto mine = is_ours();
        if (!mine) return std::move(mine).error();
        if (!*mine) return there_is_a_server_ ? left_alone(found_.reason) : found_;
        if (auto refusal = why_not_start()) return std::move(*refusal);
        has_signal_ = is_there(look_at(found_.data_directory / "standby.signal"));
        if (has_signal_ && !may_keep_unlogged()) return as_standby(signal_exists);
        if (!config_) return as_standby(why_unsure_);
        const auto identifier = postgres::stored_system_identifier(found_.data_directory);
        if (!identifier) return as_standby(words_of(identifier.error()));
        return ask_daemon(*identifier);
    }

private:
    // The version and the system identifier are not compared: the unit may run other binaries than
    // repld does, and an upgrade by hand during a pause changes both.
    [[nodiscard]] std::optional<error> why_not_start() const {
        if (!config_) return std::nullopt;
        // Nothing would start the server of a host that is in no cluster again.
        if (is_there(look_at(found_.data_directory / postgres::mark_name)))
            if (auto awaited = postgres::why_address_is_awaited(found_.data_directory))
                return awaited;
        auto facts = postgres::read_directory_facts(found_.data_directory, config_->paths.state);
        // A state directory that cannot be read does not keep a standby down.
        if (!is_there(look_at(facts.rewind_marker))) facts.rewind_marker.clear();
        if (!is_there(look_at(facts.repair_marker))) facts.repair_marker.clear();
        return postgres::why_not_start(facts);
    }

    // R58: as far as the files tell. The daemon decides, if it answers.
    [[nodiscard]] bool may_keep_unlogged() const {
        if (!config_ || postgres::accepts_unlogged_loss(config_->postgres->accept_differences) ||
            !postgres::was_shut_down_as_primary(found_.data_directory))
            return false;
        const auto stored = storage::peek_register(config_->paths.state);
        if (!stored || !*stored) return false;
        const auto durable = protocol::decode_durable(**stored);
        if (!durable || durable->state() == nullptr || durable->state()->leader != durable->id)
            return false;
        const auto found = postgres::find_unlogged_pages(found_.data_directory);
        return found && !found->empty();
    }

    start_finding not_ours(std::string why) {
        found_.what = verdict::left_alone;
        found_.reason = std::move(why);
        return found_;
    }

    // Nothing on this host says that it is repld's. But the data may say that it belongs to a
    // cluster: then the state directory is lost, or this is another repld.yaml than the daemon's.
    result<start_finding> left_alone(const std::string& why) {
        const auto mark = postgres::read_mark(found_.data_directory);
        if (mark && !*mark) return not_ours(why);
        has_daemon_ = false;
        const std::string whose =
            mark ? fmt::format("belongs to {}", postgres::describe((*mark)->owner))
                 : fmt::format("has an unreadable membership file ({})", words_of(mark.error()));
        return as_standby(
            fmt::format("{}, but the data directory {}; to detach it from that cluster "
                        "permanently, remove \"{}\"",
                        why, whose, (found_.data_directory / postgres::mark_name).string()));
    }

    // R26. PostgreSQL 13 reads restore_command only now, and the daemon may not be up yet.
    [[nodiscard]] result<void> install_gate() const {
        const fs::path& data = found_.data_directory;
        const postgres::gate_paths gate{postgres::gate_program(), config_->paths.state};
        if (!is_there(look_at(data / postgres::mark_name)) || !is_there(look_at(gate.program)) ||
            is_there(look_at(data / "recovery.signal")))
            return {};
        if (!postgres::read_gate_state(gate.state_directory)) {
            const postgres::gate_state first{.data_directory = data};
            if (auto put = postgres::write_gate_state(gate.state_directory, first); !put)
                return put;
        }
        return postgres::set_gate(data, gate);
    }

    // The control file shows this only until the next start.
    result<void> record_straying() {
        const auto runs = postgres::find_postmaster(found_.data_directory);
        if (!runs || runs->has_value()) return {};
        const auto strayed = postgres::mark_as_standby(found_.data_directory, std::nullopt);
        if (!strayed) return strayed.error();
        if (auto gone = postgres::drop_unborn_timelines(found_.data_directory); !gone) return gone;
        if (has_daemon_ && config_) {  // neither is a reason to keep the server down
            static_cast<void>(install_gate().has_value());
            static_cast<void>(postgres::withhold_backlog(found_.data_directory).has_value());
        }
        if (!*strayed) return {};
        found_.reason +=
            "; it was started as a primary without being elected and must be re-cloned";
        // Or it would stream, and confirm commits that it does not hold.
        return postgres::write_auto_settings(found_.data_directory, {{"primary_conninfo", ""}});
    }

    result<start_finding> as_standby(std::string why) {
        found_.what = verdict::standby;
        found_.reason = std::move(why);
        const fs::path signal = found_.data_directory / "standby.signal";
        const bool there = is_there(look_at(signal));
        if (question_.only_tell == dry_run::yes) return found_;
        const auto recorded = record_straying();
        // Also when it is there already: it may not be on disk yet.
        auto put = postgres::put_standby_signal(found_.data_directory);
        if (!is_there(look_at(signal)) || (!put && !there))
            return error{
                errc::needs_person,
                fmt::format("could not write \"{}\", so PostgreSQL must not be started",
                            signal.string()),
                fmt::format("{}. The file is required because {}.",
                            put ? "The file disappeared" : words_of(put.error()), found_.reason),
                "Create the file as the owner of the data directory, then start PostgreSQL again."};
        if (!recorded)
            return error{errc::needs_person,
                         "could not record the server's previous role in the data directory",
                         words_of(recorded.error()) + ".",
                         "Do not start PostgreSQL until this command succeeds."};
        if (auto forgotten = postgres::forget_recovery_target(found_.data_directory); !forgotten)
            return error{errc::needs_person,
                         "could not remove the recovery target from postgresql.auto.conf",
                         words_of(forgotten.error()) + ".",
                         "Remove the recovery_target* settings from that file. Otherwise "
                         "PostgreSQL may promote itself at the target, even with standby.signal."};
        found_.written = !there;
        return found_;
    }

    // False: `found_` says why not. Becomes the directory's owner where it is true.
    result<bool> is_ours() {
        if (auto read = read_config(); !read) return std::move(read).error();
        if (found_.data_directory.empty() && configured_.empty()) {
            not_ours(fmt::format("\"{}\" does not specify a data directory", s_.config_file));
            return false;
        }
        if (found_.data_directory.empty()) found_.data_directory = configured_;
        const auto given = look_at(found_.data_directory);
        if (!given) return given.error();
        if (!*given) {
            not_ours("the directory does not exist");
            return false;
        }
        // The path may pass through links of the unit's user, so it is never followed as root.
        if (question_.for_unit && (*given)->st_uid == 0) {
            not_ours("it is owned by root, so PostgreSQL cannot run in it");
            return false;
        }
        if (auto became = become_user((*given)->st_uid, (*given)->st_gid); !became)
            return std::move(became).error();
        const auto version = look_at(found_.data_directory / "PG_VERSION");
        if (!version) return version.error();
        if (!*version) {
            not_ours("the directory is not initialized");
            return false;
        }
        there_is_a_server_ = true;
        if (!unmanaged_.empty()) {
            not_ours(unmanaged_);
            return false;
        }
        const auto same = is_configured(**given);
        if (!same) return same.error();
        if (*same || (!config_ && bears_our_mark(found_.data_directory))) return true;
        not_ours(config_
                     ? fmt::format("repld manages a different data directory, \"{}\"",
                                   configured_.string())
                     : fmt::format("{}, and repld has never managed this directory", why_unsure_));
        return false;
    }

    // Compares device and inode: links and bind mounts are other names of the same directory.
    result<bool> is_configured(const struct stat& given) {
        if (configured_.empty()) return false;
        const auto own = look_at(configured_);
        if (!own) return own.error();
        return own->has_value() && (*own)->st_dev == given.st_dev && (*own)->st_ino == given.st_ino;
    }

    result<void> read_config() {
        const auto there = look_at(s_.config_file);
        if (there && !*there) {
            unmanaged_ = fmt::format("\"{}\" does not exist, so repld does not manage this server",
                                     s_.config_file);
            return {};
        }
        auto loaded = config::load(s_.config_file);
        if (!loaded)
            if (auto kept = config::find_kept(s_.config_file)) loaded = std::move(*kept);
        if (loaded && !loaded->postgres) {
            unmanaged_ = "this node is a witness";
        } else if (loaded) {
            configured_ = loaded->postgres->data_directory;
            config_ = std::move(*loaded);
        } else {
            s_.out.warning(fmt::format("{}; run \"replctl config check\" for details",
                                       loaded.error().message));
            why_unsure_ = fmt::format("\"{}\" is invalid", s_.config_file);
            configured_ = data_directory_named_in(s_.config_file);
        }
        return {};
    }

    result<start_finding> ask_daemon(std::uint64_t identifier) {
        host_settings host;
        host.control_socket = (config_->paths.run / "repld.sock").string();
        request asked{"node start-check", effect::reads};
        asked.args = {{"data_directory", configured_.string()},
                      {"system_identifier", std::to_string(identifier)}};
        if (has_signal_) asked.args["has_standby_signal"] = true;
        s_.out.explain(fmt::format("connecting to the daemon at {}", host.control_socket));
        const auto answer = ask_local(host, asked, {question_.timeout}, {});
        if (!answer) return without_answer(words_of(answer.error()));
        if (answer->failure) return without_answer(words_of(*answer->failure));
        const auto member = bool_of(answer->result, "member");
        const auto as_it_is = bool_of(answer->result, "as_it_is");
        const std::string reason = text_of(answer->result, "reason");
        if (!member || !as_it_is) return without_answer("the daemon sent an invalid response");
        if (!*member) return left_alone(reason);
        if (bool_of(answer->result, "stays_down").value_or(false))
            return keeps_unlogged(reason,
                                  "repld starts it as soon as this node is the primary again, or "
                                  "another node is. See \"replctl cluster explain\".");
        if (has_signal_) return as_standby(signal_exists);
        if (!*as_it_is) return as_standby(reason);
        found_.what = verdict::as_it_is;
        found_.reason = reason;
        return found_;
    }

    // The state directory tells whether there is a cluster at all. An unreadable state may belong
    // to one.
    result<start_finding> without_answer(const std::string& why) {
        const auto stored = storage::peek_register(config_->paths.state);
        if (!stored) return as_standby(why + "; " + words_of(stored.error()));
        if (!*stored) return left_alone("this node is not in a cluster yet");
        const auto durable = protocol::decode_durable(**stored);
        if (!durable) return as_standby(why + "; " + words_of(durable.error()));
        if (!durable->in_cluster()) return left_alone("this node is not in a cluster yet");
        if (durable->has_left())
            return left_alone(fmt::format("this node has left cluster \"{}\"", durable->cluster));
        if (may_keep_unlogged())
            return keeps_unlogged(why,
                                  "Start repld, which then starts PostgreSQL. To give up those "
                                  "rows, add \"unlogged\" to postgres.accept_differences in "
                                  "repld.yaml.");
        return as_standby(why);
    }

    const session& s_;
    const start_question& question_;
    bool has_daemon_ = true;  // a member of a cluster manages this server
    start_finding found_;
    std::optional<config::host_config> config_;  // nothing: it cannot be used
    fs::path configured_;                        // the one that it names; empty: none
    std::string why_unsure_;
    bool there_is_a_server_ = false;
    bool has_signal_ = false;
    std::string unmanaged_;  // why no server of this host can be ours
};

}  // namespace

const char* to_string(start_finding::outcome what) noexcept {
    switch (what) {
        case verdict::as_it_is: return "as_it_is";
        case verdict::standby: return "standby";
        case verdict::left_alone: return "left_alone";
    }
    return "standby";
}

result<start_finding> check_start(const session& s, const start_question& question) {
    return start_check(s, question).run();
}

}  // namespace repld::cli
