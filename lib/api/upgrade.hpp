// `cluster upgrade`, and what the primary's daemon asks the other nodes for it.
#pragma once

#include <map>
#include <set>

#include "api/checks.hpp"

namespace repld::api {

// --- between daemons ----------------------------------------------------------------------------

// The new version, and who asks to run its programs.
struct upgrade_target {
    int version = 0;
    std::string programs{};  // --bin-directory; empty: the usual places
    std::string by = "the primary's node";
    bool from_witness = false;

    void fields(auto& field) {
        API_FIELDS(programs, by, from_witness);
        field.required("version", version);
    }
};

// For each extension, the versions that the databases have.
using extension_versions = std::map<std::string, std::set<std::string>>;

// Empty on a witness.
struct upgrade_host_facts {
    // Why the data directory cannot be replaced; empty: it can.
    std::optional<std::string> layout_problem{};
    std::string layout_hint{};
    std::optional<std::uint64_t> free_bytes{};
    std::string configuration{};  // its directory, if that is not the data directory
    std::optional<std::string> new_configuration{};
    std::string new_data{};  // if the data directory moves

    std::string no_programs{};  // why the programs cannot be used
    std::string no_programs_hint{};
    std::string programs{};  // their directory; the rest is valid only if it was found
    std::vector<std::string> missing_extensions{};
    std::vector<std::string> older_extensions{};
    std::vector<std::string> missing_libraries{};
    // Settings that the new version does not know: those that repld leaves out, and the places of
    // those in files that it does not change.
    std::vector<std::string> unknown_settings{};
    std::vector<std::string> owner_settings{};
    std::string wrong_settings{};

    // Only in the answer to a rehearsal, which has none of the above.
    bool rehearsed = false;
    std::vector<std::string> left_behind{};
    std::string start_failure{};
    std::string schema_failure{};
    std::string schema_untested{};

    void fields(auto& field) {
        API_FIELDS_IF_SET(layout_hint, free_bytes, configuration, new_configuration, new_data,
                          no_programs);
        field.if_set("layout", layout_problem);
        if (!no_programs.empty()) field("hint", no_programs_hint);
        API_FIELDS_IF_SET(programs);
        if (!programs.empty()) {
            API_FIELDS(missing_extensions, older_extensions, missing_libraries, unknown_settings,
                       owner_settings);
            API_FIELDS_IF_SET(wrong_settings);
        }
        API_FIELDS_IF_SET(rehearsed);
        if (rehearsed) {
            API_FIELDS(left_behind);
            API_FIELDS_IF_SET(start_failure, schema_failure, schema_untested);
        }
    }
};

struct upgrade_facts_request {
    static constexpr command_spec command{.name = "upgrade facts", .callers = caller::member};
    using response = upgrade_host_facts;

    upgrade_target target{};
    extension_versions extensions{};
    // Rehearse on an empty cluster instead.
    bool rehearse = false;

    void fields(auto& field) {
        target.fields(field);
        API_FIELDS_IF_SET(rehearse);
        field.if_set("extension_versions", extensions);
    }
};

// An upgrade of a copy of a standby.
struct upgrade_trial {
    std::string failure{};  // of pg_upgrade
    std::string hint{};
    std::string node{};  // set by the primary's daemon
    std::optional<std::chrono::milliseconds> interrupted{};
    std::chrono::milliseconds stop{};
    std::chrono::milliseconds upgrade{};
    std::chrono::milliseconds start{};

    void fields(auto& field) {
        field.if_set("failed", failure);
        if (!failure.empty()) field("hint", hint);
        API_FIELDS_IF_SET(node);
        field.if_set("interrupted_ms", interrupted);
        if (!interrupted) return;
        field("stop_ms", stop);
        field("upgrade_ms", upgrade);
        field("start_ms", start);
    }
};

struct upgrade_trial_request {
    static constexpr command_spec command{.name = "upgrade trial", .callers = caller::member};
    using response = upgrade_trial;

    upgrade_target target{};
    bool cancel = false;  // the trial that is running

    void fields(auto& field) {
        field.if_set("end", cancel);
        if (!cancel) target.fields(field);
    }
};

struct old_data_response {
    std::vector<std::string> directories;

    void fields(auto& field) { field("folders", directories); }
};

// Lists the data directories of earlier versions on a host.
struct old_data_request {
    static constexpr command_spec command{.name = "upgrade old-data", .callers = caller::member};
    using response = old_data_response;

    bool remove = false;

    void fields(auto& field) { API_FIELDS(remove); }
};

struct upgrade_seed_response {
    std::string base64;  // empty: there is no more

    void fields(auto& field) { field.required("bytes", base64); }
};

// A standby that keeps its own table files fetches the rest of the new data in parts.
struct upgrade_seed_request {
    static constexpr command_spec command{.name = "upgrade seed", .callers = caller::member};
    using response = upgrade_seed_response;

    std::uint64_t offset = 0;

    void fields(auto& field) { field.required("from", offset); }
};

// --- `cluster upgrade` --------------------------------------------------------------------------

struct upgrade_response {
    std::string text;
    bool dry_run = false;

    // Only with --drop-old, which has none of the remaining members.
    std::optional<std::vector<std::string>> steps{};
    std::string node{};

    int to = 0;
    std::string primary{};
    std::vector<finding> checks{};
    std::optional<upgrade_trial> measured{};
    std::optional<refusal> refused{};
    // Only after an upgrade.
    std::optional<std::chrono::milliseconds> interrupted{};
    bool commits_blocked = false;  // they still are, so `interrupted` is a minimum
    std::string logs{};
    std::vector<std::string> warnings{};

    void fields(auto& field) {
        API_FIELDS(text, dry_run);
        API_FIELDS_IF_SET(steps);
        if (steps) return field("node", node);
        API_FIELDS(to, primary, checks);
        API_FIELDS_IF_SET(measured, refused, commits_blocked);
        field.if_set("interrupted_ms", interrupted);
        if (!interrupted) return;
        API_FIELDS(logs, warnings);
    }
};

struct upgrade_request {
    static constexpr command_spec command{.name = "cluster upgrade",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader,
                                          .limit = std::chrono::seconds(70)};
    using response = upgrade_response;

    int to = 0;
    std::string programs{};
    bool force = false;
    bool dry_run = false;
    bool measure = false;
    bool drop_old = false;  // instead of an upgrade
    std::chrono::seconds wait = std::chrono::hours(24);

    void fields(auto& field) {
        API_FIELDS(dry_run);
        API_FIELDS_IF_SET(drop_old);
        field("wait_seconds", wait);
        if (drop_old) return;
        API_FIELDS(force);
        API_FIELDS_IF_SET(programs, measure);
        field.required("to", to);
    }
};

}  // namespace repld::api
