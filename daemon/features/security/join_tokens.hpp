// One-time join tokens: "<id>-<secret>", both hexadecimal. They live in the memory of the daemon
// that made them, until they expire; a token serves one node, which may try again with it until it
// is a member.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"
#include "net/tls.hpp"

namespace repld {

inline constexpr std::size_t join_tokens_max = 64;

// The TLS key of a token: identity "join:<id>", key = the secret's bytes.
[[nodiscard]] result<net::psk> psk_of_token(std::string_view token);

class join_tokens {
public:
    // errc::refused when too many are open.
    result<std::string> make(duration lifetime, boot_time now);
    [[nodiscard]] std::optional<net::secret_bytes> find(std::string_view psk_identity,
                                                        boot_time now);
    // False when it has expired, was used by another installation or for another node id, or has
    // made its user a member already.
    bool use(std::string_view psk_identity, nonce identity, node_id id, boot_time now);
    // This installation is a member now.
    void spend(nonce identity);
    // True also for a token that is unknown.
    [[nodiscard]] bool is_spent(std::string_view psk_identity) const;

private:
    struct entry {
        net::secret_bytes secret;
        boot_time expires{};
        nonce used_by = 0;
        node_id used_for = 0;
        bool spent = false;
    };
    std::map<std::string, entry, std::less<>> entries_;
};

}  // namespace repld
