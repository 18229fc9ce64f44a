// The common part of `standby clone` and `node join`: the source of the copy, its options, and
// progress reports.
#pragma once

#include <string>

#include "api/rejoin.hpp"
#include "node/services.hpp"
#include "server/server_copies.hpp"

namespace repld {

// The options of a copy, without its source. A named member overrides the clone command of
// repld.yaml. Errors: usage, configuration.
[[nodiscard]] result<clone_wish> clone_options_of(const config::postgres_section& postgres,
                                                  const api::copy_options& options);
// The connection string of a member that may be copied. A copy of a standby is as old as its
// replay, and the WAL after that must still exist.
task<result<std::string>> conninfo_to_copy(const node_services& ctx, std::string name);
void report_copy(const server_copies& copies, const net::progress_sink& progress);
// Reports once a second, even if the copying itself reports nothing for hours.
task<result<void>> copy_with_progress(server_copies& copies, clone_wish options,
                                      net::progress_sink progress);
// `standby clone`, before anything is done to the server. Errors: those of server_copies::make().
task<result<void>> copy_member(const node_services& ctx, server_copies& copies,
                               api::copy_options options, net::progress_sink progress);

// clone_options_of(), with the source and the upstream of a member's copy.
[[nodiscard]] task<result<clone_wish>> clone_wish_for(const node_services& ctx,
                                                      api::copy_options options);

}  // namespace repld
