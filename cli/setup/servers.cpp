#include "setup/servers.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <charconv>
#include <fstream>
#include <sstream>

#include "config/server_files.hpp"
#include "platform/files.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/conf_files.hpp"
#include "postgres/format/data_mode.hpp"
#include "postgres/format/debian_cluster.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/format/settings_file.hpp"
#include "postgres/format/tls_files.hpp"
#include "setup/system.hpp"

namespace repld::cli::setup {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t read_limit = std::size_t{4} << 20U;
constexpr int oldest_version = 13;

// A setting that merely waits for a restart has the error "setting could not be applied".
constexpr const char* live_query = R"(
SELECT current_setting('listen_addresses') AS listen_addresses,
       current_setting('wal_log_hints')::bool OR current_setting('data_checksums')::bool AS rewind,
       current_setting('max_replication_slots') AS max_slots,
       (SELECT count(*) + count(plugin) FROM pg_replication_slots) AS slots_to_hold,
       (SELECT string_agg(line, '; ') FROM (
            SELECT format('%s:%s: %s', sourcefile, sourceline, error) FROM pg_file_settings f
             WHERE error IS NOT NULL AND NOT EXISTS (
                   SELECT FROM pg_settings s WHERE s.name = lower(f.name) AND s.pending_restart)
            UNION ALL
            SELECT format('%s:%s: %s', current_setting('hba_file'), line_number, error)
              FROM pg_hba_file_rules WHERE type IS NULL) AS errors(line)) AS errors)";

bool is_present(const fs::path& path) {
    std::error_code ignored;
    return fs::exists(path, ignored);
}

std::vector<fs::path> sorted_entries(const fs::path& directory) {
    std::vector<fs::path> entries;
    std::error_code failed;
    for (fs::directory_iterator it(directory, failed), end; !failed && it != end;
         it.increment(failed))
        entries.push_back(it->path());
    std::ranges::sort(entries);
    return entries;
}

std::string content_of(const fs::path& file) {
    return platform::read_file(file, read_limit).value_or("");
}

int leading_number(std::string_view text) {
    int number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    return number;
}

std::vector<server> debian_servers() {
    const acting_as postgres_user("postgres");
    std::vector<server> existing;
    std::vector<server> creatable;
    for (const fs::path& programs : sorted_entries("/usr/lib/postgresql")) {
        const std::string version = programs.filename();
        if (!is_present(programs / "bin/postgres")) continue;
        const auto describe = [&](const std::string& cluster) {
            return server{.name = version + "-" + cluster,
                          .unit = fmt::format("postgresql@{}-{}", version, cluster),
                          .cluster = cluster,
                          .version = leading_number(version),
                          .data_directory = fs::path("/var/lib/postgresql") / version / cluster,
                          .config_directory = fs::path("/etc/postgresql") / version / cluster};
        };
        for (const fs::path& directory : sorted_entries("/etc/postgresql/" + version)) {
            if (!is_present(directory / "postgresql.conf")) continue;
            server found = describe(directory.filename());
            found.data_directory =
                postgres::debian_data_directory(found.name).value_or(found.data_directory);
            existing.push_back(std::move(found));
        }
        // pg_createcluster would adopt a data directory that is already there.
        server fresh = describe("main");
        fresh.must_create = true;
        if (sorted_entries(fresh.data_directory).empty()) creatable.push_back(std::move(fresh));
    }
    return existing.empty() && has_program("pg_createcluster") ? creatable : existing;
}

// PGDG's postgresql-15.service, Red Hat's postgresql.service, and copies of them: all set PGDATA.
std::vector<server> red_hat_servers() {
    std::vector<server> found;
    std::istringstream listing(
        run_program({"systemctl", "list-unit-files", "--no-legend", "postgresql*.service"})
            .value_or(""));
    for (std::string line; std::getline(listing, line);) {
        const std::string unit = line.substr(0, line.find(".service"));
        if (unit.ends_with('@')) continue;
        std::istringstream environment(
            run_program({"systemctl", "show", "--property=Environment", "--value", unit})
                .value_or(""));
        fs::path data;
        for (std::string word; environment >> word;)
            if (word.starts_with("PGDATA=/")) data = word.substr(word.find('/'));
        if (data.empty()) continue;
        if (!data.has_filename()) data = data.parent_path();
        const acting_as postgres_user("postgres");
        int version = leading_number(content_of(data / "PG_VERSION"));
        if (version == 0) version = leading_number(unit.substr(unit.find('-') + 1));
        found.push_back({unit, unit, "", version, data, data});
    }
    return found;
}

