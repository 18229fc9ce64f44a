#include "proofs.hpp"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "certificates.hpp"
#include "platform/boottime.hpp"

namespace repld {

void host_proofs::use(const net::own_certificate& found, const cluster_state* known) {
    const auto next = std::make_shared<net::own_certificate>(found);
    if (certificate_) next->met = certificate_->met;  // newer than the file
    certificate_ = next;
    if (known != nullptr) forget_strangers(*known);
}

void host_proofs::meet(node_id other, net::met_certificate told) {
    certificate_ = with_met(certificate_, other, std::move(told));
}

void host_proofs::forget_strangers(const cluster_state& known) {
    certificate_ = repld::forget_strangers(certificate_, known);
}

net::credentials host_proofs::own() const {
    std::optional<net::psk> key;
    if (secrets_.key()) key = net::make_psk(*secrets_.key());
    return {std::move(key), certificate_};
}

net::credentials host_proofs::own_for(node_id other) const {
    net::credentials all = own();
    all.certificate = knowing_only(all.certificate, other);
    return all;
}

std::optional<net::secret_bytes> host_proofs::secret_called(std::string_view identity) {
    if (auto secret = tokens_.find(identity, platform::boot_now())) return secret;
    return secrets_.key_called(identity);
}

// An authority signs for many hosts. The certificate says which host speaks; the register says
// whether that host is a member.
result<void> host_proofs::judge(const net::certificate& shown, node_id of,
                                const std::vector<member>& members) const {
    const auto is_of = [&](const member& m) {
        return (of == 0 || m.id == of) && is_certificate_of(m, shown, certificate_);
    };
    if (std::any_of(members.begin(), members.end(), is_of)) return {};
    return error{
        errc::refused,
        of == 0 ? "its certificate does not match any member of this cluster"
                : fmt::format("the certificate does not belong to node {}", of),
        fmt::format("It was issued for {}{}.", shown.listed_names(),
                    shown.out_of_time() ? " and is expired or not yet valid" : ""),
        "A member's certificate must contain its node name or the host of its peer address."};
}

}  // namespace repld
