#include "join_tokens.hpp"

#include <array>
#include <cstddef>
#include <span>

#include <spdlog/fmt/fmt.h>

#include "core/hex.hpp"
#include "platform/host.hpp"

namespace repld {

namespace {

constexpr std::size_t id_bytes = 4;
constexpr std::size_t secret_size = 16;
constexpr std::string_view token_prefix = "join:";

}  // namespace

result<net::psk> psk_of_token(std::string_view token) {
    constexpr std::size_t length = 2 * id_bytes + 1 + 2 * secret_size;
    error bad{errc::usage, "invalid join token",
              "Use the token printed by \"replctl cluster token\", which looks like "
              "\"1a2b3c4d-0123...\"."};
    if (token.size() != length)
        bad.detail += fmt::format(" Expected {} characters, found {}.", length, token.size());
    if (token.size() != length || token[2 * id_bytes] != '-' ||
        token.find_first_of("ABCDEF") != std::string_view::npos)
        return bad;
    net::psk key;
    key.identity = std::string(token_prefix) + std::string(token.substr(0, 2 * id_bytes));
    key.key.resize(secret_size);
    if (!read_hex(token.substr(2 * id_bytes + 1), key.key)) return bad;
    return key;
}

result<std::string> join_tokens::make(duration lifetime, boot_time now) {
    std::erase_if(entries_, [now](const auto& e) { return e.second.expires <= now; });
    if (entries_.size() >= join_tokens_max)
        return error{
            errc::refused, "too many unused join tokens",
            fmt::format(
                "At most {} tokens can be valid at a time. Unused tokens expire automatically.",
                join_tokens_max)};
    std::array<std::uint8_t, id_bytes + secret_size> bytes{};
    platform::random_bytes(std::as_writable_bytes(std::span(bytes)));
    const std::span<const std::uint8_t> all(bytes);
    const std::string id = to_hex(all.first(id_bytes));
    entry e;
    for (const std::uint8_t byte : all.subspan(id_bytes)) e.secret.push_back(byte);
    e.expires = now + lifetime;
    entries_[std::string(token_prefix) + id] = std::move(e);
    return id + "-" + to_hex(all.subspan(id_bytes));
}

std::optional<net::secret_bytes> join_tokens::find(std::string_view psk_identity, boot_time now) {
    const auto it = entries_.find(psk_identity);
    if (it == entries_.end() || it->second.expires <= now) return std::nullopt;
    return it->second.secret;
}

bool join_tokens::use(std::string_view psk_identity, nonce identity, node_id id, boot_time now) {
    const auto it = entries_.find(psk_identity);
    if (it == entries_.end()) return false;
    entry& e = it->second;
    const bool others = e.used_by != 0 && (e.used_by != identity || e.used_for != id);
    if (e.expires <= now || others || e.spent) return false;
    e.used_by = identity;
    e.used_for = id;
    return true;
}

bool join_tokens::is_spent(std::string_view psk_identity) const {
    const auto it = entries_.find(psk_identity);
    return it == entries_.end() || it->second.spent;
}

void join_tokens::spend(nonce identity) {
    for (auto& [name, e] : entries_)
        if (e.used_by != 0 && e.used_by == identity) e.spent = true;
}

}  // namespace repld
