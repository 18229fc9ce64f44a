#include "features/parameters/login_tests.hpp"

#include <spdlog/fmt/fmt.h>

#include "features/parameters/diff.hpp"
#include "node/gather.hpp"
#include "postgres/client/connection.hpp"
#include "schema/hba_lines.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

namespace {

using logins_reply = api::reply<api::logins_response>;

constexpr duration logins_limit = std::chrono::seconds(10);

task<api::probe_result> test_local_login(std::string conninfo) {
    const auto session = co_await postgres::connection::open(std::move(conninfo), probe_limit);
    co_return api::probe_result{session.has_value(), session ? "" : session.error().detail};
}

}  // namespace

task<logins_reply> test_logins(node_services node, api::logins_request request) {
    api::logins_response tested;
    if (node.server == nullptr) co_return tested;
    const auto sql = co_await probe_upstream(node.host, node.cluster, request.to, sql_kind::query);
    const auto replication = co_await probe_upstream(node.host, node.cluster, request.to);
    tested.probes = {{api::probe::sql, sql}, {api::probe::replication, replication}};
    tested.address = sql.client_address;
    if (sql.rejected_by_hba) tested.address = schema::refused_host(sql.failure, "");
    co_return tested;
}

task<login_tests> test_all_logins(node_services node) {
    const api::logins_request request{node.cluster.id()};
    std::vector<member> members;
    std::vector<task<logins_reply>> calls;
    for (const member& m : node.cluster.state()->members) {
        if (m.role != node_role::data) continue;
        members.push_back(m);
        calls.push_back(m.id == request.to ? test_logins(node, request)
                                           : node.peers.call(m.id, request, logins_limit));
    }
    const auto replies = co_await all_of(std::move(calls));
    login_tests tests;
    for (std::size_t i = 0; i < members.size(); ++i) {
        const std::string& name = members[i].name;
        if (!replies[i]) {
            tests.untested.push_back(fmt::format(R"(the logins from "{}" were not tested: {})",
                                                 name,
                                                 why_unavailable(replies[i], replies[i].error())));
            continue;
        }
        tests.members[members[i].id] = *replies[i];
        for (const auto& [kind, probe] : replies[i]->probes)
            tests.results[fmt::format(R"(the {} login from "{}")", kind, name)] = probe;
    }
    const auto local = co_await test_local_login(node.host.conninfo.own_session());
    const auto metadata = co_await test_local_login(node.host.conninfo.metadata());
    tests.results["repld's local login"] = local.ok ? metadata : local;
    co_return tests;
}

task<result<std::vector<std::string>>> verify_logins(node_services node, login_tests before,
                                                     std::string source) {
    const login_tests after = co_await test_all_logins(node);
    std::vector<std::string> notices = after.untested;
    for (const auto& [login, probe] : after.results) {
        if (probe.ok) continue;
        if (before.results.contains(login) && !before.results.at(login).ok) {
            notices.push_back(fmt::format("{} still fails: {}", login, probe.failure));
            continue;
        }
        co_return error{
            errc::configuration, fmt::format("{} failed with the new configuration", login),
            probe.failure,
            fmt::format(R"(Allow it in pg_hba.conf on "{}", and repeat the command.)", source)};
    }
    co_return notices;
}

}  // namespace repld
