// Checks a request of replctl or of another daemon, and runs its handler here or on the leader. The
// contract with replctl is in cli/README.md.
#pragma once

#include <functional>
#include <string>

#include "async/disk_worker.hpp"
#include "node/commands/table.hpp"
#include "node/services.hpp"

namespace repld {

class dispatcher {
public:
    // Checks the join token with that name, and consumes it for `joiner` unless that is null.
    // False: it is used up, or has expired.
    using token_check = std::function<bool(const std::string& token, const member* joiner)>;

    dispatcher(const command_table& table, const node_services& services, token_check use_token);

    // {"command", "args"} -> an encoded api::reply.
    task<json> answer(json request, net::request_origin origin, net::progress_sink progress);
    // The same as if the operator `by` had sent it to the control socket. The caller has checked
    // that they may.
    task<json> answer_for(std::string by, std::string command, json arguments,
                          net::progress_sink progress);

private:
    // `by`: the operator of a local request; empty: the user at the other end of the socket.
    task<json> dispatch(json request, net::request_origin origin, std::string by,
                        net::progress_sink progress);
    task<json> run(const command_entry& command, json arguments, net::request_origin origin,
                   std::string by, net::progress_sink progress);
    task<result<void>> admit(const command_entry& command, json& arguments,
                             const net::request_origin& origin, std::string by);
    task<std::string> operator_name(std::uint32_t user);
    [[nodiscard]] result<void> check_token(const command_entry& command, const json& arguments,
                                           const net::request_origin& origin) const;

    const command_table& table_;
    cluster_service& cluster_;
    peer_service& peers_;
    host_service& host_;
    const server_service* server_;
    token_check use_token_;
    async::disk_worker user_lookup_;  // a directory service can hang for long
};

}  // namespace repld
