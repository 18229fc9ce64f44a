#include "postgres/client/connection.hpp"

#include <libpq-fe.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <system_error>
#include <thread>

#include "async/asio.hpp"
#include "async/delay.hpp"
#include "async/disk_worker.hpp"
#include "async/readiness.hpp"
#include "core/utf8.hpp"
#include "logging/redact.hpp"
#include "platform/os_error.hpp"
#include "platform/signals_blocked.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/pq.hpp"
#include "postgres/client/resolve.hpp"
#include "postgres/client/session_settings.hpp"

namespace repld::postgres {

// Cancelling a statement that ran out of time.

// Asks the server, on a separate connection, to cancel the statement that `connection` runs.
// PQcancel blocks, for minutes when the host drops packets, so it runs on a detached thread. At
// most four run at a time; a request above that is dropped. There is no guarantee: the statement
// may have ended, or the request may never arrive.
void cancel_in_background(PGconn* connection) noexcept;

// The inside of a connection: handle, registered socket, and the time limit of the current
// operation.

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

namespace {

constexpr int threads_max = 4;

struct free_cancel {
    void operator()(PGcancel* c) const noexcept { PQfreeCancel(c); }
};

// Never destroyed: the detached threads may outlive main's statics.
std::atomic<int>& running() noexcept {
    static constinit std::atomic<int> count{0};
    return count;
}

constexpr std::size_t notices_max = 32;

task<boost::system::error_code> wait_either(asio::posix::stream_descriptor& socket) {
    using namespace asio::experimental::awaitable_operators;
    using descriptor = asio::posix::stream_descriptor;
    auto first = co_await (socket.async_wait(descriptor::wait_read, as_result) ||
                           socket.async_wait(descriptor::wait_write, as_result));
    co_return first.index() == 0 ? std::get<0>(std::get<0>(first))
                                 : std::get<0>(std::get<1>(first));
}

constexpr std::size_t answer_bytes_max = 32UL * 1024 * 1024;
constexpr std::string_view sqlstate_cancelled = "57014";

std::string place(const conninfo& c) {
    std::string text =
        fmt::format(R"("{}")", c.get("host").value_or(c.get("hostaddr").value_or("local socket")));
    if (const auto port = c.get("port")) text += " port " + *port;
    return text;
}

void keep_notice(void* owner, const PGresult* r) {
    const char* text = PQresultErrorField(r, PG_DIAG_MESSAGE_PRIMARY);
    if (text != nullptr)
        static_cast<connection_state*>(owner)->add_notice(logging::redact(valid_utf8(text)));
}

error time_error(const std::string& what) {
    return error{errc::timed_out, what + " in time"};
}

error given_up_error() {
    return error{errc::internal, "operation on a PostgreSQL connection was cancelled"};
}

// Collects the results of one query into the answer that the caller gets.
class collector {
public:
    // Error: protocol, when the answer is of a kind or size that is not accepted.
    result<void> add(const PGresult* r) {
        switch (PQresultStatus(r)) {
            case PGRES_SINGLE_TUPLE: return add_rows(r);
            case PGRES_TUPLES_OK: {
                auto added = add_rows(r);
                current_.command_tag = PQcmdStatus(const_cast<PGresult*>(r));
                answer_ = std::move(current_);
                current_ = {};
                has_rows_ = true;
                return added;
            }
            case PGRES_COMMAND_OK:
                if (!has_rows_) answer_.command_tag = PQcmdStatus(const_cast<PGresult*>(r));
                return {};
            case PGRES_EMPTY_QUERY: return {};
            case PGRES_FATAL_ERROR:
            case PGRES_BAD_RESPONSE:
            case PGRES_NONFATAL_ERROR: {
                if (failure_) return {};
                failure_ = pq::result_error(r);
                return {};
            }
            default: break;
        }
        return error{errc::protocol, "unexpected result type from PostgreSQL",
                     PQresStatus(PQresultStatus(r))};
    }

