// `cluster settings`: read on any node, changed by the leader.
#include "commands/table.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

task<json> api_settings(node_parts& here, command_call call) {
    const auto key = call.args.value("key", std::string());
    const json value = call.args.value("value", json());
    if (value.is_null()) {
        json rows = json::array();
        for (const setting_row& row : list_settings(here.state()->settings))
            if (key.empty() || key == row.key)
                rows.push_back({{"key", row.key},
                                {"value", row.value},
                                {"default", row.default_value},
                                {"meaning", row.meaning}});
        if (rows.empty()) {
            const auto unknown = with_setting(here.state()->settings, key, "");
            co_return refuse(unknown ? error{errc::usage, "unknown setting"} : unknown.error());
        }
        co_return answer({{"settings", std::move(rows)}});
    }
    const cluster_settings before = here.state()->settings;
    const auto changed = with_setting(before, key, value.get<std::string>());
    if (!changed) co_return refuse(changed.error());
    if (auto relations = check_relations(*changed); !relations) co_return refuse(relations.error());
    std::string old_text;
    std::string new_text;
    for (const setting_row& row : list_settings(before))
        if (row.key == key) old_text = row.value;
    for (const setting_row& row : list_settings(*changed))
        if (row.key == key) new_text = row.value;
    const bool dry_run = call.args.value("dry_run", false);
    if (!dry_run) {
        change_settings change;
        change.changes = {{key, value.get<std::string>()}};
        const auto done = co_await here.core.request(std::move(change), commit_limit);
        if (!done) co_return refuse(done.error());
    }
    co_return answer({{"key", key},
                      {"old", old_text},
                      {"new", new_text},
                      {"dry_run", dry_run},
                      {"settings", json::array({json{{"key", key}, {"value", new_text}}})}});
}

}  // namespace repld
