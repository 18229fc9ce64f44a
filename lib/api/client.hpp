// Typed requests to other daemons. The typed functions are not coroutines and encode the request at
// once, so it need not outlive the call.
#pragma once

#include <string>
#include <utility>

#include "api/request_context.hpp"
#include "async/asio.hpp"

namespace repld {

class command_client {
public:
    static constexpr duration forward_limit = api::command_spec{}.limit;

    command_client() = default;
    command_client(const command_client&) = delete;
    command_client& operator=(const command_client&) = delete;
    virtual ~command_client() = default;

    // Asks one peer. If it does not answer, the reply has the transport's error and is not
    // `answered`.
    template <class Request>
    task<api::reply_to<Request>> call(node_id peer, const Request& request,
                                      duration limit = Request::command.limit,
                                      api::progress_sink progress = {}) {
        return decoded<Request>(
            call(peer, api::encode_request(request), limit, std::move(progress)));
    }

    // Asks the leader, which may be this node. If there is none at the moment, the request waits
    // for some seconds, and `limit` counts from then on.
    template <class Request>
    task<api::reply_to<Request>> call_leader(const Request& request,
                                             duration limit = Request::command.limit,
                                             api::progress_sink progress = {}) {
        return decoded<Request>(
            ask_leader(Request::command.name, api::encode(request), std::move(progress), limit));
    }

    // Passes on the request that a handler has received, with the handler's changes to it, in the
    // name of the same operator and with progress reports. Fails if it was already forwarded.
    template <class Request>
    task<api::reply_to<Request>> forward(node_id peer, const Request& request,
                                         const request_context& context,
                                         duration limit = Request::command.limit) {
        return decoded<Request>(pass_to(peer, Request::command.name, arguments(request, context),
                                        context.progress, limit));
    }
    template <class Request>
    task<api::reply_to<Request>> forward_to_leader(const Request& request,
                                                   const request_context& context,
                                                   duration limit = Request::command.limit) {
        return decoded<Request>(ask_leader(Request::command.name, arguments(request, context),
                                           context.progress, limit));
    }

    // The transport; features use the typed functions. call() sends {"command", "args"}, and fails
    // at once with errc::unreachable if there is no link. The other two return a refusal instead of
    // an error, and mark the request as forwarded.
    virtual task<result<json>> call(node_id to, json request, duration limit,
                                    api::progress_sink progress = {}) = 0;
    virtual task<json> ask_leader(std::string command, json args, api::progress_sink progress = {},
                                  duration limit = forward_limit) = 0;
    virtual task<json> pass_to(node_id to, std::string command, json args,
                               api::progress_sink progress = {},
                               duration limit = forward_limit) = 0;

private:
    template <class Request, class Body>
    static task<api::reply_to<Request>> decoded(task<Body> pending) {
        Body body = co_await std::move(pending);
        co_return api::decode_reply<typename Request::response>(std::move(body));
    }

    template <class Request>
    static json arguments(const Request& request, const request_context& context) {
        json changed = context.arguments;
        api::apply_changes(changed, api::encode(api::decode<Request>(changed).value_or(Request{})),
                           api::encode(request));
        return changed;
    }
};

}  // namespace repld
