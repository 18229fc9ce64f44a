// Reads the facts for the gate's decisions. The working directory is the data directory.
#pragma once

#include <filesystem>

#include "postgres/gate/gate_decision.hpp"

namespace repld::gate {

// All but `state` and `now`. Errors: those of the control file.
[[nodiscard]] result<postgres::gate_facts> read_server_facts();
// Sets those two.
void refresh(postgres::gate_facts& facts, const std::filesystem::path& state_directory);

[[nodiscard]] postgres::local_segment inspect_local(const postgres::gate_facts& facts,
                                                    postgres::wal_segment segment);
[[nodiscard]] postgres::fetched_segment inspect_fetched(const postgres::gate_facts& facts,
                                                        postgres::wal_segment segment,
                                                        const std::filesystem::path& file);
// Whether recovery may follow the timeline of this history file.
[[nodiscard]] bool is_acceptable_history(const postgres::gate_facts& facts, timeline_id timeline,
                                         const std::filesystem::path& file);

// History files that recovery has been promised. It asks for each twice, and needs one answer.
[[nodiscard]] std::filesystem::path accepted_history(timeline_id timeline);

}  // namespace repld::gate
