// Finds commits whose wait for synchronous standbys was cancelled. A wait that ends while standbys
// reply counts as confirmed, so the result is certain but not complete.
#pragma once

#include <string>
#include <vector>

#include "postgres/server/server_link.hpp"

namespace repld::postgres {

class cancelled_waits {
public:
    explicit cancelled_waits(kept_link& link) : link_(link) {}

    // Adds them to `seen`, the answer of `life`.
    task<void> find(observation& seen, process_life life, boot_time deadline);

private:
    kept_link& link_;
    process_life waited_in_{};
    // At the last look:
    std::vector<sync_wait> waiting_{};
    std::string release_state_{};
    bool was_quiet_ = false;  // nothing could release a commit between it and the look before

    std::vector<sync_wait> suspects_{};
};

}  // namespace repld::postgres
