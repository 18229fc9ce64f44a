#include "net/tls_context.hpp"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <mutex>

namespace repld::net {
namespace {

constexpr const char* cipher_name = "TLS_AES_128_GCM_SHA256";
constexpr unsigned char cipher_id[] = {0x13, 0x01};
// The protocol name that a client with a certificate offers (ALPN), and the resulting extension.
constexpr unsigned char offered_protocol[] = {5, 'r', 'e', 'p', 'l', 'd'};
constexpr unsigned char protocol_extension[] = {0, 6, 5, 'r', 'e', 'p', 'l', 'd'};
constexpr long certificates_bytes_max = 32L * 1024;  // limit for the certificates of the other end

void free_context_state(void*, void* value, CRYPTO_EX_DATA*, int, long, void*) {
    delete static_cast<tls_context_state*>(value);
}

int context_index() {
    static const int index =
        SSL_CTX_get_ex_new_index(0, nullptr, nullptr, nullptr, free_context_state);
    return index;
}

int notes_index() {
    static const int index = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
    return index;
}

handshake_notes* notes_of(SSL* connection) {
    return static_cast<handshake_notes*>(SSL_get_ex_data(connection, notes_index()));
}

tls_context_state* state_of(SSL* connection) {
    auto* value = SSL_CTX_get_ex_data(SSL_get_SSL_CTX(connection), context_index());
    return static_cast<tls_context_state*>(value);
}

// The caller owns the session. Null: OpenSSL has refused.
SSL_SESSION* make_session(SSL* connection, const secret_bytes& key) {
    const auto* cipher = SSL_CIPHER_find(connection, cipher_id);
    auto* session = SSL_SESSION_new();
    if (session == nullptr) return nullptr;
    if (cipher == nullptr || SSL_SESSION_set1_master_key(session, key.data(), key.size()) != 1 ||
        SSL_SESSION_set_cipher(session, cipher) != 1 ||
        SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) != 1) {
        SSL_SESSION_free(session);
        return nullptr;
    }
    return session;
}

bool has_usable_size(const secret_bytes& key) {
    return key.size() >= psk_bytes_min && key.size() <= psk_bytes_max;
}

extern "C" int repld_psk_use(SSL* connection, const EVP_MD* digest, const unsigned char** id,
                             std::size_t* id_size, SSL_SESSION** session) {
    const auto* notes = notes_of(connection);
    // A second ClientHello asks for the digest that the server wants. Our cipher fixes it.
    if (notes == nullptr || (digest != nullptr && !EVP_MD_is_a(digest, "SHA256"))) return 0;
    *session = make_session(connection, notes->own_key);
    if (*session == nullptr) return 0;
    *id = reinterpret_cast<const unsigned char*>(notes->own_identity.data());
    *id_size = notes->own_identity.size();
    return 1;
}

// Exceptions must not pass through OpenSSL's C frames.
std::optional<secret_bytes> look_up(const find_key& keys, std::string_view identity) noexcept {
    try {
        return keys ? keys(identity) : std::nullopt;
    } catch (...) {
        return std::nullopt;
    }
}

extern "C" int repld_psk_find(SSL* connection, const unsigned char* id, std::size_t id_size,
                              SSL_SESSION** session) {
    *session = nullptr;
    const std::string_view identity(reinterpret_cast<const char*>(id), id_size);
    auto* notes = notes_of(connection);
    // An end with a wrong key gets no certificate instead, since that would cost a signature.
    const int goes_on = state_of(connection)->certificate == nullptr ? 1 : 0;
    if (notes == nullptr || id_size > psk_identity_bytes_max) return goes_on;
    auto key = look_up(state_of(connection)->keys, identity);
    const bool found = key && has_usable_size(*key);
    // A client may offer several keys. The one that is found counts.
    if (!notes->found) {
        notes->identity = identity;
        notes->asked = true;
        notes->found = found;
    }
    if (found) *session = make_session(connection, *key);
    if (key) OPENSSL_cleanse(key->data(), key->size());
    return found ? 1 : goes_on;
}

// Runs before any computation: a port scanner neither costs a signature nor learns a host's names.
extern "C" int repld_look_at_client(SSL* connection, int* alert, void*) {
    const unsigned char* text = nullptr;
    std::size_t size = 0;
    if (SSL_client_hello_get0_ext(connection, TLSEXT_TYPE_psk, &text, &size) == 1)
        return SSL_CLIENT_HELLO_SUCCESS;
    if (SSL_client_hello_get0_ext(connection, TLSEXT_TYPE_application_layer_protocol_negotiation,
                                  &text, &size) == 1 &&
        std::equal(text, text + size, std::begin(protocol_extension), std::end(protocol_extension)))
        return SSL_CLIENT_HELLO_SUCCESS;
    if (auto* notes = notes_of(connection)) notes->stranger = true;
    *alert = SSL_AD_HANDSHAKE_FAILURE;
    return SSL_CLIENT_HELLO_ERROR;
}

// No exception leaves it, as with look_up().
void note_refusal(SSL* connection, X509_STORE_CTX* judged) noexcept {
    try {
        auto* notes = notes_of(connection);
        if (notes != nullptr && notes->certificate.empty())
            notes->certificate =
                why_refused(judged, state_of(connection)->certificate->files.authorities);
    } catch (...) {
        return;
    }
}

// The certificate is out of its time, and a member that this node knows has shown it before. A
// cluster must not lose its primary because a certificate was not renewed or a clock is wrong
// (docs/decisions/0015).
bool known_by_it(SSL* connection, X509_STORE_CTX* judged) noexcept {
    const int fault = X509_STORE_CTX_get_error(judged);
    if (fault != X509_V_ERR_CERT_HAS_EXPIRED && fault != X509_V_ERR_CERT_NOT_YET_VALID)
        return false;
    try {
        // Not ours to free.
        const certificate shown(
            std::shared_ptr<X509>(X509_STORE_CTX_get0_cert(judged), [](X509*) {}));
        const auto& met = state_of(connection)->certificate->met;
        return std::any_of(met.begin(), met.end(),
                           [&](const auto& one) { return one.second.is(shown); });
    } catch (...) {
        return false;
    }
}

extern "C" int repld_judge_certificate(int good, X509_STORE_CTX* judged) {
    if (good == 1) return 1;
    auto* connection =
        static_cast<SSL*>(X509_STORE_CTX_get_ex_data(judged, SSL_get_ex_data_X509_STORE_CTX_idx()));
    auto* notes = notes_of(connection);
    if (notes != nullptr && known_by_it(connection, judged)) {
        notes->out_of_time = true;
        X509_STORE_CTX_set_error(judged, X509_V_OK);
        return 1;
    }
    note_refusal(connection, judged);
    // Sends the same alert for every reason.
    X509_STORE_CTX_set_error(judged, X509_V_ERR_APPLICATION_VERIFICATION);
    return 0;
}

// Hosts under FIPS have no X25519 and refuse a list that names it.
bool set_groups(SSL_CTX* handle) {
    for (const char* groups : {"X25519:P-256", "P-256"})
        if (SSL_CTX_set1_groups_list(handle, groups) == 1) {
            ERR_clear_error();
            return true;
        }
    return false;
}

// Each node is a server, so the server purpose is right for both ends. The authority need not be a
// root: a site may have an intermediate one that signs only for its databases.
result<void> use_certificate(SSL_CTX* handle, const own_certificate& own) {
    SSL_CTX_set1_cert_store(handle, own.authorities.get());
    bool good =
        SSL_CTX_use_certificate(handle, own.shown.handle()) == 1 &&
        SSL_CTX_use_PrivateKey(handle, own.private_key.get()) == 1 &&
        SSL_CTX_set_purpose(handle, X509_PURPOSE_SSL_SERVER) == 1 &&
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(handle), X509_V_FLAG_PARTIAL_CHAIN) == 1;
    for (const auto& one : own.between)
        good = good && SSL_CTX_add1_chain_cert(handle, one.handle()) == 1;
    SSL_CTX_set_max_cert_list(handle, certificates_bytes_max);
    if (!good) return openssl_error();
    return {};
}

