#include "postgres/format/tls_files.hpp"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <memory>

#include "platform/files.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

using pem_stream = std::unique_ptr<BIO, decltype(&BIO_free)>;
using x509_handle = std::unique_ptr<X509, decltype(&X509_free)>;
using key_handle = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;

constexpr std::string_view generated_name = "self-signed by repld";

x509_handle load_certificate(const fs::path& file) {
    const pem_stream in(BIO_new_file(file.c_str(), "r"), BIO_free);
    x509_handle found(in ? PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr) : nullptr,
                      X509_free);
    ERR_clear_error();
    return found;
}

key_handle load_key(const fs::path& file) {
    const pem_stream in(BIO_new_file(file.c_str(), "r"), BIO_free);
    std::array<char, 1> no_passphrase{};  // or OpenSSL would prompt
    key_handle found(
        in ? PEM_read_bio_PrivateKey(in.get(), nullptr, nullptr, no_passphrase.data()) : nullptr,
        EVP_PKEY_free);
    ERR_clear_error();
    return found;
}

// The rule of check_ssl_key_file_permissions() in PostgreSQL's be-secure-common.c.
bool has_key_permissions(const fs::path& file) {
    struct stat status {};
    if (::stat(file.c_str(), &status) != 0) return false;
    if (status.st_uid == 0) return (status.st_mode & (S_IWGRP | S_IXGRP | S_IRWXO)) == 0;
    return status.st_uid == ::geteuid() && (status.st_mode & (S_IRWXG | S_IRWXO)) == 0;
}

// It never expires (RFC 5280, 4.1.2.5): nobody verifies it, and nothing renews it.
x509_handle sign_certificate(EVP_PKEY* key) {
    x509_handle made(X509_new(), X509_free);
    X509* const x = made.get();
    const bool good =
        x != nullptr && X509_set_version(x, X509_VERSION_3) == 1 &&
        ASN1_INTEGER_set(X509_get_serialNumber(x), 1) == 1 &&
        ASN1_TIME_set_string_X509(X509_getm_notBefore(x), "20000101000000Z") == 1 &&
        ASN1_TIME_set_string_X509(X509_getm_notAfter(x), "99991231235959Z") == 1 &&
        X509_NAME_add_entry_by_NID(X509_get_subject_name(x), NID_commonName, MBSTRING_ASC,
                                   reinterpret_cast<const unsigned char*>(generated_name.data()),
                                   static_cast<int>(generated_name.size()), -1, 0) == 1 &&
        X509_set_issuer_name(x, X509_get_subject_name(x)) == 1 && X509_set_pubkey(x, key) == 1 &&
        X509_sign(x, key, EVP_sha256()) > 0;
    if (!good) made.reset();
    return made;
}

template <class Encode>
result<void> write_pem(const fs::path& file, Encode encode) {
    const pem_stream out(BIO_new(BIO_s_secmem()), BIO_free);
    if (!out || !encode(out.get())) {
        const char* const reason = ERR_reason_error_string(ERR_get_error());
        ERR_clear_error();
        return error{errc::io, fmt::format("could not generate \"{}\"", file.string()),
                     reason != nullptr ? reason : ""};
    }
    BUF_MEM* text = nullptr;
    BIO_ctrl(out.get(), BIO_C_GET_BUF_MEM_PTR, 0, static_cast<void*>(&text));
    return platform::write_file_durably(file, {text->data, text->length}, S_IRUSR | S_IWUSR);
}

}  // namespace

bool is_usable_pair(const fs::path& certificate, const fs::path& key) {
    const x509_handle shown = load_certificate(certificate);
    const key_handle secret = load_key(key);
    const bool match = shown && secret && X509_check_private_key(shown.get(), secret.get()) == 1;
    ERR_clear_error();
    return match && has_key_permissions(key);
}

bool prevents_binding(const fs::path& certificate) {
    const x509_handle shown = load_certificate(certificate);
    int digest = NID_undef;
    return shown && X509_get_signature_info(shown.get(), &digest, nullptr, nullptr, nullptr) == 1 &&
           digest == NID_undef;
}

bool is_generated_certificate(const fs::path& certificate) {
    const x509_handle shown = load_certificate(certificate);
    std::array<char, 64> name{};
    return shown &&
           X509_NAME_get_text_by_NID(X509_get_issuer_name(shown.get()), NID_commonName, name.data(),
                                     static_cast<int>(name.size())) > 0 &&
           generated_name == name.data();
}

result<void> generate_certificate(const fs::path& data_directory) {
    const fs::path certificate = data_directory / default_certificate;
    const fs::path key = data_directory / default_key;
    const auto is_there = [](const fs::path& file) {
        std::error_code failed;
        return fs::exists(fs::symlink_status(file, failed));
    };
    // The key comes first, so that an interrupted call can be repeated.
    if (!is_there(key) && !is_there(certificate)) {
        const key_handle fresh(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free);
        auto written = write_pem(key, [&fresh](BIO* out) {
            return fresh && PEM_write_bio_PrivateKey(out, fresh.get(), nullptr, nullptr, 0, nullptr,
                                                     nullptr) == 1;
        });
        if (!written) return written;
    }
    if (const key_handle secret = load_key(key); secret && !is_there(certificate)) {
        const x509_handle made = sign_certificate(secret.get());
        auto written = write_pem(certificate, [&made](BIO* out) {
            return made && PEM_write_bio_X509(out, made.get()) == 1;
        });
        if (!written) return written;
    }
    if (is_usable_pair(certificate, key)) return {};
    return error{
        errc::refused,
        fmt::format(R"(PostgreSQL cannot use "{}" and "{}")", certificate.string(), key.string()),
        "Both must exist and match, and the key must have mode 0600 and no passphrase.",
        "Correct them, or move both away to get a new pair."};
}

}  // namespace repld::postgres
