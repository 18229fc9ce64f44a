// The server's owner with a real core, on a data directory in which nothing runs.
#include <array>
#include <filesystem>
#include <fstream>
#include <map>

#include "../process/temporary_directory.hpp"
#include "async/delay.hpp"
#include "catch.hpp"
#include "fake_services.hpp"
#include "server/server_host.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

// A node that is in no cluster.
struct owned_server final : test::fake_cluster {
    owned_server() {
        std::filesystem::create_directory(data);
        std::ofstream(data / "PG_VERSION") << "15\n";
        rest.config.paths.state = root.path();
        server_host_context context{*this, rest.events, rest.host, operations};
        context.feed = [this](event e) { feed(std::move(e)); };
        context.whose_server = [](const std::string&) { return node_id{0}; };
        context.add_feature_facts = [](server_observation& observed) {
            observed.holds_pause = true;
        };
        context.clean_up_lost_rows = []() -> task<void> { co_return; };
        owner.emplace(
            postgres::server_settings{.data_directory = data, .state_directory = root.path()},
            std::move(context));
    }

    task<result<void>> request(core_request what, duration /*limit*/) override {
        const std::uint64_t id = ++last_request;
        feed(operator_request{id, std::move(what)});
        while (!replies.contains(id)) co_await async::delay(1ms);
        co_return replies.at(id);
    }
    void feed(event e) override {
        if (const auto* observed = std::get_if<server_seen>(&e)) fed = observed->seen;
        for (action& a : deciding.step(platform::boot_now(), e)) {
            if (const auto* t = std::get_if<run_server_task>(&a)) owner->run(t->task, t->what);
            if (const auto* r = std::get_if<reply>(&a)) replies.emplace(r->request, r->outcome);
        }
    }

    // Begins `work`, whose outcome goes to `done`.
    void begin(task<result<void>> work, std::optional<result<void>>& done) {
        asio::co_spawn(rest.loop, std::move(work),
                       [&done](const std::exception_ptr&, result<void> r) { done = std::move(r); });
    }
    bool run_until(const std::function<bool()>& done) {
        for (const boot_time end = platform::boot_now() + 20s;
             !done() && platform::boot_now() < end;) {
            rest.loop.restart();
            rest.loop.run_one_for(10ms);
        }
        return done();
    }

    testing::temporary_directory root{};
    std::filesystem::path data = root.path() / "data";
    test::fake_node rest;
    operation_lock operations;
    node deciding{node_config{.id = 1, .machine_id = "machine"}, durable_state{},
                  platform::boot_now()};
    std::optional<server_host> owner;
    std::map<std::uint64_t, result<void>> replies;
    server_observation fed{};
    std::uint64_t last_request = 0;
};

task<result<void>> wait_for_flag(bool* begun, const bool* may_end) {
    *begun = true;
    while (!*may_end) co_await async::delay(1ms);
    co_return result<void>();
}

borrowed_step step_that_waits(bool& begun, const bool& may_end) {
    return [&](postgres::server_controller&) { return wait_for_flag(&begun, &may_end); };
}

}  // namespace

TEST_CASE("borrowed steps take turns, and the owner is busy although it has nothing to display") {
    owned_server s;
    std::array<bool, 2> begun{};
    std::array<bool, 2> may_end{};
    std::array<std::optional<result<void>>, 2> done;
    s.begin(s.owner->borrow(step_that_waits(begun[0], may_end[0])), done[0]);
    REQUIRE(s.run_until([&] { return begun[0]; }));
    s.begin(s.owner->borrow(step_that_waits(begun[1], may_end[1])), done[1]);
    REQUIRE(s.run_until([&] { return s.last_request == 2; }));
    CHECK(s.owner->busy());
    CHECK(s.owner->doing().empty());
    CHECK_FALSE(begun[1]);
    may_end = {true, true};
    REQUIRE(s.run_until([&] { return done[0] && done[1]; }));
    CHECK(done[0]->has_value());
    CHECK(done[1]->has_value());
}

TEST_CASE("a fence cancels a borrowed step") {
    owned_server s;
    bool begun = false;
    const bool may_end = false;
    std::optional<result<void>> done;
    s.begin(s.owner->borrow(step_that_waits(begun, may_end)), done);
    REQUIRE(s.run_until([&] { return begun; }));
    server_observation writable;
    writable.state = server_state::primary;
    writable.marked = "another cluster";
    s.feed(server_seen{writable});
    REQUIRE(s.run_until([&] { return done && !s.owner->busy(); }));
    REQUIRE_FALSE(done->has_value());
    CHECK(done->error().code == errc::needs_person);
    CHECK(std::filesystem::exists(s.data / "standby.signal"));
}

TEST_CASE("a half-rewound directory is started by no route, and stays untouched") {
    owned_server s;
    std::ofstream(s.root.path() / "rewind-under-way").flush();
    std::optional<result<void>> done;
    SECTION("as the primary") {
        s.begin(s.owner->change({change_server::kind::start_primary}), done);
    }
    SECTION("by a borrower") {
        s.begin(s.owner->borrow([](auto& server) { return server.start_as_standby(1s); }), done);
    }
    REQUIRE(s.run_until([&] { return done.has_value(); }));
    REQUIRE_FALSE(done->has_value());
    CHECK(done->error().code == errc::needs_person);
    CHECK(std::distance(std::filesystem::directory_iterator(s.data), {}) == 1);
}

TEST_CASE("features see the observation that the core was given") {
    owned_server s;
    std::optional<postgres::observation> seen;
    asio::co_spawn(s.rest.loop, s.owner->look(),
                   [&seen](const std::exception_ptr&, postgres::observation o) { seen = o; });
    REQUIRE(s.run_until([&] { return seen.has_value(); }));
    CHECK(s.fed.holds_pause);
    CHECK(seen->core.holds_pause);
    CHECK(s.owner->last().core.holds_pause);
    CHECK_FALSE(seen->parameters);
}
