// `cluster restore`.
#pragma once

#include "api/command.hpp"

namespace repld::api {

// Exactly one of time_us, lsn, name and latest is set.
struct recovery_target {
    std::string typed{};  // as the operator wrote it
    std::optional<std::int64_t> time_us{};
    std::optional<std::string> lsn{};
    std::optional<std::string> name{};
    bool exclusive = false;
    std::int64_t timeline = 0;
    bool latest = false;

    void fields(auto& field) {
        API_FIELDS(typed);
        API_FIELDS_IF_SET(time_us, lsn, name, exclusive, timeline, latest);
    }
};

struct standby_outcome {
    std::string node;
    std::string outcome;

    void fields(auto& field) { API_FIELDS(node, outcome); }
};

// The figures of a dry run; null where one is not known.
struct restore_estimate {
    std::optional<std::uint32_t> target_timeline{};
    std::uint64_t backup_bytes = 0;
    std::uint64_t free_bytes = 0;
    std::optional<std::uint64_t> wal_bytes{};
    std::optional<std::uint64_t> wal_room_bytes{};
    std::optional<std::uint64_t> later_wal_bytes{};

    void fields(auto& field) {
        API_FIELDS(target_timeline, backup_bytes, free_bytes, wal_bytes, wal_room_bytes,
                   later_wal_bytes);
    }
};

// Which of the optional fields are set depends on the mode of the command.
struct restore_response {
    std::string node;
    std::string text{};
    std::vector<std::string> steps{};
    std::optional<bool> dry_run{};
    std::optional<std::string> target{};
    std::optional<std::string> backup{};
    std::optional<std::string> directory{};
    std::optional<std::string> cluster{};
    // A dry run. The estimate's fields are flattened into this object, and are not read back.
    std::optional<restore_estimate> estimate{};
    std::optional<std::int64_t> gone_seconds{};
    std::optional<std::vector<standby_outcome>> standbys{};
    // The staging server.
    std::optional<std::string> by{};
    std::optional<std::string> conninfo{};
    std::optional<bool> running{};
    std::optional<bool> ready{};
    std::optional<std::string> reached_lsn{};
    std::uint32_t reached_timeline = 0;
    std::optional<std::string> last_commit{};
    // After the swap.
    std::optional<std::uint32_t> timeline{};
    std::optional<std::string> old_data{};

    void fields(auto& field) {
        API_FIELDS(node, text);
        API_FIELDS_IF_SET(steps, dry_run, target, backup, directory, cluster);
        if (estimate) estimate->fields(field);
        API_FIELDS_IF_SET(gone_seconds, standbys, by, conninfo, running, ready, reached_lsn,
                          reached_timeline, last_commit, timeline, old_data);
    }
};

struct restore_arguments {
    std::optional<recovery_target> to{};
    std::string backup{};
    std::string directory{};
    std::int64_t port = 0;
    std::optional<bool> dry_run{};
    bool accept_incomplete = false;  // `latest` may end before WAL that is known to exist

    void fields(auto& field) {
        API_FIELDS_IF_SET(to, backup, directory, port, dry_run, accept_incomplete);
    }
};

struct restore_request : restore_arguments {
    static constexpr command_spec command{
        .name = "cluster restore", .callers = caller::cluster, .needs = condition::anywhere};
    using response = restore_response;

    bool inspect = false;
    bool end = false;
    bool finish = false;

    void fields(auto& field) {
        restore_arguments::fields(field);
        API_FIELDS_IF_SET(inspect, end, finish);
    }
};

struct restore_new_request : restore_arguments {
    static constexpr command_spec command{.name = "cluster restore-new",
                                          .needs = condition::anywhere};
    using response = restore_response;

    std::string name{};
    std::string archive_command{};  // empty: the new cluster does not archive yet
    bool replace = false;           // existing data may be set aside

    void fields(auto& field) {
        restore_arguments::fields(field);
        API_FIELDS(name, replace);
        API_FIELDS_IF_SET(archive_command);
    }
};

struct archive_wal_response {
    std::string segment;
    std::string lsn{};  // after every earlier commit; [previous release] empty

    void fields(auto& field) {
        API_FIELDS(segment);
        API_FIELDS_IF_SET(lsn);
    }
};

// Switches the primary's WAL segment and waits until it is archived.
struct archive_wal_request : no_fields {
    static constexpr command_spec command{.name = "wal close",
                                          .callers = caller::member,
                                          .runs_on = place::leader,
                                          .limit = std::chrono::seconds(75)};
    using response = archive_wal_response;
};

}  // namespace repld::api
