#include "net/shared_port.hpp"

#include <poll.h>

#include <algorithm>
#include <list>
#include <string>
#include <unordered_map>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "async/deadline.hpp"
#include "async/spawn.hpp"
#include "net/at_exit.hpp"
#include "net/limits.hpp"
#include "net/mesh_core.hpp"
#include "net/tcp.hpp"

namespace repld::net {
namespace {

constexpr duration stranger_limit = std::chrono::seconds(2);
// When a witness comes back, two members of each of its clusters call at once. None of them may
// push another one out.
constexpr std::size_t strangers_per_mesh = 2;
// Between two connections. A handshake takes a part of a millisecond, so callers without end leave
// most of the event loop to the links. Members that have to wait are also dialed from here.
constexpr duration handshake_pace = std::chrono::milliseconds(1);
// The same for a caller that has given up while it waited in the queue: it is only closed.
constexpr duration closing_pace = handshake_pace / 32;
// A busy loop comes back later than the pace asks. It makes up for so much in one turn.
constexpr duration made_up_max = 16 * handshake_pace;

bool has_hung_up(asio::ip::tcp::socket& socket) {
    pollfd asked{.fd = socket.native_handle(), .events = POLLRDHUP, .revents = 0};
    return ::poll(&asked, 1, 0) > 0;
}

}  // namespace

class port_core : public std::enable_shared_from_this<port_core> {
public:
    port_core(const asio::any_io_executor& executor, log_sink log)
        : executor_(executor), acceptor_(executor), accept_pause_(executor), log_(std::move(log)) {}

    result<void> listen(const std::string& host, std::uint16_t port);
    [[nodiscard]] std::uint16_t port() const { return port_of(acceptor_); }
    void add(const std::shared_ptr<mesh_core>& mesh);
    void stop();

private:
    using self_ptr = std::shared_ptr<port_core>;

    std::weak_ptr<mesh_core>& asked_first(const std::string& identity);
    [[nodiscard]] std::shared_ptr<mesh_core> mesh_with(const std::string& identity);
    [[nodiscard]] std::shared_ptr<mesh_core> mesh_for(const std::string& identity,
                                                      const envelope& first);
    static task<void> accept_loop(self_ptr self);
    duration take(asio::ip::tcp::socket socket);
    void take_waiting(duration allowance);
    static task<void> serve(self_ptr self, asio::ip::tcp::socket socket);
    void add_stranger(const std::shared_ptr<tls_stream>& stream);

