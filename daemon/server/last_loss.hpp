// The transactions that the last rewind or clone discarded. Stored as "last-loss.json" in the state
// directory, so that the alert about them outlives a restart. Event loop only.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "api/fields.hpp"
#include "logging/log.hpp"
#include "node/host.hpp"
#include "postgres/rewind/lost_wal.hpp"

namespace repld {

class last_loss {
public:
    struct record {
        int version = 1;
        std::uint64_t transactions = 0;
        std::chrono::seconds time{};  // since 1970
        timeline_id timeline = 0;     // of the discarded WAL; 0: an older release wrote the record

        void fields(auto& field) {
            API_FIELDS(version, transactions, time);
            API_FIELDS_IF_SET(timeline);
        }
    };

    // The references outlive this object.
    last_loss(host_service& host, logging::logger& log) : host_(host), log_(log) {}

    task<void> load();
    // A rejoin without loss does not replace an earlier record.
    task<void> note(postgres::lost_wal lost, timeline_id timeline);
    [[nodiscard]] const std::optional<record>& get() const { return last_; }

private:
    host_service& host_;
    logging::logger& log_;
    std::optional<record> last_;
};

}  // namespace repld
