#include "features/poolers/pooler_record.hpp"

#include <algorithm>

#include "api/stored.hpp"

namespace repld {

void pooler_record::add(const held_databases& more) {
    const auto same = std::find_if(held.begin(), held.end(), [&](const held_databases& h) {
        return h.console == more.console;
    });
    if (same == held.end()) {
        held.push_back(more);
        return;
    }
    for (const std::string& name : more.names)
        if (!has(more.console, name)) same->names.push_back(name);
}

bool pooler_record::names(const std::string& console) const {
    return std::any_of(held.begin(), held.end(),
                       [&](const held_databases& h) { return h.console == console; });
}

bool pooler_record::has(const std::string& console, const std::string& name) const {
    return std::any_of(held.begin(), held.end(), [&](const held_databases& h) {
        return h.console == console &&
               std::find(h.names.begin(), h.names.end(), name) != h.names.end();
    });
}

std::string encode(const pooler_record& record) {
    return api::encode(record).dump() + "\n";
}

result<pooler_record> decode_pooler_record(std::string_view text) {
    const auto stored =
        api::decode_stored<pooler_record>(text, "could not parse the list of paused poolers");
    if (!stored) return stored.error();
    pooler_record record{stored->operation, {}};
    for (const held_databases& each : stored->held) record.add(each);
    return record;
}

bool may_release(const release_view& v) {
    if (v.hopeless || v.ending) return true;
    if (!v.writable || v.switching) return false;
    return v.late || (v.routed && v.told);
}

bool may_route(const route_view& v) {
    if (!v.waiting) return v.writable;
    if (v.ending) return false;
    return v.ready || (v.late && v.writable);
}

}  // namespace repld
