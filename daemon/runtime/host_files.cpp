#include "host_files.hpp"

#include <spdlog/fmt/fmt.h>

#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <string>

#include "config/kept_config.hpp"
#include "config/loader.hpp"
#include "config/server_files.hpp"
#include "features/security/certificates.hpp"
#include "net/key_file.hpp"
#include "platform/host.hpp"
#include "postgres/client/conninfo_check.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/postmaster.hpp"
#include "protocol/state_codec.hpp"
#include "server/inspect/server_facts.hpp"
#include "storage/register_store.hpp"

namespace repld {

namespace {

bool holds_state(const std::filesystem::path& directory) {
    std::error_code ignored;
    return std::filesystem::exists(directory / "register.json", ignored);
}

error elsewhere(const config::host_config& now, const config::host_config& kept) {
    return {errc::configuration,
            fmt::format("paths.state in \"{}\" names a directory without node state",
                        now.file.string()),
            fmt::format("It is set to \"{}\", but the state of this node is in \"{}\".",
                        now.paths.state.string(), kept.paths.state.string()),
            "Correct paths.state, or move the state directory while repld is stopped."};
}

// A data directory may move, with the server stopped and everything in it.
std::optional<error> without_the_server(const config::host_config& now,
                                        const config::host_config& kept,
                                        std::uint64_t system_identifier) {
    if (!kept.postgres) return std::nullopt;
    const auto& before = kept.postgres->data_directory;
    const auto after = now.postgres ? now.postgres->data_directory : std::filesystem::path();
    std::error_code ignored;
    if (after == before || std::filesystem::equivalent(after, before, ignored)) return std::nullopt;
    const auto holds = [&](const std::filesystem::path& directory) {
        const auto stored = postgres::stored_system_identifier(directory);
        return stored && *stored == system_identifier;
    };
    const auto running = postgres::find_postmaster(before);
    const bool runs = running && *running;
    if (!runs && (holds(after) || !holds(before))) return std::nullopt;
    return error{
        errc::configuration,
        now.postgres
            ? fmt::format("postgres.data_directory in \"{}\" has changed to \"{}\"",
                          now.file.string(), after.string())
            : fmt::format("postgres.data_directory is missing from \"{}\"", now.file.string()),
        fmt::format("The PostgreSQL server of this node is {} in \"{}\".",
                    runs ? "running" : "stored", before.string()),
        "Correct postgres.data_directory, or move the data while PostgreSQL is stopped."};
}

std::optional<error> why_not_meant(const config::host_config& now, const config::host_config& kept,
                                   const durable_state& own) {
    if (!holds_state(now.paths.state)) return elsewhere(now, kept);
    if (now.node.id != own.id)
        return error{
            errc::configuration,
            fmt::format("node.id in \"{}\" is {}", now.file.string(), now.node.id),
            fmt::format("This host is node {} of cluster \"{}\", and a member's id cannot change.",
                        own.id, own.cluster),
            fmt::format("Set node.id to {}.", own.id)};
    return without_the_server(now, kept, own.data_identifier());
}

}  // namespace

result<config::host_config> load_config(const std::filesystem::path& file) {
    auto loaded = config::load(file, postgres::check_conninfo);
    if (!loaded || !loaded->postgres || !loaded->postgres->bin_directory.empty()) return loaded;
    const char* path = std::getenv("PATH");
    auto found =
        config::find_bin_directory(loaded->postgres->data_directory, path == nullptr ? "" : path);
    if (!found) return found.error();
    loaded->postgres->bin_directory = *found;
    return loaded;
}

std::optional<durable_state> member_state(const config::host_config& c) {
    const auto stored = storage::peek_register(c.paths.state);
    if (!stored || !*stored) return std::nullopt;
    auto durable = protocol::decode_durable(**stored);
    if (!durable || !durable->in_cluster() || durable->has_left()) return std::nullopt;
    return std::move(*durable);
}

result<start_config> load_start_config(const std::filesystem::path& file) {
    auto loaded = load_config(file);
    auto kept = config::find_kept(file, postgres::check_conninfo);
    const auto own = kept ? member_state(*kept) : std::nullopt;
    std::optional<error> wrong;
    if (!loaded)
        wrong = loaded.error();
    else if (own)
        wrong = why_not_meant(*loaded, *kept, *own);
    if (!wrong) return start_config{std::move(*loaded), {}};
    if (!own) return std::move(*wrong);
    return start_config{std::move(*kept), std::move(wrong)};
}

diagnostic of_another_node(const config::host_config& now, const config::host_config& accepted) {
    return {fmt::format("\"{}\" is the configuration of node {} \"{}\", not of node {} \"{}\"",
                        now.file.string(), now.node.id, now.node.name, accepted.node.id,
                        accepted.node.name),
            "Restore the correct file before restarting repld. Otherwise it will refuse to start, "
            "and a primary on this host will be fenced when its lease expires."};
}

result<config::host_config> load_meant_config(const std::filesystem::path& file) {
    auto start = load_start_config(file);
    if (!start) return std::move(start).error();
    if (start->instead_of) return std::move(*start->instead_of);
    return std::move(start->config);
}

files_found look_at_files(const config::host_config& accepted,
                          const net::own_certificate_ptr& shown) {
    files_found found;
    auto start = load_start_config(accepted.file);
    if (!start || start->instead_of) {
        found.troubles.push_back(trouble_of(start ? *start->instead_of : start.error()));
        if (std::error_code unknown; !std::filesystem::exists(accepted.file, unknown) && !unknown)
            found.troubles.back().hint =
                "Restore the file before restarting repld. Otherwise it may not start, and a "
                "primary on this host will be fenced when its lease expires.";
    } else if (start->config.node.id != accepted.node.id) {
        found.troubles.push_back(of_another_node(start->config, accepted));
    } else {
        found.config = std::move(start->config);
    }
    std::error_code unknown;
    found.has_key = std::filesystem::exists(accepted.peer.key_file, unknown) || unknown;
    if (found.has_key || accepted.peer.cert_file.empty())
        if (const auto key = net::load_cluster_key(accepted.peer.key_file.string()); !key)
            found.troubles.push_back(trouble_of(key.error()));
    if (auto own = load_own_certificate(accepted)) {
        found.certificate = std::move(*own);
    } else {
        found.troubles.push_back(trouble_of(own.error()));
        found.ended = load_ended_certificate(accepted, shown);
        if (found.ended) {
            found.troubles.back().check = cause_id::certificate;
            found.troubles.back().hint =
                "Renew the certificate or the CA certificate. Until then, only members that "
                "already know it will accept it.";
        }
    }
    struct stat run {};
    const bool open_to_all = ::stat(accepted.paths.run.c_str(), &run) == 0 &&
                             (run.st_mode & S_IWOTH) != 0 && (run.st_mode & S_ISVTX) == 0;
    if (open_to_all)
        found.troubles.push_back(
            {fmt::format("any user can remove the sockets in \"{}\"", accepted.paths.run.string()),
             "Run chmod o-w on it, or set paths.run to a private directory with mode 0700."});
    return found;
}

result<void> make_run_directory(const std::filesystem::path& path) {
    std::error_code failed;
    std::filesystem::create_directories(path, failed);
    if (failed)
        return error{
            errc::io,
            fmt::format("could not create directory \"{}\": {}", path.string(), failed.message()),
            "", "Create it with mode 0700, owned by the user that runs repld."};
    struct stat status {};
    if (::access(path.c_str(), W_OK | X_OK) == 0 || ::stat(path.c_str(), &status) != 0) return {};
    return error{errc::refused,
                 fmt::format("could not write to the run directory \"{}\"", path.string()),
                 fmt::format("It is owned by user id {}, but repld runs as user id {}.",
                             status.st_uid, ::geteuid()),
                 fmt::format("Run \"chown -R {} {}\" as root.", ::geteuid(), path.string())};
}

result<durable_state> load_durable(storage::register_store& store,
                                   const config::host_config& config) {
    auto payload = store.load();
    if (!payload) return payload.error();
    if (!*payload) {
        durable_state fresh;
        fresh.identity = platform::random_nonce();
        return fresh;
    }
    auto durable = protocol::decode_durable(**payload);
    if (durable && durable->in_cluster() && durable->id != config.node.id)
        return error{errc::configuration, "node.id does not match the state directory",
                     fmt::format("\"{}\" belongs to node id {}, but the configuration has {}.",
                                 config.paths.state.string(), durable->id, config.node.id),
                     fmt::format("Set node.id to {}, or give a new node its own paths.state. A "
                                 "primary on this host will be fenced when its lease expires.",
                                 durable->id)};
    return durable;
}

bool is_member(const config::host_config& c) {
    return member_state(c).has_value();
}

result<void> load_secrets(host_secrets& secrets, const config::host_config& c,
                          logging::logger& log) {
    // A witness never uses the replication password, but may have stored it under an earlier
    // release.
    std::error_code ignored;
    if (c.node.role == config::node_role::witness)
        std::filesystem::remove(c.paths.state / "pgpass", ignored);
    auto loaded = secrets.load();
    if (loaded && secrets.key()) return {};
    if (!is_member(c)) return loaded;
    if (loaded && !c.peer.cert_file.empty()) {
        // The key file was taken away: the key that was kept serves until all have certificates.
        static_cast<void>(secrets.load_kept());
        return {};
    }
    const std::string why =
        loaded ? fmt::format("there is no cluster key in \"{}\"", c.peer.key_file.string())
               : trouble_of(loaded.error()).text;
    if (secrets.key()) {
        log.error(why);
    } else if (const auto kept = secrets.load_kept(); kept) {
        log.error(fmt::format("{}; continuing with the last valid key", why));
    } else {
        log.error(fmt::format(
            "{}; cannot connect to other nodes until this is fixed and repld is restarted", why));
    }
    return {};
}

result<net::own_certificate_ptr> load_shown_certificate(const config::host_config& c,
                                                        logging::logger& log) {
    auto own = load_own_certificate(c);
    if (own || !is_member(c)) return own;
    const std::string why = trouble_of(own.error()).text;
    if (const auto kept = load_kept_certificate(c); kept) {
        log.error(fmt::format("{}; continuing with the last valid certificate", why));
        return *kept;
    }
    log.error(fmt::format("{}; continuing without a certificate", why));
    return net::own_certificate_ptr();
}

}  // namespace repld
