// The inner part of tls: the settings of both ends, and the callbacks of OpenSSL during a
// handshake.
#pragma once

#include <openssl/ssl.h>

#include <memory>
#include <string>

#include "core/result.hpp"
#include "net/tls.hpp"

namespace repld::net {

// An SSL object keeps the one that it was made from.
using ssl_context = std::shared_ptr<SSL_CTX>;

// The data of the callbacks. The SSL_CTX itself owns it: an SSL object keeps its context and the
// callbacks alive longer than any owner on our side.
struct tls_context_state {
    find_key keys{};                    // server
    own_certificate_ptr certificate{};  // either; null: only keys count
};

// What one handshake needs, and its course, for the error message.
struct handshake_notes {
    handshake_notes() = default;
    handshake_notes(const handshake_notes&) = delete;
    handshake_notes& operator=(const handshake_notes&) = delete;
    ~handshake_notes() { forget_key(); }
    void forget_key();

    secret_bytes own_key{};      // of a client without a certificate
    std::string own_identity{};  // of that key
    std::string identity{};
    bool asked = false;
    bool found = false;
    bool stranger = false;      // offered neither a key nor a certificate for this protocol
    std::string certificate{};  // why the other end's certificate is refused
    bool out_of_time = false;   // that certificate is, and it was accepted as a known one
};

// Collects notes until the connection is freed. Returns the state of its context.
const tls_context_state& take_notes(SSL* connection, handshake_notes& notes);

[[nodiscard]] bool is_usable(const psk& own);

// For clients with a key, which is in the notes of each. They share one context, since it is dear
// to make.
[[nodiscard]] result<ssl_context> key_client_context();
[[nodiscard]] result<ssl_context> make_certified_client(own_certificate_ptr own);
[[nodiscard]] result<ssl_context> make_server(find_key keys, own_certificate_ptr own);

// A handshake in memory between two ends that both show `own`, whatever its period of validity.
// OpenSSL loads certificates that TLS 1.3 has no signature scheme for. The error's detail says why.
[[nodiscard]] result<void> try_handshake(const own_certificate_ptr& own);

// The last error that OpenSSL has reported.
[[nodiscard]] repld::error openssl_error();

}  // namespace repld::net
