// The cluster's record of known damage, as this node has it. Any member may add to it, and copies
// merge to the same result in any order. features/damage stores, spreads and reports it. No I/O.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "api/damage.hpp"
#include "node/services.hpp"

namespace repld {

class damage_record {
public:
    // Adds the entry, or replaces the one of that kind and subject. A change reopens it.
    void raise(api::damage_entry entry);
    void repair(api::damage_kind kind, const std::string& subject);
    void acknowledge(api::damage_kind kind, const std::string& subject);
    void merge(const std::vector<api::damage_entry>& others);
    // Merges the stored copy. What was raised before this counts as later.
    void load(const std::vector<api::damage_entry>& stored);
    void forget(const std::function<bool(const api::damage_entry&)>& is_obsolete);

    [[nodiscard]] const std::vector<api::damage_entry>& entries() const { return entries_; }
    // Null: there is none. Invalid after the next change.
    [[nodiscard]] const api::damage_entry* find(api::damage_kind kind,
                                                const std::string& subject) const;
    [[nodiscard]] std::vector<api::damage_entry> unrepaired(api::damage_kind kind) const;
    // Equal for equal copies; 0 for an empty one.
    [[nodiscard]] std::uint32_t digest() const { return digest_; }

    [[nodiscard]] bool is_loaded() const { return loaded_; }
    [[nodiscard]] bool is_saved() const { return loaded_ && saved_ == digest_; }
    void note_saved(std::uint32_t digest) { saved_ = digest; }

private:
    void put(api::damage_entry entry);
    void update_digest();

    std::vector<api::damage_entry> entries_;  // by kind and subject
    std::uint32_t digest_ = 0;
    std::uint32_t saved_ = 0;
    bool loaded_ = false;
};

// The archive's entries that are neither repaired nor acknowledged.
[[nodiscard]] std::vector<api::damage_entry> open_archive_damage(const damage_record& record,
                                                                 const cluster_state& state);

// False: the record was not on this node's disk within `limit`.
[[nodiscard]] task<bool> await_saved(node_services node, duration limit);

}  // namespace repld
