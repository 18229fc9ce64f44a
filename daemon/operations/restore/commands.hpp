// `cluster restore`: the entry points of this directory.
#pragma once

#include "node/commands/table.hpp"
#include "operations/membership/create.hpp"
#include "operations/restore/stager.hpp"

namespace repld {

void add_restore_commands(command_table& table, restore_context& context,
                          const create_context& creation);

// At the start of the daemon: undoes or completes an interrupted restore in place. During another
// pause, and for a new cluster, it only reports that `--finish` is needed.
task<void> resume_restore_at_start(restore_context& context);

// Whether the journal says that a restore needs the pause with this number (R34), or is unreadable.
task<bool> restore_needs_pause(restore_stager& stager, nonce work);

}  // namespace repld
