#include "net/control_client.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "async/spawn.hpp"
#include "net/control_server.hpp"
#include "net/limits.hpp"
#include "net/rpc.hpp"
#include "net/unix_stream.hpp"

namespace repld::net {
namespace {

using local = asio::local::stream_protocol;

task<void> call_and_keep(asio::any_io_executor executor, std::string path, json request,
                         duration limit, progress_sink on_progress, uid_t daemon_user,
                         std::shared_ptr<std::optional<result<json>>> answer) {
    auto outcome = co_await call_control_async(executor, std::move(path), std::move(request), limit,
                                               std::move(on_progress), daemon_user);
    answer->emplace(std::move(outcome));
}

// If others can write to the run directory, the socket may be a stranger's.
result<void> check_listener(local::socket& socket, const std::string& path, uid_t daemon_user) {
    ucred peer{};
    socklen_t size = sizeof peer;
    if (::getsockopt(socket.native_handle(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
        (peer.uid == 0 || peer.uid == ::geteuid() || peer.uid == daemon_user))
        return {};
    return repld::error{
        .code = errc::refused,
        .message = fmt::format("socket \"{}\" does not belong to repld", path),
        .detail = fmt::format("It is owned by user ID {}. Nothing was sent.", peer.uid),
        .hint = "Make paths.run writable only by the user that runs repld (chmod 0700)."};
}

}  // namespace

bool await_control(const std::string& path, duration limit) {
    const auto end = std::chrono::steady_clock::now() + limit;
    asio::io_context alone(1);
    asio::steady_timer pause(alone);
    for (;;) {
        local::socket socket(alone);
        boost::system::error_code code;
        // The queue of a daemon that hangs may be full, and a blocking connect would wait for it.
        if (!socket.open(local(), code)) socket.non_blocking(true, code);
        if (!code && path.size() <= control_path_bytes_max)
            socket.connect(local::endpoint(path), code);
        if (!code || std::chrono::steady_clock::now() >= end) return !code;
        pause.expires_after(std::chrono::milliseconds(50));
        pause.wait(code);
    }
}

task<result<json>> call_control_async(asio::any_io_executor executor, std::string path,
                                      json request, duration limit, progress_sink on_progress,
                                      uid_t daemon_user) {
    repld::error failed{
        .code = errc::unreachable,
        .message = fmt::format("could not connect to repld at \"{}\"", path),
        .detail = "The path is empty or too long for a Unix socket.",
        .hint = "Check that repld is running, and check paths.run in its configuration."};
    if (path.empty() || path.size() > control_path_bytes_max) co_return failed;
    local::socket socket(executor);
    // A Unix socket connects at once or not at all: a full queue is an error, not a wait.
    auto [code] = co_await socket.async_connect(local::endpoint(path), as_result);
    if (code) {
        failed.detail = code.message();
        if (code == boost::system::errc::permission_denied) {
            failed.code = errc::refused;
            failed.hint = "Run replctl with sudo, or as the user that runs repld.";
        }
        co_return failed;
    }
    if (auto known = check_listener(socket, path, daemon_user); !known) co_return known.error();
    const connection_limits limits{.receive_bytes_max = frame_bytes_max_peer,
                                   .receive_values_max = frame_bytes_max_peer,
                                   .send_bytes_max = frame_bytes_max_control,
                                   .idle_limit = request_idle_limit};
    auto stream = std::make_shared<connection>(
        executor, std::make_shared<unix_stream>(std::move(socket), "repld"), limits);
    stream->start();
    co_return co_await call_once(executor, std::move(stream), std::move(request), limit,
                                 std::move(on_progress));
}

result<json> call_control(const std::string& path, json request, duration limit,
                          progress_sink on_progress, uid_t daemon_user) {
    auto answer = std::make_shared<std::optional<result<json>>>();
    try {
        asio::io_context context(1);
        async::spawn(context.get_executor(),
                     call_and_keep(context.get_executor(), path, std::move(request), limit,
                                   std::move(on_progress), daemon_user, answer));
        context.run();
    } catch (const std::exception& failure) {
        return repld::error{.code = errc::internal,
                            .message = "could not communicate with repld",
                            .detail = failure.what()};
    }
    if (!*answer)
        return repld::error{.code = errc::internal, .message = "could not communicate with repld"};
    return std::move(**answer);
}

}  // namespace repld::net
