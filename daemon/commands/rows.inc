// Untyped commands, by the directory that they belong to. legacy.cpp reads the rows twice.

// status
COMMAND("node status", api_node_status, person, in_cluster, here)
