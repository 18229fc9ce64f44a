#include "operations/membership/former_members.hpp"

#include <spdlog/fmt/fmt.h>

#include "core/ranking.hpp"
#include "core/units.hpp"
#include "node/gather.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/server/control/rule.hpp"

namespace repld {

namespace {

constexpr const char* former_members_sql =
    "SELECT node_id, node_name, conninfo, role = 'primary' AND active AS led FROM repld.nodes "
    "WHERE role <> 'witness' ORDER BY node_id";

task<result<postgres::row_set>> ask_once(std::string conninfo, std::string sql, duration limit) {
    const auto opened = co_await postgres::connection::open(std::move(conninfo), limit);
    if (!opened) co_return opened.error();
    co_return co_await (*opened)->query_simple(std::move(sql), limit);
}

}  // namespace

task<former_members> ask_former_members(const host_service& host, postgres::observation own,
                                        duration limit) {
    former_members found;
    const auto nodes = co_await ask_once(host.conninfo.metadata(), former_members_sql, limit);
    if (!nodes) {
        found.unknown.push_back(fmt::format(
            "could not look for a server with more WAL in repld.nodes: {}", nodes.error().message));
        co_return found;
    }
    std::vector<std::size_t> rows;
    std::vector<task<result<postgres::row_set>>> questions;
    for (std::size_t row = 0; row < nodes->size(); ++row) {
        const auto theirs = postgres::conninfo::parse(postgres::under_name(
            host.conninfo.streaming(nodes->text(row, "conninfo")), postgres::copy_name));
        if (!theirs || nodes->number(row, "node_id") == host.config.node.id) continue;
        rows.push_back(row);
        questions.push_back(
            ask_once(theirs->with("replication", "true").to_string(), "IDENTIFY_SYSTEM", limit));
    }
    const auto answers = co_await all_of(std::move(questions));
    const wal_position mine = own.core.position.value_or(wal_position{own.timeline, own.wal_end});
    for (std::size_t i = 0; i < rows.size(); ++i) {
        const std::string name = nodes->text(rows[i], "node_name");
        const auto& answer = answers[i];
        if (!answer && answer.error().code == errc::postgres && nodes->flag(rows[i], "led")) {
            found.ahead.push_back(fmt::format(
                "\"{}\" was this server's primary and is running, but does not tell its WAL "
                "position ({})",
                name, answer.error().message));
        } else if (!answer) {
            found.unknown.push_back(fmt::format("could not check whether \"{}\" has more WAL: {}",
                                                name, answer.error().message));
        } else if (answer->text(0, "systemid") == fmt::to_string(own.system_identifier)) {
            const wal_position end{
                static_cast<timeline_id>(answer->number(0, "timeline").value_or(0)),
                parse_lsn(answer->text(0, "xlogpos")).value_or(lsn{})};
            const std::uint64_t bytes = wal_lacking(mine, end);
            if (end.timeline >= mine.timeline && bytes > 0)
                found.ahead.push_back(
                    fmt::format("\"{}\" holds at least {} of WAL that this server lacks", name,
                                format_size(bytes)));
            else if (end.timeline > mine.timeline)
                found.ahead.push_back(fmt::format("\"{}\" has WAL of a later primary, up to {}",
                                                  name, to_string(end)));
        }
    }
    co_return found;
}

}  // namespace repld
