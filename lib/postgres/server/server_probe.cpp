#include "postgres/server/server_probe.hpp"

#include <csignal>

#include <algorithm>
#include <optional>

#include "process/pidfd.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

// The message needs a transaction number, so its commit waits. It is WAL at any wal_level and
// changes no table.
constexpr const char* commit_sql =
    "SET synchronous_commit = on; SELECT pg_logical_emit_message(true, 'repld', 'probe')";
constexpr duration probe_pause_min = 1ms;
constexpr duration probe_pause_max = 20ms;
// The session is ended, never timed out: a time-out would cancel the wait.
constexpr duration longest_wait = 24h;

}  // namespace

struct commit_probe::shared {
    shared(std::unique_ptr<connection> l, asio::any_io_executor executor)
        : link(std::move(l)), pause(executor) {
        auto opened = process::process_watch::open(executor, link->backend_pid());
        if (opened) session.emplace(std::move(*opened));
    }
    std::unique_ptr<connection> link;
    asio::steady_timer pause;
    std::optional<process::process_watch> session{};
    unsigned commits = 0;
    bool stopped = false;
    bool ended = false;
};

commit_probe::commit_probe(std::shared_ptr<shared> s) : shared_(std::move(s)) {}

commit_probe::~commit_probe() {
    stop();
    // Without the signal a waiting backend does not notice that its client has gone.
    if (!shared_->ended) static_cast<void>(shared_->session->send(SIGTERM).has_value());
}

int commit_probe::backend_pid() const noexcept {
    return shared_->link->backend_pid();
}

unsigned commit_probe::commits() const noexcept {
    return shared_->commits;
}

void commit_probe::stop() noexcept {
    shared_->stopped = true;
    shared_->pause.cancel();
}

bool commit_probe::ended() const noexcept {
    return shared_->ended;
}

task<void> commit_probe::run(std::shared_ptr<shared> s) {
    duration pause = probe_pause_min;
    while (!s->stopped) {
        auto done = co_await s->link->query_simple(commit_sql, longest_wait);
        if (!done) break;
        ++s->commits;
        if (s->stopped) break;
        s->pause.expires_after(pause);
        co_await s->pause.async_wait(as_result);
        pause = std::min(pause * 2, probe_pause_max);
    }
    s->ended = true;
}

task<result<std::unique_ptr<commit_probe>>> commit_probe::start(conninfo where, duration limit) {
    auto opened = co_await connection::open(where.to_string(), limit);
    if (!opened) co_return std::move(opened).error();
    auto executor = co_await asio::this_coro::executor;
    auto made = std::make_shared<shared>(std::move(*opened), executor);
    if (!made->session) {
        co_return error{errc::unreachable, "the session of the probe commit has ended"};
    }
    asio::co_spawn(executor, run(made), asio::detached);
    co_return std::unique_ptr<commit_probe>(new commit_probe(std::move(made)));
}

}  // namespace repld::postgres
