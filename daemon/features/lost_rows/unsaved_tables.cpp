#include "features/lost_rows/unsaved_tables.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>

#include "core/utf8.hpp"
#include "features/lost_rows/extraction.hpp"
#include "features/lost_rows/table_reader.hpp"
#include "features/lost_rows/wal_changes.hpp"
#include "postgres/server/server_base.hpp"

namespace repld::lost {
namespace {

// Leaves the node time to send its report.
constexpr duration table_survey_limit = std::chrono::seconds(8);
constexpr duration survey_database_limit = std::chrono::seconds(4);

std::vector<std::string> first_few(std::vector<std::string> items, std::size_t count) {
    std::ranges::sort(items);
    if (items.size() <= count) return items;
    const std::size_t more = items.size() - count;
    items.resize(count);
    items.push_back(fmt::format("{} more", more));
    return items;
}

task<table_survey> survey_databases(table_reader& reader, boot_time deadline) {
    table_survey found;
    auto databases = co_await reader.open_databases();
    if (!databases) {
        found.unchecked = fmt::format("all databases ({})", databases.error().message);
        co_return found;
    }
    // If time runs out, another run covers other databases.
    if (const std::ptrdiff_t count = std::ssize(*databases); count > 0)
        std::rotate(databases->begin(),
                    databases->begin() + deadline.time_since_epoch().count() % count,
                    databases->end());
    std::vector<std::string> unchecked;
    std::string why;
    for (const auto& [oid, name] : *databases) {
        result<std::vector<std::string>> tables = error{errc::timed_out, "out of time"};
        reader.set_deadline(std::min(deadline, platform::boot_now() + survey_database_limit));
        if (!postgres::passed(deadline)) tables = co_await reader.list_unsaved_tables(oid);
        if (tables) {
            found.tables.insert(found.tables.end(), tables->begin(), tables->end());
        } else {
            unchecked.push_back(valid_utf8(name));
            why = tables.error().message;
        }
    }
    found.tables = first_few(std::move(found.tables), 20);
    if (!unchecked.empty())
        found.unchecked =
            fmt::format("{} of {} databases ({}): {}", unchecked.size(), databases->size(), why,
                        fmt::join(first_few(unchecked, 5), ", "));
    co_return found;
}

}  // namespace

task<std::optional<table_survey>> find_unsaved_tables(node_services services) {
    if (services.server == nullptr || !services.cluster.leads()) co_return std::nullopt;
    const cluster_settings& settings = services.cluster.state()->settings;
    if (!settings.lost_rows || settings.synchronous > 0) co_return std::nullopt;
    const int version = services.server->last().server_version / 10000;
    auto login = postgres::conninfo::parse(services.host.conninfo.own_session());
    if (version == 0 || !login) co_return std::nullopt;
    if (const auto known = check_wal_layout(version); !known) {
        table_survey found;
        found.tables.push_back("all tables (" + known.error().message + ")");
        co_return found;
    }
    const boot_time deadline = platform::boot_now() + table_survey_limit;
    table_reader reader(std::move(*login), metadata_database(services.host), deadline);
    co_return co_await survey_databases(reader, deadline);
}

}  // namespace repld::lost
