#include "features/lost_rows/unsaved_tables.hpp"

#include "features/lost_rows/extraction.hpp"
#include "features/lost_rows/table_reader.hpp"
#include "features/lost_rows/wal_changes.hpp"

namespace repld::lost {

task<std::optional<std::vector<std::string>>> find_unsaved_tables(node_services services) {
    constexpr duration survey_limit = std::chrono::seconds(3);
    if (services.server == nullptr || !services.cluster.leads()) co_return std::nullopt;
    const cluster_settings& settings = services.cluster.state()->settings;
    if (!settings.lost_rows || settings.synchronous > 0) co_return std::nullopt;
    const int version = services.server->last().server_version / 10000;
    auto login = postgres::conninfo::parse(services.host.conninfo.own_session());
    if (version == 0 || !login) co_return std::nullopt;
    std::vector<std::string> found;
    if (const auto known = check_wal_layout(version); !known) {
        found.push_back("all tables (" + known.error().message + ")");
        co_return found;
    }
    table_reader reader(std::move(*login), metadata_database(services.host),
                        platform::boot_now() + survey_limit);
    auto listed = co_await reader.list_unsaved_tables();
    if (!listed) co_return std::nullopt;
    co_return std::move(*listed);
}

}  // namespace repld::lost
