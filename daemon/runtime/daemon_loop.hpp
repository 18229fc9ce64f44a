// The event loop of the program.
#pragma once

#include "async/asio.hpp"

namespace repld {

// A loop whose coroutines can be ended while the objects that they use still exist. Its destructor
// would do it after theirs: some clear a flag, or a turn, of their owner.
class daemon_loop : public asio::io_context {
public:
    daemon_loop() : asio::io_context(1) {}
    void end_coroutines() { shutdown(); }
};

}  // namespace repld
