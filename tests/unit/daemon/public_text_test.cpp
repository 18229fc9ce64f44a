#include "report/status/public_text.hpp"

#include "catch.hpp"
#include "node/node_status.hpp"
#include "process/runner.hpp"
#include "report/status/http_answers.hpp"
#include "report/status/patroni_answers.hpp"

using namespace repld;

TEST_CASE("public text: a command's output is cut from any string of an answer") {
    const process::command_outcome failed{.exit_code = 1, .output = "one\nhttps://h/Xk29\n"};
    const error why = process::require_success(failed, "run the hook").error();
    const nlohmann::json answer = {{"events", {{{"details", to_string(why)}}}},
                                   {"reason", "it is down: " + trouble_of(why).text}};
    REQUIRE(answer.dump().find("Xk29") != std::string::npos);
    const std::string shown = json_text(answer);
    CHECK(shown.find("Xk29") == std::string::npos);
    CHECK(shown.find("exited with status 1") != std::string::npos);
}

TEST_CASE("public text: the first introduction counts, and other text is unchanged") {
    for (const char* text : {"The server log ends with: Xk29. Its output was: Xk29",
                             "could not run \"Xk29=1\": No such file or directory",
                             "unusable service command \"sudo start Xk29\": sudo does not allow it",
                             "root@n1 requested \"standby clone --command get Xk29\" on \"n2\""})
        CHECK(public_text(text).find("Xk29") == std::string::npos);
    CHECK(public_text("the lease has expired") == "the lease has expired");
}

TEST_CASE("public text: a command that waits for a restart") {
    patroni_facts facts;
    facts.own.server = server_state::standby;
    facts.pending_restart = {
        {"restore_command", {{"old_value", "get Xk29"}, {"new_value", "Xk29"}}},
        {"shared_buffers", {{"old_value", "8MB"}, {"new_value", "9MB"}}}};
    const nlohmann::json reasons = patroni_document(facts).at("pending_restart_reason");
    CHECK(reasons.contains("restore_command"));
    CHECK(reasons.dump().find("Xk29") == std::string::npos);
    CHECK(reasons.at("shared_buffers").at("new_value") == "9MB");
}
