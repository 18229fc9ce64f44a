// The three files of a host, checked in the same way as other hosts will check its certificate.
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include <spdlog/fmt/fmt.h>

#include "net/certificate.hpp"
#include "net/tls_context.hpp"
#include "platform/files.hpp"

namespace repld::net {
namespace {

constexpr std::size_t pem_bytes_max = std::size_t{1024} * 1024;

repld::error bad_pem(const char* kind, const std::string& path, std::string detail,
                     std::string hint = {}) {
    return repld::error{.code = errc::configuration,
                        .message = fmt::format("cannot use {} file \"{}\"", kind, path),
                        .detail = std::move(detail),
                        .hint = std::move(hint)};
}

constexpr const char* authorities_kind = "CA";
constexpr const char* certificate_kind = "certificate";
constexpr const char* private_key_kind = "private key";

result<std::string> read_pem(const char* kind, const std::string& path) {
    struct stat status {};
    if (::stat(path.c_str(), &status) != 0)
        return bad_pem(kind, path,
                       errno == ENOENT ? "It does not exist." : std::string(std::strerror(errno)));
    if (!S_ISREG(status.st_mode)) return bad_pem(kind, path, "It is not a regular file.");
    if (kind == private_key_kind) {
        const bool of_root = status.st_uid == 0;
        if (!of_root && ::geteuid() != 0 && status.st_uid != ::geteuid())
            return bad_pem(kind, path, "It must be owned by this user or by root.",
                           "Change the owner of the file.");
        if ((status.st_mode & (of_root ? 027U : 077U)) != 0)
            return bad_pem(
                kind, path, "It has group or world access.",
                fmt::format("Run \"chmod 0600 {}\". A file owned by root may have mode 0640.",
                            path));
    }
    auto text = platform::read_file(path, pem_bytes_max);
    if (!text) return bad_pem(kind, path, text.error().message + ": " + text.error().detail);
    return text;
}

struct close_bio {
    void operator()(BIO* bio) const { BIO_free(bio); }
};
using bio_ptr = std::unique_ptr<BIO, close_bio>;

bio_ptr reader_of(const std::string& text) {
    return bio_ptr(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// Without this function OpenSSL would ask for the passphrase at the terminal.
extern "C" int repld_no_passphrase(char*, int, int, void*) {
    return -1;
}

// Empty if one of them cannot be read.
std::vector<certificate> certificates_in(const std::string& text) {
    std::vector<certificate> found;
    const auto reader = reader_of(text);
    while (X509* one = PEM_read_bio_X509(reader.get(), nullptr, repld_no_passphrase, nullptr))
        found.emplace_back(std::shared_ptr<X509>(one, X509_free));
    const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    ERR_clear_error();
    if (!at_end) found.clear();
    return found;
}

std::shared_ptr<X509_STORE> store_of(const std::vector<certificate>& believed) {
    std::shared_ptr<X509_STORE> store(X509_STORE_new(), X509_STORE_free);
    for (const auto& one : believed) X509_STORE_add_cert(store.get(), one.handle());
    return store;
}

certificate first_to_end(X509_STORE_CTX* judged, certificate first) {
    const auto* chain = X509_STORE_CTX_get0_chain(judged);
    for (int i = 0; i < sk_X509_num(chain); ++i) {
        X509* one = sk_X509_value(chain, i);
        X509_up_ref(one);
        const certificate link(std::shared_ptr<X509>(one, X509_free));
        if (link.left() < first.left()) first = link;
    }
    return first;
}

// Checks as in a handshake (tls_context.cpp). Empty: it is accepted.
std::string why_not_accepted(own_certificate& own, validity times) {
    const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> context(
        X509_STORE_CTX_new(), X509_STORE_CTX_free);
    STACK_OF(X509)* between = sk_X509_new_null();
    for (const auto& one : own.between) sk_X509_push(between, one.handle());
    std::string why = "OpenSSL could not verify it.";
    if (X509_STORE_CTX_init(context.get(), own.authorities.get(), own.shown.handle(), between) ==
        1) {
        X509_STORE_CTX_set_purpose(context.get(), X509_PURPOSE_SSL_SERVER);
        X509_STORE_CTX_set_flags(context.get(), X509_V_FLAG_PARTIAL_CHAIN);
        if (times == validity::ignored)
            X509_STORE_CTX_set_flags(context.get(), X509_V_FLAG_NO_CHECK_TIME);
        const bool good = X509_verify_cert(context.get()) == 1;
        why = good ? std::string() : why_refused(context.get(), own.files.authorities);
        if (good) own.first_to_end = first_to_end(context.get(), own.shown);
    }
    sk_X509_free(between);
    ERR_clear_error();
    if (!why.empty()) return why;
    if (!own.shown.names(own.files.node) && !own.shown.names(own.files.host))
        return fmt::format(
            "It was issued for {}, which matches neither node \"{}\" nor host \"{}\" "
            "(peer.advertise).",
            own.shown.listed_names(), own.files.node, own.files.host);
    return {};
}

}  // namespace

certificate_texts::~certificate_texts() {
    OPENSSL_cleanse(private_key.data(), private_key.size());
}

result<own_certificate_ptr> make_certificate(certificate_files files, certificate_texts texts,
                                             validity times) {
    const auto believed = certificates_in(texts.authorities);
    if (believed.empty())
        return bad_pem(authorities_kind, files.authorities,
                       "It contains no certificates in PEM format.");
    auto shown = certificates_in(texts.certificate);
    if (shown.empty())
        return bad_pem(certificate_kind, files.certificate,
                       "It contains no certificate in PEM format.");
    const auto reader = reader_of(texts.private_key);
    const std::shared_ptr<EVP_PKEY> key(
        PEM_read_bio_PrivateKey(reader.get(), nullptr, repld_no_passphrase, nullptr),
        EVP_PKEY_free);
    ERR_clear_error();
    if (!key)
        return bad_pem(
            private_key_kind, files.private_key,
            "It contains no private key in PEM format that can be read without a passphrase.");
    const bool fits = X509_check_private_key(shown.front().handle(), key.get()) == 1;
    ERR_clear_error();
    if (!fits)
        return bad_pem(
            private_key_kind, files.private_key,
            fmt::format("It does not match the certificate in \"{}\".", files.certificate));
    const auto made = std::make_shared<own_certificate>(
        own_certificate{std::move(files), std::move(texts), shown.front(),
                        std::vector<certificate>(shown.begin() + 1, shown.end()), shown.front(),
                        key, store_of(believed)});
    if (auto why = why_not_accepted(*made, times); !why.empty())
        return bad_pem(certificate_kind, made->files.certificate, std::move(why));
    // Finds further faults, such as a key that is too short.
    if (const auto tried = make_tls_acceptor({}, made); !tried)
        return bad_pem(certificate_kind, made->files.certificate,
                       fmt::format("OpenSSL rejects it: {}.", tried.error().detail));
    if (const auto tried = try_handshake(made); !tried) {
        const std::string& why = tried.error().detail;
        return bad_pem(certificate_kind, made->files.certificate,
                       fmt::format("A TLS 1.3 handshake with it fails: {}{}", why,
                                   why.ends_with('.') ? "" : "."),
                       "Use an ECDSA (P-256, P-384, P-521), Ed25519 or RSA key, and a certificate "
                       "signed with SHA-256 or stronger.");
    }
    return own_certificate_ptr(made);
}

result<void> check_certificate(const own_certificate& here, const std::string& theirs,
                               const std::string& node, const std::string& host) {
    auto shown = certificates_in(theirs);
    std::string why = "It is not in PEM format.";
    if (!shown.empty()) {
        own_certificate judged = here;
        judged.shown = shown.front();
        judged.between.assign(shown.begin() + 1, shown.end());
        judged.files.node = node;
        judged.files.host = host;
        why = why_not_accepted(judged, validity::counts);
    }
    if (why.empty()) return {};
    return repld::error{.code = errc::refused,
                        .message = fmt::format("the certificate of \"{}\" would be refused", node),
                        .detail = std::move(why)};
}

result<own_certificate_ptr> load_certificate(const certificate_files& files, validity times) {
    certificate_texts texts;
    auto authorities = read_pem(authorities_kind, files.authorities);
    if (!authorities) return std::move(authorities).error();
    texts.authorities = std::move(*authorities);
    auto shown = read_pem(certificate_kind, files.certificate);
    if (!shown) return std::move(shown).error();
    texts.certificate = std::move(*shown);
    auto key = read_pem(private_key_kind, files.private_key);
    if (!key) return std::move(key).error();
    texts.private_key = std::move(*key);
    return make_certificate(files, std::move(texts), times);
}

}  // namespace repld::net
