#include "operations/upgrade/old_data.hpp"

#include <memory>

#include "async/disk_worker.hpp"
#include "checks/server_facts.hpp"
#include "config/upgraded_values.hpp"
#include "postgres/upgrade/old_data.hpp"
#include "runtime/node_parts.hpp"
#include "services/gather.hpp"

namespace repld {

command_handler api_old_data;

namespace {

constexpr duration list_limit = std::chrono::seconds(10);
constexpr duration remove_limit = std::chrono::hours(1);

using old_folders = std::vector<postgres::old_data>;

task<json> ask_host(node_parts& here, node_id of, bool remove) {
    const json args = {{"remove", remove}};
    if (of == here.id()) {
        command_call call;
        call.args = args;
        co_return co_await api_old_data(here, std::move(call));
    }
    json request = {{"command", "upgrade old-data"}, {"args", args}};
    const duration limit = remove ? remove_limit : list_limit;
    auto told = co_await here.mesh.call(of, std::move(request), limit, {});
    if (!told) co_return refuse(told.error());
    co_return std::move(*told);
}

std::string list_of(const json& folders) {
    std::string text;
    for (const json& each : folders)
        if (each.is_string())
            text += (text.empty() ? "\"" : ", \"") + each.get<std::string>() + "\"";
    return text;
}

}  // namespace

// {"remove"} -> {"folders": [...]} of this host.
task<json> api_old_data(node_parts& here, command_call call) {
    json none = {{"folders", json::array()}};
    if (!here.server) co_return answer(std::move(none));
    const durable_state& d = here.core.core().durable();
    const int version = here.server->last().server_version / 10000;
    if (version == 0 || here.upgrade.under_way())
        co_return refuse({errc::refused, "its PostgreSQL does not serve at present", "",
                          "Try again when it does."});
    const postgres::mark_owner owner{d.cluster, d.data_identifier(), here.id(), d.identity};
    const bool remove = call.args.value("remove", false);
    // Not one that others wait for: this may take minutes.
    const auto worker = std::make_shared<async::disk_worker>(duration::zero());
    std::function<result<old_folders>()> work = [c = here.config, version, owner,
                                                 remove]() -> result<old_folders> {
        auto found = postgres::find_old_data(config::data_directories(c), version, owner);
        if (!found || !remove) return found;
        for (const postgres::old_data& each : *found)
            if (auto gone = postgres::remove_old_data(each); !gone) return std::move(gone).error();
        return found;
    };
    const auto found = co_await worker->run(std::move(work), remove ? remove_limit : list_limit);
    if (!found) co_return refuse(found.error());
    json folders = json::array();
    for (const postgres::old_data& each : *found) folders.push_back(each.folder.string());
    co_return answer({{"folders", std::move(folders)}});
}

task<json> drop_old_data(node_parts& here, command_call call) {
    const bool dry_run = call.args.value("dry_run", false);
    if (here.upgrade.under_way())
        co_return refuse({errc::refused, "an upgrade of PostgreSQL is under way",
                          "It may have to go back to them.", "Wait for its end."});
    if (!here.state()->upgraded)
        co_return refuse({errc::refused, "PostgreSQL was not upgraded by repld",
                          "There are no data of an earlier version that it knows."});
    std::vector<task<json>> all;
    std::vector<std::string> names;
    for (const member& m : here.state()->members) {
        if (m.role != node_role::data) continue;
        names.push_back(m.name);
        all.push_back(ask_host(here, m.id, !dry_run));
    }
    const auto told = co_await all_of(std::move(all));
    json steps = json::array();
    json silent = json::array();
    for (std::size_t i = 0; i < told.size(); ++i) {
        const std::string name = "\"" + names[i] + "\"";
        if (told[i].contains("result")) {
            const std::string folders = list_of(told[i]["result"]["folders"]);
            if (!folders.empty()) steps.push_back(name + ": " + folders);
            continue;
        }
        const json none = json::object();
        const json& why = told[i].contains("error") ? told[i]["error"] : none;
        silent.push_back("not everything was removed on " + name + ": " + text_in(why, "message"));
    }
    const std::string version = std::to_string(here.state()->upgraded->version);
    std::string text = steps.empty() ? "there are no data of before PostgreSQL " + version
                                     : (dry_run ? "would remove" : "removed") +
                                           std::string(" the data of before PostgreSQL ") + version;
    json result = {{"dry_run", dry_run},
                   {"node", here.config.node.name},
                   {"steps", std::move(steps)},
                   {"text", std::move(text)}};
    json reply = answer(std::move(result), silent.empty() ? 0 : exit_code_of(errc::unreachable));
    reply["notices"] = std::move(silent);
    co_return reply;
}

}  // namespace repld