    [[nodiscard]] bool failed() const noexcept { return failure_.has_value(); }
    result<row_set> finish() && {
        if (failure_) return std::move(*failure_);
        return std::move(answer_);
    }

private:
    result<void> add_rows(const PGresult* r) {
        const int columns = PQnfields(r);
        if (current_.columns.empty()) {
            for (int c = 0; c < columns; ++c) {
                current_.columns.emplace_back(PQfname(r, c));
                current_.column_types.push_back(PQftype(r, c));
            }
        }
        for (int i = 0; i < PQntuples(r); ++i) {
            auto& row = current_.rows.emplace_back();
            row.reserve(static_cast<std::size_t>(columns));
            for (int c = 0; c < columns; ++c) {
                if (PQgetisnull(r, i, c) != 0) {
                    row.emplace_back();
                    continue;
                }
                const auto length = static_cast<std::size_t>(PQgetlength(r, i, c));
                row.emplace_back(std::string(PQgetvalue(r, i, c), length));
                bytes_ += length;
            }
            bytes_ += row.size() * sizeof(row_set::value);
            if (bytes_ > answer_bytes_max) {
                return error{errc::protocol, "query result is too large",
                             fmt::format("It exceeds {} bytes.", answer_bytes_max)};
            }
        }
        return {};
    }

