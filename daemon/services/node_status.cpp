#include "services/node_status.hpp"

namespace repld {

using json = nlohmann::json;

namespace {

// Every field once, for both directions. `required` ones were in the first release; a daemon of
// another version may leave the rest out.
template <class Status, class Codec>
void each_field(Status& s, Codec& codec) {
    codec.required("id", s.id);
    codec.required("role", s.role);
    codec.required("state", s.state);
    codec.required("reason", s.reason);
    codec.required("upstream", s.upstream);
    codec.required("streaming", s.streaming);
    codec.required("writable", s.writable);
    codec.required("timeline", s.timeline);
    codec.required("receive", s.receive.value);
    codec.required("replay", s.replay.value);
    codec.required("lag_seconds", s.lag_seconds);
    codec.required("term", s.term);
    codec.required("leader", s.leader);
    codec.required("server_version", s.server_version);
    codec.required("program_version", s.program_version);
    codec.required("leads", s.leads);
    codec.required("has_quorum", s.has_quorum);
    codec.required("voters", s.voters);
    codec.required("reached", s.reached);
    codec.required("lease_left_ms", s.lease_left_ms);
    codec.optional("guard", s.guard);
    codec.optional("archived_history", s.archived_history);
    codec.optional("paused_ms", s.paused_ms);
    codec.optional("certificate", s.certificate);
    codec.optional("certificate_begin", s.certificate_begin);
    codec.optional("few_rounds", s.few_rounds);
    codec.optional("poolers", s.poolers);
}

struct status_writer {
    json& body;
    template <class T>
    void required(const char* key, const T& value) {
        body[key] = value;
    }
    template <class T>
    void optional(const char* key, const T& value) {
        body[key] = value;
    }
};

struct status_reader {
    const json& body;
    template <class T>
    void required(const char* key, T& value) {
        body.at(key).get_to(value);
    }
    template <class T>
    void optional(const char* key, T& value) {
        if (body.contains(key)) body.at(key).get_to(value);
    }
};

std::string string_field(const json& object, const char* key) {
    const auto found = object.find(key);
    return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
}

json encode_waiting(const std::vector<waiting_switchover>& waiting) {
    json list = json::array();
    for (const waiting_switchover& one : waiting)
        list.push_back({{"to", one.to}, {"by", one.by}, {"until", one.until}});
    return list;
}

std::vector<waiting_switchover> decode_waiting(const json& list) {
    std::vector<waiting_switchover> waiting;
    if (!list.is_array()) return waiting;
    for (const json& one : list)
        if (const auto to = one.find("to"); to != one.end() && to->is_number_unsigned())
            waiting.push_back(
                {to->get<node_id>(), string_field(one, "by"), string_field(one, "until")});
    return waiting;
}

}  // namespace

json encode(const std::vector<host_trouble>& troubles) {
    json list = json::array();
    for (const host_trouble& one : troubles) {
        list.push_back({{"text", one.text}, {"hint", one.hint}});
        if (!one.check.empty()) list.back()["check"] = one.check;
    }
    return list;
}

std::vector<host_trouble> decode_troubles(const json& list) {
    std::vector<host_trouble> troubles;
    if (!list.is_array()) return troubles;
    for (const json& one : list)
        if (auto text = string_field(one, "text"); !text.empty())
            troubles.push_back(
                {std::move(text), string_field(one, "hint"), string_field(one, "check")});
    return troubles;
}

host_trouble trouble_of(const error& e) {
    std::string text = e.message + (e.detail.empty() ? "" : ": " + e.detail);
    while (!text.empty() && (text.back() == '.' || text.back() == '\n')) text.pop_back();
    for (std::size_t at = text.find('\n'); at != std::string::npos; at = text.find('\n', at))
        text.replace(at, 1, "; ");
    return {std::move(text), e.hint};
}

json encode(const node_status& s) {
    json body = {
        {"replay_age_seconds", s.replay_age_seconds ? json(*s.replay_age_seconds) : json()},
        {"troubles", encode(s.troubles)}};
    status_writer writer{body};
    each_field(s, writer);
    if (s.shutting_down) body["shutting_down"] = true;
    if (!s.waiting.empty()) body["waiting"] = encode_waiting(s.waiting);
    return body;
}

std::optional<node_status> decode_status(const json& body) {
    try {
        node_status s;
        status_reader reader{body};
        each_field(s, reader);
        s.troubles = decode_troubles(body.value("troubles", json()));
        reader.optional("shutting_down", s.shutting_down);
        s.waiting = decode_waiting(body.value("waiting", json()));
        if (const auto age = body.find("replay_age_seconds"); age != body.end() && !age->is_null())
            s.replay_age_seconds = age->get<double>();
        return s;
    } catch (const json::exception&) {
        return std::nullopt;
    }
}

std::uint64_t lag_of(const node_status& standby, const node_status* primary) {
    if (primary == nullptr || !standby.replay.valid() || primary->replay <= standby.replay)
        return 0;
    return primary->replay.value - standby.replay.value;
}

}  // namespace repld
