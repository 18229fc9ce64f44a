#include "checks/legacy.hpp"

#include "checks/server_facts.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

template <class T = api::server_facts>
T typed(const json& from) {
    return api::decode<T>(from).value_or(T{});
}

api::server_facts answered_facts(json from) {
    if (from.is_object() && !from.contains("limits")) from["limits"] = json::object();
    return typed(from);
}

tried untyped(const api::probe_result& r) {
    return {r.ok, r.failure, r.wrong_password, r.transient};
}

}  // namespace

task<tried> try_server(std::string conninfo, sql_kind kind, std::uint64_t system_identifier,
                       duration limit) {
    const auto r = co_await probe_server(std::move(conninfo), kind, system_identifier, limit);
    co_return untyped(r);
}
tried link_to(const local_node& here, node_id id) {
    return untyped(link_state(here.services.peers, id));
}
task<tried> try_to_stream(local_node& here, node_id id) {
    const auto r = co_await probe_upstream(here.services.host, here.services.cluster, id);
    co_return untyped(r);
}
task<address_check> try_own_address(local_node& here, bool server_runs) {
    return check_own_address(here.services.host, here.proofs.secrets().passfile(), server_runs);
}
task<json> own_facts(local_node& here) {
    const auto facts = co_await collect_server_facts(here.services.host, here.services.server);
    co_return api::encode(facts);
}
task<json> own_configuration(local_node& here) {
    const auto facts = co_await collect_config_facts(here.services.host);
    co_return api::encode(facts);
}
task<result<json>> ask_server_facts(std::string conninfo, duration limit) {
    const auto facts = co_await query_server_facts(std::move(conninfo), limit);
    if (!facts) co_return facts.error();
    co_return api::encode(*facts);
}
bool has_synced_slot(const json& facts, const std::string& name) {
    return answered_facts(facts).has_synced_slot(name);
}
std::optional<server_remark> why_no_rewind(const json& facts, const json& values) {
    return check_rewind(answered_facts(facts), typed<api::setting_values>(values));
}
std::optional<server_remark> judge_folders(const json& facts) {
    return check_directories(answered_facts(facts));
}
std::optional<server_remark> why_no_copy(const json& facts) {
    return check_copy_source(answered_facts(facts));
}
std::vector<server_remark> judge_files(const json& facts) {
    return check_config_files(typed<api::config_file_errors>(facts));
}
archiver_remark judge_archiver(const json& facts) {
    return check_archiver(answered_facts(facts));
}
std::vector<setting_finding> judge_settings(const json& values, server_role as) {
    return check_settings(typed<api::setting_values>(values), as);
}
std::vector<std::string> judged_settings() {
    return checked_settings();
}
std::string lower_limits(const json& facts, const json& primary) {
    return limits_below(typed(facts), typed(primary));
}

}  // namespace repld
