// The PostgreSQL server of this host. A witness has none. Event loop only.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "api/archive.hpp"
#include "async/asio.hpp"
#include "config/upgraded_values.hpp"
#include "core/event.hpp"
#include "postgres/server/server.hpp"

namespace repld {

namespace postgres {
class server_controller;
}

// It must own everything that it uses.
using borrowed_step = std::function<task<result<void>>(postgres::server_controller&)>;

struct archiving_facts {
    std::optional<std::size_t> waiting{};           // files; nothing: archiving is off, or unknown
    std::string stuck_on{};                         // the archiver fails or hangs on this file
    std::optional<api::archive_verdict> verdict{};  // only on the primary
};

class server_service {
public:
    server_service() = default;
    server_service(const server_service&) = delete;
    server_service& operator=(const server_service&) = delete;
    virtual ~server_service() = default;

    // The latest observation.
    [[nodiscard]] virtual const postgres::observation& last() const = 0;
    // Observes now, and feeds the result to the core.
    virtual task<postgres::observation> observe() = 0;
    virtual void observe_soon() = 0;

    // The progress of the core's current task, for display; empty: there is none.
    [[nodiscard]] virtual const std::string& doing() const = 0;
    // A task is changing the server, even if it has nothing to display.
    [[nodiscard]] virtual bool busy() const = 0;

    // Asks the core, and waits for the outcome. A fence interrupts the change. Errors: refused (not
    // in this state), needs_person (interrupted; may not be the primary), those of the change.
    virtual task<result<void>> change(change_server what) = 0;
    // `stall_limit` counts from the last progress of the shutdown.
    task<result<void>> stop(postgres::stop_mode mode, duration stall_limit, bool restarts = false) {
        return change({.stop = {stall_limit, mode == postgres::stop_mode::immediate, restarts}});
    }
    task<result<void>> start_as_primary(bool pause_confirmed) {
        return change(
            {.what = change_server::kind::start_primary, .pause_confirmed = pause_confirmed});
    }
    task<result<void>> start_as_standby() { return change({change_server::kind::start_standby}); }
    task<result<void>> detach() { return change({change_server::kind::detach}); }
    task<result<void>> reconnect(node_id upstream) {
        return change({.what = change_server::kind::reconnect, .upstream = upstream});
    }
    // Any other change, as a task of the core. Only on a node that is no member, or during a join
    // or an upgrade. Errors: those of change().
    virtual task<result<void>> borrow(borrowed_step step) = 0;

    // Queries and files.
    [[nodiscard]] virtual postgres::local_server& instance() = 0;
    // Writes a checkpoint on a new primary: pg_rewind on the other nodes needs one on its timeline.
    virtual task<void> checkpoint_timeline() = 0;
    // Completes the history files in the WAL archive. False: not within `limit`.
    virtual task<bool> complete_archive(duration limit) = 0;
    virtual task<archiving_facts> survey_archiving() = 0;

    // Where the server programs of another major version may be.
    [[nodiscard]] virtual std::vector<std::filesystem::path> program_places(int version) const = 0;
    // After a major upgrade (R40): overrides values of repld.yaml, for the guard too.
    // Precondition: the server does not run.
    virtual void use_upgraded(const config::upgraded_values& values) = 0;
};

}  // namespace repld
