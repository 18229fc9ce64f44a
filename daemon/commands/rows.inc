// Untyped commands, by the directory that they belong to. legacy.cpp reads the rows twice.

// commands
COMMAND("cluster explain", api_explain, person, in_cluster, here)
COMMAND("node explanation", api_node_explanation, people, in_cluster, here)
COMMAND("node service", api_service, person, in_cluster, here)
COMMAND("node start-check", api_start_check, person, none, here, 15s, nullptr, true)
COMMAND("node upstream", api_choose_upstream, people, in_cluster, leader)
COMMAND("standby follow", api_follow, person, led, here)
COMMAND("standby promote", api_promote, person, led, here)
COMMAND("standby replay", api_replay, person, in_cluster, here)
COMMAND("unsent wal", api_unsent_wal, member, in_cluster, here)

// membership
COMMAND("cluster create", api_create, person, none, here)
COMMAND("cluster force-quorum", api_force_quorum, person, in_cluster, here)
COMMAND("join.begin", join_begin, anybody | dry_run, in_cluster, leader)
COMMAND("join.cancel", join_cancel, anybody, in_cluster, leader)
COMMAND("join.finish", join_finish, anybody, in_cluster, leader)
COMMAND("node adopt", api_adopt, person, in_cluster, here)
COMMAND("node leave", api_leave, people, led, here)
COMMAND("node voter", api_voter, people, led, leader, 15s, settle_voter)
COMMAND("primary register", api_register_primary, person, none, here)
COMMAND("standby register", api_register_standby, person, none, here)

// operations
COMMAND("cluster abort", api_abort, people, led, here)
COMMAND("cluster acknowledge", api_acknowledge, people, in_cluster, here)
COMMAND("cluster pause", api_pause, people, led, leader, 15s, settle_pause)
COMMAND("cluster resume", api_resume, people, led, here)

// operations/join
COMMAND("node join", api_join, person, none, here)
COMMAND("witness join", api_join_witness, person, none, here)

// operations/rejoin
COMMAND("node rejoin", api_rejoin, people, led, here)
COMMAND("standby clone", api_clone, person, led, here)

// operations/restore
COMMAND("cluster restore", api_restore, people, anywhere, here)
COMMAND("cluster restore-new", api_restore_new, person, anywhere, here)
COMMAND("wal close", api_close_wal, member, in_cluster, leader, 75s)

// operations/switchover
COMMAND("server facts", api_server_facts, people, in_cluster, here)
COMMAND("standby switchover", api_switchover, people, led, leader, 24h, settle_switchover)


// status
COMMAND("cluster status", api_cluster_status, person, none, here)
COMMAND("node status", api_node_status, person, in_cluster, here)
