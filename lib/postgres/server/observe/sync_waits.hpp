// Finds commits whose wait for synchronous standbys was cancelled. A wait that ends while standbys
// reply counts as confirmed, so the result is certain but not complete.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "postgres/server/session/link.hpp"

namespace repld::postgres {

class cancelled_waits {
public:
    explicit cancelled_waits(kept_link& link) : link_(link) {}

    // Adds them to `seen`, the answer of `life`, and dates its longest wait.
    task<void> find(observation& seen, process_life life, boot_time deadline);

private:
    void date_waits(observation& seen, bool same_primary);

    kept_link& link_;
    process_life waited_in_{};
    // At the last look:
    std::vector<sync_wait> waiting_{};
    boot_time looked_at_{};
    std::map<std::string, boot_time> absent_at_{};  // the last look without each of these waits
    std::string release_state_{};
    boot_time quiet_since_{};  // nothing could release a commit after this look

    std::vector<sync_wait> suspects_{};
    std::vector<sync_wait> found_{};  // by the last look, for the next one to confirm
};

}  // namespace repld::postgres
