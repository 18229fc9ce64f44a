#include "report/status/http_answers.hpp"

#include "catch.hpp"

using namespace repld;
using namespace std::chrono_literals;
using nlohmann::json;

namespace {

health_facts facts_of(const char* name) {
    health_facts f;
    f.node = name;
    f.cluster = "main";
    f.leader = "n1";
    f.lag_bytes_ready = 16 << 20;
    f.timeline = 2;
    f.server_version = 150004;
    return f;
}

health_facts primary_facts() {
    health_facts f = facts_of("n1");
    f.server = server_state::primary;
    return f;
}

health_facts replica_facts() {
    health_facts f = facts_of("n2");
    f.no_leader = f.no_primary = "it does not hold the lease";
    f.server = server_state::standby;
    f.streaming = true;
    f.lag_bytes = 100;
    return f;
}

health_facts witness_facts() {
    health_facts f = facts_of("w");
    f.witness = true;
    f.no_leader = f.no_primary = "it is a witness";
    return f;
}

unsigned status(const health_facts& f, const char* path,
                std::map<std::string, std::string> query = {}) {
    const auto answer =
        answer_health({.method = "GET", .path = path, .query = std::move(query)}, f);
    return answer ? answer->status : 404;
}

node_view leading_view() {
    node_view v;
    v.leader = 1;
    v.writable = true;
    v.lease_left = 5s;
    v.state = "holds the lease";
    return v;
}

}  // namespace

TEST_CASE("health checks: who says yes to what") {
    struct row {
        const char* path;
        unsigned primary, standby, witness;
    };
    for (const row& r : {row{"/", 200, 503, 503},
                         {"/primary", 200, 503, 503},
                         {"/master", 200, 503, 503},
                         {"/read-write", 200, 503, 503},
                         {"/leader", 200, 503, 503},
                         {"/standby-leader", 503, 503, 503},
                         {"/replica", 503, 200, 503},
                         {"/read-only", 200, 200, 503},
                         {"/synchronous", 503, 503, 503},
                         {"/asynchronous", 503, 200, 503},
                         {"/read-only-sync", 200, 503, 503},
                         {"/health", 200, 200, 200},
                         {"/liveness", 200, 200, 200},
                         {"/readiness", 200, 200, 200},
                         {"/nothing", 404, 404, 404}}) {
        INFO(r.path);
        CHECK(status(primary_facts(), r.path) == r.primary);
        CHECK(status(replica_facts(), r.path) == r.standby);
        CHECK(status(witness_facts(), r.path) == r.witness);
    }
    health_facts synchronous = replica_facts();
    for (const sync_part part : {sync_part::each, sync_part::quorum}) {
        synchronous.synchronous = part;
        CHECK(status(synchronous, "/sync") == 200);
        CHECK(status(synchronous, "/quorum") == 200);
        CHECK(status(synchronous, "/async") == 503);
        CHECK(status(synchronous, "/read-only-sync") == 200);
    }
}

TEST_CASE("health checks: a leader that may not be written to is nobody's primary") {
    health_facts f = primary_facts();
    f.no_primary = "promotes its PostgreSQL";
    f.server = server_state::standby;
    CHECK(status(f, "/leader") == 200);
    CHECK(status(f, "/primary") == 503);
    const auto answer = answer_health({.method = "GET", .path = "/primary"}, f);
    CHECK(json::parse(answer->body)["reason"] == "promotes its PostgreSQL");
}

TEST_CASE("health checks: writes need a lease that runs and a server that takes them") {
    CHECK_FALSE(why_not_writable(leading_view(), server_state::primary, false));
    node_view over = leading_view();
    over.lease_left = 0s;
    CHECK(why_not_writable(over, server_state::primary, false) == "the lease has expired");
    node_view stopping = leading_view();
    stopping.writable = false;
    stopping.state = "stops its PostgreSQL";
    CHECK(why_not_writable(stopping, server_state::primary, false) == stopping.state);
    for (const auto state : {server_state::unknown, server_state::stopped, server_state::orphaned,
                             server_state::starting, server_state::standby})
        CHECK(why_not_writable(leading_view(), state, false));
    // In a pause nobody else is elected, and nothing is fenced: writes go on where they went.
    CHECK_FALSE(why_not_writable(over, server_state::primary, true));
    CHECK(why_not_writable(over, server_state::stopped, true));
    CHECK(why_not_writable(stopping, server_state::primary, true));
}

