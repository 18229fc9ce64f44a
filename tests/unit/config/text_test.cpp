#include "catch.hpp"
#include "core/quoting.hpp"
#include "core/strings.hpp"
#include "core/utf8.hpp"
#include "logging/printable.hpp"
#include "platform/time_text.hpp"

using namespace repld;

TEST_CASE("only the bytes that are not UTF-8 are replaced") {
    CHECK(valid_utf8("f\xfcr \"\xe4\"\n\u20ac") == "f\ufffdr \"\ufffd\"\n\u20ac");
    for (const char* bytes :
         {"\xc0\x80", "\xe0\x80\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xd0"}) {
        CHECK_FALSE(is_utf8(bytes));
        CHECK(is_utf8(valid_utf8(bytes)));
        CHECK(is_utf8(printable(bytes)));
    }
    CHECK(is_utf8(""));
}

TEST_CASE("text is shortened between characters") {
    CHECK(utf8_head("a\u20acb", 3) == "a");
    CHECK(utf8_head("a\u20acb", 4) == "a\u20ac");
    CHECK(utf8_tail("a\u20acb", 3) == "b");
    CHECK(utf8_tail("a\u20acb", 9) == "a\u20acb");
}

TEST_CASE("fields, lines and words differ in what is empty") {
    using parts = std::vector<std::string>;
    CHECK(split_at("", ',') == parts{""});
    CHECK(split_at(std::string_view(), ',') == parts{""});
    CHECK(split_at("a,,b,", ',') == parts{"a", "", "b", ""});
    CHECK(split_lines("").empty());
    CHECK(split_lines("a\n\nb\n") == parts{"a", "", "b"});
    CHECK(split_words(" a \tb\n") == parts{"a", "b"});
    CHECK(std::string(trimmed(" \ta b\r\n")) == "a b");
    CHECK(trimmed("  ").empty());
    CHECK(to_lower("A\u00c4") == "a\u00c4");
}

TEST_CASE("any text becomes one word") {
    CHECK(shell_word("it's") == R"('it'\''s')");
    CHECK(conninfo_value("it's") == R"('it\'s')");
    CHECK(percent_encoded("A-b/\xe4 ") == "A-b%2F%E4%20");
}

TEST_CASE("calendar time is rounded down") {
    CHECK(platform::utc_text(duration(1'999'999'999), "%F %T") == "1970-01-01 00:00:01");
    CHECK(platform::iso_time_text(std::chrono::microseconds(-1)) == "1969-12-31T23:59:59.999999Z");
}
