// What `replctl setup` knows about this host. Plain values; discovery.hpp collects them.
#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "config/host_config.hpp"
#include "postgres/format/hba_file.hpp"
#include "postgres/format/networks.hpp"

namespace repld::cli::setup {

struct options {
    bool witness = false;
    std::string instance;  // of the template units; empty: the plain units
    std::string postgres;  // selects a server: its name, unit or data directory
    std::string address;
    std::string name;
    std::string location;
    node_id id = 0;
    std::uint16_t port = 0;
    std::vector<std::string> allow;  // networks for pg_hba.conf, besides the host's own
    bool tls = false;                // also for a member, or against an existing repld.yaml
    bool activate_rules = false;     // dormant ones in pg_hba.conf
    bool restart = false;
    bool dry_run = false;

    // The user that the units run as.
    [[nodiscard]] std::string user() const { return witness ? "repld" : "postgres"; }
    // "repld", or "repld-NAME" for an instance: names the state directory and the sudoers file.
    [[nodiscard]] std::string stem() const {
        return instance.empty() ? "repld" : "repld-" + instance;
    }
    [[nodiscard]] std::filesystem::path config_file() const {
        return "/etc/repld/" + (instance.empty() ? "repld" : instance) + ".yaml";
    }
};

// A PostgreSQL server as its packages lay it out.
struct server {
    std::string name;     // "15-main" on Debian, otherwise the unit
    std::string unit;     // without ".service"
    std::string cluster;  // "main" on Debian; empty in the Red Hat layouts
    int version = 0;      // 0: unknown, as with Red Hat's own package before initdb
    std::filesystem::path data_directory;
    std::filesystem::path config_directory;
    bool must_create = false;  // Debian: the programs are installed, but there is no cluster

    [[nodiscard]] bool is_debian() const { return !cluster.empty(); }
};

// What a running server has in effect.
struct live_settings {
    std::string listen_addresses;
    bool rewindable = false;         // wal_log_hints or data checksums
    std::string config_errors;       // "file:line: text" of lines that would prevent a start
    std::int64_t max_slots = 0;      // max_replication_slots
    std::int64_t slots_to_hold = 0;  // its slots, if each logical one were held
};

// The files that the ssl_* settings name, whether or not ssl is on.
struct tls_facts {
    bool has_usable_pair = false;
    bool prevents_binding = false;
    bool group_reads_data = false;        // initdb --allow-group-access
    std::vector<std::string> unreadable;  // settings that would make TLS fail to start
};

struct server_facts {
    server which;
    bool configured = false;  // it has a postgresql.conf, or pg_createcluster will write one
    // Set only for an empty data directory, from which the daemon cannot tell the version.
    std::filesystem::path bin_directory;
    bool has_conf_d = false;                      // postgresql.conf includes conf.d
    std::map<std::string, std::string> settings;  // from all configuration files
    std::map<std::string, std::vector<std::filesystem::path>> set_in;  // the files of each setting
    std::filesystem::path hba_file;
    std::vector<postgres::host_rule> rules;
    tls_facts tls;
    bool has_data = false;  // or pg_createcluster will create it
    bool member = false;    // of a repld cluster, according to its data directory or the daemon
    bool running = false;
    bool unit_active = false;
    bool starts_at_boot = false;
    std::optional<live_settings> live;
    std::string login_error;  // why a running server has no `live`
    std::string role = "repld";
    std::string database = "repld";
    std::map<std::string, std::string> missing_drop_ins;  // of its unit: file name, text
    bool has_sudo = false;
    std::string sudoers;
};

struct unit_state {
    std::string name;
    bool enabled = false;
    bool active = false;
};

struct host_facts {
    std::optional<config::host_config> config;  // the existing repld.yaml
    std::string name;
    std::string address;
    std::vector<std::string> resolved;  // the IP addresses that `address` stands for
    postgres::interface_list interfaces;
    std::uint16_t peer_port = 0;
    bool user_exists = false;
    bool config_directory_exists = false;
    bool config_directory_is_foreign = false;  // the user of the other role owns it
    std::optional<server_facts> postgres;      // none on a witness
    std::vector<unit_state> units;             // ours, in starting order
};

}  // namespace repld::cli::setup
