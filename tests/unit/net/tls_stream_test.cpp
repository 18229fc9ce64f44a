// Bytes over TLS after the handshake.
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/crypto.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include "catch.hpp"
#include "net/tcp.hpp"
#include "tls_pair.hpp"

using namespace repld;
using namespace repld::net;
using namespace repld::net::test;
namespace ssl = asio::ssl;
using tcp = asio::ip::tcp;

namespace {

struct transfer {
    std::string text{};
    std::optional<repld::error> failed{};
    bool done = false;
};

task<void> send_transfer(std::shared_ptr<tls_stream> to, std::shared_ptr<transfer> work) {
    std::size_t sent = 0;
    while (!work->failed && sent < work->text.size()) {
        const auto count = co_await to->write_some(&work->text[sent], work->text.size() - sent);
        if (!count) work->failed = count.error();
        if (count) sent += *count;
    }
    work->done = true;
}

task<void> take_transfer(std::shared_ptr<tls_stream> from, std::shared_ptr<transfer> work,
                         std::size_t size) {
    std::string part(10000, '\0');
    while (!work->failed && work->text.size() < size) {
        const auto count = co_await from->read_some(part.data(), part.size());
        if (!count) work->failed = count.error();
        if (count) work->text.append(part, 0, *count);
    }
    work->done = true;
}

std::shared_ptr<transfer> transfer_of(std::size_t size, unsigned int step) {
    auto work = std::make_shared<transfer>();
    work->text.resize(size);
    for (std::size_t i = 0; i < size; ++i) work->text[i] = static_cast<char>((i * step) >> 8U);
    return work;
}

task<void> dial(std::shared_ptr<tcp::socket> socket, tcp::endpoint to, std::shared_ptr<bool> up) {
    const auto connected = co_await connect_tcp(std::move(socket), to, 5s);
    *up = connected.has_value();
}

// For a server that is no repld and has the test's key.
extern "C" int repld_test_key_found(SSL* connection, const unsigned char*, std::size_t,
                                    SSL_SESSION** found) {
    static constexpr unsigned char cipher[] = {0x13, 0x01};
    const psk known = test_key();
    *found = SSL_SESSION_new();
    SSL_SESSION_set1_master_key(*found, known.key.data(), known.key.size());
    SSL_SESSION_set_cipher(*found, SSL_CIPHER_find(connection, cipher));
    SSL_SESSION_set_protocol_version(*found, TLS1_3_VERSION);
    return 1;
}

}  // namespace

TEST_CASE("megabytes in both directions at once arrive whole") {
    event_loop loop;
    const auto both = shake_hands(loop, test_key(), only(test_key()));
    REQUIRE(both->client_done->has_value());
    constexpr std::size_t size = 24 * 1024 * 1024 + 77;
    const auto there = transfer_of(size, 3);
    const auto back = transfer_of(size, 7);
    const auto there_read = std::make_shared<transfer>();
    const auto back_read = std::make_shared<transfer>();
    async::spawn(loop.executor(), send_transfer(both->client, there));
    async::spawn(loop.executor(), send_transfer(both->server, back));
    // Both have to wait for a reader.
    loop.run_for(100ms);
    CHECK_FALSE(there->done);
    CHECK_FALSE(back->done);
    async::spawn(loop.executor(), take_transfer(both->server, there_read, size));
    async::spawn(loop.executor(), take_transfer(both->client, back_read, size));
    REQUIRE(loop.until([&] { return there_read->done && back_read->done; }, 20s));
    CHECK(there_read->text == there->text);
    CHECK(back_read->text == back->text);
}

TEST_CASE("close() ends a read and a write that wait") {
    event_loop loop;
    const auto both = shake_hands(loop, test_key(), only(test_key()));
    REQUIRE(both->client_done->has_value());
    const auto written = transfer_of(32 * 1024 * 1024, 1);
    const auto read = std::make_shared<transfer>();
    async::spawn(loop.executor(), send_transfer(both->client, written));
    async::spawn(loop.executor(), take_transfer(both->client, read, 1));
    loop.run_for(200ms);
    REQUIRE_FALSE(written->done);
    REQUIRE_FALSE(read->done);
    both->client->close();
    REQUIRE(loop.until([&] { return written->done && read->done; }, 1s));
    REQUIRE(written->failed);
    CHECK(written->failed->code == errc::unreachable);
    REQUIRE(read->failed);
    CHECK(read->failed->code == errc::unreachable);
    char byte = 'x';
    CHECK_FALSE(loop.wait(both->client->write_some(&byte, 1)));
    CHECK_FALSE(loop.wait(both->client->read_some(&byte, 1)));
}

