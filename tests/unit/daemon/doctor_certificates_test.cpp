#include "api/codec.hpp"
#include "catch.hpp"
#include "report/doctor/doctor_checks.hpp"

using namespace repld;
using verdict = api::doctor_verdict;

namespace {

constexpr double day = 24 * 3600;

struct site_view {
    cluster_state state;
    std::map<node_id, json> proofs;

    site_view() {
        state.members = {{1, 11, "m", "n1"}, {2, 22, "m", "n2"}, {9, 99, "m", "w"}};
        for (const member& m : state.members) proofs[m.id] = certified(300 * day);
    }
    site_view(const site_view&) = delete;
    site_view& operator=(const site_view&) = delete;

    static json certified(double left, double life = 365 * day) {
        return {{"has_key", false},        {"linked_by_key", json::array()},
                {"file", "/site/n.crt"},   {"ends", "2027-01-01 00:00:00 UTC"},
                {"ends_in_seconds", left}, {"lifetime_seconds", life}};
    }

    [[nodiscard]] std::vector<api::doctor_finding> findings() const {
        doctor_view view;
        view.state = &state;
        for (const auto& [id, body] : proofs)
            view.reports[id] = *api::decode<api::node_report>({{"proofs", body}});
        std::vector<api::doctor_finding> found;
        for (const diagnostic& each : run_doctor_checks(view)) found.push_back({each});
        std::erase_if(found, [](const auto& f) {
            return f.check.name() != "certificate" && f.check.name() != "cluster key";
        });
        return found;
    }
    [[nodiscard]] std::vector<api::doctor_finding> of(node_id node) const {
        auto found = findings();
        std::erase_if(found, [&](const auto& f) {
            return f.node.value_or("") != (node == 0 ? "" : state.find(node)->name);
        });
        return found;
    }
};

}  // namespace

TEST_CASE("a cluster with its key alone hears nothing of certificates") {
    site_view site;
    for (auto& [id, proof] : site.proofs) proof = {{"has_key", true}, {"linked_by_key", {1, 2, 9}}};
    CHECK(site.findings().empty());
    for (auto& [id, proof] : site.proofs) proof = json();  // not reported
    CHECK(site.findings().empty());
}

TEST_CASE("the end of a certificate is told two weeks before, of a short life the last fifth") {
    site_view site;
    const auto judged = [&](double left, double life) {
        site.proofs[2] = site_view::certified(left, life);
        const auto found = site.of(2);
        REQUIRE(found.size() == 1);
        return found[0];
    };
    CHECK(judged(15 * day, 365 * day).verdict() == verdict::ok);
    const auto late = judged(13.5 * day, 365 * day);
    CHECK(late.verdict() == verdict::warning);
    CHECK(late.text == "expires in 13 days, on 2027-01-01 00:00:00 UTC");
    CHECK(late.hint.find("/site/n.crt") != std::string::npos);
    CHECK(judged(6 * 3600, day).verdict() == verdict::ok);
    CHECK(judged(4 * 3600, day).verdict() == verdict::warning);
    CHECK(site.of(1)[0].verdict() == verdict::ok);
    const auto ended = judged(-day, 365 * day);
    CHECK(ended.verdict() == verdict::problem);
    CHECK(ended.text == "expired on 2027-01-01 00:00:00 UTC");
    CHECK(ended.hint.find("/site/n.crt") != std::string::npos);
}

TEST_CASE("while a cluster moves from the key to certificates doctor says what is left to do") {
    site_view site;
    for (auto& [id, proof] : site.proofs) proof["has_key"] = true;
    site.proofs[9] = {{"has_key", true}, {"linked_by_key", {1, 2}}};
    site.proofs[1]["linked_by_key"] = {9};
    REQUIRE(site.of(9).size() == 1);
    CHECK(site.of(9)[0].verdict() == verdict::warning);
    CHECK(site.of(1).size() == 1);  // its link is not its own fault
    CHECK(site.of(0).empty());

    site.proofs[9] = site_view::certified(300 * day);
    REQUIRE(site.of(1).size() == 2);
    CHECK(site.of(1)[1].verdict() == verdict::warning);
    CHECK(site.of(1)[1].text == "connections to w were authenticated with the cluster key");
    CHECK(site.of(0).empty());

    site.proofs[1]["linked_by_key"] = json::array();
    REQUIRE(site.of(0).size() == 1);
    CHECK(site.of(0)[0].verdict() == verdict::ok);
    CHECK(site.of(0)[0].text.find("accepted by n1, n2") != std::string::npos);
    site.proofs.erase(9);  // a node that is silent may need it
    CHECK(site.of(0).empty());
}