TEST_CASE("health checks: lag is bounded when it is asked for") {
    health_facts f = replica_facts();
    f.lag_bytes = 2 << 20;
    CHECK(status(f, "/replica") == 200);
    CHECK(status(f, "/replica", {{"lag", "2MB"}}) == 200);
    CHECK(status(f, "/replica", {{"lag", "2097151"}}) == 503);
    CHECK(status(f, "/async", {{"lag", "1024kB"}}) == 503);
    CHECK(status(f, "/read-only", {{"lag", "1MB"}}) == 503);
    CHECK(status(primary_facts(), "/read-only", {{"lag", "1MB"}}) == 200);
    f.lag_bytes.reset();
    CHECK(status(f, "/replica", {{"lag", "1GB"}}) == 503);
    CHECK(status(f, "/replica") == 200);
    for (const char* wrong : {"", "much", "16 mb", "-1"}) {
        const auto answer =
            answer_health({.method = "GET", .path = "/replica", .query = {{"lag", wrong}}}, f);
        INFO(wrong);
        CHECK(answer->status == 400);
        CHECK(json::parse(answer->body)["error"].get<std::string>().starts_with(
            "invalid value for parameter \"lag\""));
    }
}

TEST_CASE("health checks: a delayed or disconnected standby is within no limit on the lag") {
    health_facts f = replica_facts();
    f.lag_bytes = 0;
    f.delayed = GENERATE(false, true);
    f.disconnected = !f.delayed;
    CHECK(status(f, "/replica", {{"lag", "1GB"}}) == 503);
    CHECK(status(f, "/read-only", {{"lag", "1GB"}}) == 503);
    CHECK(status(f, "/replica") == 200);
}

TEST_CASE("health checks: a limit on the lag is read as Patroni reads it") {
    struct row {
        const char* text;
        std::uint64_t bytes;
    };
    for (const row& r :
         {row{"1048576", 1 << 20}, row{"10MB", 10 << 20}, row{"16kB", 16 << 10},
          row{" 16 kB ", 16 << 10}, row{"1.5MB", 3 << 19}, row{".5kB", 512}, row{"0x400", 1024},
          row{"0x4 kB", 4096}, row{"1e3", 1000}, row{"2B", 2}, row{"0", 0}}) {
        INFO(r.text);
        CHECK(read_lag(r.text).value_or(1) == r.bytes);
    }
    for (const char* wrong :
         {"", " ", "kB", "10mb", "10 0MB", "-1", "0x-1", "1e30", "inf", "nan", "10MB more", "/"}) {
        INFO(wrong);
        CHECK_FALSE(read_lag(wrong));
    }
}

TEST_CASE("health checks: readiness may be asked of received WAL") {
    health_facts f = replica_facts();
    f.lag_bytes = 17 << 20;
    f.missing_bytes = 100;
    CHECK(status(f, "/readiness") == 503);
    CHECK(status(f, "/readiness", {{"mode", "apply"}}) == 503);
    CHECK(status(f, "/readiness", {{"mode", "write"}}) == 200);
    CHECK(status(f, "/readiness", {{"mode", "write"}, {"lag", "99"}}) == 503);
}

TEST_CASE("health checks: what else a standby may be asked for") {
    health_facts f = replica_facts();
    CHECK(status(f, "/replica", {{"replication_state", "streaming"}}) == 200);
    CHECK(status(f, "/replica", {{"tag_fast", "true"}}) == 503);
    CHECK(status(primary_facts(), "/primary", {{"tag_fast", "true"}}) == 200);
    f.streaming = false;
    CHECK(status(f, "/replica", {{"replication_state", "streaming"}}) == 503);
    CHECK(status(f, "/replica") == 200);
    CHECK(status(f, "/readiness") == 503);
    f = replica_facts();
    f.lag_bytes = 17 << 20;
    CHECK(status(f, "/readiness") == 503);
    CHECK(status(f, "/readiness", {{"lag", "1GB"}}) == 200);
}

