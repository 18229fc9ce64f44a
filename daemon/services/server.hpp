// The PostgreSQL server of this host. A witness has none. Event loop only.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "config/upgraded_values.hpp"
#include "postgres/server/server.hpp"

namespace repld {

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
    [[nodiscard]] bool busy() const { return !doing().empty(); }
    // This daemon has stopped it on request, so no operator is about to start it again.
    virtual void expect_no_restart() = 0;

    // Queries, files, start and stop.
    [[nodiscard]] virtual postgres::local_server& instance() = 0;
    // Writes a checkpoint on a new primary: pg_rewind on the other nodes needs one on its timeline.
    virtual task<void> checkpoint_timeline() = 0;
    // Completes the history files in the WAL archive. False: not within `limit`.
    virtual task<bool> complete_archive(duration limit) = 0;

    // Where the server programs of another major version may be.
    [[nodiscard]] virtual std::vector<std::filesystem::path> program_places(int version) const = 0;
    // After a major upgrade (R40): overrides values of repld.yaml, for the guard too.
    // Precondition: the server does not run.
    virtual void use_upgraded(const config::upgraded_values& values) = 0;
};

}  // namespace repld
