#include <unistd.h>

#include <chrono>
#include <fstream>
#include <sstream>

#include "catch.hpp"
#include "features/hooks/hook_host.hpp"
#include "node/event_message.hpp"
#include "platform/boottime.hpp"
#include "process/proc_table.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

schema::event_row event_called(const std::string& name, const std::string& details = "") {
    schema::event_row row;
    row.time = "2026-01-02 03:04:05";
    row.node = 3;
    row.event = name;
    row.details = details;
    return row;
}

// A cluster of n2, the primary, and n3, which is this node.
struct hooks_of_n3 {
    explicit hooks_of_n3(config::hooks_section wanted, bool led = false)
        : host(loop.get_executor(), std::move(wanted),
               {3, led, [this] { return &cluster; },
                [this](const note& n) { outcomes.push_back(n); },
                [this](const net::json& body) { sent.push_back(body); }}) {
        for (const node_id id : {2U, 3U}) {
            member m;
            m.id = id;
            m.name = "n" + std::to_string(id);
            m.conninfo = "host=10.0.0." + std::to_string(id);
            cluster.members.push_back(m);
        }
        cluster.leader = 2;
        host.look(false, false, server_state::standby);
    }
    void become_primary() {
        cluster.leader = 3;
        host.look(true, false, server_state::standby);
        host.look(true, true, server_state::primary);
    }
    [[nodiscard]] std::string names() const {
        std::string all;
        for (const note& n : outcomes) all += n.name + " ";
        return all;
    }

    asio::io_context loop;
    cluster_state cluster;
    std::vector<note> outcomes;
    std::vector<net::json> sent;
    hook_host host;
};

// The output of one test's commands, in the order in which they ran.
struct said {
    said() : path("/tmp/repld-hooks-" + std::to_string(::getpid())) { std::remove(path.c_str()); }
    ~said() { std::remove(path.c_str()); }
    said(const said&) = delete;
    said& operator=(const said&) = delete;
    [[nodiscard]] std::string text() const {
        std::ostringstream all;
        all << std::ifstream(path).rdbuf();
        return all.str();
    }
    [[nodiscard]] config::hooks_section hooks(const std::string& event) const {
        config::hooks_section wanted;
        wanted.shell = true;
        wanted.event = "{ " + event + "; } >> " + path;
        wanted.promotion = "echo up %n from %p %a %c >> " + path;
        wanted.demotion = "echo down %n, now %a >> " + path;
        return wanted;
    }
    std::string path;
};

// A killed process runs no further instruction, but a busy machine may take a while to bury it.
bool ended(pid_t killed) {
    for (int i = 0; i < 100 && process::is_alive(killed); ++i) ::usleep(10'000);
    return !process::is_alive(killed);
}

}  // namespace

TEST_CASE("a hook is given values as words, never as a part of its command") {
    hook_facts facts;
    facts.what = event_called("promoted", "a'b \"$(touch /x)\" ; c");
    facts.what.successful = false;
    facts.primary = 2;
    facts.primary_name = "n2";
    const auto plain = hook_command("/x %n %e %s %t '%d' %p%% %a", false, facts);
    CHECK(plain.argv == std::vector<std::string>{"/x", "3", "promoted", "0", "2026-01-02 03:04:05",
                                                 "a'b \"$(touch /x)\" ; c", "2%", "n2"});
    const auto by_shell = hook_command("/x %d", true, facts);
    CHECK(by_shell.argv == std::vector<std::string>{"/bin/sh", "-c", "/x \"${REPLD_DETAILS}\""});
    CHECK(by_shell.extra_env.at("REPLD_DETAILS") == facts.what.details);
}

TEST_CASE("hooks run in order, one at a time, and their outcome is an event that runs none") {
    const said file;
    hooks_of_n3 node(file.hooks("sleep 0.0%s; echo %e '%d'"));
    node.host.tell(event_called("first", "it's \"one\""));
    node.host.tell(event_called("second"));
    node.loop.run();
    CHECK(file.text() == "first it's \"one\"\nsecond \n");
    CHECK(node.names() == "hook hook ");
    CHECK(node.sent.size() == 2);
}

TEST_CASE("hooks.events names those that hooks.event runs for") {
    const said file;
    auto wanted = file.hooks("echo %e");
    wanted.events = {"fence", "promoted"};
    hooks_of_n3 node(wanted);
    for (const char* name : {"election", "promoted", "elected"}) node.host.tell(event_called(name));
    node.loop.run();
    CHECK(file.text() == "promoted\n");
}

