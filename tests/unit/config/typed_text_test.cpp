#include "config/typed_text.hpp"

#include <algorithm>

#include "catch.hpp"
#include "config/loader.hpp"
#include "core/strings.hpp"

using namespace repld;
using namespace repld::config;

namespace {

const std::string typed_file =
    "node:\n"
    "  id: 1\n"
    "  name: n1\n"
    "postgres:\n"
    "  data_directory: /srv/pg\n"
    "  conninfo: host=10.0.0.11 dbname=repld\n"
    "peer:\n"
    "  listen: 10.0.0.11:7432\n";

std::string utf16(const std::string& ascii, bool big_endian) {
    std::string out;
    for (const char c : ascii) out += big_endian ? std::string{'\0', c} : std::string{c, '\0'};
    return out;
}

std::string replaced(std::string text, const std::string& what, const std::string& with) {
    for (auto at = text.find(what); at != std::string::npos; at = text.find(what, at + with.size()))
        text.replace(at, what.size(), with);
    return text;
}

// Every value as the file above has it.
void check_read(const std::string& bytes) {
    INFO(bytes);
    const auto o = parse(bytes);
    for (const auto& p : o.problems) FAIL_CHECK(std::to_string(p.line) + ": " + p.key + p.text);
    CHECK(o.value.node.id == 1);
    CHECK(o.value.node.name == "n1");
    REQUIRE(o.value.postgres);
    CHECK(o.value.postgres->data_directory == "/srv/pg");
    CHECK(o.value.postgres->conninfo == "host=10.0.0.11 dbname=repld");
    CHECK(o.value.peer.listen == endpoint{"10.0.0.11", 7432});
}

}  // namespace

TEST_CASE("a file is read however an editor has saved it") {
    check_read(typed_file);
    check_read("\xef\xbb\xbf" + typed_file);
    check_read("\xff\xfe" + utf16(typed_file, false));
    check_read("\xfe\xff" + utf16(typed_file, true));
    check_read(utf16(typed_file, false));
    check_read(replaced(typed_file, "\n", "\r\n"));
    check_read(utf16(utf16(typed_file, true), true));  // UTF-32
    check_read(replaced(typed_file, ": ", ":\t"));
    check_read("# f\xfcr n1\n" + typed_file);
}

TEST_CASE("a slip is refused with its line and its cause") {
    using row = std::tuple<const char*, const char*, int>;
    for (const auto& [right, wrong, line] :
         {row{"  id: 1", "\tid: 1", 2}, row{"  name: n1", "\tname: n1", 3},
          row{"name: n1", "name: \u201cn1\u201d", 3}, row{"id: 1", "id: \u00a01", 2},
          row{"  listen", "\u00a0\u00a0listen", 8}, row{"10.0.0.11:7432", "[fd00::1]:7432", 8}}) {
        INFO(wrong);
        const std::string text = replaced(typed_file, right, wrong);
        const auto problems = parse(text).problems;
        const auto found = std::ranges::find(problems, line, &problem::line);
        REQUIRE(found != problems.end());
        const auto slip = slip_in(split_lines(text).at(static_cast<std::size_t>(line - 1)));
        CHECK_FALSE(slip.empty());
        CHECK(found->text.ends_with(slip));
    }
    CHECK_FALSE(parse(replaced(typed_file, ": ", " = ")).problems.empty());
    CHECK_FALSE(parse(replaced(typed_file, ": ", ":")).problems.empty());
    const std::string old_mac = replaced("# n1\n" + typed_file, "\n", "\r");
    CHECK_FALSE(slip_in(old_mac).empty());
    CHECK(parse(old_mac).problems.at(0).text.ends_with(slip_in(old_mac)));
    const auto late = parse(replaced(typed_file, "id: 1", "id:\u00a01")).problems;
    CHECK(late.at(0).text.ends_with(slip_in("id:\u00a01")));
}

TEST_CASE("a slip in one line does not change the value of another") {
    const std::string hook = "/bin/echo \u201cshop is down\u201d %e";
    const std::string text = typed_file + "hooks:\n  event: " + hook + "\n";
    CHECK(parse(text).problems.empty());
    CHECK(parse(text).value.hooks.event == hook);
    const auto problems = parse(text + "\tlimit: 9s\n").problems;
    REQUIRE(problems.size() == 1);
    CHECK(problems.front().line == 11);
}

TEST_CASE("a quote that is never closed is refused in every encoding") {
    const std::string text = typed_file + "hooks:\n  event: '/bin/true\n  limit: 9s\n";
    for (const std::string& bytes : {text, utf16(text, false), utf16(text, true)}) {
        const auto problems = parse(bytes).problems;
        REQUIRE(problems.size() == 1);
        CHECK(problems.front().line == 10);
    }
}

TEST_CASE("a connection string that goes on in the next line stays one") {
    const auto o = parse(replaced(typed_file, " dbname=repld", "\n    port = 5433 dbname=repld"));
    REQUIRE(o.problems.empty());
    CHECK(o.value.postgres->conninfo == "host=10.0.0.11 port = 5433 dbname=repld");
}

TEST_CASE("lines keep their numbers") {
    const auto o = parse("\xff\xfe" + utf16("node:\r\n  id: x\r\n", false));
    REQUIRE_FALSE(o.problems.empty());
    CHECK(o.problems.back().line == 2);
}

TEST_CASE("a value is taken literally") {
    const std::string odd = "host=/run password='a\xe2\x80\x9d\xc2\xa0z'";
    const auto o =
        parse(replaced(typed_file, "peer:\n", "  local_conninfo: \"" + odd + "\"\npeer:\n"));
    for (const auto& p : o.problems) FAIL_CHECK(std::to_string(p.line) + ": " + p.key + p.text);
    REQUIRE(o.value.postgres);
    CHECK(o.value.postgres->local_conninfo == odd);
}