result<void> check_supported(const server& which) {
    const char* const by_hand = "Follow \"Other layouts\" in docs/install.md.";
    if (which.version != 0 && which.version < oldest_version)
        return error{errc::refused, fmt::format("PostgreSQL {} is not supported", which.version),
                     fmt::format("repld needs version {} or later.", oldest_version)};
    // The name goes into sudoers, and into a command line.
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '@' || c == '-' || c == '_' || c == '.';
    };
    if (!std::ranges::all_of(which.unit, is_plain))
        return error{errc::refused, fmt::format("unit name \"{}\" is not supported", which.unit),
                     "", by_hand};
    const auto postgres_user = find_account("postgres");
    struct stat status {};
    if (!postgres_user ||
        (::stat(which.data_directory.c_str(), &status) == 0 && status.st_uid != postgres_user->uid))
        return error{errc::refused,
                     fmt::format("{} is not owned by user postgres", which.data_directory.string()),
                     "repld's units run as that user.", by_hand};
    return {};
}

bool postmaster_runs(const fs::path& data_directory) {
    const int pid = leading_number(content_of(data_directory / "postmaster.pid"));
    std::string program;
    std::ifstream(fmt::format("/proc/{}/comm", pid)) >> program;
    return program == "postgres" || program == "postmaster";
}

tls_facts inspect_tls(const server_facts& pg) {
    const auto file = [&pg](const std::string& name, const char* usual) {
        const auto set = pg.settings.find(name);
        return pg.which.data_directory / (set != pg.settings.end() ? set->second : usual);
    };
    const fs::path certificate = file("ssl_cert_file", postgres::default_certificate);
    tls_facts found{
        postgres::is_usable_pair(certificate, file("ssl_key_file", postgres::default_key)),
        postgres::prevents_binding(certificate),
        (postgres::file_mode_in(pg.which.data_directory / "global") & S_IRGRP) != 0,
        {}};
    for (const char* name : {"ssl_ca_file", "ssl_crl_file", "ssl_dh_params_file"})
        if (pg.settings.contains(name) && !pg.settings.at(name).empty() &&
            !std::ifstream(file(name, "")).is_open())
            found.unreadable.push_back(fmt::format("{} = '{}'", name, pg.settings.at(name)));
    return found;
}

result<void> read_configuration(server_facts& pg) {
    const acting_as postgres_user("postgres");
    const fs::path& data = pg.which.data_directory;
    const fs::path main_file = pg.which.config_directory / "postgresql.conf";
    pg.member = is_present(data / postgres::mark_name);
    pg.running = postmaster_runs(data);
    const std::string programs = pg.which.is_debian()
                                     ? fmt::format("/usr/lib/postgresql/{}/bin", pg.which.version)
                                     : fmt::format("/usr/pgsql-{}/bin", pg.which.version);
    if (!pg.which.must_create && !is_present(data / "PG_VERSION") && is_present(programs))
        pg.bin_directory = programs;
    pg.hba_file = pg.which.config_directory / "pg_hba.conf";
    pg.configured = pg.has_conf_d = pg.which.must_create;
    pg.has_data = pg.which.must_create || is_present(data / "PG_VERSION");
    // pg_createcluster turns TLS on with this pair, if it can.
    if (pg.which.must_create && postgres::is_usable_pair("/etc/ssl/certs/ssl-cert-snakeoil.pem",
                                                         "/etc/ssl/private/ssl-cert-snakeoil.key"))
        pg.settings["ssl"] = "on";
    if (!is_present(main_file)) return {};
    auto contents = postgres::scan_conf(main_file);
    if (contents.failure) return *contents.failure;
    const fs::path conf_d = pg.which.config_directory / "conf.d";
    pg.configured = true;
    pg.has_conf_d = is_present(conf_d) && std::ranges::count(contents.paths, conf_d) > 0;
    pg.settings = postgres::scan_conf(data / "postgresql.auto.conf").values;
    pg.settings.merge(contents.values);
    if (const auto named = pg.settings.find("hba_file"); named != pg.settings.end())
        pg.hba_file = data / named->second;
    contents.paths.push_back(data / "postgresql.auto.conf");
    for (const fs::path& file : contents.paths)
        for (const auto& [name, value] : postgres::parse_settings(content_of(file)))
            if (std::ranges::count(pg.set_in[name], file) == 0) pg.set_in[name].push_back(file);
    pg.tls = inspect_tls(pg);
    auto rules = postgres::read_host_rules(pg.hba_file);
    if (!rules) return rules.error();
    pg.rules = std::move(*rules);
    return {};
}

