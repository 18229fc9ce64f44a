// Makes the server of a joining host a standby that streams from the leader, from any state of its
// data directory.
#pragma once

#include <string>
#include <vector>

#include "async/asio.hpp"
#include "commands/answers.hpp"
#include "joining.hpp"
#include "logging/log.hpp"
#include "net/rpc.hpp"
#include "runtime/local_node.hpp"

namespace repld {

// Tells each step of a join: to replctl, to the log, and as the state of this node.
struct join_steps {
    join_state::attempt& attempt;
    net::progress_sink progress;
    logging::logger& log;
    std::vector<std::string> told{};
    // The point where the data left the history by a failover: the new member rejoins by itself.
    std::string left{};
    bool uses_data = false;  // the data on this host need the WAL that the leader keeps for them
    void operator()(std::string word, std::string text) {
        attempt.enter(word);
        told.push_back(text);
        log.info("join: " + text);
        progress({{"step", std::move(word)}, {"text", std::move(text)}});
    }
};

inline constexpr const char* left_history = "the data of this host left the history of the cluster";

// `begin`: the leader's answer; `args`: the arguments of the command.
task<result<void>> prepare_server(local_node& here, const json& begin, const json& args,
                                  join_steps& step);

}  // namespace repld