    row_set current_{};
    row_set answer_{};
    std::optional<error> failure_{};
    std::size_t bytes_ = 0;
    bool has_rows_ = false;
};

bool send(PGconn* pg, const std::string& sql,
          const std::vector<std::optional<std::string>>& parameters) {
    if (parameters.empty()) return PQsendQuery(pg, sql.c_str()) == 1;
    std::vector<const char*> values;
    values.reserve(parameters.size());
    for (const auto& p : parameters) values.push_back(p ? p->c_str() : nullptr);
    return PQsendQueryParams(pg, sql.c_str(), static_cast<int>(values.size()), nullptr,
                             values.data(), nullptr, nullptr, 0) == 1;
}

// Adds repld's own settings unless the string has others.
conninfo with_defaults(conninfo c) {
    c.set_default("fallback_application_name", "repld");
    c.set_default("gssencmode", "disable");
    c.set_default("client_encoding", "UTF8");
    return c;
}

pq::connection_handle start(const conninfo& c) {
    std::vector<const char*> keys, values;
    for (const auto& [key, value] : c.entries()) {
        keys.push_back(key.c_str());
        values.push_back(value.c_str());
    }
    keys.push_back(nullptr);
    values.push_back(nullptr);
    return pq::connection_handle(PQconnectStartParams(keys.data(), values.data(), 0));
}

// libpq reads the password file here, and its disk may hang.
task<result<pq::connection_handle>> start_off_loop(conninfo target,
                                                   std::chrono::steady_clock::time_point deadline) {
    const auto passfile = target.get("passfile");
    if (!passfile) co_return start(target);
    thread_local std::map<std::string, async::disk_worker> workers;
    async::disk_worker& worker = workers.try_emplace(*passfile, duration::zero()).first->second;
    for (auto now = std::chrono::steady_clock::now(); now < deadline;
         now = std::chrono::steady_clock::now()) {
        auto started = co_await worker.run(async::job(start, target), deadline - now);
        if (started) co_return started;
        co_await async::delay(std::chrono::milliseconds(10));  // its queue may be full
    }
    co_return time_error(fmt::format(R"(could not read password file "{}")", *passfile));
}

// Precondition: s.pg was started. Success: the connection is open.
task<result<void>> finish_connecting(std::shared_ptr<connection_state> s) {
    auto next = PGRES_POLLING_WRITING;
    while (next != PGRES_POLLING_OK) {
        if (auto watched = s->watch_socket(); !watched) co_return watched;
        const auto outcome = co_await s->wait(next == PGRES_POLLING_READING ? readiness::readable
                                                                            : readiness::writable);
        if (outcome == wait_outcome::limit_passed) {
            co_return time_error(fmt::format("could not connect to PostgreSQL at {}", s->where));
        }
        if (outcome == wait_outcome::given_up) co_return given_up_error();
        // libpq would take a pending connection for made, and then not try the next address.
        if (next == PGRES_POLLING_WRITING && !async::is_ready(s->socket, POLLOUT)) continue;
        // PQconnectPoll may close the socket and open another one, even with the same number.
        s->forget_socket();
        next = PQconnectPoll(s->pg.get());
        if (next == PGRES_POLLING_FAILED) {
            co_return pq::connect_error(PQerrorMessage(s->pg.get()), s->where,
                                        PQconnectionNeedsPassword(s->pg.get()) != 0);
        }
    }
    co_return s->watch_socket();
}

// Hands the query to the network. Also reads: a server that is blocked on its own output takes no
// more input until that is read.
task<result<void>> flush(std::shared_ptr<connection_state> s) {
    for (;;) {
        const int left = PQflush(s->pg.get());
        if (left == 0) co_return result<void>{};
        if (left < 0) co_return pq::broken_error(PQerrorMessage(s->pg.get()));
        const auto outcome = co_await s->wait(readiness::either);
        if (outcome == wait_outcome::limit_passed) co_return time_error("could not send a query");
        if (outcome == wait_outcome::given_up) co_return given_up_error();
        if (PQconsumeInput(s->pg.get()) == 0) {
            co_return pq::broken_error(PQerrorMessage(s->pg.get()));
        }
    }
}

task<result<void>> read_more(std::shared_ptr<connection_state> s) {
    const auto outcome = co_await s->wait(readiness::readable);
    if (outcome == wait_outcome::limit_passed) co_return time_error("PostgreSQL did not respond");
    if (outcome == wait_outcome::given_up) co_return given_up_error();
    if (PQconsumeInput(s->pg.get()) == 0) co_return pq::broken_error(PQerrorMessage(s->pg.get()));
    co_return result<void>{};
}

// Sends one message into a replication stream, ends it, and discards the WAL that has come.
task<result<void>> end_stream_with(std::shared_ptr<connection_state> s, std::string message) {
    if (PQputCopyData(s->pg.get(), message.data(), static_cast<int>(message.size())) != 1 ||
        PQputCopyEnd(s->pg.get(), nullptr) != 1)
        co_return pq::broken_error(PQerrorMessage(s->pg.get()));
    auto done = co_await flush(s);
    for (int length = 0; done && length >= 0;) {
        char* data = nullptr;
        length = PQgetCopyData(s->pg.get(), &data, 1);
        PQfreemem(data);
        if (length == 0) done = co_await read_more(s);
    }
    co_return done;
}

// Reads to the end of the answer. An error here means that the connection cannot be used any more.
// An error of the server is in the collector. `reply`: for a replication stream; empty: none may
// begin.
task<result<void>> receive(std::shared_ptr<connection_state> s, collector& answer,
                           std::string reply) {
    for (;;) {
        while (PQisBusy(s->pg.get()) != 0)
            if (auto read = co_await read_more(s); !read) co_return read;
        const pq::result_handle r(PQgetResult(s->pg.get()));
        if (!r) co_return result<void>{};
        result<void> taken;
        if (!reply.empty() && PQresultStatus(r.get()) == PGRES_COPY_BOTH)
            taken = co_await end_stream_with(s, std::exchange(reply, {}));
        else
            taken = answer.add(r.get());
        if (!taken) co_return taken;
    }
}

// R53: at its limit, an operation on a long link gets the time of its round trips once more. The
// kernel's estimate includes delayed acknowledgements of up to 40 ms.
void expire(const std::shared_ptr<connection_state>& s, bool extends) {
    s->timer.async_wait([s, extends, mine = s->operation](boost::system::error_code e) {
        if (e || s->operation != mine) return;
        tcp_info link{};
        socklen_t size = sizeof link;
        if (extends &&
            ::getsockopt(PQsocket(s->pg.get()), IPPROTO_TCP, TCP_INFO, &link, &size) == 0 &&
            link.tcpi_rtt > 50000) {
            const int trips = PQstatus(s->pg.get()) == CONNECTION_OK ? 3 : 8;
            s->timer.expires_after(trips * std::chrono::microseconds(link.tcpi_rtt));
            return expire(s, false);
        }
        s->limit_passed = true;
        boost::system::error_code ignored;
        s->socket.cancel(ignored);
    });
}

// A zero byte would cut the text off.
bool has_zero_byte(const std::string& sql,
                   const std::vector<std::optional<std::string>>& parameters) {
    const auto in = [](const std::string& text) { return text.find('\0') != std::string::npos; };
    return in(sql) || std::any_of(parameters.begin(), parameters.end(),
                                  [&](const auto& p) { return p && in(*p); });
}

task<result<void>> log_in(std::shared_ptr<connection_state> s, conninfo target,
                          std::chrono::steady_clock::time_point deadline) {
    if (std::chrono::steady_clock::now() >= deadline)
        co_return time_error(fmt::format("could not connect to PostgreSQL at {}", s->where));
    auto started = co_await start_off_loop(std::move(target), deadline);
    if (!started) co_return std::move(started).error();
    operation_scope scope(s, deadline);
    s->pg = std::move(*started);
    if (!s->pg) co_return error{errc::internal, "out of memory"};
    PQsetNoticeReceiver(s->pg.get(), keep_notice, s.get());
    PQsetErrorVerbosity(s->pg.get(), PQERRORS_VERBOSE);
    if (PQstatus(s->pg.get()) == CONNECTION_BAD) {
        co_return pq::connect_error(PQerrorMessage(s->pg.get()), s->where);
    }
    if (auto connected = co_await finish_connecting(s); !connected) co_return connected;
    if (PQsetnonblocking(s->pg.get(), 1) != 0) {
        co_return pq::broken_error(PQerrorMessage(s->pg.get()));
    }
    PQsetErrorVerbosity(s->pg.get(), PQERRORS_DEFAULT);
    s->version = PQserverVersion(s->pg.get());
    s->backend_pid = PQbackendPID(s->pg.get());
    scope.complete();
    co_return result<void>{};
}

}  // namespace

void cancel_in_background(PGconn* connection) noexcept {
    // Copies the address and the key: the connection may be closed while the thread works.
    std::unique_ptr<PGcancel, free_cancel> request(PQgetCancel(connection));
    if (!request) return;
    if (running().fetch_add(1) >= threads_max) {
        running().fetch_sub(1);
        return;
    }
    try {
        const platform::signals_blocked blocked;
        std::thread([r = std::move(request)] {
            std::array<char, 256> message{};
            static_cast<void>(PQcancel(r.get(), message.data(), static_cast<int>(message.size())));
            running().fetch_sub(1);
        }).detach();
    } catch (const std::exception&) {
        running().fetch_sub(1);  // no thread could be started: the statement goes on
    }
}

std::chrono::steady_clock::time_point deadline_after(duration limit) {
    constexpr duration longest = std::chrono::hours(24 * 365);
    return std::chrono::steady_clock::now() + std::clamp(limit, duration::zero(), longest);
}

result<void> connection_state::watch_socket() {
    forget_socket();
    boost::system::error_code failed;
    socket.assign(PQsocket(pg.get()), failed);
    if (failed) return platform::os_error("could not watch a socket", failed.value());
    return {};
}

void connection_state::forget_socket() noexcept {
    if (socket.is_open()) static_cast<void>(socket.release());
}

void connection_state::close() noexcept {
    forget_socket();
    pg.reset();
}

task<wait_outcome> connection_state::wait(readiness what) {
    using descriptor = asio::posix::stream_descriptor;
    if (limit_passed) co_return wait_outcome::limit_passed;
    boost::system::error_code failed;
    if (what == readiness::either) {
        failed = co_await wait_either(socket);
    } else {
        const auto direction =
            what == readiness::readable ? descriptor::wait_read : descriptor::wait_write;
        std::tie(failed) = co_await socket.async_wait(direction, as_result);
    }
    if (!failed) co_return wait_outcome::ready;
    co_return limit_passed ? wait_outcome::limit_passed : wait_outcome::given_up;
}

void connection_state::add_notice(std::string text) {
    if (notices.size() == notices_max) notices.pop_front();
    notices.push_back(std::move(text));
}

operation_scope::operation_scope(std::shared_ptr<connection_state> s,
                                 std::chrono::steady_clock::time_point deadline)
    : state_(std::move(s)) {
    state_->busy = true;
    state_->limit_passed = false;
    state_->timer.expires_at(deadline);
    ++state_->operation;
    expire(state_, true);
}

operation_scope::~operation_scope() {
    state_->busy = false;
    ++state_->operation;
    state_->timer.cancel();
    if (!complete_) state_->close();
}

connection::connection(std::shared_ptr<connection_state> s) : state_(std::move(s)) {}

connection::~connection() {
    state_->close();
}

task<result<std::unique_ptr<connection>>> connection::open(std::string conninfo_text,
                                                           duration limit) {
    const auto deadline = deadline_after(limit);
    // libpq would use its defaults, and they may lead to another server of this host.
    if (conninfo_text.empty())
        co_return error{errc::unreachable, "the address of the local PostgreSQL server is unknown",
                        "The server is not running, or has not opened its socket yet."};
    auto wanted = conninfo::parse(conninfo_text);
    if (!wanted) co_return std::move(wanted).error();
    auto target = co_await resolve_hosts(with_defaults(std::move(*wanted)), deadline);
    if (!target) co_return std::move(target).error();

    const auto s = std::make_shared<connection_state>(co_await asio::this_coro::executor);
    s->where = place(*target);
    const bool settles = takes_settings(*target);
    if (auto done = co_await log_in(s, std::move(*target), deadline); !done)
        co_return std::move(done).error();
    std::unique_ptr<connection> opened(new connection(s));
    // The server's own time limit still holds for these statements, and a short one sometimes ends
    // them.
    while (settles) {
        auto done = co_await opened->query_simple(session_settings(s->version),
                                                  deadline - std::chrono::steady_clock::now());
        if (done) break;
        if (done.error().sqlstate != sqlstate_cancelled || !opened->usable())
            co_return std::move(done).error();
    }
    co_return opened;
}

task<result<row_set>> connection::run(std::shared_ptr<connection_state> s, std::string sql,
                                      std::vector<std::optional<std::string>> parameters,
                                      duration limit, std::string reply) {
    if (s->busy) {
        co_return error{errc::internal, "another query is already in progress on this connection"};
    }
    if (!s->pg || PQstatus(s->pg.get()) != CONNECTION_OK) {
        co_return error{errc::unreachable,
                        fmt::format("connection to PostgreSQL at {} is closed", s->where)};
    }
    if (has_zero_byte(sql, parameters)) {
        co_return error{errc::internal, "a query or parameter contains a zero byte"};
    }
    operation_scope scope(s, deadline_after(limit));
    if (!send(s->pg.get(), sql, parameters)) {
        co_return pq::broken_error(PQerrorMessage(s->pg.get()));
    }
    // Row by row, so that an answer can be refused before libpq has read all of it.
    PQsetSingleRowMode(s->pg.get());
    collector answer;
    auto done = co_await flush(s);
    if (done) done = co_await receive(s, answer, std::move(reply));
    if (!done && done.error().code == errc::timed_out) cancel_in_background(s->pg.get());

    const bool server_spoke = answer.failed();
    // If the server says why it closes the connection (57P01), that says more than the loss itself.
    if (!done && !server_spoke) co_return std::move(done).error();
    if (done && PQstatus(s->pg.get()) == CONNECTION_OK) scope.complete();
    auto outcome = std::move(answer).finish();
    co_return outcome;
}

task<result<row_set>> connection::query(std::string sql,
                                        std::vector<std::optional<std::string>> parameters,
                                        duration limit) {
    return run(state_, std::move(sql), std::move(parameters), limit, {});
}

task<result<row_set>> connection::query_simple(std::string sql, duration limit) {
    return run(state_, std::move(sql), {}, limit, {});
}

task<result<void>> connection::send_empty_feedback(std::string slot, std::string position,
                                                   duration limit) {
    // A hot standby feedback message: the time, then xmin and catalog_xmin with their epochs.
    constexpr std::size_t field_bytes = 24;
    std::string feedback = "h" + std::string(field_bytes, '\0');
    std::string command =
        fmt::format("START_REPLICATION SLOT {} PHYSICAL {}", quote_identifier(slot), position);
    const std::vector<std::optional<std::string>> none;
    const auto done = co_await run(state_, std::move(command), none, limit, std::move(feedback));
    if (!done) co_return done.error();
    co_return result<void>{};
}

task<result<void>> connection::send_and_close(std::string sql, duration limit) {
    const auto s = state_;
    if (s->busy)
        co_return error{errc::internal, "another query is already in progress on this connection"};
    if (!usable())
        co_return error{errc::unreachable,
                        fmt::format("connection to PostgreSQL at {} is closed", s->where)};
    // It closes the connection, because the operation is never completed.
    const operation_scope scope(s, deadline_after(limit));
    if (PQsendQuery(s->pg.get(), sql.c_str()) != 1)
        co_return pq::broken_error(PQerrorMessage(s->pg.get()));
    co_return co_await flush(s);
}

bool connection::usable() const noexcept {
    return state_->pg && PQstatus(state_->pg.get()) == CONNECTION_OK;
}

int connection::server_version() const noexcept {
    return state_->version;
}

int connection::backend_pid() const noexcept {
    return state_->backend_pid;
}

std::vector<std::string> connection::take_notices() {
    std::vector<std::string> taken(state_->notices.begin(), state_->notices.end());
    state_->notices.clear();
    return taken;
}

}  // namespace repld::postgres