TEST_CASE("promotion and demotion are told once, with the primary before") {
    const said file;
    hooks_of_n3 node(file.hooks("true"));
    node.become_primary();
    node.host.look(true, true, server_state::primary);
    node.host.look(true, false, server_state::stopped);  // restarted in place
    node.host.look(true, true, server_state::primary);
    node.cluster.leader = 2;
    node.host.look(false, false, server_state::primary);
    node.host.look(false, false, server_state::standby);
    node.loop.run();
    CHECK(file.text() == "up 3 from 2 n2 host=10.0.0.2\ndown 3, now n2\n");
}

TEST_CASE("a primary whose daemon was away is told of its demotion, not of a promotion") {
    role_watch again(true);
    CHECK(again.see(true, false, server_state::unknown) == role_change::none);
    CHECK(again.see(true, true, server_state::primary) == role_change::none);
    role_watch replaced(true);
    CHECK(replaced.see(false, false, server_state::unknown) == role_change::none);
    CHECK(replaced.see(false, false, server_state::primary) == role_change::none);
    CHECK(replaced.see(false, false, server_state::stopped) == role_change::demotion);
    CHECK(replaced.see(false, false, server_state::standby) == role_change::none);
}

TEST_CASE("a hook that does not end is killed with its group, and the next one runs") {
    const said file;
    auto wanted = file.hooks("if test %e = slow; then sleep 100 & echo $!; wait; fi; echo %e");
    wanted.limit = 300ms;
    hooks_of_n3 node(wanted);
    node.host.tell(event_called("slow"));
    node.host.tell(event_called("next"));
    node.loop.run();
    CHECK(node.names() == "hook_failed hook ");
    CHECK(node.outcomes.front().text.find("timed out") != std::string::npos);
    std::istringstream lines(file.text());
    pid_t sleeper = 0;
    std::string rest;
    lines >> sleeper >> rest;
    REQUIRE(sleeper > 0);
    CHECK(ended(sleeper));
    CHECK(rest == "next");
}

TEST_CASE("a slow hook for an event does not hold up a promotion") {
    const said file;
    auto wanted = file.hooks("sleep 0.5; echo late");
    hooks_of_n3 node(wanted);
    node.host.tell(event_called("election"));
    node.become_primary();
    node.loop.run();
    CHECK(file.text() == "up 3 from 2 n2 host=10.0.0.2\nlate\n");
}

TEST_CASE("hooks left behind by a daemon that ends are killed, and too many are left out") {
    const said file;
    pid_t sleeper = 0;
    {
        hooks_of_n3 node(file.hooks("echo $$; exec sleep 100"));
        for (std::size_t i = 0; i < hook_lane::waiting_max + 5; ++i)
            node.host.tell(event_called("slow"));
        CHECK(node.names() == "hook_failed ");
        for (int i = 0; i < 100 && sleeper == 0; ++i) {
            node.loop.run_for(50ms);
            std::ifstream(file.path) >> sleeper;
        }
        REQUIRE(process::is_alive(sleeper));
    }
    CHECK(ended(sleeper));
}

TEST_CASE("a node hears of the others' events where hooks.scope says so") {
    const said file;
    auto wanted = file.hooks("echo %e of %n");
    hooks_of_n3 alone(wanted);
    wanted.scope = config::hook_scope::cluster;
    hooks_of_n3 all(wanted);
    const auto told_by_2 = [](const std::string& name) {
        schema::event_row row = event_called(name);
        row.node = 2;
        return encode_event(row);
    };
    for (auto* node : {&alone, &all}) {
        node->host.hear(2, told_by_2("fence"));
        node->host.hear(2, told_by_2("demotion"));
        node->host.hear(2, net::json(7));
        node->loop.run();
    }
    CHECK(alone.outcomes.empty());
    CHECK(file.text().find("fence of 2\n") != std::string::npos);
    CHECK(file.text().find("down 2, now n2\n") != std::string::npos);
}

TEST_CASE("R37 only an answer can refuse a promotion") {
    const said file;
    const auto ask = [&](const std::string& command) {
        auto wanted = file.hooks("true");
        wanted.before_promotion = command;
        wanted.before_promotion_limit = 300ms;
        hooks_of_n3 node(wanted);
        std::string told;
        node.host.judge([&](promotion_verdict answer, const std::string& text) {
            told = std::string(answer == promotion_verdict::agreed    ? "yes"
                               : answer == promotion_verdict::refused ? "no"
                                                                      : "silent") +
                   ": " + text;
        });
        node.loop.run();
        return told + " " + node.names();
    };
    CHECK(ask("test %n-%p-%a = 3-2-n2") == "yes: it exited with status 0 hook ");
    CHECK(ask("echo a; echo not today; exit 1") == "no: not today ");
    CHECK(ask("exit 127") == "silent: it exited with status 127 hook_failed ");
    CHECK(ask("kill -9 $$") == "silent: it was killed by signal 9 hook_failed ");
    CHECK(ask("sleep 100") == "silent: it timed out hook_failed ");
}
