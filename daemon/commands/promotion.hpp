// Promotions that a person asks for.
#pragma once

#include "async/asio.hpp"
#include "commands/answers.hpp"
#include "commands/table.hpp"

namespace repld {

class local_node;

// Waits until this node, which was asked to stand, or another one is the primary. Returns the
// answer for the person. Without an explicit limit it waits for as long as the promotion runs
// (R42).
task<json> wait_until_primary(local_node& here, json result, command_call call);

// A person has seen the failovers, so failover_limit counts from now on. Every node counts the
// failovers that it has seen, so all are told. Returns their answers.
task<json> acknowledge_everywhere(local_node& here);

}  // namespace repld
