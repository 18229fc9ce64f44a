// `cluster hba`: applies this node's pg_hba.conf and pg_ident.conf to all data nodes.
#pragma once

#include <memory>

#include "features/parameters/sync_sides.hpp"

namespace repld {

class command_table;

void add_hba_commands(command_table& table, const node_services& node,
                      const std::shared_ptr<files_lock>& lock);

}  // namespace repld
