#include "node/commands/table.hpp"

#include "core/assert.hpp"

namespace repld {

void command_table::insert(command_entry entry) {
    const std::string name = entry.spec.name;
    const bool is_new = entries_.emplace(name, std::move(entry)).second;
    REPLD_ASSERT(is_new);
}

const command_entry* command_table::find(const std::string& name) const {
    const auto found = entries_.find(name);
    return found != entries_.end() ? &found->second : nullptr;
}

command_entry& command_table::at(const std::string& name) {
    const auto found = entries_.find(name);
    REPLD_ASSERT(found != entries_.end());
    return found->second;
}

}  // namespace repld
