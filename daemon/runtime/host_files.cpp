#include "host_files.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <string>

#include "checks/server_facts.hpp"
#include "config/kept_config.hpp"
#include "config/loader.hpp"
#include "config/server_files.hpp"
#include "net/key_file.hpp"
#include "platform/host.hpp"
#include "postgres/client/conninfo_check.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/server/postmaster.hpp"
#include "protocol/state_codec.hpp"
#include "security/certificates.hpp"
#include "storage/register_store.hpp"

namespace repld {

namespace {

result<config::host_config> load_checked(const std::filesystem::path& file,
                                         const config::conninfo_check& check) {
    auto loaded = config::load(file, check);
    if (!loaded || !loaded->postgres || !loaded->postgres->bin_directory.empty()) return loaded;
    const char* path = std::getenv("PATH");
    auto found =
        config::find_bin_directory(loaded->postgres->data_directory, path == nullptr ? "" : path);
    if (!found) return found.error();
    loaded->postgres->bin_directory = *found;
    return loaded;
}

bool holds_state(const std::filesystem::path& directory) {
    std::error_code ignored;
    return std::filesystem::exists(directory / "register.json", ignored);
}

error elsewhere(const config::host_config& now, const config::host_config& kept) {
    return {errc::configuration,
            "paths.state of \"" + now.file.string() + "\" leads to a directory without state",
            "It is \"" + now.paths.state.string() + "\"; the state of this node is in \"" +
                kept.paths.state.string() + "\".",
            "Write that one into the file, or move the state directory while repld is stopped."};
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
    return error{errc::configuration,
                 "postgres.data_directory of \"" + now.file.string() + "\" is " +
                     (now.postgres ? "\"" + after.string() + "\"" : "missing"),
                 "The PostgreSQL of this node " + std::string(runs ? "runs" : "is") + " in \"" +
                     before.string() + "\".",
                 "Write that one into the file, or move the data while PostgreSQL is stopped."};
}

std::optional<error> why_not_meant(const config::host_config& now, const config::host_config& kept,
                                   const durable_state& own) {
    if (!holds_state(now.paths.state)) return elsewhere(now, kept);
    if (now.node.id != own.id)
        return error{errc::configuration,
                     "node.id of \"" + now.file.string() + "\" is " + std::to_string(now.node.id),
                     "This host is node " + std::to_string(own.id) + " of cluster \"" +
                         own.cluster + "\"; a member keeps its id.",
                     "Set node.id to " + std::to_string(own.id) + "."};
    return without_the_server(now, kept, own.data_identifier());
}

}  // namespace

result<config::host_config> load_config(const std::filesystem::path& file) {
    return load_checked(file, postgres::check_conninfo);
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
    // The first release kept no copy, and checked only the syntax. Its members must still start.
    if (!loaded && !kept)
        if (auto tolerated = load_checked(file, postgres::check_conninfo_syntax))
            kept = std::move(*tolerated);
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

host_trouble of_another_node(const config::host_config& now, const config::host_config& accepted) {
    return {"\"" + now.file.string() + "\" is the configuration of node " +
                std::to_string(now.node.id) + " \"" + now.node.name + "\", not of node " +
                std::to_string(accepted.node.id) + " \"" + accepted.node.name + "\"",
            "Put the right one there before repld is restarted: it would refuse to start, and a "
            "primary here would be stopped at the end of its lease."};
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
                "Put it back before repld is restarted: this node may not start without it, and a "
                "primary would be stopped at the end of its lease.";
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
            found.troubles.back().check = "certificate";
            found.troubles.back().hint =
                "Renew it, or the authority's. Until then only members that know this one accept "
                "it.";
        }
    }
    struct stat run {};
    const bool open_to_all = ::stat(accepted.paths.run.c_str(), &run) == 0 &&
                             (run.st_mode & S_IWOTH) != 0 && (run.st_mode & S_ISVTX) == 0;
    if (open_to_all)
        found.troubles.push_back(
            {"everybody may remove the sockets in \"" + accepted.paths.run.string() + "\"",
             "chmod o-w, or a paths.run of repld's own with mode 0700."});
    return found;
}

result<void> make_run_directory(const std::filesystem::path& path) {
    std::error_code failed;
    std::filesystem::create_directories(path, failed);
    if (failed)
        return error{errc::io,
                     "could not create directory \"" + path.string() + "\": " + failed.message(),
                     "", "Make it for the user that runs repld, with mode 0700."};
    struct stat status {};
    if (::access(path.c_str(), W_OK | X_OK) == 0 || ::stat(path.c_str(), &status) != 0) return {};
    return error{errc::refused, "could not write to the run directory \"" + path.string() + "\"",
                 "It belongs to user id " + std::to_string(status.st_uid) + "; repld runs as " +
                     std::to_string(::geteuid()) + ". Was it started as another user once?",
                 "Give it to the user that runs repld: chown -R."};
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
        return error{
            errc::configuration, "node.id does not fit the state directory",
            "\"" + config.paths.state.string() + "\" belongs to node id " +
                std::to_string(durable->id) + ", the configuration says " +
                std::to_string(config.node.id) + ".",
            "Set node.id to " + std::to_string(durable->id) +
                "; or, for a new node, give it a paths.state of its own. A primary here is "
                "stopped when its lease ends."};
    return durable;
}

bool is_member(const config::host_config& c) {
    return member_state(c).has_value();
}

result<void> load_secrets(host_secrets& secrets, const config::host_config& c,
                          logging::logger& log) {
    // Earlier releases gave a witness the replication password, which it never uses.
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
    const std::string why = loaded
                                ? "there is no cluster key in \"" + c.peer.key_file.string() + "\""
                                : trouble_of(loaded.error()).text;
    if (secrets.key()) {
        log.error(why);
    } else if (const auto kept = secrets.load_kept(); kept) {
        log.error(why + "; goes on with the key that it accepted before");
    } else {
        log.error(why + "; cannot talk to other nodes until this is mended and repld restarted");
    }
    return {};
}

result<net::own_certificate_ptr> load_shown_certificate(const config::host_config& c,
                                                        logging::logger& log) {
    auto own = load_own_certificate(c);
    if (own || !is_member(c)) return own;
    const std::string why = trouble_of(own.error()).text;
    if (const auto kept = load_kept_certificate(c); kept) {
        log.error(why + "; goes on with the certificate that it accepted before");
        return *kept;
    }
    log.error(why + "; has no certificate to show until this is mended");
    return net::own_certificate_ptr();
}

}  // namespace repld
