#include "features/security/secrets.hpp"

#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>

#include "catch.hpp"

using namespace repld;

namespace {

struct folder {
    std::filesystem::path path;
    folder() {
        char name[] = "/tmp/repld-secrets-XXXXXX";
        path = ::mkdtemp(name);
    }
    ~folder() { std::filesystem::remove_all(path); }
};

}  // namespace

TEST_CASE("a key is made once, kept, and read again") {
    const folder f;
    host_secrets first(f.path / "key", f.path);
    REQUIRE(first.load().has_value());
    CHECK_FALSE(first.key().has_value());
    REQUIRE(first.ensure_key().has_value());
    const std::string hex = first.key_hex();
    CHECK(hex.size() == 64);
    host_secrets second(f.path / "key", f.path);
    REQUIRE(second.load().has_value());
    CHECK(second.key_hex() == hex);
    REQUIRE(second.ensure_key().has_value());
    CHECK(second.key_hex() == hex);
}

TEST_CASE("the key of another cluster is never written over") {
    const folder f;
    host_secrets mine(f.path / "key", f.path);
    REQUIRE(mine.ensure_key().has_value());
    const std::string hex = mine.key_hex();
    CHECK(mine.take_key(hex).has_value());
    const auto taken = mine.take_key(std::string(64, 'a'));
    REQUIRE_FALSE(taken.has_value());
    CHECK(taken.error().code == errc::refused);
    CHECK(mine.key_hex() == hex);
    CHECK_FALSE(mine.take_key("short").has_value());
}

TEST_CASE("a key file that was moved away is not held against the next cluster") {
    const folder f;
    host_secrets mine(f.path / "key", f.path);
    REQUIRE(mine.ensure_key().has_value());
    std::filesystem::rename(f.path / "key", f.path / "key.old");
    REQUIRE(mine.load_key().has_value());
    CHECK(mine.expect_key("another").has_value());
    CHECK(mine.take_key(std::string(64, 'a')).has_value());
    CHECK_FALSE(mine.expect_key("another").has_value());
    std::filesystem::rename(f.path / "key.old", f.path / "key");
    REQUIRE(mine.load_key().has_value());
    CHECK(mine.key_hex() != std::string(64, 'a'));
}

TEST_CASE("the password is kept in a file that libpq accepts") {
    const folder f;
    host_secrets s(f.path / "key", f.path);
    CHECK(s.passfile().empty());
    REQUIRE(s.take_password("repld", "abcDEF123").has_value());
    struct stat info {};
    REQUIRE(::stat(s.passfile().c_str(), &info) == 0);
    CHECK((info.st_mode & 0777) == 0600);
    host_secrets again(f.path / "key", f.path);
    REQUIRE(again.load().has_value());
    CHECK(again.password() == "abcDEF123");
    CHECK_FALSE(again.take_password("repld", "two\nlines").has_value());
}

TEST_CASE("a password with any signs is read as it was written") {
    const folder f;
    host_secrets s(f.path / "key", f.path);
    const std::string odd = "a:b\\c 'd' \\";
    REQUIRE(s.take_password("role:1", odd).has_value());
    host_secrets again(f.path / "key", f.path);
    REQUIRE(again.load().has_value());
    CHECK(again.password() == odd);
}

TEST_CASE("two passwords are kept while one is changed, and they change places") {
    const folder f;
    host_secrets s(f.path / "key", f.path);
    CHECK_FALSE(s.exchange_passwords("repld").has_value());
    REQUIRE(s.take_password("repld", "old").has_value());
    REQUIRE(s.offer_password("repld", "new").has_value());
    CHECK(s.password() == "old");
    REQUIRE(s.exchange_passwords("repld").has_value());
    host_secrets again(f.path / "key", f.path);
    REQUIRE(again.load().has_value());
    CHECK(again.password() == "new");
    CHECK(again.other_password() == "old");
    REQUIRE(again.exchange_passwords("repld").has_value());
    CHECK(again.password() == "old");
}

TEST_CASE("both cluster keys are accepted until all nodes have the new one") {
    const folder f;
    host_secrets s(f.path / "key", f.path);
    REQUIRE(s.ensure_key().has_value());
    const std::string before = s.key_hex();
    const auto made = new_key_hex();
    REQUIRE(made.has_value());
    const auto name_of = [](const std::string& hex) {
        const folder other;
        host_secrets one(other.path / "key", other.path);
        REQUIRE(one.take_key(hex).has_value());
        return net::make_psk(*one.key()).identity;
    };
    const std::string former = name_of(before);
    const std::string next = name_of(*made);
    CHECK_FALSE(s.key_called(next).has_value());
    REQUIRE(s.accept_key(*made).has_value());
    CHECK(s.key_hex() == before);
    CHECK(s.key_called(next).has_value());
    REQUIRE(s.use_key(*made).has_value());
    host_secrets restarted(f.path / "key", f.path);
    REQUIRE(restarted.load().has_value());
    CHECK(restarted.key_hex() == *made);
    CHECK(restarted.key_called(former).has_value());
    CHECK_FALSE(restarted.accept_only(before).has_value());
    REQUIRE(restarted.accept_only(*made).has_value());
    CHECK(restarted.accepted_keys() == std::vector{next});
    CHECK(restarted.is_retired(former));  // R60
    CHECK(restarted.key_called(next).has_value());
}
