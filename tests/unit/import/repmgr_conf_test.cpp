#include "import/repmgr_conf.hpp"

#include "catch.hpp"
#include "config/scratch.hpp"

using namespace repld;
using namespace repld::import;

TEST_CASE("the last value of a key counts, and knows where it stands") {
    const auto conf = repmgr_conf::parse("a=1\nb=2\n\na=3\n", "/x/repmgr.conf");
    REQUIRE(conf.has_value());
    CHECK(conf->text("a") == "3");
    CHECK(conf->find("a")->line == 4);
    CHECK(conf->find("c") == nullptr);
    REQUIRE(conf->entries().size() == 2);
    CHECK(conf->entries()[0].key == "b");
}

TEST_CASE("files are included as PostgreSQL includes them") {
    const test::scratch dir;
    dir.write("sub/b.conf", "order='b'\n");
    dir.write("sub/a.conf", "order='a'\nfirst=1\n");
    dir.write("sub/c.txt", "order='c'\n");
    dir.write("more.conf", "more='yes'\n");
    const auto file = dir.write("repmgr.conf",
                                "include 'more.conf'\ninclude_if_exists='nowhere.conf'\n"
                                "include_dir = 'sub'\n");
    const auto conf = repmgr_conf::load(file);
    REQUIRE(conf.has_value());
    CHECK(conf->text("more") == "yes");
    CHECK(conf->text("order") == "b");
    CHECK(conf->find("first")->file == (dir.path() / "sub/a.conf").string());
    CHECK(conf->find("first")->line == 2);
}

TEST_CASE("every problem is told at once, with its file and line") {
    const test::scratch dir;
    const auto inner = dir.write("inner.conf", "\nx=a b\n");
    const auto file = dir.write("repmgr.conf",
                                "include 'inner.conf'\nconninfo=host=n1 password=geheim\n"
                                "include 'nowhere.conf'\ninclude_dir='nofolder'\n");
    const auto conf = repmgr_conf::load(file);
    REQUIRE_FALSE(conf.has_value());
    CHECK(conf.error().code == errc::configuration);
    const std::string& detail = conf.error().detail;
    CHECK(detail.find(inner.string() + ":2: x: found \"b\"") != std::string::npos);
    CHECK(detail.find(file.string() + ":2: conninfo: ") != std::string::npos);
    CHECK(detail.find(file.string() + ":3: include: ") != std::string::npos);
    CHECK(detail.find(file.string() + ":4: include_dir: ") != std::string::npos);
    CHECK(detail.find("geheim") == std::string::npos);
}

TEST_CASE("a file that includes itself ends") {
    const test::scratch dir;
    const auto file = dir.write("repmgr.conf", "include 'repmgr.conf'\n");
    const auto conf = repmgr_conf::load(file);
    REQUIRE_FALSE(conf.has_value());
    CHECK(conf.error().detail.find("includes are nested") != std::string::npos);
}

TEST_CASE("a file that includes itself many times ends too") {
    const test::scratch dir;
    std::string text;
    for (int i = 0; i < 20; ++i) text += "include 'repmgr.conf'\n";
    const auto conf = repmgr_conf::load(dir.write("repmgr.conf", text));
    REQUIRE_FALSE(conf.has_value());
    CHECK(conf.error().detail.find("files are included") != std::string::npos);
}

TEST_CASE("a file that is not there, a folder and a binary are refused") {
    const test::scratch dir;
    CHECK(repmgr_conf::load(dir.path() / "nowhere").error().code == errc::io);
    CHECK_FALSE(repmgr_conf::load(dir.path()).has_value());
    CHECK_FALSE(repmgr_conf::load(dir.write("b", std::string("a=1\0", 4))).has_value());
    CHECK_FALSE(repmgr_conf::load(dir.write("c", std::string(2'000'000, '#'))).has_value());
}

TEST_CASE("numbers and truth values are judged") {
    const auto conf = repmgr_conf::parse(
        "n=12\nbad='12s'\nhuge=99999999999999999999\nt='On'\nf=no\nu='maybe'\n", "/x/repmgr.conf");
    REQUIRE(conf.has_value());
    CHECK(*conf->integer("n", 0, 100) == std::optional<long long>(12));
    CHECK_FALSE(conf->integer("absent", 0, 100)->has_value());
    CHECK(conf->integer("n", 0, 11).error().detail.find("/x/repmgr.conf:1: n: found \"12\"") == 0);
    CHECK_FALSE(conf->integer("bad", 0, 100).has_value());
    CHECK_FALSE(conf->integer("huge", 0, 100).has_value());
    CHECK(*conf->boolean("t") == std::optional(true));
    CHECK(*conf->boolean("f") == std::optional(false));
    CHECK_FALSE(conf->boolean("absent")->has_value());
    CHECK(conf->boolean("u").error().detail.find("/x/repmgr.conf:6: u: ") == 0);
}

TEST_CASE("a file of repmgr 3 is named as such") {
    const char* const file = "cluster=test\nnode=1\nnode_name=n1\nconninfo=host=n1 user=repmgr\n";
    const auto conf = repmgr_conf::parse(file, "/x/repmgr.conf");
    REQUIRE_FALSE(conf.has_value());
    CHECK(conf.error().hint.find("repmgr 3") != std::string::npos);
    const auto quoted =
        repmgr_conf::parse("cluster=test\nnode=1\nnode_name=n1\n", "/x/repmgr.conf");
    REQUIRE(quoted.has_value());
    CHECK(quoted->of_version_3());
    CHECK_FALSE(repmgr_conf::parse("node_id=1\n", "/x/repmgr.conf")->of_version_3());
}

TEST_CASE("a file is read as repmgr reads it") {
    const test::scratch dir;
    dir.write("more.conf", "location='\u201ca\u00a0b\u201d'\n");
    const auto conf = repmgr_conf::load(dir.write(
        "repmgr.conf", "# f\xfcr n1\r\nnode_id\t= 1\r\nNode_Id = 2\r\nINCLUDE 'more.conf'\r\n"));
    REQUIRE(conf.has_value());
    CHECK(conf->text("node_id") == "1");
    CHECK(conf->text("location") == "\u201ca\u00a0b\u201d");

    for (const std::string line : {"\ufeffnode_id=1", "node_id\u00a0= 1", "location='\xfc'"}) {
        const auto refused = repmgr_conf::load(dir.write("repmgr.conf", line));
        REQUIRE_FALSE(refused.has_value());
        CHECK(refused.error().detail.find("repmgr.conf:1: ") != std::string::npos);
    }
    const std::string wide("\xff\xfen\0=\0001\0", 8);
    CHECK_FALSE(repmgr_conf::load(dir.write("repmgr.conf", wide)).has_value());
}

TEST_CASE("the size limit applies to a file together with its includes") {
    const test::scratch dir;
    dir.write("half.conf", std::string(repmgr_conf::size_max / 2, '#'));
    const std::string line = "include 'half.conf'\n";
    CHECK(repmgr_conf::load(dir.write("repmgr.conf", line)).has_value());
    const auto conf = repmgr_conf::load(dir.write("repmgr.conf", line + line));
    REQUIRE_FALSE(conf.has_value());
    CHECK(conf.error().code == errc::configuration);
    CHECK(conf.error().detail.find("repmgr.conf:2: ") != std::string::npos);
}