result<void> configure(SSL_CTX* handle, tls_context_state data) {
    const own_certificate_ptr own = data.certificate;
    auto state = std::make_unique<tls_context_state>(std::move(data));
    if (SSL_CTX_set_ex_data(handle, context_index(), state.get()) != 1) return openssl_error();
    static_cast<void>(state.release());  // freed with the SSL_CTX
    if (SSL_CTX_set_min_proto_version(handle, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_max_proto_version(handle, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_ciphersuites(handle, cipher_name) != 1 || !set_groups(handle) ||
        SSL_CTX_set_num_tickets(handle, 0) != 1 || SSL_CTX_set_max_early_data(handle, 0) != 1) {
        return openssl_error();
    }
    SSL_CTX_set_session_cache_mode(handle, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(handle, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    // An idle link has no buffers, and a message takes one call of the socket.
    SSL_CTX_set_mode(handle, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_read_ahead(handle, 1);
    // Without an authority every certificate fails, so nobody gets in by showing one.
    SSL_CTX_set_verify(handle, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                       own == nullptr ? nullptr : repld_judge_certificate);
    if (own != nullptr) return use_certificate(handle, *own);
    return {};
}

result<ssl_context> make_ssl_context(const SSL_METHOD* method, tls_context_state state) {
    ERR_clear_error();
    ssl_context made(SSL_CTX_new(method), SSL_CTX_free);
    if (!made) return openssl_error();
    if (auto done = configure(made.get(), std::move(state)); !done) return done.error();
    return made;
}

}  // namespace

void handshake_notes::forget_key() {
    OPENSSL_cleanse(own_key.data(), own_key.size());
    own_key = secret_bytes{};
}

bool is_usable(const psk& own) {
    return !own.identity.empty() && own.identity.size() <= psk_identity_bytes_max &&
           has_usable_size(own.key);
}

repld::error openssl_error() {
    const auto code = ERR_get_error();
    const auto* reason = code == 0 ? nullptr : ERR_reason_error_string(code);
    return repld::error{.code = errc::internal,
                        .message = "could not set up TLS",
                        .detail = reason == nullptr ? std::string{} : std::string(reason)};
}

const tls_context_state& take_notes(SSL* connection, handshake_notes& notes) {
    SSL_set_ex_data(connection, notes_index(), &notes);
    return *state_of(connection);
}

result<ssl_context> make_server(find_key keys, own_certificate_ptr own) {
    const bool certified = own != nullptr;
    auto made = make_ssl_context(TLS_server_method(), {std::move(keys), std::move(own)});
    if (!made) return made;
    // OpenSSL requires a session name from a server that verifies its clients.
    static constexpr unsigned char name[] = "repld";
    if (SSL_CTX_set_session_id_context(made->get(), name, sizeof name - 1) != 1)
        return openssl_error();
    SSL_CTX_set_psk_find_session_callback(made->get(), repld_psk_find);
    if (certified) SSL_CTX_set_client_hello_cb(made->get(), repld_look_at_client, nullptr);
    return made;
}

result<ssl_context> key_client_context() {
    static std::mutex guard;
    // Not freed at the end of the program, since OpenSSL may have ended before.
    static auto& shared = *new ssl_context;
    const std::lock_guard lock(guard);
    if (shared) return shared;
    auto made = make_ssl_context(TLS_client_method(), {});
    if (!made) return made;
    SSL_CTX_set_psk_use_session_callback(made->get(), repld_psk_use);
    shared = *made;
    return made;
}

result<ssl_context> make_certified_client(own_certificate_ptr own) {
    auto made = make_ssl_context(TLS_client_method(), {.certificate = std::move(own)});
    // This function returns 0 on success.
    if (made &&
        SSL_CTX_set_alpn_protos(made->get(), offered_protocol, sizeof offered_protocol) != 0)
        return openssl_error();
    return made;
}

result<void> try_handshake(const own_certificate_ptr& own) {
    const auto client_context = make_certified_client(own);
    if (!client_context) return client_context.error();
    const auto server_context = make_server({}, own);
    if (!server_context) return server_context.error();
    using ssl_ptr = std::unique_ptr<SSL, decltype(&SSL_free)>;
    handshake_notes notes;
    const ssl_ptr client(SSL_new(client_context->get()), SSL_free);
    const ssl_ptr server(SSL_new(server_context->get()), SSL_free);
    BIO* client_end = nullptr;
    BIO* server_end = nullptr;
    if (!client || !server || BIO_new_bio_pair(&client_end, 0, &server_end, 0) != 1)
        return openssl_error();
    SSL_set_bio(client.get(), client_end, client_end);
    SSL_set_bio(server.get(), server_end, server_end);
    SSL_set_connect_state(client.get());
    SSL_set_accept_state(server.get());
    for (SSL* end : {client.get(), server.get()}) {
        take_notes(end, notes);
        X509_VERIFY_PARAM_set_flags(SSL_get0_param(end), X509_V_FLAG_NO_CHECK_TIME);
    }
    constexpr int rounds_max = 16;  // the largest chain takes a few buffers in each direction
    for (int round = 0; round < rounds_max; ++round) {
        for (SSL* end : {client.get(), server.get()}) {
            const int done = SSL_do_handshake(end);
            const int why = SSL_get_error(end, done);
            if (done == 1 || why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE) continue;
            repld::error failed = openssl_error();
            ERR_clear_error();
            if (!notes.certificate.empty()) failed.detail = notes.certificate;
            return failed;
        }
        if (SSL_is_init_finished(server.get()) == 1) return {};
    }
    return repld::error{errc::internal, "could not set up TLS",
                        "The test handshake did not complete."};
}

}  // namespace repld::net
