// Witnesses of several clusters behind one port: each caller reaches its own.
#include <algorithm>
#include <fstream>
#include <thread>

#include "catch.hpp"
#include "net_fixture.hpp"

using namespace repld;
using namespace repld::net;
using namespace repld::net::test;

namespace {

struct one_port {
    one_port() {
        if (auto taken = port.listen("127.0.0.1", 0); !taken)
            throw std::runtime_error(taken.error().message);
    }

    test_node::options witness(const std::string& cluster, char key) {
        return {.id = 3,
                .key = test_key(key),
                .cluster = cluster,
                .settings = shared_mesh_settings(),
                .shares = &port};
    }
    [[nodiscard]] std::size_t logged(const std::string& part) const {
        return static_cast<std::size_t>(std::count_if(
            lines.begin(), lines.end(),
            [&](const std::string& line) { return line.find(part) != std::string::npos; }));
    }

    event_loop loop;
    std::vector<std::string> lines;
    shared_port port{loop.executor(),
                     [this](log_level, std::string text) { lines.push_back(std::move(text)); }};
};

test_node::options member_of(const std::string& cluster, char key) {
    return {.id = 1, .key = test_key(key), .cluster = cluster};
}

// Connections that wait in the port's queue, as far as it has room.
std::vector<asio::ip::tcp::socket> queue_up(one_port& host, std::size_t callers, bool leave) {
    std::size_t room = 0;
    std::ifstream("/proc/sys/net/core/somaxconn") >> room;
    std::vector<asio::ip::tcp::socket> staying;
    for (std::size_t i = 0; i < callers && i + 1 < room; ++i) {
        asio::ip::tcp::socket caller(host.loop.executor());
        caller.connect({asio::ip::address_v4::loopback(), host.port.port()});
        if (!leave) staying.push_back(std::move(caller));
    }
    return staying;
}

task<void> keep_busy(duration turn, std::shared_ptr<bool> goes_on) {
    asio::steady_timer next(co_await asio::this_coro::executor);
    while (*goes_on) {
        std::this_thread::sleep_for(turn);
        next.expires_after(0s);
        co_await next.async_wait(as_result);
    }
}

}  // namespace

TEST_CASE("the key of a caller leads it to its cluster") {
    one_port host;
    test_node shop(host.loop, host.witness("shop", 's'));
    test_node blog(host.loop, host.witness("blog", 'b'));
    test_node of_shop(host.loop, member_of("shop", 's'));
    test_node of_blog(host.loop, member_of("blog", 'b'));
    of_shop.set_peers({&shop});
    of_blog.set_peers({&blog});
    REQUIRE(host.loop.until([&] { return shop.linked_to(1) && blog.linked_to(1); }));
    REQUIRE(of_shop.mesh->send(3, "of the shop"));
    REQUIRE(of_blog.mesh->send(3, "of the blog"));
    REQUIRE(host.loop.until([&] { return !shop.messages.empty() && !blog.messages.empty(); }));
    REQUIRE(shop.messages.size() == 1);
    CHECK(shop.messages[0] == std::pair<node_id, json>(1, "of the shop"));
    REQUIRE(blog.messages.size() == 1);
    CHECK(blog.messages[0] == std::pair<node_id, json>(1, "of the blog"));
    REQUIRE(shop.mesh->send(1, "back"));
    REQUIRE(host.loop.until([&] { return !of_shop.messages.empty(); }));

    // One of them ends, and the other goes on.
    shop.mesh->stop();
    REQUIRE(host.loop.until([&] { return !of_shop.linked_to(3); }));
    REQUIRE(of_blog.mesh->send(3, "still there"));
    REQUIRE(host.loop.until([&] { return blog.messages.size() == 2; }));
    host.port.stop();
    for (auto* one : {&blog, &of_shop, &of_blog}) one->mesh->stop();
    CHECK(host.loop.drains());
}

TEST_CASE("a key file that was copied to a second cluster keeps nobody out of the first") {
    one_port host;
    test_node blog(host.loop, host.witness("blog", 's'));  // the first that is asked for the key
    test_node shop(host.loop, host.witness("shop", 's'));
    test_node of_shop(host.loop, member_of("shop", 's'));
    of_shop.set_peers({&shop});
    REQUIRE(host.loop.until([&] { return shop.linked_to(1) && of_shop.linked_to(3); }));
    CHECK_FALSE(blog.linked_to(1));
    CHECK(blog.admitted.empty());
}

