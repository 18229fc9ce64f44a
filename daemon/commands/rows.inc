// Untyped commands, by the directory that they belong to. legacy.cpp reads the rows twice.

// operations
COMMAND("cluster abort", api_abort, people, led, here)
COMMAND("cluster acknowledge", api_acknowledge, people, in_cluster, here)
COMMAND("cluster pause", api_pause, people, led, leader, 15s, settle_pause)
COMMAND("cluster resume", api_resume, people, led, here)

// operations/restore
COMMAND("cluster restore", api_restore, people, anywhere, here)
COMMAND("cluster restore-new", api_restore_new, person, anywhere, here)
COMMAND("wal close", api_close_wal, member, in_cluster, leader, 75s)


// status
COMMAND("cluster status", api_cluster_status, person, none, here)
COMMAND("node status", api_node_status, person, in_cluster, here)