    asio::any_io_executor executor_;
    asio::ip::tcp::acceptor acceptor_;
    asio::steady_timer accept_pause_;
    std::shared_ptr<tls_acceptor_context> tls_;
    std::vector<std::weak_ptr<mesh_core>> meshes_;
    std::unordered_map<std::string, std::weak_ptr<mesh_core>> asked_first_;  // by a key's name
    std::list<std::shared_ptr<tls_stream>> strangers_;  // no mesh has them yet; oldest first
    mesh_log log_;
    bool stopped_ = false;
};

result<void> port_core::listen(const std::string& host, std::uint16_t port) {
    if (acceptor_.is_open() || stopped_)
        return repld::error{.code = errc::internal,
                            .message = "the shared port was already opened"};
    find_key keys =
        [weak = weak_from_this()](std::string_view identity) -> std::optional<secret_bytes> {
        const auto self = weak.lock();
        const auto mesh = self ? self->mesh_with(std::string(identity)) : nullptr;
        return mesh ? mesh->key_called(identity) : std::nullopt;
    };
    auto tls = make_tls_acceptor(std::move(keys));
    if (!tls) return tls.error();
    tls_ = std::move(*tls);
    if (auto taken = listen_on(acceptor_, host, port); !taken) return taken;
    boost::system::error_code failed;
    acceptor_.non_blocking(true, failed);
    if (failed)
        return repld::error{
            .code = errc::io, .message = "could not set up the port", .detail = failed.message()};
    async::spawn(executor_, accept_loop(shared_from_this()));
    return {};
}

void port_core::add(const std::shared_ptr<mesh_core>& mesh) {
    std::erase_if(meshes_, [](const auto& one) { return one.expired(); });
    meshes_.push_back(mesh);
    if (auto& first = asked_first(mesh->own_key_name()); first.expired()) first = mesh;
}

void port_core::stop() {
    if (stopped_) return;
    stopped_ = true;
    log_.silence();
    boost::system::error_code ignored;
    acceptor_.close(ignored);
    accept_pause_.cancel();
    for (const auto& stream : strangers_) stream->close();
}

// The mesh that had this key the last time. When a process with a thousand clusters starts, all
// their members call at once, and asking every mesh for each of them takes long.
std::weak_ptr<mesh_core>& port_core::asked_first(const std::string& identity) {
    if (asked_first_.size() > 2 * meshes_.size()) asked_first_.clear();  // of former keys
    return asked_first_[identity];
}

// Any of those that have this key; null: there is none.
std::shared_ptr<mesh_core> port_core::mesh_with(const std::string& identity) {
    if (const auto found = asked_first_.find(identity); found != asked_first_.end())
        if (auto mesh = found->second.lock(); mesh && mesh->key_called(identity)) return mesh;
    for (const auto& one : meshes_) {
        auto mesh = one.lock();
        if (!mesh || !mesh->key_called(identity)) continue;
        asked_first(identity) = mesh;
        return mesh;
    }
    return nullptr;
}

// Null: the key was taken back a moment ago.
std::shared_ptr<mesh_core> port_core::mesh_for(const std::string& identity, const envelope& first) {
    result<hello> caller =
        repld::error{.code = errc::protocol, .message = "the peer did not send a hello message"};
    if (first.type == envelope_type::hello) caller = decode_hello(first.body);
    auto any = mesh_with(identity);
    if (!any || !caller || any->is_cluster_of(*caller)) return any;
    for (const auto& one : meshes_) {
        auto mesh = one.lock();
        if (mesh && mesh->key_called(identity) && mesh->is_cluster_of(*caller)) return mesh;
    }
    return any;
}

// The part of the pace that it uses up.
duration port_core::take(asio::ip::tcp::socket socket) {
    if (has_hung_up(socket)) return closing_pace;
    async::spawn(executor_, serve(shared_from_this(), std::move(socket)));
    return handshake_pace;
}

void port_core::take_waiting(duration allowance) {
    while (allowance > duration::zero()) {
        boost::system::error_code none;  // the next wait reports any other cause
        asio::ip::tcp::socket socket = acceptor_.accept(none);
        if (none) return;
        allowance -= take(std::move(socket));
    }
}

// The queue has to move faster than its callers give up. Otherwise they queue up again, behind
// their own dead connections, and nobody ever gets through.
task<void> port_core::accept_loop(self_ptr self) {
    auto last = std::chrono::steady_clock::now();
    while (!self->stopped_) {
        auto [code, socket] = co_await self->acceptor_.async_accept(as_result);
        if (self->stopped_) break;
        if (code) {
            self->log_.limited("accept " + code.message(), log_level::warning,
                               fmt::format("could not accept a connection: {}", code.message()));
            self->accept_pause_.expires_after(accept_retry);
            co_await self->accept_pause_.async_wait(as_result);
            continue;
        }
        const auto now = std::chrono::steady_clock::now();
        const duration allowance = std::min<duration>(now - last, made_up_max);
        last = now;
        self->take_waiting(allowance - self->take(std::move(socket)));
        self->accept_pause_.expires_after(handshake_pace);
        co_await self->accept_pause_.async_wait(as_result);
    }
}

// As mesh_core does it: a newcomer pushes the oldest one out.
void port_core::add_stranger(const std::shared_ptr<tls_stream>& stream) {
    strangers_.push_back(stream);
    if (strangers_.size() <= inbound_unauthenticated_max + strangers_per_mesh * meshes_.size())
        return;
    log_.limited("strangers", log_level::warning,
                 "too many pending handshakes; closing the oldest connection");
    strangers_.front()->close();
    strangers_.pop_front();
}

task<void> port_core::serve(self_ptr self, asio::ip::tcp::socket socket) {
    tune_socket(socket);
    look_rarely(socket);
    auto made = accept_tls(std::move(socket), self->tls_);
    if (!made || self->stopped_) co_return;
    const auto tls = *made;
    self->add_stranger(tls);
    const at_exit forget([&] { self->strangers_.remove(tls); });
    const async::deadline guard(self->executor_, stranger_limit, [tls] { tls->close(); });
    auto secured = co_await tls->handshake();
    if (!secured) {
        self->log_.insecure(secured.error(), tls->address());
        co_return;
    }
    if (self->stopped_) co_return;
    const connection_limits limits{.receive_bytes_max = frame_bytes_max_hello,
                                   .idle_limit = shared_mesh_settings().idle_limit};
    auto stream = std::make_shared<connection>(self->executor_, tls, limits);
    stream->start();
    auto first = co_await stream->receive();
    if (!first) {
        const refusal broken{refusal::side::nobody, first.error(), 0};
        self->log_.refused(broken, tls->address(), 0);
        co_return;
    }
    const auto mesh = self->stopped_ ? nullptr : self->mesh_for(tls->psk_identity(), *first);
    if (!mesh) {
        stream->close(
            repld::error{.code = errc::unreachable, .message = "no such cluster on this port"});
        co_return;
    }
    early_caller caller(tls, std::move(stream), std::move(*first));
    async::spawn(self->executor_, mesh_core::welcome(mesh, std::move(caller)));
}

shared_port::shared_port(const asio::any_io_executor& executor, log_sink log)
    : core_(std::make_shared<port_core>(executor, std::move(log))) {}

shared_port::~shared_port() {
    core_->stop();
}

result<void> shared_port::listen(const std::string& host, std::uint16_t port) {
    return core_->listen(host, port);
}

std::uint16_t shared_port::port() const {
    return core_->port();
}

void shared_port::add(const std::shared_ptr<mesh_core>& mesh) {
    core_->add(mesh);
}

void shared_port::stop() {
    core_->stop();
}

}  // namespace repld::net
