#include "features/parameters/server_certificate.hpp"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <memory>
#include <span>

namespace repld {
namespace {

std::span<const unsigned char> asn1_bytes(const ASN1_STRING* value) {
    if (value == nullptr) return {};
    return {ASN1_STRING_get0_data(value), static_cast<std::size_t>(ASN1_STRING_length(value))};
}

std::string issuer_name(const X509* certificate) {
    std::array<char, 512> name{};
    X509_NAME_oneline(X509_get_issuer_name(certificate), name.data(), name.size());
    return name.data();
}

std::set<std::string> dns_names(const X509* certificate) {
    const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> all(
        static_cast<GENERAL_NAMES*>(
            X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)),
        GENERAL_NAMES_free);
    std::set<std::string> names;
    for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); ++i) {
        int type = 0;
        const void* value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(all.get(), i), &type);
        if (type != GEN_DNS) continue;
        const auto bytes = asn1_bytes(static_cast<const ASN1_STRING*>(value));
        names.emplace(bytes.begin(), bytes.end());
    }
    // libpq then falls back to the common name.
    if (std::array<char, 256> common{};
        names.empty() &&
        X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, common.data(),
                                  common.size()) > 0)
        names.emplace(common.data());
    return names;
}

bool share_authority(const api::server_certificate& a, const api::server_certificate& b) {
    return std::ranges::any_of(a.authorities, [&b](const auto& ours) {
        const auto theirs = b.authorities.find(ours.first);
        return theirs != b.authorities.end() &&
               (ours.second == theirs->second || ours.second.empty() || theirs->second.empty());
    });
}

// The names that are not recognizably those of the node's own host, such as a service name.
std::vector<std::string> service_names(const api::server_certificate& certificate,
                                       const std::set<std::string>& own_names) {
    const auto first_label = [](const std::string& name) { return name.substr(0, name.find('.')); };
    std::vector<std::string> found;
    for (const std::string& name : certificate.names)
        if (name != "localhost" && !name.starts_with('*') &&
            std::ranges::count(own_names, first_label(name), first_label) == 0)
            found.push_back(name);
    return found;
}

bool covers_name(const api::server_certificate& certificate, const std::string& name) {
    return certificate.names.contains(name) ||
           certificate.names.contains("*" + name.substr(std::min(name.find('.'), name.size())));
}

}  // namespace

std::optional<api::server_certificate> read_server_certificate(const std::filesystem::path& file,
                                                               const std::string& host) {
    const std::unique_ptr<BIO, decltype(&BIO_free)> source(BIO_new_file(file.c_str(), "r"),
                                                           BIO_free);
    std::optional<api::server_certificate> found;
    while (source) {
        const std::unique_ptr<X509, decltype(&X509_free)> next(
            PEM_read_bio_X509(source.get(), nullptr, nullptr, nullptr), X509_free);
        X509* const one = next.get();
        if (one == nullptr) break;
        if (!found)
            found = {.issuer = issuer_name(one),
                     .names = dns_names(one),
                     .host = host,
                     .covers_host = X509_check_host(one, host.c_str(), 0, 0, nullptr) == 1 ||
                                    X509_check_ip_asc(one, host.c_str(), 0) == 1,
                     .in_date = X509_cmp_current_time(X509_get0_notBefore(one)) < 0 &&
                                X509_cmp_current_time(X509_get0_notAfter(one)) > 0};
        if (X509_self_signed(one, 0) == 1) break;
        found->authorities[issuer_name(one)] =
            fmt::format("{:02x}", fmt::join(asn1_bytes(X509_get0_authority_key_id(one)), ""));
    }
    ERR_clear_error();
    return found;
}

std::optional<api::difference> compare_certificates(const api::node_configuration& primary,
                                                    const api::node_configuration& standby) {
    if (!primary.certificate || !standby.certificate) return std::nullopt;
    const api::server_certificate& ours = *primary.certificate;
    const api::server_certificate& theirs = *standby.certificate;
    // Nothing suggests that any client verifies such a certificate.
    if (ours.authorities.empty() || !ours.in_date) return std::nullopt;
    const auto rejected = [&ours](const std::string& why) {
        return api::difference{
            {},
            "certificate",
            "ssl_cert_file",
            "issued by " + ours.issuer,
            why,
            api::difference::impact::warning,
            "clients that verify the primary's certificate would reject the standby's, which is " +
                why,
            "Install a matching certificate on the standby and reload PostgreSQL, or add "
            "\"certificate\" to postgres.accept_differences."};
    };
    if (theirs.authorities.empty()) return rejected("self-signed");
    if (!share_authority(ours, theirs)) return rejected("issued by another CA, " + theirs.issuer);
    if (!theirs.in_date) return rejected("expired or not yet valid");
    if (ours.covers_host && !theirs.covers_host) return rejected("not valid for " + theirs.host);
    // Equally many unknown names may be each host's own aliases.
    const std::vector<std::string> wanted = service_names(ours, primary.own_names);
    if (service_names(theirs, standby.own_names).size() < wanted.size())
        for (const std::string& name : wanted)
            if (!covers_name(theirs, name)) return rejected("not valid for " + name);
    return std::nullopt;
}

}  // namespace repld
