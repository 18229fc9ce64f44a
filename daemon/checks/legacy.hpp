// The untyped forms of this directory's functions, for callers that have not been converted.
#pragma once

#include "api/codec.hpp"
#include "checks/reach.hpp"
#include "checks/server_checks.hpp"

namespace repld {

class local_node;
struct server_remark;
struct archiver_remark;
struct address_check;
struct setting_finding;
enum class server_role;
enum class sql_kind;

struct tried {
    bool ok = false;
    std::string failure{};
    bool password = false;
    bool not_now = false;
};
inline constexpr const char* trial_name = "repld:trial";

task<tried> try_server(std::string conninfo, sql_kind kind, std::uint64_t system_identifier,
                       duration limit);
tried link_to(const local_node& here, node_id id);
task<tried> try_to_stream(local_node& here, node_id id);
task<address_check> try_own_address(local_node& here, bool server_runs);
task<json> own_facts(local_node& here);
task<json> own_configuration(local_node& here);
task<result<json>> ask_server_facts(std::string conninfo, duration limit);
bool has_synced_slot(const json& facts, const std::string& name);
std::optional<server_remark> why_no_rewind(const json& facts, const json& values);
std::optional<server_remark> judge_folders(const json& facts);
std::optional<server_remark> why_no_copy(const json& facts);
std::vector<server_remark> judge_files(const json& facts);
archiver_remark judge_archiver(const json& facts);
std::vector<setting_finding> judge_settings(const json& values, server_role as);
std::vector<std::string> judged_settings();
std::string lower_limits(const json& facts, const json& primary);

}  // namespace repld
