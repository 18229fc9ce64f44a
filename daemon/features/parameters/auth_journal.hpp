// Takes back the authentication files that `cluster hba` has replaced on this node, if repld ends
// before the commit.
#pragma once

#include <filesystem>

#include "features/parameters/config_files.hpp"

namespace repld {

class scheduler;
struct node_services;

// In the state directory. Removing it commits the change.
[[nodiscard]] std::filesystem::path auth_journal_file(const node_services& node);

// The next two block on the disk. Errors: io, corrupt.

// Call it before replace_files().
[[nodiscard]] result<void> write_auth_journal(const std::filesystem::path& journal,
                                              const file_texts& files);
// Restores each file that has not been edited since, and removes the journal. False: there is none.
[[nodiscard]] result<bool> undo_auth_journal(const std::filesystem::path& journal);

// Does that at the start, and reloads the server.
void add_auth_journal_job(scheduler& jobs, const node_services& node);

}  // namespace repld
