// The cluster state and the durable state as JSON. The first travels in messages and answers, the
// second is the payload of the register file. Settings are written as in `cluster settings`, so
// that people can read the file. README.md describes the forms.
#pragma once

#include <string>

#include <nlohmann/json.hpp>

#include "core/durable_state.hpp"
#include "core/remedy.hpp"
#include "core/result.hpp"

namespace repld::protocol {

[[nodiscard]] nlohmann::json encode(const member& m);
[[nodiscard]] std::string encode_durable(const durable_state& state);

// errc::protocol: a field is missing, of the wrong kind or out of range (DETAIL names it).
[[nodiscard]] result<member> decode_member(const nlohmann::json& body);
// errc::corrupt, with the same detail.
[[nodiscard]] result<durable_state> decode_durable(const std::string& text);

// For the message codec. These add their value to a JSON text.
void append_json(std::string& out, const cluster_state& state);
void append_json(std::string& out, const cluster_settings& settings);
void append_json(std::string& out, const accepted_value& value);
void append_json(std::string& out, const last_written& w);
// These throw bad_field.
[[nodiscard]] cluster_state read_cluster_state(const nlohmann::json& body);
[[nodiscard]] cluster_settings read_settings(const nlohmann::json& body);
[[nodiscard]] accepted_value read_accepted(const nlohmann::json& body);
[[nodiscard]] ballot read_ballot(const nlohmann::json& object, const char* key);
[[nodiscard]] last_written read_written(const nlohmann::json& object, const char* key);
[[nodiscard]] wal_position read_position(const nlohmann::json& object, const char* key);

[[nodiscard]] nlohmann::json encode(const node_report& report);
[[nodiscard]] result<node_report> decode_report(const nlohmann::json& body);

inline constexpr auto origin_fields = [](auto codec, auto& origin) {
    codec("proven", origin.proven);
    codec("source", origin.source);
    codec("shown", origin.shown);
    codec.if_set("diverged", origin.diverged);
};

// Both a message and a part of the durable state.
inline constexpr auto notice_fields = [](auto codec, auto& notice) {
    codec("era", notice.era);
    codec("leader", notice.leader);
    codec("address", notice.address);
};

}  // namespace repld::protocol
