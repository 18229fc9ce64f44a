// Connection strings (lib/postgres): a string is printed so that it reads the same, and no
// error shows a secret.
// Input: the connection string.
#include "postgres/client/conninfo.hpp"

#include "fuzz.hpp"

namespace repld::fuzz {

namespace {

constexpr std::string_view secret = "Zq7KmV2xWp";

void try_text(const std::string& text) {
    const auto parsed = postgres::conninfo::parse(text);
    if (!parsed) {
        require(parsed.error().code == errc::configuration, "a bad string is errc::configuration");
        return;
    }
    const auto again = postgres::conninfo::parse(parsed->to_string());
    require(again.has_value(), "a printed connection string is understood");
    require(*again == *parsed, "a connection string comes back as it was");
    for (const auto& [key, value] : parsed->entries())
        require(parsed->get(key) == value, "each keyword stands there once");
}

void try_secret(const std::string& text) {
    const auto parsed = postgres::conninfo::parse(text);
    if (parsed) return;
    const auto& e = parsed.error();
    for (const auto* part : {&e.message, &e.detail, &e.hint})
        require(part->find(secret) == std::string::npos, "an error shows no password");
}

}  // namespace

void try_input(std::string_view input) {
    const std::string text(input);
    try_text(text);
    // The fuzzer learns the secret by and by.
    if (text.find(secret) != std::string::npos) return;
    const auto half = text.size() / 2;
    const auto with = [&](const std::string& word) {
        return text.substr(0, half) + word + text.substr(half);
    };
    try_secret(with(" password=" + std::string(secret)));
    try_secret("postgresql://user:" + std::string(secret) + "@" + text);
    try_secret("postgresql://" + with(":" + std::string(secret) + "@"));
}

}  // namespace repld::fuzz
