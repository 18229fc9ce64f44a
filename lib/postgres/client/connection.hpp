// One libpq connection on the event loop; no call blocks, every call has a time limit.
//
// A connection is used until it breaks, and is then replaced. After a time-out, a lost link or a
// cancelled coroutine usable() is false, and every query is refused. A statement that ran out of
// time is also cancelled on the server, as far as that is possible (README.md). A write that has
// timed out may still take effect. One query at a time: a second one is refused with internal. The
// object must outlive its queries.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/client/row_set.hpp"

namespace repld::postgres {

struct connection_state;

class connection {
public:
    // `conninfo_text` in either form of libpq. Added unless given: fallback_application_name=repld,
    // gssencmode=disable (Kerberos calls block). The session has its own settings. They override
    // the owner's for the server, a database or a role (session_settings.hpp). connect_timeout is
    // ignored: `limit` is the one limit, for all hosts of a list together. Names are resolved off
    // the loop, except a name from a service file. Errors: configuration (the string), timed_out,
    // unreachable (no answer), postgres (the server refused; sqlstate_of() says why: 53300 too many
    // clients, 57P03 starting up, 28xxx authentication).
    [[nodiscard]] static task<result<std::unique_ptr<connection>>> open(std::string conninfo_text,
                                                                        duration limit);
    ~connection();
    connection(const connection&) = delete;
    connection& operator=(const connection&) = delete;

    // With parameters ($1, $2, ..., sent as text; nullopt is NULL): one statement. Without
    // parameters: the simple protocol, which takes several statements. The answer is then that of
    // the last statement that returned rows, or else of the last one. Errors: postgres (the server
    // refused; the connection stays usable unless the server closed it), timed_out, unreachable,
    // protocol (a COPY, or an answer above 32 MiB), internal (in use).
    [[nodiscard]] task<result<row_set>> query(std::string sql,
                                              std::vector<std::optional<std::string>> parameters,
                                              duration limit);
    // The simple protocol: for replication=true connections (IDENTIFY_SYSTEM) and for scripts.
    [[nodiscard]] task<result<row_set>> query_simple(std::string sql, duration limit);
    // On a replication connection: streams from a physical slot just long enough to report that no
    // rows are needed. The slot keeps its position. Errors: as query().
    [[nodiscard]] task<result<void>> send_empty_feedback(std::string slot, std::string position,
                                                         duration limit);
    // Sends a statement and closes the connection. The server runs it to its end, provided that it
    // sends nothing back before. Errors: timed_out, unreachable, internal (in use).
    [[nodiscard]] task<result<void>> send_and_close(std::string sql, duration limit);

    [[nodiscard]] bool usable() const noexcept;
    [[nodiscard]] int server_version() const noexcept;  // 150004; 0 when not known
    [[nodiscard]] int backend_pid() const noexcept;     // on the server's host
    // Texts of notices since the last call, oldest first, at most 32 kept.
    [[nodiscard]] std::vector<std::string> take_notices();

private:
    explicit connection(std::shared_ptr<connection_state> s);
    [[nodiscard]] static task<result<row_set>> run(
        std::shared_ptr<connection_state> s, std::string sql,
        std::vector<std::optional<std::string>> parameters, duration limit, std::string reply);
    std::shared_ptr<connection_state>
        state_;  // shared with handlers of the loop that may still be queued
};

// Empty unless the server has reported the error.
[[nodiscard]] inline std::string_view sqlstate_of(const error& e) noexcept {
    return e.sqlstate;
}

// True if the server starts, stops, or recovers from a crash (57P03, cannot_connect_now). That says
// nothing about its settings or its sessions.
[[nodiscard]] bool is_not_up(const error& e) noexcept;

// True if a login failed because the password was wrong or missing (28P01).
[[nodiscard]] bool is_wrong_password(const error& e) noexcept;

// A literal or identifier for statements that take no parameters (ALTER SYSTEM, replication
// commands). Quoted for standard_conforming_strings = on; correct for every content without NUL.
[[nodiscard]] std::string quote_literal(std::string_view text);
[[nodiscard]] std::string quote_identifier(std::string_view text);

}  // namespace repld::postgres
