#include "net/tls.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <utility>

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <spdlog/fmt/fmt.h>

#include "async/asio.hpp"
#include "net/tcp.hpp"
#include "net/tls_context.hpp"

namespace repld::net {
namespace {

// A TCP socket as OpenSSL reads from it and writes to it (a BIO). It never blocks. Boost.Asio waits
// for a message and reads it in one step, into a small buffer here: waiting alone would cost one
// call of the kernel more for each.
struct bio_socket {
    explicit bio_socket(asio::ip::tcp::socket s) : socket(std::move(s)) {}

    asio::ip::tcp::socket socket;
    // Of the last call that will not succeed later either. eof: the other end has closed.
    boost::system::error_code failure{};

    // Read from the socket, not yet by OpenSSL: `ahead_count` bytes from `ahead_from` on.
    std::array<char, 1024> ahead{};
    std::size_t ahead_from = 0;
    std::size_t ahead_count = 0;
    // Boost.Asio is reading into `ahead`, or has done so and not said it yet.
    bool reads_ahead = false;
};

bio_socket& socket_of(BIO* bio) {
    return *static_cast<bio_socket*>(BIO_get_data(bio));
}

// `retry`: the flag by which OpenSSL learns that it only has to wait.
int bio_failed(BIO* bio, int code, int retry) {
    if (code == EAGAIN || code == EWOULDBLOCK || code == EINTR) {
        BIO_set_flags(bio, retry | BIO_FLAGS_SHOULD_RETRY);
    } else {
        socket_of(bio).failure = {code, boost::system::system_category()};
    }
    return -1;
}

int take_ahead(bio_socket& from, char* data, std::size_t size) {
    const std::size_t count = std::min(size, from.ahead_count);
    std::memcpy(data, from.ahead.data() + from.ahead_from, count);
    from.ahead_from += count;
    from.ahead_count -= count;
    return static_cast<int>(count);
}

extern "C" int repld_bio_read(BIO* bio, char* data, int size) {
    auto& from = socket_of(bio);
    BIO_clear_retry_flags(bio);
    if (from.ahead_count > 0) return take_ahead(from, data, static_cast<std::size_t>(size));
    // What the socket holds now may come after bytes that are not told yet.
    if (from.reads_ahead) return bio_failed(bio, EAGAIN, BIO_FLAGS_READ);
    const auto count =
        ::recv(from.socket.native_handle(), data, static_cast<std::size_t>(size), MSG_DONTWAIT);
    if (count < 0) return bio_failed(bio, errno, BIO_FLAGS_READ);
    if (count == 0) from.failure = asio::error::eof;
    return static_cast<int>(count);
}

// Without a signal when the other end has gone: not every program ignores SIGPIPE.
extern "C" int repld_bio_write(BIO* bio, const char* data, int size) {
    BIO_clear_retry_flags(bio);
    const auto count = ::send(socket_of(bio).socket.native_handle(), data,
                              static_cast<std::size_t>(size), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (count < 0) return bio_failed(bio, errno, BIO_FLAGS_WRITE);
    return static_cast<int>(count);
}

// BIO_CTRL_EOF is not answered: OpenSSL would report the end of the stream as a fault of TLS.
extern "C" long repld_bio_control(BIO*, int command, long, void*) {
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

BIO_METHOD* make_socket_method() {
    auto* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "repld socket");
    if (method == nullptr) return nullptr;
    BIO_meth_set_read(method, repld_bio_read);
    BIO_meth_set_write(method, repld_bio_write);
    BIO_meth_set_ctrl(method, repld_bio_control);
    return method;
}

// For SSL_set_bio(), which takes it over. The socket must outlive it. Null: no memory.
BIO* make_bio(bio_socket& socket) {
    static const BIO_METHOD* const method = make_socket_method();
    BIO* const made = method == nullptr ? nullptr : BIO_new(method);
    if (made != nullptr) BIO_set_data(made, &socket);
    return made;
}

// What ERR_get_error() returns, as error codes.
class tls_reason_category final : public boost::system::error_category {
public:
    virtual ~tls_reason_category() = default;
    [[nodiscard]] const char* name() const noexcept override { return "tls"; }
    [[nodiscard]] std::string message(int code) const override {
        const char* reason = ERR_reason_error_string(static_cast<unsigned long>(code));
        return reason == nullptr ? "unknown reason" : reason;
    }
};

const tls_reason_category& tls_reasons() {
    static const tls_reason_category only;
    return only;
}

std::string printable(std::string_view text) {
    std::string shown(text.substr(0, 64));
    std::replace_if(
        shown.begin(), shown.end(), [](char c) { return c < 0x20 || c > 0x7e; }, '?');
    return shown;
}

class stream_impl final : public tls_stream {
    using error_code = boost::system::error_code;

public:
    // `own`: the key of a client without a certificate.
    stream_impl(asio::ip::tcp::socket socket, bool server, psk own)
        : address_(remote_address(socket)), server_(server), wire_(std::move(socket)) {
        notes_.own_key = std::move(own.key);
        notes_.own_identity = std::move(own.identity);
    }

    // Call it once, before anything else.
    result<void> set_up(SSL_CTX* context) {
        ERR_clear_error();
        ssl_.reset(SSL_new(context));
        BIO* const bio = ssl_ ? make_bio(wire_) : nullptr;
        if (bio == nullptr) return openssl_error();
        SSL_set_bio(ssl_.get(), bio, bio);
        if (server_)
            SSL_set_accept_state(ssl_.get());
        else
            SSL_set_connect_state(ssl_.get());
        has_certificate_ = take_notes(ssl_.get(), notes_).certificate != nullptr;
        return {};
    }

    task<result<void>> handshake() override {
        for (;;) {
            ERR_clear_error();
            const int done = SSL_do_handshake(ssl_.get());
            if (done == 1) break;
            const error_code failed = co_await wait_after(done);
            if (failed) co_return handshake_error(failed);
        }
        notes_.forget_key();
        co_return take_proof();
    }

    [[nodiscard]] std::string psk_identity() const override {
        if (shown_) return {};
        return server_ ? notes_.identity : notes_.own_identity;
    }

    [[nodiscard]] const std::optional<certificate>& shown() const override { return shown_; }

    task<result<std::size_t>> read_some(char* data, std::size_t size) override {
        error_code failed;
        // OpenSSL is asked when there is something, since it takes a buffer for the answer.
        if (SSL_has_pending(ssl_.get()) == 1 || wire_.ahead_count > 0)
            co_await let_others_run();
        else
            failed = co_await read_ahead();
        while (!failed) {
            ERR_clear_error();
            const int count = SSL_read(ssl_.get(), data, at_once(size));
            if (count > 0) {
                heard_ = true;
                co_return static_cast<std::size_t>(count);
            }
            failed = co_await wait_after(count);
        }
        if (shown_ && !server_ && !heard_) co_return refused_there(failed);
        co_return failure(failed);
    }

    task<result<std::size_t>> write_some(const char* data, std::size_t size) override {
        const int part = at_once(size);
        for (;;) {
            ERR_clear_error();
            const int count = SSL_write(ssl_.get(), data, part);
            if (count > 0) break;
            const error_code failed = co_await wait_after(count);
            if (failed) co_return failure(failed);
        }
        if (part == SSL3_RT_MAX_PLAIN_LENGTH) co_await let_others_run();
        co_return static_cast<std::size_t>(part);
    }

    result<std::size_t> write_now(const char* data, std::size_t size) override {
        ERR_clear_error();
        const int count = SSL_write(ssl_.get(), data, at_once(size));
        if (count > 0) return static_cast<std::size_t>(count);
        const int wants = SSL_get_error(ssl_.get(), count);
        if (has_to_wait(wants)) return std::size_t{0};
        return failure(fault(wants));
    }

    void set_host_timeout(duration limit) override { set_user_timeout(wire_.socket, limit); }

    void close() noexcept override {
        error_code ignored;
        wire_.socket.close(ignored);
    }

    [[nodiscard]] const std::string& address() const noexcept override { return address_; }

private:
    // At most one record. OpenSSL keeps its buffer after a part of a longer write.
    static int at_once(std::size_t size) {
        return static_cast<int>(std::min<std::size_t>(size, SSL3_RT_MAX_PLAIN_LENGTH));
    }

    // An operation that need not wait would otherwise let a large transfer take the event loop.
    task<void> let_others_run() {
        co_await asio::post(wire_.socket.get_executor(), asio::use_awaitable);
    }

    static bool has_to_wait(int wants) {
        return wants == SSL_ERROR_WANT_READ || wants == SSL_ERROR_WANT_WRITE;
    }

    // Why an operation of OpenSSL has failed that has not to wait.
    [[nodiscard]] error_code fault(int wants) const {
        const auto reason = static_cast<int>(ERR_get_error());
        if (reason != 0) return {reason, tls_reasons()};
        // Neither end sends close_notify: frames have lengths, so a cut cannot be mistaken for a
        // regular end.
        if (wants == SSL_ERROR_ZERO_RETURN || !wire_.failure) return asio::error::eof;
        return wire_.failure;
    }

    // After an operation of OpenSSL that is not done: waits until it can go on. A read may have to
    // write, and a write to read, when the other end changes its keys. An error: it has failed.
    task<error_code> wait_after(int returned) {
        const int wants = SSL_get_error(ssl_.get(), returned);
        if (!has_to_wait(wants)) co_return fault(wants);
        if (wants == SSL_ERROR_WANT_READ) co_return co_await read_ahead();
        co_return co_await wait_for(asio::socket_base::wait_write);
    }

    task<error_code> wait_for(asio::socket_base::wait_type side) {
        auto [code] = co_await wire_.socket.async_wait(side, as_result);
        co_return code;
    }

    // Waits for bytes and reads the first of them. Only one of reader and writer can do that.
    task<error_code> read_ahead() {
        if (wire_.reads_ahead) co_return co_await wait_for(asio::socket_base::wait_read);
        wire_.reads_ahead = true;
        auto [code, count] =
            co_await wire_.socket.async_receive(asio::buffer(wire_.ahead), as_result);
        wire_.reads_ahead = false;
        wire_.ahead_from = 0;
        wire_.ahead_count = count;
        co_return code;
    }

    // After a handshake.
    result<void> take_proof() {
        SSL* const handle = ssl_.get();
        // OpenSSL counts an external key as a resumed session.
        if (SSL_session_reused(handle) == 1) return {};
        const bool certified = has_certificate_ && SSL_get_verify_result(handle) == X509_V_OK;
        if (X509* other = certified ? SSL_get1_peer_certificate(handle) : nullptr) {
            shown_.emplace(std::shared_ptr<X509>(other, X509_free), notes_.out_of_time);
            return {};
        }
        // The other end has proved nothing.
        return repld::error{.code = errc::refused,
                            .message = fmt::format("TLS handshake with {} failed", address_),
                            .detail = "The peer did not use the cluster key."};
    }

    [[nodiscard]] repld::error failure(const error_code& code) const {
        if (code.category() == tls_reasons()) {
            return repld::error{.code = errc::protocol,
                                .message = fmt::format("TLS connection to {} failed", address_),
                                .detail = code.message()};
        }
        return stream_error(code, address_);
    }

    // The connection may have lost the other end's alert.
    [[nodiscard]] repld::error refused_there(const error_code& code) const {
        const bool alert = code.category() == tls_reasons();
        return repld::error{
            .code = alert ? errc::refused : errc::unreachable,
            .message =
                alert ? fmt::format("{} rejected this node's certificate", address_)
                      : fmt::format(
                            "{} closed the connection, possibly rejecting this node's certificate",
                            address_),
            .detail = "See that node's log for the reason."};
    }

    [[nodiscard]] repld::error handshake_error(const error_code& code) const {
        if (code.category() != tls_reasons()) return failure(code);
        if (const std::string why = certificate_fault(); !why.empty())
            return repld::error{.code = errc::refused,
                                .message = fmt::format("TLS handshake with {} failed", address_),
                                .detail = why};
        repld::error e{.code = errc::refused,
                       .message = fmt::format("TLS handshake with {} failed", address_),
                       .detail = code.message(),
                       .hint = "Compare the cluster key files of both hosts."};
        if (server_ && notes_.asked && !notes_.found) {
            e.detail = fmt::format("The peer uses unknown key \"{}\".", printable(notes_.identity));
        }
        return e;
    }

    // Empty: the failure had another reason than a certificate.
    [[nodiscard]] std::string certificate_fault() const {
        if (!notes_.certificate.empty()) return notes_.certificate;
        if (notes_.stranger)
            return "The peer is not repld, or has neither a cluster key nor a certificate.";
        if (notes_.asked || !notes_.own_identity.empty() || !has_certificate_) return {};
        return server_ ? "The peer presented no certificate."
                       : "The peer does not accept certificates.";
    }

    std::string address_;
    bool server_;
    handshake_notes notes_;
    bool has_certificate_ = false;
    std::optional<certificate> shown_;
    bool heard_ = false;  // something has arrived after the handshake
    bio_socket wire_;
    std::unique_ptr<SSL, decltype(&SSL_free)> ssl_{nullptr, SSL_free};
};

result<std::shared_ptr<tls_stream>> make_stream(asio::ip::tcp::socket socket,
                                                const ssl_context& context, bool server, psk own) {
    auto made = std::make_shared<stream_impl>(std::move(socket), server, std::move(own));
    if (auto done = made->set_up(context.get()); !done) return done.error();
    return std::shared_ptr<tls_stream>(std::move(made));
}

}  // namespace

std::vector<tls_proof> credentials::in_order() const {
    std::vector<tls_proof> all;
    if (certificate) all.emplace_back(certificate);
    if (key) all.emplace_back(*key);
    return all;
}

class tls_acceptor_context {
public:
    explicit tls_acceptor_context(ssl_context made) : context(std::move(made)) {}
    ssl_context context;
};

result<std::shared_ptr<tls_acceptor_context>> make_tls_acceptor(find_key keys,
                                                                own_certificate_ptr own) {
    auto made = make_server(std::move(keys), std::move(own));
    if (!made) return made.error();
    return std::make_shared<tls_acceptor_context>(std::move(*made));
}

result<std::shared_ptr<tls_stream>> accept_tls(
    asio::ip::tcp::socket socket, const std::shared_ptr<tls_acceptor_context>& context) {
    return make_stream(std::move(socket), context->context, true, {});
}

result<std::shared_ptr<tls_stream>> connect_tls(asio::ip::tcp::socket socket, tls_proof proof) {
    auto* const own = std::get_if<own_certificate_ptr>(&proof);
    if (own != nullptr && *own) {
        const auto context = make_certified_client(std::move(*own));
        if (!context) return context.error();
        return make_stream(std::move(socket), *context, false, {});
    }
    auto* const key = std::get_if<psk>(&proof);
    if (key == nullptr || !is_usable(*key))
        return repld::error{.code = errc::usage, .message = "invalid pre-shared key"};
    const auto context = key_client_context();
    if (!context) return context.error();
    return make_stream(std::move(socket), *context, false, std::move(*key));
}

}  // namespace repld::net
