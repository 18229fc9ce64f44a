// The certificate of this host (peer.cert_file), the copy of the last one that was accepted, and
// the certificates that the other members show. Loading and keeping block on the disk.
#pragma once

#include <filesystem>
#include <map>
#include <string>

#include "config/host_config.hpp"
#include "core/cluster_state.hpp"
#include "core/result.hpp"
#include "core/types.hpp"
#include "net/certificate.hpp"

namespace repld {

// Null: none is configured. Errors: configuration. Both loads also bring the certificates of other
// members that were kept (own_certificate::met).
[[nodiscard]] result<net::own_certificate_ptr> load_own_certificate(const config::host_config& c);

// The same after the end of a certificate, as long as the file still holds the one that this host
// shows. So a new authority in peer.ca_file counts before the certificate is renewed. Null: the
// file holds another one, or has another fault.
[[nodiscard]] net::own_certificate_ptr load_ended_certificate(
    const config::host_config& c, const net::own_certificate_ptr& shown);

// A file that is renewed at a bad moment, or that others may read, must not keep a member from its
// cluster when it starts. Neither must the end of a certificate: the copy is used after it, too.
// Mode 0600; null: there is to be none.
[[nodiscard]] result<void> keep_certificate(const std::filesystem::path& state_directory,
                                            const net::own_certificate_ptr& accepted);
[[nodiscard]] result<net::own_certificate_ptr> load_kept_certificate(const config::host_config& c);

// As the file has them.
[[nodiscard]] std::string encode_met(const std::map<node_id, net::met_certificate>& met);

// `own`, with the certificate that another member shows now. The same pointer if that one is known
// already, or began before the known one: a stolen certificate of earlier days must not take the
// place of the renewed one.
[[nodiscard]] net::own_certificate_ptr with_met(const net::own_certificate_ptr& own, node_id member,
                                                net::met_certificate told);

// `own` for a connection to this member: it knows no certificate of the others.
[[nodiscard]] net::own_certificate_ptr knowing_only(const net::own_certificate_ptr& own,
                                                    node_id member);

// Whether the other end of a connection is this member: its certificate names the member or the
// host of its address. If it has expired or is not valid yet, it must also be the certificate that
// the member has announced.
[[nodiscard]] bool is_certificate_of(const member& m, const net::certificate& shown,
                                     const net::own_certificate_ptr& own);

// `own` without those of nodes that are no members any more.
[[nodiscard]] net::own_certificate_ptr forget_strangers(const net::own_certificate_ptr& own,
                                                        const cluster_state& state);

// For so long before the end of a certificate people are told to renew it. Both in seconds.
[[nodiscard]] double renewal_notice(double lifetime);

}  // namespace repld
