// The inside of a connection: handle, registered socket, and the time limit of the current
// operation.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "async/asio.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/pq.hpp"

namespace repld::postgres {

enum class readiness { readable, writable, either };
enum class wait_outcome { ready, limit_passed, given_up };

struct connection_state {
    explicit connection_state(const asio::any_io_executor& executor)
        : socket(executor), timer(executor) {}
    ~connection_state() { close(); }
    connection_state(const connection_state&) = delete;
    connection_state& operator=(const connection_state&) = delete;

    // Registers libpq's socket, which may have changed. Error: io.
    result<void> watch_socket();
    // libpq closes the descriptor. By then the loop must not know it any more.
    void forget_socket() noexcept;
    // Breaks the connection for good.
    void close() noexcept;
    task<wait_outcome> wait(readiness what);
    void add_notice(std::string text);

    pq::connection_handle pg{};
    asio::posix::stream_descriptor socket;
    asio::steady_timer timer;
    std::string where{};  // for people
    std::string sqlstate{};
    std::deque<std::string> notices{};
    int version = 0;  // kept: they are also asked for after the end
    int backend_pid = 0;
    bool busy = false;
    bool limit_passed = false;
    std::uint64_t operation = 0;  // a timer of an earlier one does nothing
};

// One operation: takes the connection, starts the limit, and returns the connection at the end of
// the scope. An operation that is not marked as complete by then (an error, a destroyed coroutine)
// breaks the connection, because the server's next answer is unknown.
class operation_scope {
public:
    operation_scope(std::shared_ptr<connection_state> s,
                    std::chrono::steady_clock::time_point deadline);
    ~operation_scope();
    operation_scope(const operation_scope&) = delete;
    operation_scope& operator=(const operation_scope&) = delete;

    void complete() noexcept { complete_ = true; }

private:
    std::shared_ptr<connection_state> state_;
    bool complete_ = false;
};

// A limit above a year is cut to a year, so that adding it to a clock cannot overflow.
[[nodiscard]] std::chrono::steady_clock::time_point deadline_after(duration limit);

}  // namespace repld::postgres
