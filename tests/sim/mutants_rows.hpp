// The common part of the files with the table of mutants.
#pragma once

#include "mutants.hpp"

namespace repld::sim {

// Which promise may break; any of them counts.
inline const std::vector<checker> two_primaries{checker::p1_leases, checker::p1_writers};
inline const std::vector<checker> lost{checker::p2_lost_write, checker::invariant_sync_set};
inline const std::vector<checker> the_register{checker::register_lost_value,
                                               checker::register_promise_back, checker::p1_leases,
                                               checker::p1_writers};
inline const std::vector<checker> any_safety{
    checker::p1_leases,          checker::p1_writers,          checker::p2_lost_write,
    checker::invariant_sync_set, checker::register_lost_value, checker::register_promise_back};
inline const std::vector<checker> not_healed{checker::p5_not_healed, checker::not_rejoined};

[[nodiscard]] std::vector<mutant> ballot_mutants();
[[nodiscard]] std::vector<mutant> grant_mutants();
[[nodiscard]] std::vector<mutant> lease_mutants();
[[nodiscard]] std::vector<mutant> closing_mutants();
[[nodiscard]] std::vector<mutant> server_mutants();
[[nodiscard]] std::vector<mutant> position_mutants();
[[nodiscard]] std::vector<mutant> synchronous_mutants();
[[nodiscard]] std::vector<mutant> kept_write_mutants();
[[nodiscard]] std::vector<mutant> member_mutants();
[[nodiscard]] std::vector<mutant> timeline_mutants();
[[nodiscard]] std::vector<mutant> guard_mutants();
[[nodiscard]] std::vector<mutant> placement_mutants();
[[nodiscard]] std::vector<mutant> request_mutants();
[[nodiscard]] std::vector<mutant> origin_mutants();
[[nodiscard]] std::vector<mutant> wait_mutants();

}  // namespace repld::sim
