#include "postgres/server/observe/upstream_wal.hpp"

#include <spdlog/fmt/fmt.h>

#include <string>
#include <utility>

#include "postgres/format/wal_file.hpp"

namespace repld::postgres {

task<result<bool>> lacks_wal(connection& upstream, lsn from, std::uint64_t segment_size,
                             duration limit) {
    const std::string name = segment_name(segment_of(1, from, segment_size), segment_size);
    const lsn segment_end{(from.value / segment_size + 1) * segment_size};
    std::string sql = fmt::format(
        "SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn() "
        "ELSE pg_catalog.pg_current_wal_lsn() END > '{}'::pg_lsn AND NOT EXISTS (SELECT FROM "
        "pg_catalog.pg_ls_waldir() WHERE length(name) = 24 AND substr(name, 9) = '{}') AS lacks",
        to_string(segment_end), name.substr(8));
    const auto rows = co_await upstream.query_simple(std::move(sql), limit);
    if (!rows) co_return rows.error();
    co_return rows->flag(0, "lacks");
}

}  // namespace repld::postgres
