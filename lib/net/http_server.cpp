#include "net/http_server.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <array>
#include <exception>
#include <list>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "async/deadline.hpp"
#include "async/spawn.hpp"
#include "net/at_exit.hpp"
#include "net/limits.hpp"
#include "net/log_limiter.hpp"
#include "net/tcp.hpp"

namespace repld::net {
namespace {

// Accepting pauses this long for each answer. A flood on this port gets at most 1000 answers a
// second, and cannot take the time of the event loop that renews the lease.
constexpr duration accept_pace = std::chrono::milliseconds(1);
// Connections without a request cost little, and are cleared from the queue in batches. A batch
// is read before later ones can push it out.
constexpr std::size_t accept_batch = http_connections_max / 4;
// The kernel holds a new connection back until it has data, for about this many seconds. Otherwise
// a burst of idle connections could push a client out between its connect and its request.
constexpr int defer_accept_seconds = 1;
// The limit for bytes after a request. A client that sends more may lose its answer.
constexpr std::size_t rest_bytes_max = std::size_t{64} * 1024;

http_answer plain_answer(unsigned status, std::string text) {
    return {.status = status, .content_type = "text/plain", .body = std::move(text) + "\n"};
}

void close_socket(asio::ip::tcp::socket& socket) {
    boost::system::error_code ignored;
    socket.close(ignored);
}

}  // namespace

class http_core : public std::enable_shared_from_this<http_core> {
public:
    http_core(const asio::any_io_executor& executor, http_handler handler, log_sink log,
              duration time_limit)
        : executor_(executor),
          acceptor_(executor),
          accept_pause_(executor),
          handler_(std::move(handler)),
          log_(std::move(log)),
          time_limit_(time_limit) {}

    result<void> listen(const std::string& host, std::uint16_t port);
    [[nodiscard]] std::uint16_t port() const { return port_of(acceptor_); }
    void stop();

private:
    using socket_ptr = std::shared_ptr<asio::ip::tcp::socket>;

    static task<void> accept_loop(std::shared_ptr<http_core> self);
    void take(asio::ip::tcp::socket accepted);
    static task<void> serve(std::shared_ptr<http_core> self, socket_ptr socket);
    static task<std::string> read_head(socket_ptr socket);
    static task<std::string> answer(std::shared_ptr<http_core> self, std::string received);
    void complain(const std::string& text) {
        if (!stopped_ && complaints_.allow(text)) log_to(log_, log_level::warning, text);
    }

