// Commits of repld's own, which show whether commits wait for a standby (R21).
#pragma once

#include <memory>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::postgres {

// Commits again and again on a session of its own until stop(). Each commit writes one WAL record
// without effect. A wait is never cancelled, since PostgreSQL then reports success. The destructor
// ends a waiting session by SIGTERM.
class commit_probe {
public:
    // Errors: those of connection::open.
    [[nodiscard]] static task<result<std::unique_ptr<commit_probe>>> start(conninfo where,
                                                                           duration limit);
    ~commit_probe();
    commit_probe(const commit_probe&) = delete;
    commit_probe& operator=(const commit_probe&) = delete;

    [[nodiscard]] int backend_pid() const noexcept;
    [[nodiscard]] unsigned commits() const noexcept;  // acknowledged so far
    // The current commit is the last one.
    void stop() noexcept;
    [[nodiscard]] bool ended() const noexcept;  // no commit is in progress any more

private:
    struct shared;
    explicit commit_probe(std::shared_ptr<shared> s);
    static task<void> run(std::shared_ptr<shared> s);
    std::shared_ptr<shared> shared_;
};

}  // namespace repld::postgres
