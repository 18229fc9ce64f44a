#include "poolers/pooler_checks.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "checks/server_facts.hpp"
#include "commands/answers.hpp"
#include "logging/redact.hpp"
#include "poolers/pooler.hpp"
#include "runtime/local_node.hpp"
#include "services/gather.hpp"

namespace repld {

namespace {

constexpr const char* pooler_facts_key = "pooler_checks";

// Without them PgBouncer keeps its connections to a silent host for 15 minutes or 2 hours.
std::string missing_tcp_limits(postgres::pooler_settings settings) {
    std::string names;
    for (const char* name : {"tcp_user_timeout", "tcp_keepalive", "tcp_keepidle"})
        if (settings[name] == "0") names += fmt::format("{}{}", names.empty() ? "" : ", ", name);
    return names;
}

}  // namespace

task<json> pooler_facts(std::vector<config::pooler_section> poolers) {
    json facts = json::object();
    if (poolers.empty()) co_return facts;
    std::vector<task<result<postgres::pooler_settings>>> all;
    all.reserve(poolers.size());
    for (const config::pooler_section& how : poolers) all.push_back(probe_pooler(how));
    auto found = co_await all_of(std::move(all));
    facts["poolers"] = poolers.size();
    for (std::size_t i = 0; i < found.size(); ++i) {
        json one = {{"name", pooler_name(poolers[i])}};
        if (found[i]) {
            const std::string port = (*found[i])["listen_port"];
            const auto consoles = std::count_if(found.begin(), found.end(), [&](auto& other) {
                return other && (*other)["listen_port"] == port;
            });
            one["missing_limits"] = missing_tcp_limits(*found[i]);
            const bool anonymous =
                (*found[i])["unix_socket_dir"].empty() && (*found[i])["pidfile"].empty();
            one["may_have_siblings"] = (*found[i])["so_reuseport"] == "1" &&
                                       (is_tcp_console(poolers[i]) ? anonymous : consoles == 1);
        } else {
            one["failure"] = logging::redact(found[i].error().message);
            one["aborts"] = aborts_unpaused(poolers[i], found[i].error());
        }
        facts[pooler_facts_key].push_back(std::move(one));
    }
    co_return facts;
}

std::string pooler_policy(const std::vector<config::pooler_section>& poolers) {
    if (poolers.empty()) return {};
    const bool aborts = std::any_of(poolers.begin(), poolers.end(),
                                    [](const auto& how) { return how.aborts_when_busy; });
    return aborts ? "abort" : "continue";
}

std::optional<finding> check_unreached_poolers(const local_node& here, const member& m) {
    const node_status* const last = here.board.find(m.id);
    if (last == nullptr || last->poolers.empty()) return std::nullopt;
    const auto& standbys = here.server->last().core.standbys;
    const bool up =
        std::any_of(standbys.begin(), standbys.end(), [&](const auto& s) { return s.id == m.id; });
    return finding{
        "poolers",
        up && last->poolers == "abort" ? finding::verdict::blocked : finding::verdict::warning,
        fmt::format(
            "the poolers of \"{}\" cannot be paused or rerouted, because its repld does not answer",
            m.name),
        "Start repld there, or use --force."};
}

void check_poolers(const local_node& here, const std::map<node_id, json>& facts,
                   std::vector<finding>& findings) {
    const std::size_t before = findings.size();
    std::size_t answering = 0;
    for (const member& m : here.state()->members) {
        if (m.role != node_role::data) continue;
        const auto its = facts.find(m.id);
        if (its == facts.end() || !its->second.contains("poolers")) {
            if (auto unreached = check_unreached_poolers(here, m))
                findings.push_back(std::move(*unreached));
            continue;
        }
        for (const json& one : member_of(its->second, pooler_facts_key)) {
            if (!one.contains("failure")) {
                ++answering;
                continue;
            }
            findings.push_back(
                {"poolers",
                 flag_in(one, "aborts") ? finding::verdict::blocked : finding::verdict::warning,
                 fmt::format("{} on \"{}\" cannot be paused: {}", text_in(one, "name"), m.name,
                             text_in(one, "failure")),
                 "Check PgBouncer and poolers.console in repld.yaml there, or use --force."});
        }
    }
    if (answering > 0 && findings.size() == before)
        findings.push_back(
            {"poolers", finding::verdict::good, "the console of every pooler answers"});
}

}  // namespace repld
