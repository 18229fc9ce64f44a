#include "certificates.hpp"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "api/stored.hpp"
#include "config/endpoint.hpp"
#include "platform/files.hpp"

namespace repld {

namespace {

constexpr const char* kept_certificate_name = "certificates.accepted";
constexpr std::size_t kept_certificate_max = std::size_t{4} * 1024 * 1024;
constexpr const char* met_certificates_name = "certificates.members";
constexpr std::size_t met_certificates_max = std::size_t{1024} * 1024;
constexpr std::size_t fingerprint_size = 64;
// Time enough for a person; of a short life the last fifth.
constexpr double notice_max = 14.0 * 24 * 3600;
constexpr double notice_part = 0.2;
// Between the texts, where PEM allows any.
constexpr std::string_view kept_private_key = "repld: private key\n";
constexpr std::string_view kept_authorities = "repld: authorities\n";

net::certificate_files certificate_files_of(const config::host_config& c) {
    return {c.peer.ca_file.string(), c.peer.cert_file.string(), c.peer.private_key_file.string(),
            c.node.name, c.peer.advertise.host};
}

std::string text_to_keep(const net::certificate_texts& texts) {
    const auto line = [](const std::string& text) {
        return text.empty() || text.back() == '\n' ? text : text + "\n";
    };
    return line(texts.certificate) + std::string(kept_private_key) + line(texts.private_key) +
           std::string(kept_authorities) + line(texts.authorities);
}

result<void> write_if_changed(const std::filesystem::path& path, const std::string& text) {
    const auto before = platform::read_file(path, kept_certificate_max);
    if (before && *before == text) return {};
    return platform::write_file_durably(path, text, 0600);
}

struct stored_met_certificate {
    node_id node = 0;
    net::met_certificate shown{};

    void fields(auto& field) {
        field.required("node", node);
        field.required("sha256", shown.fingerprint);
        field("begin", shown.begin);
    }
};

// A file that is missing or damaged knows nobody: then the end of each certificate counts.
std::map<node_id, net::met_certificate> load_met(const std::filesystem::path& state_directory) {
    std::map<node_id, net::met_certificate> met;
    const auto text =
        platform::read_file(state_directory / met_certificates_name, met_certificates_max);
    if (!text) return met;
    if (const auto list = api::decode_stored<std::vector<stored_met_certificate>>(*text, ""))
        for (const auto& [node, shown] : *list) met[node] = shown;
    return met;
}

result<net::own_certificate_ptr> knowing_members(result<net::own_certificate_ptr> loaded,
                                                 const std::filesystem::path& state_directory) {
    if (!loaded) return loaded;
    const auto own = std::make_shared<net::own_certificate>(**loaded);
    own->met = load_met(state_directory);
    return net::own_certificate_ptr(own);
}

}  // namespace

result<net::own_certificate_ptr> load_own_certificate(const config::host_config& c) {
    if (c.peer.cert_file.empty()) return net::own_certificate_ptr();
    return knowing_members(net::load_certificate(certificate_files_of(c)), c.paths.state);
}

net::own_certificate_ptr load_ended_certificate(const config::host_config& c,
                                                const net::own_certificate_ptr& shown) {
    if (!shown || c.peer.cert_file.empty()) return nullptr;
    const auto found = net::load_certificate(certificate_files_of(c), net::validity::ignored);
    if (!found || (*found)->shown.fingerprint() != shown->shown.fingerprint()) return nullptr;
    return *found;
}

result<void> keep_certificate(const std::filesystem::path& state_directory,
                              const net::own_certificate_ptr& accepted) {
    const auto path = state_directory / kept_certificate_name;
    const auto members = state_directory / met_certificates_name;
    if (!accepted) {
        auto gone = platform::remove_file_durably(path);
        auto members_gone = platform::remove_file_durably(members);
        return !gone ? gone : members_gone;
    }
    auto kept = write_if_changed(path, text_to_keep(accepted->texts));
    auto members_kept = write_if_changed(members, encode_met(accepted->met));
    return !kept ? kept : members_kept;
}

result<net::own_certificate_ptr> load_kept_certificate(const config::host_config& c) {
    const auto path = c.paths.state / kept_certificate_name;
    const auto text = platform::read_file(path, kept_certificate_max);
    if (!text) return text.error();
    const auto key = text->find(kept_private_key);
    const auto authorities = text->find(kept_authorities);
    if (key == std::string::npos || authorities == std::string::npos || authorities < key)
        return error{errc::corrupt,
                     fmt::format("\"{}\" does not contain a certificate", path.string())};
    net::certificate_texts texts;
    texts.certificate = text->substr(0, key);
    const auto key_begins = key + kept_private_key.size();
    texts.private_key = text->substr(key_begins, authorities - key_begins);
    texts.authorities = text->substr(authorities + kept_authorities.size());
    return knowing_members(
        net::make_certificate(certificate_files_of(c), std::move(texts), net::validity::ignored),
        c.paths.state);
}

std::string encode_met(const std::map<node_id, net::met_certificate>& met) {
    std::vector<stored_met_certificate> list;
    list.reserve(met.size());
    for (const auto& [node, shown] : met) list.push_back({node, shown});
    return api::encode(list).dump() + "\n";
}

net::own_certificate_ptr with_met(const net::own_certificate_ptr& own, node_id member,
                                  net::met_certificate told) {
    if (!own) return own;
    const auto found = own->met.find(member);
    const auto known = found == own->met.end() ? net::met_certificate() : found->second;
    const bool shows_one =
        told.fingerprint.size() == fingerprint_size &&
        told.fingerprint.find_first_not_of("0123456789abcdef") == std::string::npos;
    // The begin stays: otherwise an older one could follow.
    if (!shows_one) told = {"", known.begin};
    if (told == known || told.begin < known.begin) return own;
    const auto next = std::make_shared<net::own_certificate>(*own);
    next->met[member] = std::move(told);
    return next;
}

net::own_certificate_ptr knowing_only(const net::own_certificate_ptr& own, node_id member) {
    if (!own) return own;
    const auto next = std::make_shared<net::own_certificate>(*own);
    std::erase_if(next->met, [&](const auto& one) { return one.first != member; });
    return next;
}

bool is_certificate_of(const member& m, const net::certificate& shown,
                       const net::own_certificate_ptr& own) {
    const auto at = config::parse_endpoint(m.address);
    if (!shown.names(m.name) && !(at && shown.names(at->host))) return false;
    if (!shown.out_of_time()) return true;
    if (!own) return false;
    const auto known = own->met.find(m.id);
    return known != own->met.end() && known->second.is(shown);
}

net::own_certificate_ptr forget_strangers(const net::own_certificate_ptr& own,
                                          const cluster_state& state) {
    if (!own) return own;
    const auto next = std::make_shared<net::own_certificate>(*own);
    std::erase_if(next->met, [&](const auto& one) { return state.find(one.first) == nullptr; });
    return next->met.size() == own->met.size() ? own : next;
}

double renewal_notice(double lifetime) {
    return std::min(notice_max, lifetime * notice_part);
}

}  // namespace repld
