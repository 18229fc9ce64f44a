// The notes about an earlier rewind in the state directory. Read and written off the event loop.
#pragma once

#include <filesystem>
#include <functional>
#include <utility>

#include "async/asio.hpp"
#include "postgres/server/server.hpp"

namespace repld {

class rewind_marks {
public:
    // `server` outlives this object.
    rewind_marks(postgres::local_server& server, std::filesystem::path state_directory)
        : server_(server), state_directory_(std::move(state_directory)) {}

    struct found {
        bool interrupted = false;  // half done: never started
        // Done, and never up since. A rewound server is consistent only with WAL of its source;
        // until it has been up once, it is not started without an upstream.
        bool rewound = false;
    };
    [[nodiscard]] task<result<found>> find();
    task<result<void>> note_rewound(bool rewound);
    // The data were replaced.
    task<result<void>> forget();
    // A server that lets clients in is consistent, however it was started. `is_changed`: a task has
    // it in hand.
    task<void> server_is_up(std::function<bool()> is_changed);

private:
    postgres::local_server& server_;
    std::filesystem::path state_directory_;
    bool may_be_rewound_ = true;  // the mark has not been looked at since
};

}  // namespace repld
