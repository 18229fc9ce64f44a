#include "api/codec.hpp"

#include "api/cause.hpp"
#include "protocol/state_codec.hpp"

namespace repld::api {

field_reader::field_reader(const json& object, strictness mode) : object_(object), mode_(mode) {
    if (!object.is_object())
        throw std::invalid_argument(std::string("type must be object, but is ") +
                                    object.type_name());
}

const json* field_reader::find(const char* key) const {
    const auto found = object_.find(key);
    return found != object_.end() ? &*found : nullptr;
}

void field_reader::read(const json& from, void* into, read_function* how) const {
    try {
        how(from, into, mode_);
    } catch (const std::exception&) {
        if (mode_ == strictness::strict) throw;
    }
}

json wire<reported_cause>::write(const reported_cause& value) {
    return value.name();
}

reported_cause wire<reported_cause>::read(const json& from, strictness) {
    return reported_cause::named(from.get<std::string>());
}

json wire<lsn>::write(lsn value) {
    return value.valid() ? json(to_string(value)) : json();
}

lsn wire<lsn>::read(const json& from, strictness) {
    if (from.is_null()) return {};
    if (const auto parsed = parse_lsn(from.get<std::string>())) return *parsed;
    throw std::invalid_argument("invalid LSN " + from.dump());
}

json wire<wal_position>::write(const wal_position& value) {
    return json::array({value.timeline, value.end.value});
}

wal_position wire<wal_position>::read(const json& from, strictness) {
    wal_position value;
    value.timeline = from.at(0).get<timeline_id>();
    value.end.value = from.at(1).get<std::uint64_t>();
    return value;
}

json wire<member>::write(const member& value) {
    return protocol::encode(value);
}

member wire<member>::read(const json& from, strictness) {
    auto decoded = protocol::decode_member(from);
    if (!decoded) throw std::invalid_argument(decoded.error().detail);
    return std::move(*decoded);
}

void apply_changes(json& arguments, const json& before, const json& after) {
    for (const auto& [key, value] : before.items())
        if (!after.contains(key)) arguments.erase(key);
    for (const auto& [key, value] : after.items())
        if (!before.contains(key) || before[key] != value) arguments[key] = value;
}

}  // namespace repld::api
