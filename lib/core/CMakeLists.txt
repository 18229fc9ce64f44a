add_library(repld_core STATIC
  admission.cpp
  cluster_state.cpp
  confirmed.cpp
  edit_distance.cpp
  election_record.cpp
  error.cpp
  forecast.cpp
  next_step.cpp
  pace.cpp
  placement.cpp
  plain_text.cpp
  promises.cpp
  quorum.cpp
  ranking.cpp
  readiness.cpp
  release.cpp
  remedy.cpp
  restored.cpp
  server_copy.cpp
  settings.cpp
  standby_progress.cpp
  sync_set.cpp
  sync_verdict.cpp
  types.cpp
  spans.cpp
  units.cpp
  upgrade.cpp
  upstream.cpp
  work_pause.cpp
  node/outbox.cpp
  node/standing.cpp
  node/own_server.cpp
  node/others.cpp
  node/guard_watch.cpp
  node/voter.cpp
  node/pause_record.cpp
  node/lease.cpp
  node/rounds.cpp
  node/reign.cpp
  node/identity.cpp
  node/eras.cpp
  node/next_ballot.cpp
  node/standby_watch.cpp
  node/commit_rules.cpp
  node/switchover.cpp
  node/changes.cpp
  node/vote_loans.cpp
  node/leaving.cpp
  node/primary.cpp
  node/leader.cpp
  node/fencing.cpp
  node/objection.cpp
  node/eligibility.cpp
  node/successor.cpp
  node/mandate.cpp
  node/vote_count.cpp
  node/preference.cpp
  node/wal_fetcher.cpp
  node/election.cpp
  node/upstream_link.cpp
  node/rejoin.cpp
  node/hung_server.cpp
  node/keeper.cpp
  node/server_requests.cpp
  node/entry.cpp
  node.cpp
  paused_start.cpp
  quoting.cpp
  strings.cpp
  utf8.cpp
)
target_link_libraries(repld_core PUBLIC repld_options repld_spdlog PRIVATE Boost::headers)  # spdlog for its fmt

# The same sources with a switch for every rule (rules.hpp): for tests and the simulator only.
if(REPLD_TESTS)
  get_target_property(core_sources repld_core SOURCES)
  add_library(repld_core_switches STATIC ${core_sources})
  target_compile_definitions(repld_core_switches PUBLIC REPLD_RULE_SWITCHES)
  target_link_libraries(repld_core_switches PUBLIC repld_options repld_spdlog PRIVATE Boost::headers)
endif()
