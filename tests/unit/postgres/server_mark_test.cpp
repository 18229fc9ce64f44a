// The mark of membership in real data directories: kept true at each look, and its use against a
// server that somebody made a primary.
#include <fstream>

#include "server_fixture.hpp"

#include "platform/boottime.hpp"
#include "postgres/clone/clone.hpp"
#include "postgres/rewind/rewind.hpp"

using namespace repld;
using namespace repld::testing;
using role = postgres::member_mark::role;

namespace {

// A node of the cluster of that server.
postgres::mark_wish member_of(test_server& of, node_id node, bool leads = false) {
    postgres::mark_wish wish;
    wish.mark = postgres::mark_wish::kind::keep;
    wish.owner = {"main", of.observe().system_identifier, node, 1000 + node};
    wish.leads = wish.may_write = leads;
    return wish;
}

postgres::member_mark mark_in(const fs::path& data) {
    const auto found = postgres::read_mark(data);
    REQUIRE(found);
    REQUIRE(found->has_value());
    return **found;
}

bool comes_true(test_server& server, const std::function<bool(const postgres::member_mark&)>& is) {
    const auto end = std::chrono::steady_clock::now() + 5s;
    while (std::chrono::steady_clock::now() < end) {
        server.observe();
        const auto found = postgres::read_mark(server.data());
        if (found && *found && is(**found)) return true;
    }
    return false;
}

struct pair_of_nodes {
    test_group group{};
    std::unique_ptr<test_server> a = group.primary("a");
    std::unique_ptr<test_server> b = group.standby("b", *a);
    pair_of_nodes() {
        a->mark = member_of(*a, 1, true);
        b->mark = member_of(*a, 2);
        REQUIRE(comes_true(*a, [](const auto& m) { return m.allowed == role::primary; }));
        REQUIRE(comes_true(*b, [](const auto& m) { return m.owner.node == 2; }));
        CHECK(mark_in(b->data()).allowed == role::standby);
    }
    test_loop& loop() { return group.loop(); }
    void stop(test_server& server) {
        must(loop().run(server.server().stop(postgres::stop_mode::fast, 10s)));
    }
    // As a person does it.
    void stray(test_server& server) {
        stop(server);
        fs::remove(server.data() / "standby.signal");
        server.start();
        server.sql("INSERT INTO t SELECT generate_series(1, 100)");
        server.sql("CHECKPOINT");
    }
};

}  // namespace

TEST_CASE("a standby that is started as a primary without a promotion has strayed") {
    pair_of_nodes nodes;
    auto& b = *nodes.b;
    nodes.stray(b);
    SECTION("seen while it runs; written down, and still so after it was fenced and started") {
        const auto seen = b.observe();
        CHECK(seen.core.state == server_state::primary);
        CHECK(seen.core.strayed == 1);
        CHECK(seen.core.marked == "node 2 of cluster \"main\"");
        CHECK(comes_true(b, [](const auto& m) { return m.strayed == 1; }));
        must(nodes.loop().run(b.server().fence(platform::boot_now() + 2s, "test")));
        CHECK(b.observe().core.strayed == 1);
        must(nodes.loop().run(b.server().start_as_standby(20s)));
        b.forget();
        CHECK(b.observe().core.strayed == 1);
    }
    SECTION("killed before anybody looked") {
        b.kill_postmaster();
        must(nodes.loop().run(b.server().fence(platform::boot_now(), "test")));
        must(nodes.loop().run(b.server().start_as_standby(20s)));
        CHECK(b.observe().core.strayed == 1);
    }
    SECTION("stopped again before anybody looked") {
        nodes.stop(b);
        must(nodes.loop().run(b.server().start_as_standby(20s)));
        const auto seen = b.observe();
        CHECK(seen.core.state == server_state::standby);
        CHECK(seen.core.strayed == 1);
    }
    SECTION("and a clone ends that") {
        nodes.stop(b);
        must(nodes.loop().run(b.server().start_as_standby(20s)));
        CHECK(b.observe().core.strayed == 1);
        nodes.stop(b);
        postgres::clone_options options;
        options.disk = [&](std::function<result<void>()> work, duration limit) {
            return b.server().on_disk(std::move(work), limit);
        };
        options.bin_directory = bin_directory();
        options.keep_config_from = b.data();
        options.owner = b.mark.owner;
        options.limit = 60s;
        must(nodes.loop().run(postgres::clone(nodes.a->conninfo(), b.data(), options)));
        CHECK(mark_in(b.data()).owner.node == 2);
        must(nodes.loop().run(b.server().start_as_standby(20s)));
        CHECK(b.observe().core.strayed == 0);
    }
}

