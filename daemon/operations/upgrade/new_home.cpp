#include "operations/upgrade/new_home.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <utility>

#include "config/loader.hpp"
#include "config/version_forms.hpp"
#include "node/services.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/programs.hpp"
#include "postgres/upgrade/upgrade_conf.hpp"
#include "server/inspect/host_facts.hpp"

namespace repld {

namespace {

namespace fs = std::filesystem;
using config::version_form;

constexpr duration home_limit = std::chrono::seconds(10);
constexpr duration move_limit = std::chrono::minutes(5);
constexpr duration sudo_limit = std::chrono::seconds(5);
constexpr const char* data_key = "data_directory";

struct service_key {
    const char* name;
    std::string config::service_commands::*value;
};
constexpr std::array service_keys{service_key{"start", &config::service_commands::start},
                                  service_key{"stop", &config::service_commands::stop},
                                  service_key{"restart", &config::service_commands::restart},
                                  service_key{"reload", &config::service_commands::reload},
                                  service_key{"promote", &config::service_commands::promote}};

bool names_version(const std::string& value, int version) {
    return config::for_version(value, version, version).is == version_form::meaning::known;
}

error not_derived(const std::string& key, const std::string& value, int to) {
    return {errc::configuration,
            fmt::format("cannot derive the value for PostgreSQL {} from \"{}\"", to, value),
            "It does not contain the version number in a form that packages use.",
            fmt::format("Set postgres.upgrade.to: {} and postgres.upgrade.{} in this host's "
                        "repld.yaml, and restart repld.",
                        to, key)};
}

// The value that the owner gave, else the present value with the other version's number.
result<std::string> value_for(const std::string& key, const std::string& present,
                              const std::string& given, bool may_stay, int from, int to) {
    if (!given.empty()) return given;
    // An earlier attempt has changed this value already.
    if (names_version(present, to)) return present;
    version_form form = config::for_version(present, from, to);
    if (form.is == version_form::meaning::known) return std::move(form.text);
    if (form.is == version_form::meaning::none && may_stay) return present;
    return not_derived(key, present, to);
}

// The values of this host in the form of an upgrade's records.
std::vector<std::pair<std::string, std::string>> recorded_values(
    const config::postgres_section& p) {
    auto list = configured_commands(p.service);
    list.emplace_back(data_key, p.data_directory.string());
    return list;
}

config::upgraded_values reversed(config::upgraded_values values) {
    for (config::upgraded_value& each : values.list) std::swap(each.before, each.now);
    return values;
}

config::postgres_section before_upgrade(config::postgres_section present, const new_home& home) {
    config::put_upgraded(present, reversed(home.values));
    return present;
}

// The host as it is with the unit and the commands of the other version.
host_question question_for(const config::host_config& c, const fs::path& data,
                           const config::service_commands& service, const std::string& unit) {
    host_question q;
    q.data_directory = data;
    q.state_directory = c.paths.state;
    q.service = configured_commands(service);
    if (!unit.empty()) q.service = {{"start", "systemctl start " + unit}};
    return q;
}

// A unit that does not ask repld would start a primary after a power cut. A unit that names another
// folder would start nothing.
result<void> check_unit(const config::host_config& c, const new_home& home) {
    const int to = home.values.version;
    const config::postgres_section& p = *c.postgres;
    const auto units_of = [&](const fs::path& data, const std::string& unit) {
        return inspect_units(question_for(c, data, p.service, unit));
    };
    const api::unit_facts old = units_of(home.before.data, "");
    const std::string unit = old.server;
    if (unit.empty() || !old.systemd) return {};
    const version_form next = config::for_version(unit, home.from, to);
    if (next.is != version_form::meaning::known) return {};
    const api::unit_facts fresh = units_of(home.now.data, next.text);
    if (fresh.server.empty())
        return error{errc::refused, fmt::format("unit {} does not exist", next.text), "",
                     fmt::format("Install the server package of PostgreSQL {}.", to)};
    if (old.start_check && !fresh.start_check)
        return error{errc::refused, fmt::format("{} does not run repld's start check", next.text),
                     fmt::format("{} does.", unit),
                     "Install the drop-in for that unit too; see systemd/README.md."};
    if (old.names_data && !fresh.names_data)
        return error{errc::refused,
                     fmt::format("{} does not start \"{}\"", next.text, home.now.data.string()),
                     "The unit uses another data directory.",
                     "Set PGDATA in a drop-in, or postgres.upgrade.data_directory in repld.yaml."};
    return {};
}

// The version of the data. On a new disk there are none: that of repld.yaml. 0: none is known.
int present_version(const config::postgres_section& p, int to) {
    if (const auto stored = postgres::data_directory_version(p.data_directory)) return *stored;
    for (int version = to - 1; version > 0; --version)
        if (names_version(p.data_directory.string(), version) ||
            names_version(p.service.start, version))
            return version;
    return 0;
}

result<new_home> look_for_home(const config::host_config& c, int to) {
    const config::postgres_section& p = *c.postgres;
    const int from = present_version(p, to);
    const auto file = postgres::conf_outside(p.data_directory);
    const fs::path folder = file ? file->parent_path() : fs::path();
    auto home = derive_home(p, folder, from, to);
    if (!home || !home->is_another()) return home;
    if (auto fits = postgres::check_home(home->before, home->now); !fits)
        return std::move(fits).error();
    if (auto fits = check_unit(c, *home); !fits) return std::move(fits).error();
    return home;
}

// Empty if no copy is made: a configuration that is there already is used as it is.
task<result<std::vector<postgres::unknown_setting>>> left_out_of_copy(const node_services& node,
                                                                      new_home home) {
    std::function<result<bool>()> look = [home] {
        std::error_code failed;
        return result<bool>(home.now.configuration != home.before.configuration &&
                            !fs::exists(home.now.configuration, failed));
    };
    const auto copied = co_await node.host.disk.run(std::move(look), move_limit);
    if (!copied) co_return copied.error();
    if (!*copied) co_return std::vector<postgres::unknown_setting>();
    auto places = node.server->program_places(home.values.version);
    co_return co_await unknown_in_old(std::move(places), std::move(home), move_limit);
}

}  // namespace

bool new_home::is_another() const {
    const auto changes = [](const config::upgraded_value& each) { return each.before != each.now; };
    return !(before == now) || std::any_of(values.list.begin(), values.list.end(), changes);
}

result<new_home> derive_home(const config::postgres_section& p, const fs::path& configuration,
                             int from, int to) {
    new_home home;
    home.from = from;
    home.before = home.now = {p.data_directory, configuration};
    home.values.version = to;
    const auto commands = configured_commands(p.service);
    if (from == to || (commands.empty() && configuration.empty())) return home;
    const bool given = p.upgrade.to == to;
    const std::string place = given ? p.upgrade.data_directory.string() : std::string();
    auto data = value_for("data_directory", p.data_directory.string(), place, true, from, to);
    if (!data) return std::move(data).error();
    home.now.data = *data;
    home.values.list.push_back({"data_directory", p.data_directory.string(), *data});
    for (const service_key& key : service_keys) {
        const std::string& present = p.service.*key.value;
        if (present.empty()) continue;
        const std::string own = given ? p.upgrade.service.*key.value : std::string();
        auto value = value_for(key.name, present, own, false, from, to);
        if (!value) return std::move(value).error();
        home.values.list.push_back({key.name, present, std::move(*value)});
    }
    if (configuration.empty() || names_version(configuration.string(), to)) return home;
    version_form folder = config::for_version(configuration.string(), from, to);
    if (folder.is != version_form::meaning::known)
        return error{errc::refused,
                     fmt::format("configuration directory \"{}\" would be shared by both versions",
                                 configuration.string())};
    // Debian's tools delete the data that a configuration names, also when they remove the package
    // of its version. An interrupted attempt may have reached the new place.
    const bool stays = place.empty() && home.now.data == p.data_directory &&
                       !names_version(p.data_directory.string(), to);
    if (stays)
        return error{
            errc::refused,
            fmt::format("the configurations of both versions would use data directory \"{}\"",
                        p.data_directory.string()),
            "Running pg_dropcluster on the old version would then delete the new data.",
            fmt::format(
                "Set postgres.upgrade.to: {} and a different postgres.upgrade.data_directory in "
                "this host's repld.yaml, and restart repld.",
                to)};
    home.now.configuration = std::move(folder.text);
    return home;
}

task<result<new_home>> find_home(host_service& host, int to) {
    auto home = co_await host.disk.run(async::job(look_for_home, host.config, to), home_limit);
    if (!home || !home->is_another()) co_return home;
    config::postgres_section later = *host.config.postgres;
    config::put_upgraded(later, home->values);
    host_question q = question_for(host.config, later.data_directory, later.service, "");
    const auto tested = co_await test_service_commands(std::move(q), sudo_limit);
    for (const api::service_command_facts& one : tested)
        if (!one.ok)
            co_return error{
                errc::refused,
                // The HTTP port hides what follows these words.
                fmt::format("unusable service command \"{}\": {}", one.command, one.finding),
                fmt::format("This command would replace the current postgres.service.{}.",
                            one.action),
                fmt::format("Add a rule for it to /etc/sudoers.d/repld, or set another command in "
                            "postgres.upgrade.{}.",
                            one.action)};
    co_return home;
}

task<result<void>> enter_home(const node_services& node, new_home home,
                              std::function<result<void>()> move) {
    auto& server = node.server->instance();
    if (!home.is_another()) co_return co_await server.on_disk(std::move(move), move_limit);
    // While the data are in their old place, the note has no effect (upgraded_values.hpp).
    auto done = co_await server.on_disk(
        async::job(config::note_upgraded, node.host.config.paths.state, home.values), move_limit);
    if (done) done = co_await server.on_disk(std::move(move), move_limit);
    if (!done) co_return done;
    node.server->use_upgraded(home.values);
    // Its unit would fail at every boot, since its data directory is gone.
    std::function<result<void>()> retire = [home] {
        if (home.before.configuration == home.now.configuration) return result<void>();
        return postgres::disable_debian_autostart(home.before.configuration);
    };
    const auto retired = co_await server.on_disk(std::move(retire), move_limit);
    if (!retired) node.events.log.warning(to_string(retired.error()));
    for (const config::upgraded_value& each : home.values.list)
        if (each.before != each.now)
            node.events.log.info(
                fmt::format("using \"{}\" from now on; replace \"{}\" with it in repld.yaml",
                            each.now, each.before));
    co_return done;
}

result<void> keep_home(const config::host_config& c, const new_home& home) {
    if (home.from <= 0) return {};  // the journal of an earlier version
    // Reads the file as the next daemon will: the owner may have changed it since this one started.
    config::host_config file = c;
    if (auto read = config::parse(c.text).value.postgres) file.postgres = std::move(read);
    const auto written = recorded_values(*file.postgres);
    // Records that cannot be read are replaced.
    static_cast<void>(config::use_upgraded(file));
    config::upgraded_values values;
    values.version = home.from;
    const auto serving = recorded_values(before_upgrade(*file.postgres, home));
    values.list.reserve(serving.size());
    for (const auto& [key, now] : serving) {
        const std::string* before = &now;
        for (const auto& each : written)
            if (each.first == key) before = &each.second;
        // The record has a line for each value.
        if ((*before + now).find('\n') == std::string::npos)
            values.list.push_back({key, *before, now});
    }
    return config::note_upgraded(c.paths.state, values);
}

result<void> bring_home(const config::host_config& c, const new_home& home,
                        const std::function<result<void>()>& move) {
    static_cast<void>(keep_home(c, home));
    // repld starts the server either way.
    static_cast<void>(postgres::restore_debian_autostart(home.before.configuration));
    return move();
}

task<result<void>> return_home(const node_services& node, new_home home,
                               std::function<result<void>()> move) {
    const auto done = co_await node.server->instance().on_disk(
        async::job(bring_home, node.host.config, home, std::move(move)), move_limit);
    if (!done) co_return done;
    // A server may run where nothing has changed.
    const config::postgres_section before = before_upgrade(*node.host.config.postgres, home);
    if (recorded_values(before) != recorded_values(*node.host.config.postgres))
        node.server->use_upgraded(reversed(home.values));
    co_return done;
}

task<result<std::vector<postgres::unknown_setting>>> unknown_in_old(std::vector<fs::path> places,
                                                                    new_home home, duration limit) {
    const auto programs =
        co_await postgres::find_programs(std::move(places), home.values.version, limit);
    if (!programs) co_return programs.error();
    co_return co_await postgres::find_unknown_settings(*programs, home.before, limit);
}

task<result<void>> move_standby(const node_services& node, int to) {
    const auto found = co_await find_home(node.host, to);
    if (!found) co_return found.error();
    const new_home& home = *found;
    if (!home.is_another()) co_return result<void>();
    const auto unknown = co_await left_out_of_copy(node, home);
    if (!unknown) co_return unknown.error();
    std::function<result<void>()> move = [home, unknown = *unknown]() -> result<void> {
        const auto names =
            postgres::texts_of_move(home.before, home.now, home.from, home.values.version);
        auto done = postgres::copy_configuration(home.before, home.now, names, unknown);
        std::error_code failed;
        if (!done || !fs::exists(home.before.data, failed)) return done;
        done = postgres::rename_in_data(home.before.data, names);
        return done ? postgres::move_home(home.before, home.now) : done;
    };
    co_return co_await enter_home(node, home, std::move(move));
}

}  // namespace repld
