#include "operations/membership/binding.hpp"

#include <spdlog/fmt/fmt.h>

#include "features/security/proofs.hpp"
#include "postgres/client/channel_binding.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/setup_lines.hpp"
#include "postgres/server/session/repair_session.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

namespace {

constexpr duration tls_question_limit = std::chrono::seconds(10);
constexpr const char* tls_question = "SELECT pg_catalog.current_setting('ssl') AS ssl";

bool asks_for_binding(const node_services& ctx) {
    const auto& section = ctx.host.config.postgres;
    return section && postgres::requires_binding(section->conninfo);
}

task<std::string> bound_if_it_works(const node_services& ctx, const host_proofs& proofs,
                                    std::string conninfo) {
    std::string bound = postgres::with_binding(conninfo, true);
    std::string unbound = postgres::with_binding(conninfo, false);
    if (bound == unbound) co_return conninfo;
    const address_check own =
        co_await check_own_address(ctx.host, proofs.secrets().passfile(), true, true);
    if (own.wrong || own.unreachable) co_return unbound;
    co_return bound;
}

}  // namespace

task<std::string> conninfo_of_founder(const node_services& ctx, std::vector<std::string>& notices) {
    std::string asked =
        postgres::with_binding(ctx.cluster.own_member().conninfo, asks_for_binding(ctx));
    std::string unbound = postgres::with_binding(asked, false);
    if (asked == unbound) co_return asked;
    const auto ssl = co_await ctx.server->instance().query_value(tls_question, tls_question_limit);
    if (ssl.value_or("on") == "on") co_return asked;
    notices.emplace_back(
        "PostgreSQL has no TLS, so replication is neither encrypted nor protected by channel "
        "binding until you run \"replctl setup --tls\"");
    co_return unbound;
}

task<std::string> conninfo_of_joiner(const node_services& ctx, const host_proofs& proofs,
                                     std::string leader_conninfo) {
    const std::string own = ctx.cluster.own_member().conninfo;
    const bool asked = asks_for_binding(ctx);
    if (asked == postgres::requires_binding(leader_conninfo))
        co_return postgres::with_binding(own, asked);
    co_return co_await bound_if_it_works(ctx, proofs, own);
}

task<std::string> conninfo_of_member(const node_services& ctx, const host_proofs& proofs,
                                     std::string entry) {
    if (!asks_for_binding(ctx) || postgres::requires_binding(entry)) co_return entry;
    co_return co_await bound_if_it_works(ctx, proofs, std::move(entry));
}

task<void> follow_cluster_tls(const node_services& ctx, std::string primary_conninfo,
                              std::vector<std::string>& notices) {
    if (postgres::requires_tls(primary_conninfo)) co_return;
    postgres::local_server& server = ctx.server->instance();
    auto primary = co_await postgres::open_source(std::move(primary_conninfo), tls_question_limit);
    if (!primary) co_return;
    const auto rows = co_await (*primary)->query_simple(tls_question, tls_question_limit);
    if (!rows || rows->text(0, "ssl") != "off") co_return;
    const auto undone = co_await server.read_disk(
        async::job(postgres::undo_setup_tls, server.settings().data_directory), tls_question_limit);
    if (!undone)
        notices.push_back(fmt::format(
            "the primary has no TLS, but setup's lines on this host still require it: {}",
            undone.error().message));
    else if (*undone)
        notices.emplace_back(
            "the primary has no TLS, so this node does not require it either; see \"replctl "
            "doctor\"");
}

}  // namespace repld
