// The pipe by which a postmaster's children learn of its death (postmaster_alive_fds). They all
// wake then and keep it from the CPU, so its pidfd tells the same only when most of them are gone.
#pragma once

#include <sys/types.h>

#include "platform/unique_fd.hpp"

namespace repld::postgres {

// A reading end of its own. Nothing is ever written to the pipe: it becomes readable when the
// postmaster's files are closed. Not valid: there is no such pipe, or it is another user's.
[[nodiscard]] platform::unique_fd open_life_pipe(pid_t postmaster);

}  // namespace repld::postgres
