// Reduces the findings of `cluster show` and `doctor` to their root causes. Pure.
//
// Checks report everything they see. The table of causes (api/cause.hpp) names the root causes of
// each, and root_causes.cpp says which findings show such a root cause. The effects are removed.
// A finding is removed only in favor of one that is at least as
// serious, or that the operator intends.
#pragma once

#include <vector>

#include "api/diagnostic.hpp"

namespace repld {

// "daemon" without a peer is a host that does not respond. With one, it is what a running daemon
// reports about itself, such as a changed address, and has no root cause, effect or excuse.
[[nodiscard]] bool is_daemon_report(const diagnostic& f);

void keep_root_causes(std::vector<diagnostic>& all);

}  // namespace repld
