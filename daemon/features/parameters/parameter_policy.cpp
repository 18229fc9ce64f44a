#include "features/parameters/parameter_policy.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>

#include "server/inspect/server_checks.hpp"

namespace repld {

namespace {

struct managed_parameter {
    std::string_view name;  // see matches_entry()
    const char* hint;
};

constexpr const char* follow_hint =
    R"(Use "replctl standby follow" to change a standby's upstream.)";
constexpr const char* slots_hint = R"(See "replctl cluster slots".)";
constexpr std::array<managed_parameter, 8> managed_parameters{{
    {"primary_conninfo", follow_hint},
    {"primary_slot_name", follow_hint},
    {"synchronous_standby_names", R"(Use "replctl cluster settings synchronous NUMBER".)"},
    {"synchronized_standby_slots", slots_hint},
    {"sync_replication_slots", slots_hint},
    {"recovery_target*", R"(Use "replctl cluster restore".)"},
    {"promote_trigger_file", R"(Use "replctl standby switchover" or "replctl standby promote".)"},
    {"recovery_min_apply_delay",
     "Set postgres.standby.recovery_min_apply_delay in the repld.yaml of the delayed standby."},
}};

// repld finds and reaches the server by these.
constexpr std::array<std::string_view, 10> host_parameters{"port",
                                                           "listen_addresses",
                                                           "unix_socket_directories",
                                                           "data_directory",
                                                           "config_file",
                                                           "hba_file",
                                                           "ident_file",
                                                           "external_pid_file",
                                                           "unix_socket_group",
                                                           "unix_socket_permissions"};

// They may differ, and one value for all nodes is fine too.
constexpr std::array<std::string_view, 14> local_parameters{"cluster_name",
                                                            "stats_temp_directory",
                                                            "log_directory",
                                                            "log_filename",
                                                            "syslog_ident",
                                                            "bonjour_name",
                                                            "ssl_cert_file",
                                                            "ssl_key_file",
                                                            "ssl_ca_file",
                                                            "ssl_crl_*",
                                                            "krb_server_keyfile",
                                                            "restore_command",
                                                            "archive_cleanup_command",
                                                            "recovery_end_command"};

// By their endings, which covers the parameters of future versions too, and Debian's
// extension_destdir.
constexpr std::array<std::string_view, 10> dangerous_endings{
    "_command", "_library",  "_libraries", "_provider",  "_path",
    "file",     "_filename", "dir",        "_directory", "_directories"};

bool is_listed(const auto& entries, std::string_view name) {
    return std::any_of(entries.begin(), entries.end(),
                       [&](std::string_view entry) { return matches_entry(entry, name); });
}

const managed_parameter* find_managed(std::string_view name) {
    for (const managed_parameter& managed : managed_parameters)
        if (matches_entry(managed.name, name)) return &managed;
    return nullptr;
}

}  // namespace

bool matches_entry(std::string_view entry, std::string_view name) {
    return entry.ends_with('*') ? name.starts_with(entry.substr(0, entry.size() - 1))
                                : entry == name;
}

bool differs_by_node(std::string_view name) {
    return find_managed(name) != nullptr || is_listed(host_parameters, name) ||
           is_listed(local_parameters, name);
}

bool fits_any_host(std::string_view name, std::string_view value) {
    return find_managed(name) == nullptr &&
           (!is_listed(host_parameters, name) || (name == "listen_addresses" && value == "*"));
}

bool needs_opt_in(const api::parameter_state& parameter) {
    if (!parameter.type.empty() && parameter.type != "string") return false;
    // An extension may do anything with a text: plperl.on_init is code.
    if (parameter.name.find('.') != std::string::npos) return true;
    return parameter.name != "search_path" &&
           std::any_of(dangerous_endings.begin(), dangerous_endings.end(),
                       [&](std::string_view ending) { return parameter.name.ends_with(ending); });
}

std::optional<error> refuse_change(const api::parameter_state& parameter,
                                   const std::optional<std::string>& value,
                                   const std::vector<std::string>& allowed) {
    const std::string& name = parameter.name;
    if (const managed_parameter* managed = find_managed(name))
        return error{
            errc::configuration, fmt::format("{} is managed by repld", name), {}, managed->hint};
    if (!fits_any_host(name, value.value_or("")))
        return error{errc::configuration,
                     fmt::format("{} is specific to each host", name),
                     {},
                     "Change it in each node's postgresql.conf, together with its repld.yaml."};
    const bool is_unknown = parameter.type.empty() && name.find('.') != std::string::npos;
    if (is_unknown && !is_listed(allowed, name))
        return error{errc::configuration,
                     fmt::format("PostgreSQL does not know {}, so repld cannot verify that it does "
                                 "not run code or access files",
                                 name),
                     {},
                     fmt::format("Check the spelling. If it is correct, add \"allow_parameters: "
                                 "[{}]\" to the section \"postgres\" of repld.yaml on every data "
                                 "node, and run \"systemctl reload repld\".",
                                 name)};
    if (needs_opt_in(parameter) && !is_listed(allowed, name))
        return error{
            errc::configuration,
            fmt::format(
                "{} can run code or access files, and is not listed in postgres.allow_parameters",
                name),
            {},
            fmt::format("Add \"allow_parameters: [{}]\" to the section \"postgres\" of repld.yaml "
                        "on every data node, and run \"systemctl reload repld\".",
                        name)};
    if (!value) return std::nullopt;
    for (const server_role role : {server_role::primary, server_role::standby})
        for (const setting_finding& finding : check_settings({{name, *value}}, role))
            if (finding.fatal)
                return error{errc::configuration,
                             fmt::format("replication does not work with {} = {}", name, *value)};
    return std::nullopt;
}

}  // namespace repld