TEST_CASE("writing to an end that has gone is an error, and no signal") {
    event_loop loop;
    const auto both = shake_hands(loop, test_key(), only(test_key()));
    REQUIRE(both->client_done->has_value());
    both->server->close();
    loop.run_for(20ms);
    // The first one finds out.
    const auto more = transfer_of(100, 1);
    for (int i = 0; i < 20 && !more->failed; ++i) {
        async::spawn(loop.executor(), send_transfer(both->client, more));
        loop.run_for(10ms);
    }
    REQUIRE(more->failed);
    CHECK(more->failed->code == errc::unreachable);
}

TEST_CASE("the other end may change its keys, and ask for new ones") {
    event_loop loop;
    auto sockets = make_pair(loop);
    ssl::context context(ssl::context::tls_server);
    SSL_CTX_set_psk_find_session_callback(context.native_handle(), repld_test_key_found);
    auto other = std::make_shared<ssl::stream<tcp::socket>>(std::move(sockets.server), context);
    auto good = std::make_shared<std::optional<bool>>();
    async::spawn(loop.executor(), foreign_handshake(other, ssl::stream_base::server, good));
    const auto client = *connect_tls(std::move(sockets.client), test_key());
    REQUIRE(loop.wait(client->handshake()));
    REQUIRE(loop.until([&] { return good->has_value(); }));
    REQUIRE(**good);
    const std::string text = "hello";
    for (int round = 0; round < 3; ++round) {
        REQUIRE(SSL_key_update(other->native_handle(), SSL_KEY_UPDATE_REQUESTED) == 1);
        REQUIRE(asio::write(*other, asio::buffer(text)) == text.size());
        char buffer[16];
        const auto heard = loop.wait(client->read_some(buffer, sizeof buffer));
        REQUIRE(heard);
        CHECK(std::string(buffer, *heard) == text);
        REQUIRE(loop.wait(client->write_some(text.data(), text.size())));
        const std::size_t answered = other->read_some(asio::buffer(buffer));
        CHECK(std::string(buffer, answered) == text);
    }
}

TEST_CASE("a dialed socket that waits for input leaves the loop asleep") {
    asio::io_context loop(1);
    tcp::acceptor acceptor(loop, {asio::ip::address_v4::loopback(), 0});
    const auto socket = std::make_shared<tcp::socket>(loop);
    const auto up = std::make_shared<bool>(false);
    async::spawn(loop.get_executor(), dial(socket, acceptor.local_endpoint(), up));
    while (!*up) REQUIRE(loop.run_one_for(5s) == 1);
    loop.poll();
    loop.restart();
    socket->async_wait(tcp::socket::wait_read, [](const boost::system::error_code&) {});
    CHECK(loop.poll() == 0);
}

TEST_CASE("the kernel looks twice before it gives an idle connection up") {
    asio::io_context loop(1);
    tcp::socket socket(loop, tcp::v4());
    const auto option = [&](int name) {
        int value = 0;
        socklen_t size = sizeof value;
        REQUIRE(::getsockopt(socket.native_handle(), IPPROTO_TCP, name, &value, &size) == 0);
        return value;
    };
    // Its timers are up to 160 ms late.
    const auto looks_twice = [&] {
        const int second = 1000 * (option(TCP_KEEPIDLE) + option(TCP_KEEPINTVL));
        return option(TCP_USER_TIMEOUT) >= second + 300;
    };
    tune_socket(socket);
    CHECK(looks_twice());
    CHECK(option(TCP_USER_TIMEOUT) <= 2500);
    look_rarely(socket);
    CHECK(option(TCP_KEEPIDLE) == 3);
    CHECK(looks_twice());
}
