// Carries out the changes of a plan. Precondition: the process runs as root.
#pragma once

#include "setup/plan.hpp"

namespace repld::cli::setup {

// Files are replaced atomically and keep their owner, mode, ACL and SELinux label.
[[nodiscard]] result<void> apply_change(const change& step, const host_facts& host);

}  // namespace repld::cli::setup
