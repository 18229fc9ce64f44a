#include "node/commands/request_rights.hpp"

namespace repld {

bool has_token_only(const net::request_origin& origin) {
    return origin.psk_identity.starts_with("join:");
}

bool takes_token(const api::command_spec& what, const json& args) {
    return !what.allows(api::caller::dry_run) || !args.value("dry_run", false);
}

bool may_ask(const net::request_origin& origin, const api::command_spec& what,
             const cluster_state* known) {
    using channel = net::request_origin::channel;
    switch (origin.from) {
        case channel::local: return what.allows(api::caller::local);
        case channel::peer: {
            const member* m = known != nullptr ? known->find(origin.node) : nullptr;
            const bool strange =
                known != nullptr && (m == nullptr || m->identity != origin.identity);
            return what.allows(strange ? api::caller::reader : api::caller::member);
        }
        case channel::client:
            // The bearer of a join token may join and do nothing else.
            return what.allows(has_token_only(origin) ? api::caller::joining : api::caller::reader);
    }
    return false;
}

}  // namespace repld
