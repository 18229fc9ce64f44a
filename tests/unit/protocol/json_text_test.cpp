// nlohmann/json's own parser and printer are the reference.
#include "protocol/json_text.hpp"

#include <random>

#include "catch.hpp"

using repld::protocol::append_json_text;
using repld::protocol::parse_json;

namespace {

constexpr std::string_view json_sample =
    R"({"n":[0,-1,18446744073709551615,-9223372036854775808,0.3,0.123,1e22,2.5e-3],)"
    R"("a":[true,false,null],)"
    R"("k\ney":{"":"\u0000\u001f\u007f\"\\/\b\f\n\r\t","é":"\ud83d\ude00 \u00e9 €"},)"
    R"("empty":[[],{},""],"a":{"twice":1}, "big":[18446744073709551616, 0.1, 4.35]})";

std::string printed(const nlohmann::json& value, std::optional<std::size_t> level = {}) {
    std::string text;
    append_json_text(text, value, level);
    return text;
}

}  // namespace

TEST_CASE("JSON text is read and written as by the reference, also when it is damaged") {
    std::mt19937 random(7);  // NOLINT(*-msc51-cpp,*-random-generator-seed)
    int valid = 0;
    for (int round = 0; round < 5000; ++round) {
        std::string text(json_sample);
        constexpr std::string_view letters = "{}[]\",:0123456789.-\\ u\xC3\xA9\xFF\n";
        for (int changes = round % 3; changes > 0; --changes)
            text[random() % text.size()] = letters[random() % letters.size()];
        CAPTURE(text);
        const auto expected = nlohmann::json::parse(text, nullptr, false);
        const auto parsed = parse_json(text);
        REQUIRE(parsed.has_value() == !expected.is_discarded());
        if (!parsed) continue;
        ++valid;
        REQUIRE(printed(*parsed) == expected.dump());
        REQUIRE(printed(*parsed, 0) == expected.dump(2));
    }
    CHECK(valid > 2000);
}

TEST_CASE("numbers keep their type and every digit") {
    CHECK(parse_json("7")->is_number_unsigned());
    CHECK(parse_json("-7")->type() == nlohmann::json::value_t::number_integer);
    CHECK(parse_json("7.0")->is_number_float());
    for (int thousandths = 0; thousandths < 5000; ++thousandths) {
        const nlohmann::json number = thousandths / 1000.0;
        REQUIRE(printed(*parse_json(printed(number))) == number.dump());
    }
}

TEST_CASE("long keys and strings survive, with escapes anywhere") {
    std::string text;
    for (std::size_t run = 0; run < 600; ++run)
        text += std::string(run, 'x') + (run % 2 == 0 ? "\"\x01" : "\xF0\x9F\x98\x80\\");
    const nlohmann::json value{{text, text}};
    CHECK(printed(value) == value.dump());
    CHECK(*parse_json(value.dump(-1, ' ', true)) == value);
}

TEST_CASE("invalid UTF-8 is replaced wherever it is in a string") {
    for (std::size_t before = 0; before < 20; ++before) {
        const std::string head(before, 'x');
        CHECK(printed(head + "\xFFtail of the text") == '"' + head + "\uFFFDtail of the text\"");
    }
}
