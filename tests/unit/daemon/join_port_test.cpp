#include "operations/join/join_port.hpp"

#include "catch.hpp"

using namespace repld;

TEST_CASE("the port that a clone has written gives way to a correction") {
    const postgres::setting_changes kept;
    const postgres::setting_changes removed{{"port", std::nullopt}};
    const postgres::setting_changes replaced{{"port", "5434"}};
    // The line, postgresql.conf, the primary, repld.yaml, whether the copy has never run.
    CHECK(revise_port({"5433", "5432", "5432", "5433", true}) == kept);
    CHECK(revise_port({"5433", "5432", "5432", "5434", true}) == replaced);
    CHECK(revise_port({"5433", "5434", "5432", "5434", true}) == removed);
    CHECK(revise_port({"5433", "5434", "5432", "5434", false}) == removed);
    CHECK(revise_port({"5433", "5432", "5432", "5432", true}) == removed);
    CHECK(revise_port({std::nullopt, "5432", "5432", "5434", true}) == replaced);
    // The operator's own choice, with a mistake in repld.yaml.
    CHECK(revise_port({"5433", "5432", "5432", "5432", false}) == kept);
    CHECK(revise_port({std::nullopt, "5433", "5432", "5432", true}) == kept);
}
