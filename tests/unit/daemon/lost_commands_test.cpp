// Who may read lost rows (R49). tests/integration/test_lost.py has their extraction.
#include "features/lost_rows/lost_commands.hpp"

#include "api/lost.hpp"
#include "api/lost_values.hpp"
#include "catch.hpp"
#include "fake_services.hpp"

using namespace repld;

namespace {

struct lost_fixture : test::fake_node {
    lost_fixture() {
        cluster.agreed->members.back().role = node_role::witness;
        config.paths.state = "/nonexistent";
        lost::add_lost_commands(table, services);
    }

    static task<void> keep(task<json> pending, json& into) { into = co_await std::move(pending); }
    json ask_from(node_id caller, const std::string& command, json arguments = json::object()) {
        request_context context{.from = caller};
        context.arguments = std::move(arguments);
        json answer;
        run(keep(table.find(command)->run(std::move(context)), answer));
        return answer;
    }

    command_table table;
};

}  // namespace

TEST_CASE_METHOD(lost_fixture, "lost rows: a data node refuses every request of a witness") {
    for (const char* command :
         {"cluster lost", "lost file", "lost present rows", "lost lookup", "lost row versions"}) {
        INFO(command);
        CHECK(ask_from(3, command)["error"]["message"] ==
              "lost rows are not available on a witness");
    }
    CHECK(ask_from(2, "cluster lost").contains("result"));
    CHECK(peers.calls.empty());
}

TEST_CASE_METHOD(lost_fixture, "lost rows: an incident ID names no other file") {
    const api::lost_file_request wanted{{1, "../register"}};
    CHECK(ask_from(2, "lost file", api::encode(wanted))["error"]["message"] ==
          "invalid incident ID");
}

TEST_CASE_METHOD(lost_fixture, "lost rows: a node that does not answer is named") {
    const json warnings = ask_from(0, "cluster lost")["result"]["warnings"];
    CHECK(warnings == json::array({"node \"n2\" did not list its lost rows, so the list may be "
                                   "incomplete until it returns: no link"}));
}

TEST_CASE("lost rows: bytes that are not UTF-8 survive JSON") {
    for (const char* bytes :
         {"caf\xc3\xa9", "caf\xe9", "\xed\xa0\x80", "\xe0\x80\x80", "\xf4\x90"}) {
        const json sent = json::parse(api::encode(api::db_text{bytes}).dump());
        CHECK(api::decode<api::db_text>(sent).value().bytes == bytes);
    }
}

TEST_CASE("a record literal is split at the commas outside quotes") {
    const std::string literal = R"((12,"a, ""b"" \\c",,"",last))";
    const api::row_values expected{api::db_text{"12"}, api::db_text{R"(a, "b" \c)"}, std::nullopt,
                                   api::db_text{""}, api::db_text{"last"}};
    const bool same = api::parse_record({literal}, expected.size()) == expected;
    CHECK(same);
}
