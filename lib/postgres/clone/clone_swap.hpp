// The last part of a clone, as an operation (operation/machine.hpp). It is one blocking call, so
// that cancelling the task that waits for it does not leave half a swap.
//
// The journal is "<staging directory>-swap". It holds the plan and no phase: the point of no return
// is the last rename, after which anybody may start the new data, and the directories show it.
#pragma once

#include <filesystem>

#include "core/result.hpp"
#include "postgres/datadir/swap.hpp"

namespace repld::postgres {

struct clone_swap {
    datadir_swap plan{};
    // The new data has hard links to the old files, so the old data must not be started afterwards.
    bool shares_files = false;
};

// Precondition: no server runs on the data directory. Errors: io; the swap was undone, unless the
// text says where the old data is. Then resume_clone_swap() tries again.
[[nodiscard]] result<void> run_clone_swap(const clone_swap& swap);

// Undoes or finishes an interrupted swap of this data directory, if there is one. Errors: corrupt,
// io.
[[nodiscard]] result<void> resume_clone_swap(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
