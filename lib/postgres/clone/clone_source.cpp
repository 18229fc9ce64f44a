#include "postgres/clone/clone_source.hpp"

#include <algorithm>

#include "core/units.hpp"
#include "platform/boottime.hpp"
#include "platform/parse_number.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration source_limit = 10s;
// PostgreSQL looks at every file for the size. If that takes longer, the clone begins without it.
constexpr duration size_limit = 20s;

constexpr const char* facts_query = R"(
SELECT current_setting('server_version_num') AS version, current_setting('port') AS port,
  current_setting('listen_addresses') AS listen,
  pg_catalog.host(pg_catalog.inet_server_addr()) AS address,
  current_setting('unix_socket_directories') AS sockets,
  current_setting('synchronous_standby_names') LIKE '%*%' AS everybody,
  (SELECT system_identifier FROM pg_catalog.pg_control_system()) AS identifier)";

// From 15 on a tablespace may lie in the data directory itself. Its location is then no absolute
// path.
constexpr const char* tablespaces_query = R"(
SELECT oid, spcname, pg_catalog.pg_tablespace_location(oid) AS location
FROM pg_catalog.pg_tablespace WHERE pg_catalog.pg_tablespace_location(oid) LIKE '/%' ORDER BY oid)";

constexpr const char* sizes_query = R"(
SELECT oid, pg_catalog.pg_tablespace_location(oid) LIKE '/%' AS elsewhere,
  pg_catalog.pg_tablespace_size(oid) AS bytes FROM pg_catalog.pg_tablespace)";

std::uint64_t whole_number(const row_set& rows, std::size_t row, std::string_view column) {
    return platform::parse_number<std::uint64_t>(rows.text(row, column)).value_or(0);
}

void put_sizes(clone_source& out, const row_set& rows) {
    for (std::size_t i = 0; i < rows.size(); ++i) {
        const std::uint64_t bytes = whole_number(rows, i, "bytes");
        if (!rows.flag(i, "elsewhere")) out.bytes += bytes;
        for (source_tablespace& each : out.tablespaces)
            if (each.oid == rows.text(i, "oid")) each.bytes = bytes;
    }
}

}  // namespace

std::string rounded_size(std::uint64_t bytes) {
    constexpr std::uint64_t megabyte = 1024 * 1024;
    return format_size(std::max(megabyte, bytes / megabyte * megabyte));
}

task<result<clone_source>> ask_clone_source(std::string conninfo_text) {
    const boot_time deadline = platform::boot_now() + source_limit;
    const auto parsed = conninfo::parse(conninfo_text);
    auto opened = co_await open_source(std::move(conninfo_text), source_limit);
    if (!opened) co_return std::move(opened).error();
    auto rows = co_await (*opened)->query_simple(facts_query, deadline - platform::boot_now());
    if (!rows) co_return std::move(rows).error();
    clone_source out;
    out.major = static_cast<int>(rows->number(0, "version").value_or(0) / 10000);
    out.settings = {rows->text(0, "port"),
                    rows->text(0, "listen"),
                    rows->text(0, "sockets"),
                    {rows->text(0, "address")}};
    if (parsed) {
        out.settings.reached_at.push_back(parsed->get("host").value_or(""));
        out.settings.reached_port = parsed->get("port").value_or("");
    }
    out.system_identifier = whole_number(*rows, 0, "identifier");
    out.counts_everybody = rows->flag(0, "everybody");
    rows = co_await (*opened)->query_simple(tablespaces_query, deadline - platform::boot_now());
    if (!rows) co_return std::move(rows).error();
    for (std::size_t i = 0; i < rows->size(); ++i)
        out.tablespaces.push_back(
            {rows->text(i, "oid"), rows->text(i, "spcname"), rows->text(i, "location"), 0});
    const auto sized = co_await (*opened)->query_simple(sizes_query, size_limit);
    if (sized) put_sizes(out, *sized);
    co_return out;
}

}  // namespace repld::postgres
