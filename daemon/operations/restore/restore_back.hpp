// The way back of a restore in place: the cluster keeps its old data. Here are also the steps that
// both ways need: the pause, and the start of the cluster's server.
#pragma once

#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "operations/restore/data_exchange.hpp"
#include "operations/restore/restore_note.hpp"

namespace repld {

class node_parts;

using restore_step = restore_note::step;

inline constexpr duration lead_again_limit = std::chrono::seconds(30);
inline constexpr const char* go_on_hint =
    "Type \"replctl cluster restore --finish\" on this node when that is mended.";

[[nodiscard]] data_exchange exchange_of(const node_parts& here, const restore_note& note);
using exchange_question = bool (*)(const data_exchange&);
[[nodiscard]] task<result<bool>> files_say(node_parts& here, data_exchange x,
                                           exchange_question what);

// Reason of the pause, for people; the restore knows its own pause by it.
[[nodiscard]] std::string pause_reason(const node_parts& here, const restore_note& note);
// Errors: refused (a person has paused the cluster), those of a pause.
[[nodiscard]] task<result<void>> pause_for_restore(node_parts& here, restore_note note);
// A pause that a person has made meanwhile stays.
[[nodiscard]] task<result<void>> resume_after_restore(node_parts& here, restore_note note);
// Starts the cluster's server as the primary, with the data that are in its place now.
[[nodiscard]] task<result<void>> serve_own(node_parts& here);

// Precondition: the cluster's server does not have the restored data, and will not get them. They
// are removed, unless a person may have written into them: then a server shows them again.
[[nodiscard]] task<result<void>> give_up_restored(node_parts& here, restore_note note);
// The old data serve again, and the restored ones are given up. Where the restore had not begun
// neither the server nor a pause is touched.
[[nodiscard]] task<result<void>> go_back(node_parts& here, restore_note note);
// The same after a failed step. Returns the error to show to people.
[[nodiscard]] task<error> undone(node_parts& here, restore_note note, error why);

}  // namespace repld
