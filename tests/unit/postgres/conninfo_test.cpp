#include "postgres/client/conninfo.hpp"

#include "catch.hpp"

using namespace repld;
using postgres::conninfo;

namespace {

std::string printed(std::string_view text) {
    const auto c = conninfo::parse(text);
    if (!c) return "ERROR " + c.error().detail;
    // The printed string means the same.
    const auto again = conninfo::parse(c->to_string());
    REQUIRE(again);
    CHECK(again->entries() == c->entries());
    return c->to_string();
}

}  // namespace

TEST_CASE("connection strings are remembered as they were parsed") {
    postgres::conninfo_memory memory;
    for (int round = 0; round < 2; ++round) {
        for (int i = 0; i < 40; ++i) {
            const auto c = memory.parse("host=h port=" + std::to_string(i));
            REQUIRE(c);
            CHECK(c->get("port") == std::to_string(i));
        }
        CHECK_FALSE(memory.parse("no such thing"));
    }
}

TEST_CASE("connection strings keep their order and are quoted where necessary") {
    CHECK(printed("host=a port=5432 user=repld dbname=repld") ==
          "host=a port=5432 user=repld dbname=repld");
    CHECK(printed("dbname = x  host  =  'a b'\tuser='' ") == "dbname=x host='a b' user=''");
    CHECK(printed("password='it\\'s \\\\'") == "password='it\\'s \\\\'");
    CHECK(printed("options=a\\ b") == "options='a b'");
    CHECK(printed("").empty());
    CHECK(printed("user=a user=b") == "user=b");
}

TEST_CASE("URIs become keywords and values") {
    CHECK(printed("postgresql://repld:p%20w@db1:5433/repld?sslmode=require") ==
          "host=db1 port=5433 user=repld dbname=repld password='p w' sslmode=require");
    CHECK(printed("postgres://a,b/x").starts_with("host=a,b"));
}

TEST_CASE("wrong connection strings are refused without telling a password") {
    for (const char* text : {"host", "colour=red", "host='a", "=x", "postgresql://["}) {
        const auto c = conninfo::parse(text);
        REQUIRE_FALSE(c);
        CHECK(c.error().code == errc::configuration);
        CHECK_FALSE(c.error().detail.empty());
    }
    const auto secret = conninfo::parse("password=two words here");
    REQUIRE_FALSE(secret);
    CHECK(to_string(secret.error()).find("words") == std::string::npos);
    const auto uri = conninfo::parse("postgresql://u:hunter2@h/x?hunter2=1");
    REQUIRE_FALSE(uri);
    CHECK(to_string(uri.error()).find("hunter2") == std::string::npos);
    CHECK_FALSE(conninfo::parse(std::string_view("host=a\0b", 8)));
}

TEST_CASE("keywords are read, changed and removed") {
    auto c = *conninfo::parse("host=a user=u");
    CHECK(c.get("host") == "a");
    CHECK_FALSE(c.get("port"));
    CHECK(c.with("host", "b").to_string() == "host=b user=u");
    CHECK(c.with("port", "1").to_string() == "host=a user=u port=1");
    CHECK(c.without("host").to_string() == "user=u");
    c.set_default("user", "other");
    c.set_default("dbname", "d");
    CHECK(c.to_string() == "host=a user=u dbname=d");
    c.remove("user");
    CHECK_FALSE(c.has("user"));
}

TEST_CASE("files that a connection needs are those of the connecting host") {
    const auto theirs = *conninfo::parse(
        "host=n1 sslmode=verify-full sslcert=/tls/n1.crt "
        "sslkey=/tls/n1.key sslrootcert=/tls/ca.crt");
    const auto own = *conninfo::parse("host=n2 sslcert=/tls/n2.crt sslkey=/tls/n2.key passfile=/p");
    CHECK(postgres::with_own_files(theirs, own).to_string() ==
          "host=n1 sslmode=verify-full sslcert=/tls/n2.crt sslkey=/tls/n2.key "
          "sslrootcert=/tls/ca.crt passfile=/p");
    CHECK(postgres::with_own_files(theirs, *conninfo::parse("host=n2")) == theirs);
}

TEST_CASE("a connection to another server is told from one of this connection string") {
    const auto leads = [](const char* text, const char* host, int port) {
        return postgres::may_lead_to(*conninfo::parse(text), host, port);
    };
    CHECK(leads("host=n1 port=5433", "n1", 5433));
    CHECK_FALSE(leads("host=n1 port=5433", "n3", 5433));
    CHECK_FALSE(leads("host=n1 port=5433", "n1", 5432));
    CHECK(leads("host=n1", "n1", 5432));
    CHECK(leads("host=n1", "n1", 5433));  // by PGPORT of the postmaster
    CHECK(leads("host=a,n1 port=1,5433", "n1", 5433));
    CHECK(leads("hostaddr=10.0.0.1", "10.0.0.1", 5432));
    CHECK(leads("host=n1 hostaddr=10.0.0.1", "n1", 5432));
    // Nothing is known: no difference.
    CHECK(leads("service=main", "n1", 5433));
    CHECK(leads("user=repld", "n1", 5433));
    CHECK(leads("host=n1", "", 0));
}
