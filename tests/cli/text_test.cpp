#include "output/text.hpp"

#include <string>

#include "catch.hpp"
#include "output/command_context.hpp"

using namespace repld::cli;
using repld::printable;

TEST_CASE("sizes are printed as PostgreSQL prints them", "[cli]") {
    CHECK(bytes_text(-1) == "0 bytes");
    CHECK(bytes_text(0) == "0 bytes");
    CHECK(bytes_text(1023) == "1023 bytes");
    CHECK(bytes_text(1024) == "1.0 kB");
    CHECK(bytes_text(1024 * 1023.9) == "1.0 MB");
    CHECK(bytes_text(214.0 * 1024 * 1024) == "214 MB");
    CHECK(bytes_text(1.2 * 1024 * 1024 * 1024) == "1.2 GB");
    CHECK(bytes_text(1e30).ends_with(" PB"));
}

TEST_CASE("lengths of time have at most two units", "[cli]") {
    CHECK(seconds_text(-3) == "0 ms");
    CHECK(seconds_text(0.25) == "250 ms");
    CHECK(seconds_text(9.99) == "10 s");
    CHECK(seconds_text(59.9) == "1 min");
    CHECK(seconds_text(303) == "5 min 3 s");
    CHECK(seconds_text(7500) == "2 h 5 min");
    CHECK(seconds_text(93784) == "1 d 2 h");
    CHECK_FALSE(seconds_text(1e300).empty());
}

TEST_CASE("what a daemon sent cannot steer the terminal", "[cli]") {
    CHECK(printable("plain") == "plain");
    CHECK(printable("a\x1b[31mb\x07") == "a?[31mb?");
    CHECK(printable("two\nlines\tand\rmore") == "two lines and more");
    CHECK(printable("gr\xc3\xbc\xc3\x9f") == "gr\xc3\xbc\xc3\x9f");
    CHECK(printable("cut \xc3") == "cut ?");
    CHECK(printable("\xff\xfe") == "??");
    CHECK(printable("\xc2\x9b"
                    "31m") == "??31m");    // CSI as one control character
    CHECK(printable("\xc0\x9b") == "??");  // an overlong form of ESC
    CHECK(display_width("gr\xc3\xbc\xc3\x9f") == 4);
}

TEST_CASE("a typo finds what was meant, anything else finds nothing", "[cli]") {
    const std::vector<std::string> known{"cluster", "node", "witness", "daemon", "config"};
    CHECK(closest("clutser", known) == "cluster");
    CHECK(closest("nod", known) == "node");
    CHECK(closest("conf", known) == "config");
    CHECK(closest("deamon", known) == "daemon");
    CHECK_FALSE(closest("standby", known));
    CHECK_FALSE(closest("", known));
    CHECK_FALSE(closest("x", known));
    CHECK_FALSE(closest(std::string(100000, 'a'), known));
}

TEST_CASE("printed commands name the configuration file", "[cli]") {
    const auto named = [](const char* text) { return with_config_file(text, "/srv/a.yaml"); };
    CHECK(named(R"(Run "replctl doctor", then "replctl node rejoin" on "n2".)") ==
          R"(Run "replctl doctor -f /srv/a.yaml", then )"
          R"("replctl node rejoin -f /srv/a.yaml" on "n2".)");
    CHECK(named("  replctl node join a:1\nnext") == "  replctl node join a:1 -f /srv/a.yaml\nnext");
    CHECK(named(R"("replctl cluster lost --sql | psql")") ==
          R"("replctl -f /srv/a.yaml cluster lost --sql | psql")");
    CHECK(named(R"("replctl cluster restore --to "14:05"")") ==
          R"("replctl -f /srv/a.yaml cluster restore --to "14:05"")");
    for (const char* unchanged : {"", "replctl ", "Check that replctl and repld match.",
                                  R"(Run "replctl setup".)", R"("replctl -f b.yaml doctor")",
                                  R"("replctl doctor -f b.yaml")", R"("systemctl start repld")"})
        CHECK(named(unchanged) == unchanged);
    CHECK(with_config_file(R"("replctl doctor")", "") == R"("replctl doctor")");
    CHECK(with_config_file(R"("replctl doctor")", "/a b's") ==
          R"("replctl doctor -f '/a b'\''s'")");
}

TEST_CASE("printed commands name the units of an instance", "[cli]") {
    const char* const text =
        R"(repld: "systemctl start repld", "systemctl status repld-guard", "journalctl -u repld")";
    CHECK(with_config_file(text, "/etc/repld/shop.yaml") ==
          R"(repld: "systemctl start repld@shop", "systemctl status repld-guard@shop", )"
          R"("journalctl -u repld@shop")");
    CHECK(with_config_file(text, "/etc/repld/repld.yaml") == text);
}

TEST_CASE("printed commands go to the node that was addressed", "[cli]") {
    CHECK(with_node(R"(Run "replctl node rejoin --allow rewind" or "replctl standby clone".)",
                    "n2") == R"(Run "replctl node rejoin --node n2 --allow rewind" or )"
                             R"("replctl standby clone --node n2".)");
    for (const char* unchanged :
         {R"(Run "replctl standby clone" on "n1".)", R"(On "n1", run "replctl node sync".)",
          R"(Then run "replctl node service --action reload" there.)",
          R"("replctl node check --node n3")", R"("replctl cluster show")",
          R"("replctl node sync)"})
        CHECK(with_node(unchanged, "n2") == unchanged);
}
