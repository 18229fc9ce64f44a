#include "net/certificate.hpp"

#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <ctime>

#include <spdlog/fmt/fmt.h>

#include "core/hex.hpp"
#include "core/plain_text.hpp"
#include "platform/time_text.hpp"

namespace repld::net {
namespace {

constexpr std::size_t listed_names_max = 300;

std::string characters_of(const ASN1_STRING* value) {
    if (value == nullptr) return {};
    const auto* bytes = reinterpret_cast<const char*>(ASN1_STRING_get0_data(value));
    return {bytes, static_cast<std::size_t>(ASN1_STRING_length(value))};
}

std::string address_text(const ASN1_OCTET_STRING* value) {
    const auto* bytes = ASN1_STRING_get0_data(value);
    std::array<char, 8> part{};
    std::string text;
    const int size = ASN1_STRING_length(value);
    const bool v4 = size == 4;
    for (int i = 0; i < size; i += v4 ? 1 : 2) {
        if (v4)
            std::snprintf(part.data(), part.size(), "%d", bytes[i]);
        else if (i + 1 < size)
            std::snprintf(part.data(), part.size(), "%x", bytes[i] * 256 + bytes[i + 1]);
        text += (text.empty() ? "" : v4 ? "." : ":") + std::string(part.data());
    }
    return text;
}

std::string common_name(const X509* x) {
    const auto* subject = X509_get_subject_name(x);
    const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0) return {};
    return characters_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
}

// A null pointer means now.
duration time_between(const ASN1_TIME* from, const ASN1_TIME* to) {
    int days = 0;
    int seconds = 0;
    if (ASN1_TIME_diff(&days, &seconds, from, to) != 1) return {};
    // The year 9999 means "never" and exceeds the range of a duration.
    return std::chrono::hours(24) * std::clamp(days, -100'000, 100'000) +
           std::chrono::seconds(seconds);
}

std::int64_t seconds_since_1970(const ASN1_TIME* moment) {
    std::tm utc{};
    if (ASN1_TIME_to_tm(moment, &utc) != 1) return 0;
    return ::timegm(&utc);
}

std::string moment_text(const ASN1_TIME* moment) {
    std::tm utc{};
    if (moment == nullptr || ASN1_TIME_to_tm(moment, &utc) != 1) return "an unknown time";
    return platform::time_text(utc, "%F %T UTC");
}

}  // namespace

bool certificate::names(const std::string& host) const {
    if (host.empty()) return false;
    return X509_check_ip_asc(handle_.get(), host.c_str(), 0) == 1 ||
           X509_check_host(handle_.get(), host.data(), host.size(), X509_CHECK_FLAG_NO_WILDCARDS,
                           nullptr) == 1;
}

std::string certificate::listed_names() const {
    std::string list;
    const auto add = [&](const std::string& name) {
        if (!name.empty() && list.size() < listed_names_max)
            list += (list.empty() ? "" : ", ") + escaped(name.substr(0, listed_names_max));
    };
    auto* others = static_cast<GENERAL_NAMES*>(
        X509_get_ext_d2i(handle_.get(), NID_subject_alt_name, nullptr, nullptr));
    bool has_host = false;
    for (int i = 0; i < sk_GENERAL_NAME_num(others); ++i) {
        const auto* one = sk_GENERAL_NAME_value(others, i);
        has_host = has_host || one->type == GEN_DNS;
        if (one->type == GEN_DNS) add(characters_of(one->d.dNSName));
        if (one->type == GEN_IPADD) add(address_text(one->d.iPAddress));
    }
    GENERAL_NAMES_free(others);
    if (!has_host) add(common_name(handle_.get()));
    return list.empty() ? "nothing" : list;
}

duration certificate::lifetime() const {
    return time_between(X509_get0_notBefore(handle_.get()), X509_get0_notAfter(handle_.get()));
}

duration certificate::left() const {
    return time_between(nullptr, X509_get0_notAfter(handle_.get()));
}

std::string certificate::end() const {
    return moment_text(X509_get0_notAfter(handle_.get()));
}

std::int64_t certificate::end_time() const {
    return seconds_since_1970(X509_get0_notAfter(handle_.get()));
}

std::int64_t certificate::begin_time() const {
    return seconds_since_1970(X509_get0_notBefore(handle_.get()));
}

std::string certificate::fingerprint() const {
    std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
    unsigned int size = 0;
    if (X509_digest(handle_.get(), EVP_sha256(), digest.data(), &size) != 1) return {};
    return to_hex(std::span(digest).first(size));
}

bool met_certificate::is(const certificate& shown) const {
    return !fingerprint.empty() && fingerprint == shown.fingerprint() &&
           (begin == 0 || begin == shown.begin_time());
}

std::string why_refused(X509_STORE_CTX* judged, const std::string& authorities) {
    const int code = X509_STORE_CTX_get_error(judged);
    X509* const own = X509_STORE_CTX_get0_cert(judged);
    X509* const current = X509_STORE_CTX_get_current_cert(judged);
    // OpenSSL still owns both. The second may be one of the certificates above the first.
    const certificate shown(std::shared_ptr<X509>(own, [](X509*) {}));
    const certificate refused(
        std::shared_ptr<X509>(current == nullptr ? own : current, [](X509*) {}));
    const std::string subject = refused.listed_names();
    switch (code) {
        case X509_V_ERR_CERT_HAS_EXPIRED:
            return fmt::format("The certificate of {} expired on {}.", subject, refused.end());
        case X509_V_ERR_CERT_NOT_YET_VALID:
            return fmt::format(
                "The certificate of {} is not valid before {}; check this host's clock.", subject,
                moment_text(X509_get0_notBefore(refused.handle())));
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
        case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
            return fmt::format("The certificate of {} is not signed by any CA in \"{}\".",
                               shown.listed_names(), authorities);
        case X509_V_ERR_INVALID_PURPOSE:
            return fmt::format(
                "The certificate of {} is not a server certificate: its extended key usage lacks "
                "serverAuth.",
                subject);
        default:
            return fmt::format("The certificate of {} failed verification: {}.", subject,
                               X509_verify_cert_error_string(code));
    }
}

}  // namespace repld::net