void read_live_settings(server_facts& pg, const std::optional<config::host_config>& config) {
    const auto conninfo = superuser_conninfo(pg.which, config);
    const auto rows = conninfo ? query_as_postgres(*conninfo, live_query) : conninfo.error();
    if (!rows) {
        pg.login_error = rows.error().message + ": " + rows.error().detail;
        return;
    }
    pg.live = live_settings{rows->text(0, "listen_addresses"), rows->flag(0, "rewind"),
                            rows->text(0, "errors"), rows->number(0, "max_slots").value_or(0),
                            rows->number(0, "slots_to_hold").value_or(0)};
}

bool starts_at_boot(const server& which) {
    if (!which.is_debian()) return run_program({"systemctl", "is-enabled", which.unit}).has_value();
    const acting_as postgres_user("postgres");
    std::istringstream lines(content_of(which.config_directory / "start.conf"));
    for (std::string line; std::getline(lines, line);)
        if (line.starts_with("manual") || line.starts_with("disabled")) return false;
    return true;
}

// The drop-ins call /usr/bin/replctl, so only an installation below /usr can supply them.
result<void> find_missing_drop_ins(server_facts& pg) {
    const std::string& own = pg.which.unit;
    const fs::path shipped = fmt::format("/usr/share/doc/repld/systemd/{}.service.d",
                                         pg.which.is_debian() ? "postgresql@" : "postgresql-NN");
    for (const fs::path& file : sorted_entries(shipped))
        pg.missing_drop_ins[file.filename()] = content_of(file);
    bool has_start_check = !pg.missing_drop_ins.empty();
    for (const char* root : {"/etc", "/usr/lib", "/lib"}) {
        for (const std::string& unit : {own, own.substr(0, own.find('@') + 1)}) {
            for (const fs::path& file :
                 sorted_entries(fmt::format("{}/systemd/system/{}.service.d", root, unit))) {
                pg.missing_drop_ins.erase(file.filename());
                has_start_check = has_start_check || file.filename() == "repld.conf";
            }
        }
    }
    if (has_start_check) return {};
    return error{errc::refused, "could not find the drop-in for PostgreSQL's unit",
                 fmt::format("There is no file in {}.", shipped.string()),
                 "Install repld from its package, or with --prefix /usr."};
}

}  // namespace

std::vector<server> find_servers() {
    std::vector<server> all = red_hat_servers();
    const bool debian_only = all.empty();
    for (server& each : debian_servers())
        if (debian_only || !each.must_create) all.push_back(std::move(each));
    return all;
}

result<server_facts> inspect_server(const server& which, const options& given,
                                    const std::optional<config::host_config>& config) {
    if (auto supported = check_supported(which); !supported) return supported.error();
    server_facts pg;
    pg.which = which;
    if (auto read = read_configuration(pg); !read) return read.error();
    if (pg.running) read_live_settings(pg, config);
    if (config) {
        const auto conninfo = postgres::conninfo::parse(config->postgres->conninfo);
        if (!conninfo) return conninfo.error();
        pg.role = conninfo->get("user").value_or(pg.role);
        pg.database = conninfo->get("dbname").value_or(pg.database);
    }
    if (auto found = find_missing_drop_ins(pg); !found) return found.error();
    pg.unit_active = run_program({"systemctl", "is-active", which.unit}).has_value();
    pg.starts_at_boot = starts_at_boot(which);
    pg.has_sudo = has_program("sudo") && has_program("visudo") && is_present("/etc/sudoers.d");
    pg.sudoers = content_of("/etc/sudoers.d/" + given.stem());
    return pg;
}

result<std::string> superuser_conninfo(const server& which,
                                       const std::optional<config::host_config>& config) {
    if (config && !config->postgres->local_conninfo.empty()) {
        // User postgres can replace repld.yaml, and this process can regain root. With
        // sslkey=ENGINE:KEY, directly or in a service file, libpq would load that user's code.
        const auto parsed = postgres::conninfo::parse(config->postgres->local_conninfo);
        if (!parsed) return parsed.error();
        const bool names_engine = parsed->get("sslkey").value_or("").find(':') != std::string::npos;
        if (!names_engine && !parsed->get("service")) return config->postgres->local_conninfo;
    }
    const acting_as postgres_user("postgres");
    auto found = config::find_local_conninfo(which.data_directory);
    if (found) *found += " user=postgres";
    return found;
}

}  // namespace repld::cli::setup
