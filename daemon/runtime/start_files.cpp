#include "start_files.hpp"

#include <string>

#include "host_files.hpp"
#include "platform/host.hpp"
#include "protocol/state_codec.hpp"
#include "security/certificates.hpp"

namespace repld {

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
