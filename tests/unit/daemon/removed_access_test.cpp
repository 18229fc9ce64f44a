#include <filesystem>

#include "catch.hpp"
#include "core/previous_release.hpp"
#include "features/security/retired_keys.hpp"
#include "features/security/secret_record.hpp"
#include "features/security/secrets.hpp"
#include "platform/files.hpp"

using namespace repld;

namespace {

member access_member(node_id id) {
    member m;
    m.id = id;
    m.identity = 100 + id;
    m.name = "n" + std::to_string(id);
    return m;
}

durable_state access_state(node_id own, const std::vector<node_id>& members) {
    durable_state d;
    d.id = own;
    d.cluster = "main";
    d.system_identifier = 7;
    d.accepted.emplace();
    d.accepted->under = {3, members.front()};
    d.accepted->value.leader = members.front();
    for (const node_id id : members) d.accepted->value.members.push_back(access_member(id));
    return d;
}

net::hello hello_with_notice(const durable_state& sender) {
    net::hello h;
    h.cluster = sender.cluster;
    h.system_identifier = std::to_string(sender.system_identifier);
    h.identity = access_member(sender.id).identity;
    h.notice = notice_for_former_members(sender);
    return *net::decode_hello(net::encode_hello(h));
}

struct access_folder {
    std::filesystem::path path;
    access_folder() {
        char name[] = "/tmp/repld-access-XXXXXX";
        path = ::mkdtemp(name);
    }
    ~access_folder() { std::filesystem::remove_all(path); }
};

}  // namespace

TEST_CASE("R60: a secret is due when any member has recorded a holder that is gone") {
    api::secret_record primary;
    entry_for(primary.keys, "k");
    api::secret_record other = primary;
    const std::vector<member> now{access_member(1), access_member(2)};
    add_holders(primary, now);
    add_holders(other, {access_member(1), access_member(3)});
    CHECK(former_holders(primary.keys, "k", now).empty());

    api::secret_record merged = merge_records(primary, other);
    REQUIRE(former_holders(merged.keys, "k", now).size() == 1);
    CHECK(former_holders(merged.keys, "k", now).front().name == "n3");
    CHECK(former_holders(merged.keys, "supplied", now).empty());
    CHECK(merge_records(merged, other) == merged);

    entry_for(merged.keys, "next");
    CHECK(is_successor(merged.keys, "next", "k", now));
    CHECK_FALSE(is_successor(merged.keys, "k", "next", now));
    add_holders(merged, {access_member(3)});
    CHECK_FALSE(is_successor(merged.keys, "next", "k", now));
}

TEST_CASE("R60: the record drops its oldest entries") {
    api::secret_record early;
    entry_for(early.keys, "first");
    api::secret_record late = early;
    for (std::size_t i = 0; i < secret_entries_max; ++i) entry_for(late.keys, std::to_string(i));
    CHECK(merge_records(early, late) == late);
    CHECK(find_generated(late.keys, "first") == nullptr);
}

TEST_CASE("R60: a replaced key is retired, and stays so after a restart") {
    const access_folder f;
    host_secrets secrets(f.path / "key", f.path);
    REQUIRE(secrets.ensure_key().has_value());
    CHECK(secrets.key_origin() == api::secret_origin::generated);
    const std::string old = secrets.key_name();
    const std::string next = *new_key_hex();
    REQUIRE(secrets.use_key(next).has_value());
    CHECK_FALSE(secrets.is_retired(old));
    REQUIRE(secrets.accept_only(next).has_value());

    host_secrets again(f.path / "key", f.path);
    REQUIRE(again.load().has_value());
    CHECK(again.is_retired(old));
    CHECK(again.key_called(old).has_value());
    CHECK(again.accepted_keys() == std::vector{name_of_key(next)});
    CHECK(again.key_origin() == api::secret_origin::unknown);
}

TEST_CASE("R60: secrets.json of format 1 is read, and a later format is refused") {
    const access_folder f;
    host_secrets secrets(f.path / "key", f.path);
    const auto load = [&](const std::string& text) {
        REQUIRE(platform::write_file_durably(f.path / "secrets.json", text, 0600).has_value());
        return secrets.load();
    };
    REQUIRE(load(R"({"format":1,"key_supplied":true,"passwords":[{"name":"ab","serial":2,)"
                 R"("timeline":3,"provisional":true,)"
                 R"("holders":[{"identity":5,"name":"n3","address":"h:7432"}]}]})")
                .has_value());
    const api::secret_entry expected{"ab", 2, {{5, "n3", "h:7432"}}, "", 3, true};
    CHECK(secrets.record() == api::secret_record{{}, {expected}, true, false});
    CHECK_FALSE(load(R"({"format":2})").has_value());
}

TEST_CASE("R60: whose notice counts") {
    const durable_state removed = access_state(3, {3, 1, 2});
    durable_state cluster = access_state(1, {1, 2});
    const auto heard = read_notice(removed, hello_with_notice(cluster), false);
    REQUIRE(heard.has_value());
    CHECK(heard->members == node_set{1, 2});
    CHECK(heard->newest.under == ballot{3, 1});

    durable_state forced = removed;
    forced.accepted->value.forced = era_record{{9}, {access_member(1)}};
    SECTION("not that of a removed host, even if it forces a quorum") {
        CHECK_FALSE(read_notice(cluster, hello_with_notice(removed), true));
        CHECK_FALSE(read_notice(cluster, hello_with_notice(forced), true));
    }
    SECTION("that of a lost host only if it is a rival") {
        cluster.accepted->value.forced = era_record{{8}, {access_member(3)}};
        CHECK_FALSE(read_notice(cluster, hello_with_notice(removed), true));
        CHECK(read_notice(cluster, hello_with_notice(forced), true));
    }
    SECTION("not that of another cluster") {
        cluster.system_identifier = 8;
        CHECK_FALSE(read_notice(removed, hello_with_notice(cluster), false));
    }
    SECTION("a lost host of the previous release is stopped by the refusal") {
        cluster.accepted->value.forced = era_record{{8}, {access_member(3)}};
        net::hello caller = hello_with_notice(removed);
        CHECK(retired_key_refusal(cluster, caller).kind == error_kind::other);
        caller.program_version = std::string(previous_release::name) + ".0";
        CHECK(retired_key_refusal(cluster, caller).kind == error_kind::declared_lost);
    }
}
