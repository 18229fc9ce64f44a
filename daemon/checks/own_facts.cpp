#include "checks/own_facts.hpp"

#include "checks/server_checks.hpp"
#include "checks/server_facts.hpp"
#include "doctor/doctor_facts.hpp"
#include "poolers/pooler_checks.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/datadir/foreign_folders.hpp"
#include "runtime/local_node.hpp"
#include "services/gather.hpp"
#include "status/told_values.hpp"

namespace repld {

namespace {

constexpr duration own_facts_limit = std::chrono::seconds(3);

task<json> own_server_facts(local_node& here) {
    auto facts = co_await ask_server_facts(here.conninfo.own_session(), own_facts_limit);
    if (!facts)
        co_return json{{"failure", facts.error().message + " " + facts.error().detail},
                       {"hint", explain_login(facts.error()).hint}};
    const auto found = std::make_shared<json>(json::object());
    std::function<result<void>()> look = [found, path = here.config.postgres->data_directory,
                                          served = text_in(*facts, "data_directory")]() {
        std::error_code ec;
        const auto space = std::filesystem::space(path, ec);
        if (!ec) (*found)["free_bytes"] = space.available;
        const bool same = std::filesystem::equivalent(path, served, ec);
        if (!ec) (*found)["serves_configured_directory"] = same;
        if (const auto folders = postgres::find_foreign_folders(path)) {
            (*found)["closed_folders"] = folders->closed;
            (*found)["exposed_folders"] = folders->exposed;
        }
        return result<void>();
    };
    const auto looked = co_await here.server->server().on_disk(std::move(look), own_facts_limit);
    if (looked) facts->update(*found);
    // Measured apart from this, since it may take long (server/database_sizes.hpp).
    (*facts)["database_size"] = nullptr;
    co_return std::move(*facts);
}

}  // namespace

task<json> own_facts(local_node& here) {
    if (!here.server) co_return json::object();
    std::vector<task<json>> parts;
    parts.push_back(own_server_facts(here));
    parts.push_back(pooler_facts(here.config.poolers));
    auto found = co_await all_of(std::move(parts));
    found.front().update(found.back());
    co_return std::move(found.front());
}

task<json> own_configuration(local_node& here) {
    std::string role = "repld";
    if (const auto own = postgres::conninfo::parse(here.config.postgres->conninfo))
        role = own->get("user").value_or(role);
    auto told =
        co_await ask_doctor_facts(here.conninfo.metadata(), std::move(role), own_facts_limit);
    if (!told) co_return json();
    co_return std::move(*told);
}

}  // namespace repld