TEST_CASE("neither restarts nor crashes of a standby are straying") {
    pair_of_nodes nodes;
    auto& b = *nodes.b;
    for (int i = 0; i < 2; ++i) {
        nodes.stop(b);
        must(nodes.loop().run(b.server().start_as_standby(20s)));
        b.kill_postmaster();
        must(nodes.loop().run(b.server().fence(platform::boot_now(), "test")));
        must(nodes.loop().run(b.server().start_as_standby(20s)));
        CHECK(b.observe().core.strayed == 0);
    }
}

TEST_CASE("a promotion that was asked for is none either, nor what a former primary wrote") {
    pair_of_nodes nodes;
    auto& a = *nodes.a;
    auto& b = *nodes.b;
    must(nodes.loop().run(b.server().freeze(5s)));
    must(nodes.loop().run(b.server().promote(3, platform::boot_now() + 10s)));
    CHECK(mark_in(b.data()).allowed == role::primary);
    CHECK(b.observe().core.strayed == 0);
    b.sql("INSERT INTO t VALUES (1)");
    const bool crash = GENERATE(true, false);
    if (crash)
        a.kill_postmaster();
    else
        nodes.stop(a);
    must(nodes.loop().run(a.server().fence(platform::boot_now(), "test")));
    a.mark.leads = a.mark.may_write = false;
    must(nodes.loop().run(a.server().start_as_standby(20s)));
    CHECK(a.observe().core.strayed == 0);
    CHECK(mark_in(a.data()).allowed == role::standby);
}

TEST_CASE(
    "a promotion by hand is told with its own timeline; a rewind ends that, and keeps the mark") {
    pair_of_nodes nodes;
    auto& a = *nodes.a;
    auto& b = *nodes.b;
    CHECK(b.sql("SELECT pg_promote()") == "t");
    b.sql("INSERT INTO t VALUES (7)");
    CHECK(b.observe().core.strayed == 2);
    must(nodes.loop().run(b.server().fence(platform::boot_now() + 2s, "test")));
    a.sql("INSERT INTO t SELECT generate_series(1, 1000)");
    postgres::rewind_request request;
    request.source_conninfo = a.conninfo();
    request.aside_directory = nodes.group.path() / "aside";
    request.state_directory = nodes.group.path() / "state";
    request.limit = 40s;
    fs::create_directories(request.state_directory);
    const auto report = must(nodes.loop().run(postgres::rewind(b.server(), request)));
    REQUIRE(report.method == "pg_rewind");
    // pg_rewind brings the source's.
    CHECK(mark_in(b.data()).owner.node == 2);
    CHECK(mark_in(b.data()).strayed == 0);
    postgres::upstream_target from{a.conninfo_as("b"), ""};
    must(nodes.loop().run(b.server().start_as_standby(20s, std::move(from))));
    CHECK(b.observe().core.strayed == 0);
}

TEST_CASE("a copy without an owner has no mark, and a member that is let go loses it") {
    pair_of_nodes nodes;
    auto& b = *nodes.b;
    postgres::clone_options options;
    options.disk = [&](std::function<result<void>()> work, duration limit) {
        return b.server().on_disk(std::move(work), limit);
    };
    options.bin_directory = bin_directory();
    options.own_conninfo = b.conninfo();
    options.local_conninfo = b.conninfo();
    options.limit = 60s;
    const fs::path copy = nodes.group.path() / "c";
    must(nodes.loop().run(postgres::clone(nodes.a->conninfo(), copy, options)));
    CHECK_FALSE(fs::exists(copy / postgres::mark_name));

    b.mark.mark = postgres::mark_wish::kind::remove;
    b.observe();
    REQUIRE(fs::exists(b.data() / postgres::mark_name));
    CHECK_FALSE(nodes.loop().run(nodes.a->server().let_go(10s)));
    must(nodes.loop().run(b.server().let_go(10s)));
    CHECK_FALSE(fs::exists(b.data() / postgres::mark_name));
    CHECK(b.sql("SHOW primary_conninfo").empty());
    b.observe();
    CHECK_FALSE(fs::exists(b.data() / "repld.standby.signal.spare"));
}

TEST_CASE("a member that is let go does not stream from where its own configuration says") {
    pair_of_nodes nodes;
    auto& b = *nodes.b;
    REQUIRE(b.wait_for("SELECT count(*) FROM pg_stat_wal_receiver", "1"));
    b.set({"primary_conninfo = '" + nodes.a->conninfo_as("b") + "'"});
    b.mark.mark = postgres::mark_wish::kind::remove;
    const auto done = nodes.loop().run(b.server().let_go(10s));
    REQUIRE_FALSE(done);
    CHECK(done.error().message.find("primary_conninfo") != std::string::npos);
    CHECK_FALSE(fs::exists(b.data() / postgres::mark_name));
    CHECK(b.wait_for("SELECT count(*) FROM pg_stat_wal_receiver", "0"));
    nodes.loop().run_until([] { return false; }, 1s);
    CHECK(b.sql("SELECT count(*) FROM pg_stat_wal_receiver") == "0");
}
