// `cluster upgrade` on the primary's daemon, and its requests to the other nodes.
#pragma once

namespace repld {

class command_table;
class major_upgrade;
class upgrade_trials;
struct upgrade_context;

void add_upgrade_commands(command_table& table, const upgrade_context& node,
                          major_upgrade& upgrades, upgrade_trials& trials);

}  // namespace repld
