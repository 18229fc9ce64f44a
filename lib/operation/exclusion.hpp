// Which operations may run on one host at the same time. Pure.
#pragma once

#include "operation/machine.hpp"

namespace repld::operation {

enum class kind { restore, upgrade, clone, restart };

struct claim {
    kind is = kind::restore;
    phase at = phase::preparing;
    bool owns_server = false;  // nothing else may start, stop or query the local server
};

// True if `wanted` may not begin while `running` is in progress.
[[nodiscard]] constexpr bool excludes(const claim& running, const claim& wanted) {
    if (running.is == wanted.is) return true;
    // A clone repairs a standby, including a former primary whose restore or upgrade is stuck.
    if (wanted.is == kind::clone) return running.owns_server;
    if (running.is == kind::clone) return false;
    if (running.is != kind::restore && wanted.is != kind::restore) return true;
    // The cleanup of a restore touches neither the server nor its data directory.
    const claim& restore = running.is == kind::restore ? running : wanted;
    return restore.at != phase::finishing;
}

}  // namespace repld::operation
