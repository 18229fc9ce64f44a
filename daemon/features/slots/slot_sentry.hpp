// Keeps a consumer out of a logical slot without changing the slot or needing another one (R48).
// A sentry is a backend that has acquired the slot. It outlives the daemon, but not the server.
#pragma once

#include "features/slots/slot_access.hpp"

namespace repld {

// Ends the sessions of the consumers, and posts the missing sentries. Returns the slots that have
// one. Works on a standby too, and lasts through its promotion.
task<result<slot_names>> occupy_slots(slot_session& session, slot_names names);
// Returns when the slot is free.
task<result<void>> vacate_slot(slot_session& session, std::string name);
task<result<void>> vacate_other_slots(slot_session& session, slot_names kept);

}  // namespace repld