TEST_CASE("a cluster that has got the former key of another one gets its callers") {
    one_port host;
    test_node shop(host.loop, host.witness("shop", 's'));
    test_node blog(host.loop, host.witness("blog", 'b'));
    test_node first(host.loop, member_of("shop", 's'));
    first.set_peers({&shop});
    REQUIRE(host.loop.until([&] { return shop.linked_to(1) && first.linked_to(3); }));
    first.mesh->stop();
    std::swap(shop.chosen.key, blog.chosen.key);
    test_node of_shop(host.loop, member_of("shop", 'b'));
    test_node of_blog(host.loop, member_of("blog", 's'));
    of_shop.set_peers({&shop});
    of_blog.set_peers({&blog});
    REQUIRE(host.loop.until([&] { return of_shop.linked_to(3) && of_blog.linked_to(3); }));
    REQUIRE(of_blog.mesh->send(3, "of the blog"));
    REQUIRE(host.loop.until([&] { return !blog.messages.empty(); }));
    CHECK(shop.messages.empty());
}

TEST_CASE("a caller with an unknown key reaches no cluster, and the log names the key") {
    one_port host;
    test_node shop(host.loop, host.witness("shop", 's'));
    test_node stranger(host.loop, member_of("shop", 'x'));
    test_node of_shop(host.loop, member_of("shop", 's'));
    stranger.set_peers({&shop});
    of_shop.set_peers({&shop});
    REQUIRE(host.loop.until([&] { return host.logged("unknown key \"key-x\"") > 0; }));
    REQUIRE(host.loop.until([&] { return of_shop.linked_to(3); }));
    CHECK_FALSE(stranger.linked_to(3));
}

// Otherwise each caller gives up before its turn and queues up again, and that never ends.
TEST_CASE("a caller gets through a long queue before it gives up") {
    one_port host;
    test_node shop(host.loop, host.witness("shop", 's'));
    test_node of_shop(host.loop, member_of("shop", 's'));
    std::vector<asio::ip::tcp::socket> before_it;
    const auto busy = std::make_shared<bool>(true);
    SECTION("those before it have given up") {
        before_it = queue_up(host, 3500, true);
    }
    SECTION("each turn of the loop takes long") {
        before_it = queue_up(host, 150, false);
        async::spawn(host.loop.executor(), keep_busy(15ms, busy));
    }
    of_shop.set_peers({&shop});
    REQUIRE(host.loop.until([&] { return of_shop.linked_to(3); }, 20s));
    *busy = false;
    CHECK(of_shop.logged("could not reach", log_level::info) == 0);
}

TEST_CASE("a cluster that floods its witness takes its share and no more") {
    one_port host;
    test_node shop(host.loop, host.witness("shop", 's'));
    test_node blog(host.loop, host.witness("blog", 'b'));
    test_node of_shop(host.loop, member_of("shop", 's'));
    test_node of_blog(host.loop, member_of("blog", 'b'));
    of_shop.set_peers({&shop});
    of_blog.set_peers({&blog});
    REQUIRE(host.loop.until([&] { return of_shop.linked_to(3) && of_blog.linked_to(3); }));
    const auto begin = std::chrono::steady_clock::now();
    const auto seconds = [&] {
        return std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
    };
    std::size_t sent = 0;
    REQUIRE(host.loop.until(
        [&] {
            // Fewer than what the link may keep, so that none is dropped there.
            for (int i = 0; i < 100; ++i) sent += of_shop.mesh->send(3, i) ? 1 : 0;
            host.loop.run_for(2ms);
            return seconds() >= 1 && sent > 5000 && shop.messages.size() >= 400;
        },
        30s));
    REQUIRE(of_blog.mesh->send(3, "in between"));
    REQUIRE(host.loop.until([&] { return blog.messages.size() == 1; }));
    // It has overtaken the flood.
    CHECK(shop.messages.size() < sent);
    // A second's share at once, and then one for each second.
    CHECK(static_cast<double>(shop.messages.size()) <= 1000 * (1 + seconds()));
}

TEST_CASE("a link that is read later, because too much came over it, is not taken for silent",
          "[throughput]") {
    one_port host;
    test_node::options here = host.witness("shop", 's');
    test_node::options there = member_of("shop", 's');
    for (auto* one : {&here, &there}) one->settings.idle_limit = 500ms;
    test_node shop(host.loop, here);
    test_node of_shop(host.loop, there);
    of_shop.set_peers({&shop});
    REQUIRE(host.loop.until([&] { return shop.linked_to(1) && of_shop.linked_to(3); }));
    // The share of two and a half seconds, of which one is free after a silence.
    REQUIRE(of_shop.mesh->send(3, std::string(5U << 19U, 'x')));
    REQUIRE(of_shop.mesh->send(3, "after it"));
    REQUIRE(host.loop.until([&] { return shop.messages.size() == 2; }));
    CHECK(shop.messages[1].second == "after it");
    CHECK(shop.changes.size() == 1);
}
