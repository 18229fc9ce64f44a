// How this host proves itself to others, and how they prove themselves to it: the secrets of the
// cluster, this host's certificate, and the join tokens that it has given out. Event loop only.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "core/cluster_state.hpp"
#include "core/result.hpp"
#include "join_tokens.hpp"
#include "net/certificate.hpp"
#include "net/tls.hpp"
#include "secrets.hpp"

namespace repld {

class host_proofs {
public:
    host_proofs(host_secrets secrets, net::own_certificate_ptr certificate)
        : secrets_(std::move(secrets)), certificate_(std::move(certificate)) {}

    [[nodiscard]] const host_secrets& secrets() const { return secrets_; }
    // Precondition: the files have them already.
    void use(host_secrets written) { secrets_ = std::move(written); }
    [[nodiscard]] join_tokens& tokens() { return tokens_; }

    // The present one; null: none.
    [[nodiscard]] const net::own_certificate_ptr& certificate() const { return certificate_; }
    // As its files have it. Certificates that other members have shown stay known.
    void use(const net::own_certificate& found, const cluster_state* known);
    // Another member has told which certificate it shows.
    void meet(node_id other, net::met_certificate told);
    void forget_strangers(const cluster_state& known);

    // The certificate and the cluster key, as far as this host has them.
    [[nodiscard]] net::credentials own() const;
    // For a call to this member: the other end must not prove itself as another one.
    [[nodiscard]] net::credentials own_for(node_id other) const;
    [[nodiscard]] bool has_own() const { return certificate_ || secrets_.key(); }

    // The secret behind a name on the wire: of a join token, or of a cluster key.
    [[nodiscard]] std::optional<net::secret_bytes> secret_called(std::string_view identity);
    // Refuses a certificate that is not that of node `of`; 0: of any member.
    [[nodiscard]] result<void> judge(const net::certificate& shown, node_id of,
                                     const std::vector<member>& members) const;

private:
    host_secrets secrets_;
    net::own_certificate_ptr certificate_;
    join_tokens tokens_;
};

}  // namespace repld
