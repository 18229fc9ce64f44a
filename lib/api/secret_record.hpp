// What the members know about the cluster's secrets: which of them repld has generated, and which
// hosts have had them. It is exchanged between members, and stored in secrets.json.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "api/fields.hpp"
#include "core/types.hpp"

namespace repld::api {

enum class secret_origin { unknown, generated, supplied };
constexpr auto wire_names(secret_origin) {
    return std::array{"unknown", "generated", "supplied"};
}

struct secret_holder {
    nonce identity = 0;  // of the installation
    std::string name{};
    std::string address{};
    bool operator==(const secret_holder&) const = default;

    void fields(auto& field) { API_FIELDS(identity, name, address); }
};

// A secret that repld has generated, or a key that it has retired.
struct secret_entry {
    std::string name{};        // a digest, which reveals nothing about the secret
    std::uint64_t serial = 0;  // later secrets have higher numbers
    std::vector<secret_holder> holders{};
    std::string retired{};     // a retired key in hexadecimal (R60)
    timeline_id timeline = 0;  // the latest on which the role had this password
    // The password was set while a removed host could still have fetched it with the cluster key.
    bool provisional = false;
    bool operator==(const secret_entry&) const = default;

    void fields(auto& field) {
        API_FIELDS(name, serial);
        API_FIELDS_IF_SET(holders, retired, timeline, provisional);
    }
};

struct secret_record {
    std::vector<secret_entry> keys{};  // both lists are in the order of `serial`
    std::vector<secret_entry> passwords{};
    // A secret without an entry is known to be the operator's.
    bool key_supplied = false;
    bool password_supplied = false;
    bool operator==(const secret_record&) const = default;

    void fields(auto& field) {
        API_FIELDS_IF_SET(keys, passwords, key_supplied, password_supplied);
    }
};

}  // namespace repld::api
