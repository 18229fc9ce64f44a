// `replctl cluster show`: every node, the quorum, and the problems with their remedies.
#pragma once

#include "session.hpp"

namespace repld::cli {

// Exit code: that of the answering daemon (`problems` if it saw some). It is `problems` too if the
// local daemon is down and another member answered.
[[nodiscard]] exit_code run_cluster_show(session& s);

// The answer in the format of the session.
void show_cluster(const session& s, const json& result);

// The answer without passwords: people write the conninfo, and may put one there.
[[nodiscard]] json without_passwords(json result);

// Each with its detail and hint. One that follows from another is a sentence of that one's detail.
[[nodiscard]] std::string diagnostics_text(std::vector<diagnostic> all, colours use);

}  // namespace repld::cli
