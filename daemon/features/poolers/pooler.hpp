// One PgBouncer, or all that share its TCP port: paused and resumed database by database. Event
// loop only; one call at a time.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/poolers.hpp"
#include "api/server_facts.hpp"
#include "async/asio.hpp"
#include "config/host_config.hpp"
#include "core/result.hpp"
#include "features/poolers/pooler_record.hpp"
#include "features/poolers/pooler_route.hpp"
#include "logging/log.hpp"
#include "node/host.hpp"
#include "postgres/client/pgbouncer.hpp"

namespace repld {

[[nodiscard]] std::string pooler_name(const config::pooler_section& how);
[[nodiscard]] bool is_tcp_console(const config::pooler_section& how);
// Reads the settings in a session of its own.
[[nodiscard]] task<result<postgres::pooler_settings>> probe_pooler(config::pooler_section how);
// Connects to each console, for `doctor` and the checks of a switchover.
[[nodiscard]] task<std::vector<api::pooler_facts>> collect_pooler_facts(host_service& host);
// Where clients reach these poolers of that node.
[[nodiscard]] task<std::vector<api::pooler_address>> find_pooler_addresses(
    std::vector<config::pooler_section> poolers, std::string node);
// Whether `when_busy` cancels an operation when the console fails that way. A PgBouncer that is not
// running has no clients to protect.
[[nodiscard]] bool aborts_unpaused(const config::pooler_section& how, const error& why);

class pooler {
public:
    explicit pooler(config::pooler_section how) : how_(std::move(how)) {}

    // Opens the sessions for pause(), and returns the databases that it would pause. Databases that
    // a person has paused are left out. `before`: the ones that this node has paused.
    task<result<held_databases>> prepare(pooler_record before);
    // Error: transactions stayed open, or it does not answer. Then its clients go on.
    task<result<void>> pause();
    task<result<void>> resume(std::vector<std::string> names);
    // Runs the command, and lets PgBouncer read its configuration again. Does nothing without a
    // command. `others`: the other data nodes. Returns the databases in which clients still hold
    // connections to a former primary.
    task<result<std::vector<postgres::pooled_database>>> route(primary_address to,
                                                               std::vector<primary_address> others,
                                                               logging::logger& log);
    // None if the pooler is on another host, which may hear of the primary from another node, or if
    // it finds the primary by itself.
    task<std::vector<postgres::pooled_database>> databases_routed_to(primary_address node);
    // Closes all connections of these databases, which then have to be resumed.
    task<result<void>> drop_clients(std::vector<std::string> names);

    // Ends the sessions of prepare().
    void close() { sessions_.clear(); }

    // The primary of the last route() that succeeded.
    [[nodiscard]] const std::optional<primary_address>& leads_to() const { return leads_to_; }

    // Its console answered prepare().
    [[nodiscard]] bool is_ready() const { return !sessions_.empty(); }
    [[nodiscard]] const config::pooler_section& how() const { return how_; }
    [[nodiscard]] std::string name() const { return pooler_name(how_); }

private:
    struct session {
        std::string
            process;  // identifies it among those on the port; empty: the console has only one
        std::string database;
        std::unique_ptr<postgres::connection> console;
    };
    task<result<session>> open_session();
    task<result<held_databases>> open_sessions(pooler_record before);
    task<result<void>> pause_one(session& which);
    // One usable session for each process.
    task<result<std::vector<postgres::connection*>>> consoles();
    task<result<void>> find_processes();
    task<result<std::vector<postgres::pooled_database>>> write_route(
        primary_address to, std::vector<primary_address> others, logging::logger& log);

    config::pooler_section how_;
    std::vector<session> sessions_;  // one for each process and database: a PAUSE occupies it
    std::optional<primary_address> leads_to_;
    std::string routed_to_;  // the node of the last route() that succeeded, whatever came after it
};

// The command line for that primary. Error: refused, where the address has other characters than
// names and numbers, since it goes to a shell.
[[nodiscard]] result<std::string> route_line(const std::string& command, const primary_address& to);

}  // namespace repld
