// Hands out the primary's copy of the new data to standbys that link their own files (R40).
#include "postgres/upgrade/upgrade_seed.hpp"
#include "commands/table.hpp"
#include "config/upgraded_values.hpp"
#include "postgres/upgrade/old_data.hpp"
#include "protocol/base64.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

constexpr duration seed_read_limit = std::chrono::seconds(10);

struct seed_part {
    postgres::seed_head head{};
    std::string bytes{};
};

result<seed_part> find_seed(const config::host_config& c, const postgres::mark_owner& owner,
                            const upgraded_data& wanted, std::uint64_t from) {
    const auto folders =
        postgres::find_old_data(config::data_directories(c), wanted.version, owner);
    if (!folders) return folders.error();
    for (const postgres::old_data& each : *folders) {
        auto head = postgres::read_seed_head(each.folder);
        if (!head || head->system_identifier != wanted.system_identifier) continue;
        auto bytes = postgres::read_seed(each.folder, from);
        if (!bytes) return std::move(bytes).error();
        return seed_part{*head, std::move(*bytes)};
    }
    return error{errc::refused, "the primary has no copy of the files that pg_upgrade made"};
}

// Whether the WAL since then is kept for that node, however long it takes.
bool keeps_wal_for(const local_node& here, node_id asking, lsn from) {
    for (const postgres::slot_facts& slot : here.server->last().slots)
        if (slot.name == postgres::slot_name(asking))
            return slot.restart.valid() && slot.restart <= from && slot.wal_status != "lost";
    return false;
}

}  // namespace

// {"from": how many bytes the caller has} -> {"bytes"}; none: there are no more.
task<json> api_upgrade_seed(node_parts& here, command_call call) {
    const auto upgraded = here.state()->upgraded;
    if (!here.server || !here.leads() || !upgraded)
        co_return refuse({errc::refused, "this node is not the primary that was upgraded"});
    const auto from = call.args.at("from").get<std::uint64_t>();
    const durable_state& d = here.core.core().durable();
    const postgres::mark_owner owner{d.cluster, d.data_identifier(), here.id(), d.identity};
    std::function<result<seed_part>()> look = [c = here.config, owner, wanted = *upgraded, from] {
        return find_seed(c, owner, wanted, from);
    };
    const auto found = co_await here.disk.run(std::move(look), seed_read_limit);
    if (!found) co_return refuse(found.error());
    if (from == 0) co_await here.server->look();
    if (found->head.timeline != here.state()->last_timeline())
        co_return refuse({errc::refused, "the cluster has had another primary since the upgrade"});
    if (from == 0 && !keeps_wal_for(here, call.from, found->head.redo))
        co_return refuse({errc::refused, "the primary has not kept all WAL since the upgrade"});
    co_return answer({{"bytes", protocol::to_base64(found->bytes)}});
}

}  // namespace repld
