#include "features/security/secret_record.hpp"

#include <algorithm>
#include <tuple>

namespace repld {

namespace {

void merge_entry(api::secret_entry& into, const api::secret_entry& other) {
    into.serial = std::max(into.serial, other.serial);
    into.timeline = std::max(into.timeline, other.timeline);
    if (into.retired.empty()) into.retired = other.retired;
    for (const api::secret_holder& holder : other.holders)
        if (std::ranges::count(into.holders, holder.identity, &api::secret_holder::identity) == 0)
            into.holders.push_back(holder);
}

void merge_entries(secret_entries& into, const secret_entries& others) {
    for (const api::secret_entry& other : others) {
        const auto known = std::ranges::find(into, other.name, &api::secret_entry::name);
        if (known == into.end())
            into.push_back(other);
        else
            merge_entry(*known, other);
    }
    std::ranges::sort(into, [](const api::secret_entry& a, const api::secret_entry& b) {
        return std::tie(a.serial, a.name) < std::tie(b.serial, b.name);
    });
    if (into.size() > secret_entries_max) into.erase(into.begin(), into.end() - secret_entries_max);
}

void add_holder(api::secret_entry& entry, const member& m) {
    const api::secret_holder holder{m.identity, m.name, m.address};
    const auto known = std::ranges::find(entry.holders, m.identity, &api::secret_holder::identity);
    if (known == entry.holders.end())
        entry.holders.push_back(holder);
    else
        *known = holder;
}

}  // namespace

const api::secret_entry* find_generated(const secret_entries& entries, std::string_view name) {
    const auto found = std::ranges::find(entries, name, &api::secret_entry::name);
    return found != entries.end() && found->retired.empty() ? &*found : nullptr;
}

api::secret_entry& entry_for(secret_entries& entries, const std::string& name) {
    const auto found = std::ranges::find(entries, name, &api::secret_entry::name);
    if (found != entries.end()) return *found;
    const std::uint64_t serial = entries.empty() ? 1 : entries.back().serial + 1;
    if (entries.size() >= secret_entries_max) entries.erase(entries.begin());
    return entries.emplace_back(api::secret_entry{name, serial});
}

api::secret_record merge_records(api::secret_record first, const api::secret_record& second) {
    merge_entries(first.keys, second.keys);
    merge_entries(first.passwords, second.passwords);
    first.key_supplied = first.key_supplied || second.key_supplied;
    first.password_supplied = first.password_supplied || second.password_supplied;
    return first;
}

void add_holders(api::secret_record& record, const std::vector<member>& members) {
    for (secret_entries* entries : {&record.keys, &record.passwords})
        for (api::secret_entry& entry : *entries)
            if (entry.retired.empty())
                for (const member& m : members) add_holder(entry, m);
}

std::vector<api::secret_holder> former_holders(const secret_entries& entries, std::string_view name,
                                               const std::vector<member>& members) {
    std::vector<api::secret_holder> former;
    const auto entry = std::ranges::find(entries, name, &api::secret_entry::name);
    if (entry != entries.end())
        for (const api::secret_holder& holder : entry->holders)
            if (std::ranges::count(members, holder.identity, &member::identity) == 0)
                former.push_back(holder);
    return former;
}

bool is_successor(const secret_entries& entries, std::string_view candidate,
                  std::string_view present, const std::vector<member>& members) {
    const api::secret_entry* next = find_generated(entries, candidate);
    const api::secret_entry* now = find_generated(entries, present);
    return next != nullptr && now != nullptr && next->serial > now->serial &&
           former_holders(entries, candidate, members).empty();
}

}  // namespace repld
