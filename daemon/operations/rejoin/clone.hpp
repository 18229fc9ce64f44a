// The common part of `standby clone` and `node join`: the source of the copy, its options, and
// progress reports.
#pragma once

#include <string>

#include "commands/answers.hpp"
#include "core/result.hpp"
#include "net/rpc.hpp"
#include "server/server_host.hpp"

namespace repld {

class local_node;

// The options of a copy, without its source. A member that is named overrides the clone command of
// repld.yaml. Errors: usage, configuration.
[[nodiscard]] result<clone_wish> clone_wish_of(const local_node& here, const json& args);
// Whether a standby may be copied instead of the primary: the copy is as old as its replay, and the
// WAL after that must still be there.
task<result<std::string>> conninfo_to_copy(local_node& here, std::string name);
[[nodiscard]] json copy_report(const local_node& here);
// Reported once a second, even if the copying itself reports nothing for hours.
task<result<void>> copy_and_tell(local_node& here, clone_wish wish, net::progress_sink progress);
// `standby clone`, before anything is done to the server. Errors: those of server_copies::make().
task<result<void>> copy_member(local_node& here, json args, net::progress_sink progress);

}  // namespace repld
