#include "operations/join/join_port.hpp"

#include <spdlog/fmt/fmt.h>

#include <filesystem>

#include "postgres/client/conninfo.hpp"
#include "postgres/clone/clone_source.hpp"
#include "postgres/format/conf_files.hpp"

namespace repld {

namespace {

constexpr duration port_disk_limit = std::chrono::seconds(10);

// Nothing: the configuration is outside the data directory, so a clone writes no port.
result<std::optional<port_facts>> read_port_facts(const std::filesystem::path& data) {
    std::error_code failed;
    if (postgres::conf_outside(data) || !std::filesystem::exists(data / "postgresql.conf", failed))
        return std::optional<port_facts>();
    const auto line = postgres::read_auto_setting(data, "port");
    if (!line) return line.error();
    auto values = postgres::scan_conf(data / "postgresql.conf").values;
    values.try_emplace("port", "5432");
    return std::optional(
        port_facts{.line = *line,
                   .configured = values["port"],
                   .never_ran = std::filesystem::exists(data / "backup_label", failed)});
}

}  // namespace

postgres::setting_changes revise_port(const port_facts& facts) {
    postgres::setting_changes changes;
    if (facts.line.value_or(facts.configured) == facts.wanted) return changes;
    const bool edited = facts.configured != facts.source;
    if (facts.configured == facts.wanted) {
        if (facts.never_ran || edited) changes["port"] = std::nullopt;
    } else if (facts.never_ran && (facts.line || !edited)) {
        changes["port"] = facts.wanted;
    }
    return changes;
}

task<std::optional<port_facts>> find_port_facts(postgres::local_server& server,
                                                const config::postgres_section& config,
                                                std::string primary) {
    const auto own = postgres::conninfo::parse(config.conninfo);
    const auto local = postgres::conninfo::parse(config.local_conninfo);
    const auto found = co_await server.read_disk(
        async::job(read_port_facts, server.settings().data_directory), port_disk_limit);
    std::optional<port_facts> facts = found.value_or(std::nullopt);
    if (!own || !local || !facts || !(facts->line || facts->never_ran)) co_return std::nullopt;
    const auto source = co_await postgres::ask_clone_source(std::move(primary));
    if (!source) co_return std::nullopt;
    auto adapted =
        postgres::adapt_settings(source->settings, *own, *local, postgres::local_interfaces());
    facts->source = source->settings.port;
    facts->wanted = adapted.changes["port"].value_or(facts->source);
    co_return facts;
}

task<std::string> cloned_port_hint(postgres::local_server& server) {
    const auto found = co_await server.read_disk(
        async::job(read_port_facts, server.settings().data_directory), port_disk_limit);
    if (!found || !*found || !(*found)->line || (*found)->line == (*found)->configured)
        co_return std::string();
    co_return fmt::format(
        "postgresql.auto.conf sets port {}, which overrides postgresql.conf. To change it, put the "
        "new port into both repld.yaml and postgresql.conf, restart repld, and join again.",
        *(*found)->line);
}

}  // namespace repld