TEST_CASE("health checks: a server that is down is down for everybody") {
    health_facts f = replica_facts();
    f.streaming = false;
    f.lag_bytes.reset();
    for (const auto state : {server_state::unknown, server_state::stopped, server_state::orphaned,
                             server_state::starting}) {
        f.server = state;
        for (const char* path : {"/replica", "/read-only", "/health", "/readiness", "/async"})
            CHECK(status(f, path) == 503);
        CHECK(status(f, "/liveness") == 200);
    }
    health_facts alone = witness_facts();
    alone.cluster.clear();
    CHECK(status(alone, "/readiness") == 503);
    CHECK(status(alone, "/liveness") == 200);
}

TEST_CASE("health checks: the body tells people what the code tells machines") {
    const auto standby = json::parse(answer_health({.path = "/replica"}, replica_facts())->body);
    CHECK(standby["role"] == "standby");
    CHECK(standby["state"] == "running");
    CHECK(standby["leader"] == "n1");
    CHECK(standby["lag_bytes"] == 100);
    CHECK_FALSE(standby.contains("reason"));
    const auto witness = json::parse(answer_health({.path = "/replica"}, witness_facts())->body);
    CHECK(witness["role"] == "witness");
    CHECK(witness["reason"] == "this node is a witness and has no PostgreSQL");
    CHECK_FALSE(witness.contains("timeline"));
}

TEST_CASE("vip-manager's question: the key has this node's name while clients may write here") {
    const net::http_request asked{.path = "/v2/keys/service/main/leader"};
    const auto value = [&](const health_facts& f) {
        const auto answer = answer_leader_key(asked, f);
        REQUIRE(answer);
        CHECK(answer->status == 200);
        const auto told = json::parse(answer->body);
        CHECK(told["node"]["key"] == "/service/main/leader");
        return told["node"]["value"].get<std::string>();
    };
    CHECK(value(primary_facts()) == "n1");
    // The standby knows that n1 leads, and may have missed that it does no more.
    CHECK(value(replica_facts()).empty());
    health_facts late = primary_facts();
    late.no_primary = "the lease has expired";
    CHECK(value(late).empty());
    CHECK_FALSE(answer_leader_key({.path = "/leader"}, primary_facts()));
    CHECK_FALSE(answer_leader_key({.path = "/v2/keys/service/main/config"}, primary_facts()));
}

TEST_CASE("status page: a browser gets it, with the status code that everybody gets") {
    const char* browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";
    for (const health_facts& f : {primary_facts(), replica_facts(), witness_facts()}) {
        const auto page = answer_health({.method = "GET", .path = "/", .accept = browser}, f);
        CHECK(page->status == status(f, "/"));
        CHECK(page->content_type == "text/html; charset=utf-8");
        CHECK(page->body.starts_with("<!DOCTYPE html>"));
        CHECK(page->body.ends_with("</html>\n"));
        for (const char* accept : {"", "*/*", "application/json"}) {
            const auto told = answer_health({.method = "GET", .path = "/", .accept = accept}, f);
            CHECK(told->status == page->status);
            CHECK(json::parse(told->body)["node"] == f.node);
            CHECK(told->content_security_policy.empty());
        }
        CHECK(
            json::parse(answer_health({.path = "/primary", .accept = browser}, f)->body)["node"] ==
            f.node);
    }
}

TEST_CASE("status page: nothing from outside, no markup from names") {
    const auto page = answer_health({.path = "/", .accept = "text/html"}, primary_facts());
    const std::string& policy = page->content_security_policy;
    CHECK(policy.starts_with("default-src 'none'; connect-src 'self'; script-src 'sha256-"));
    CHECK(policy.find("unsafe") == std::string::npos);
    for (const char* way : {"innerHTML", "outerHTML", "insertAdjacentHTML", "document.write",
                            "DOMParser", " src=", "<link", "@import", "url(", " style="})
        CHECK(page->body.find(way) == std::string::npos);
}