    asio::any_io_executor executor_;
    asio::ip::tcp::acceptor acceptor_;
    asio::steady_timer accept_pause_;
    http_handler handler_;
    log_sink log_;
    log_limiter complaints_;
    duration time_limit_;
    std::list<socket_ptr> open_;  // oldest first
    int answers_ = 0;             // since the last pause
    bool stopped_ = false;
};

result<void> http_core::listen(const std::string& host, std::uint16_t port) {
    if (acceptor_.is_open() || stopped_) {
        return repld::error{.code = errc::internal,
                            .message = "the HTTP server was already started"};
    }
    if (auto taken = listen_on(acceptor_, host, port); !taken) return taken;
    static_cast<void>(::setsockopt(acceptor_.native_handle(), IPPROTO_TCP, TCP_DEFER_ACCEPT,
                                   &defer_accept_seconds, sizeof defer_accept_seconds));
    boost::system::error_code failed;
    acceptor_.non_blocking(true, failed);
    if (failed) return repld::error{errc::io, "could not listen for HTTP", failed.message()};
    async::spawn(executor_, accept_loop(shared_from_this()));
    return {};
}

void http_core::stop() {
    if (stopped_) return;
    stopped_ = true;
    boost::system::error_code ignored;
    acceptor_.close(ignored);
    accept_pause_.cancel();
    for (const auto& socket : open_) close_socket(*socket);
}

task<void> http_core::accept_loop(std::shared_ptr<http_core> self) {
    while (!self->stopped_) {
        auto [code, accepted] = co_await self->acceptor_.async_accept(as_result);
        if (self->stopped_) break;
        if (code)
            self->complain(fmt::format("could not accept an HTTP connection: {}", code.message()));
        else
            self->take(std::move(accepted));
        for (std::size_t taken = 1; !code && taken < accept_batch; ++taken) {
            boost::system::error_code none_waits;
            auto next = self->acceptor_.accept(none_waits);
            if (none_waits) break;
            self->take(std::move(next));
        }
        const int answers = std::max(1, std::exchange(self->answers_, 0));
        self->accept_pause_.expires_after(code ? accept_retry : answers * accept_pace);
        co_await self->accept_pause_.async_wait(as_result);
    }
}

void http_core::take(asio::ip::tcp::socket accepted) {
    auto socket = std::make_shared<asio::ip::tcp::socket>(std::move(accepted));
    open_.push_back(socket);
    if (open_.size() > http_connections_max) {
        complain("too many HTTP connections; closing the oldest");
        close_socket(*open_.front());
        open_.pop_front();
    }
    async::spawn(executor_, serve(shared_from_this(), std::move(socket)));
}

// Returns the bytes received when the head is complete or too long, or the connection has ended.
task<std::string> http_core::read_head(socket_ptr socket) {
    std::string received;
    std::array<char, 2048> part{};
    while (received.size() <= http_head_bytes_max) {
        const auto [code, size] = co_await socket->async_read_some(asio::buffer(part), as_result);
        if (code) break;
        // The end of the head may lie across two parts.
        const std::size_t seen = received.size() < 3 ? 0 : received.size() - 3;
        received.append(part.data(), size);
        if (http_head_ends(std::string_view(received).substr(seen))) break;
    }
    co_return received;
}

task<std::string> http_core::answer(std::shared_ptr<http_core> self, std::string received) {
    if (!http_head_ends(std::string_view(received).substr(0, http_head_bytes_max)))
        co_return http_answer_text(plain_answer(431, "The request is too long."), {});
    const auto request = read_http_request(received);
    if (!request) co_return http_answer_text(plain_answer(400, one_line(request.error())), {});
    const std::string& method = request->method;
    if (method != "GET" && method != "HEAD" && method != "OPTIONS")
        co_return http_answer_text(plain_answer(405, "This interface is read-only."), method);
    // No request may end the daemon, even if it meets a defect.
    try {
        const http_answer found = co_await self->handler_(*request);
        co_return http_answer_text(found, method);
    } catch (const std::exception& failure) {
        self->complain(
            fmt::format("could not handle HTTP request \"{}\": {}", request->path, failure.what()));
    }
    co_return http_answer_text(plain_answer(500, "Internal error; see the repld log."), method);
}

task<void> http_core::serve(std::shared_ptr<http_core> self, socket_ptr socket) {
    const at_exit leave([&] { self->open_.remove(socket); });
    const async::deadline guard(self->executor_, self->time_limit_,
                                [socket] { close_socket(*socket); });
    std::string received = co_await read_head(socket);
    if (self->stopped_ || !socket->is_open()) co_return;
    const bool whole = http_head_ends(received) || received.size() > http_head_bytes_max;
    if (!whole) co_return;
    ++self->answers_;
    const std::string text = co_await answer(self, std::move(received));
    if (self->stopped_ || !socket->is_open()) co_return;
    const auto [failure, written] =
        co_await asio::async_write(*socket, asio::buffer(text), as_result);
    if (failure) co_return;
    // Reads the rest: closing with unread input would reset the connection, and the answer might be
    // lost.
    boost::system::error_code ignored;
    socket->shutdown(asio::ip::tcp::socket::shutdown_send, ignored);
    std::array<char, 2048> rest{};
    for (std::size_t read = 0; read < rest_bytes_max;) {
        const auto [end, size] = co_await socket->async_read_some(asio::buffer(rest), as_result);
        if (end) break;
        read += size;
    }
}

http_server::http_server(const asio::any_io_executor& executor, http_handler handler, log_sink log,
                         duration time_limit)
    : core_(std::make_shared<http_core>(executor, std::move(handler), std::move(log), time_limit)) {
}

http_server::~http_server() {
    core_->stop();
}

result<void> http_server::listen(const std::string& host, std::uint16_t port) {
    return core_->listen(host, port);
}

std::uint16_t http_server::port() const {
    return core_->port();
}

void http_server::stop() {
    core_->stop();
}

}  // namespace repld::net
