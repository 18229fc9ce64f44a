// Requests and their answers over one connection, both ways at once. A request may be followed by
// progress reports and ends in exactly one response, or in the death of the connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "api/reply.hpp"
#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "net/connection.hpp"
#include "net/envelope.hpp"
#include "net/log.hpp"

namespace repld::net {

// The sender of a request.
struct request_origin {
    enum class channel { peer, client, local };
    channel from = channel::peer;
    node_id node = 0;             // of a peer; 0 otherwise
    nonce identity = 0;           // of a peer's installation
    std::string address{};        // numeric "host:port", or "local"
    std::string psk_identity{};   // of a peer or a client
    std::uint32_t user_id = 0;    // of a local one
    std::int32_t process_id = 0;  // of a local one
};

// Reports the progress of a running request. May be called at any time, even after the caller has
// left. A report may be dropped when the other side reads too slowly.
using api::progress_sink;

// Answers one request. It runs on when the connection ends, and its answer is then dropped: an
// operation half done would be worse. Failures that the caller should understand are part of the
// answer. An exception becomes errc::internal at the caller.
using request_handler =
    std::function<task<json>(json request, request_origin origin, progress_sink progress)>;

inline constexpr std::size_t requests_per_connection_max = 32;
inline constexpr std::size_t requests_running_max = 256;

// The answering half, shared by all connections of one server. It copies the handler, so that a
// running request never outlives it.
class request_service {
public:
    request_service(const asio::any_io_executor& executor, request_handler handler, log_sink log)
        : executor_(executor), handler_(std::move(handler)), log_(std::move(log)) {}

    // Waits for the handler. errc::refused: too many requests are running.
    static task<result<json>> answer(std::shared_ptr<request_service> self, json request,
                                     request_origin origin, progress_sink progress);

    // Nothing is logged from now on. Running requests continue.
    void silence() noexcept { silent_ = true; }

private:
    asio::any_io_executor executor_;
    request_handler handler_;
    log_sink log_;
    std::size_t running_ = 0;
    bool silent_ = false;
};

class rpc_endpoint : public std::enable_shared_from_this<rpc_endpoint> {
public:
    // `service` may be null: then every request is refused. The endpoint does not read from the
    // connection. Its reader passes requests, progress reports and responses to handle().
    rpc_endpoint(const asio::any_io_executor& executor, std::shared_ptr<connection> link,
                 std::shared_ptr<request_service> service, request_origin origin);

    // errc::timed_out: `limit` has passed without progress, and the other side continues.
    // errc::unreachable: the connection has ended. Other codes come from the other side's
    // transport.
    static task<result<json>> call(std::shared_ptr<rpc_endpoint> self, json request, duration limit,
                                   progress_sink on_progress);

    // Precondition: a request, progress or response.
    void handle(envelope e);
    // Ends every waiting call. For the reader, once the connection is dead.
    void fail_all(const repld::error& why);

    // Calls that wait for an answer and requests that are being answered.
    [[nodiscard]] std::size_t active() const noexcept { return waiting_.size() + serving_; }

private:
    struct waiting_call {
        explicit waiting_call(const asio::any_io_executor& executor) : timer(executor) {}
        asio::steady_timer timer;
        std::optional<result<json>> outcome;
        progress_sink on_progress;
    };

    static task<void> serve(std::weak_ptr<rpc_endpoint> from,
                            std::shared_ptr<request_service> service, std::uint64_t id,
                            json request, request_origin origin);
    void handle_request(envelope e);
    void handle_response(envelope e);
    void respond(std::uint64_t id, const result<json>& outcome);

    asio::any_io_executor executor_;
    std::shared_ptr<connection> link_;
    std::shared_ptr<request_service> service_;
    request_origin origin_;
    std::uint64_t last_id_ = 0;
    std::map<std::uint64_t, std::shared_ptr<waiting_call>> waiting_;
    std::size_t serving_ = 0;
};

// One request over a connection that serves nothing else and is closed afterwards.
// Precondition: the connection was started and accepted. As rpc_endpoint::call.
task<result<json>> call_once(asio::any_io_executor executor, std::shared_ptr<connection> stream,
                             json request, duration limit, progress_sink on_progress);

}  // namespace repld::net
