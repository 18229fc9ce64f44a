// The commands that a daemon answers. Each feature adds its own; see README.md.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "api/request_context.hpp"
#include "async/asio.hpp"

namespace repld {

// A command with its types erased. The functions throw invalid_arguments.
struct command_entry {
    api::command_spec spec;
    std::function<task<json>(request_context)> run;
    std::function<std::optional<error>(json& arguments)> prepare{};            // may be empty
    std::function<std::optional<json>(const json& arguments)> answer_early{};  // may be empty
    bool (*is_read_only)(const json& arguments) = nullptr;                     // may be null
};

struct invalid_arguments {
    std::string detail;
};

class command_table {
public:
    // Registers `handler(bound..., request, context)` for Request::command. The handler may leave
    // out the context, or both the request and the context. It returns an api::reply_to<Request>
    // or anything that converts to one, directly or as a task. As with std::bind_front, `bound` is
    // copied: pass a pointer (`this` for a member function), std::ref() or a struct of references.
    // The copies live as long as the table.
    template <class Request, class Handler, class... Bound>
    void add(Handler handler, Bound... bound) {
        command_entry entry;
        entry.spec = Request::command;
        entry.run = [function = std::bind_front(std::move(handler), std::move(bound)...)](
                        request_context context) mutable {
            return invoke<Request>(function, std::move(context));
        };
        if constexpr (requires(const Request request) { request.is_read_only(); })
            entry.is_read_only = [](const json& from) {
                return parse<Request>(from).is_read_only();
            };
        insert(std::move(entry));
    }

    // Registers `check(bound..., Request&) -> std::optional<error>`, which runs on every node that
    // the request passes, before it is forwarded. It may fill in that node's defaults.
    // Precondition: the command was added.
    template <class Request, class Check, class... Bound>
    void before_forwarding(Check check, Bound... bound) {
        at(Request::command.name).prepare =
            [function = std::bind_front(std::move(check), std::move(bound)...)](json& arguments) {
                auto request = parse<Request>(arguments);
                const json before = api::encode(request);
                std::optional<error> refusal = function(request);
                api::apply_changes(arguments, before, api::encode(request));
                return refusal;
            };
    }

    // Registers `check(bound..., request) -> std::optional<Response>` for an operator's request. A
    // response ends it even before the command's condition is enforced.
    // Precondition: the command was added.
    template <class Request, class Check, class... Bound>
    void answer_early(Check check, Bound... bound) {
        at(Request::command.name).answer_early =
            [function = std::bind_front(std::move(check), std::move(bound)...)](
                const json& arguments) -> std::optional<json> {
            const auto response = function(parse<Request>(arguments));
            if (!response) return std::nullopt;
            return api::encode_reply(api::reply_to<Request>(*response));
        };
    }

    // Precondition: the name is new.
    void insert(command_entry entry);
    // Null: there is no such command.
    [[nodiscard]] const command_entry* find(const std::string& name) const;

private:
    [[nodiscard]] command_entry& at(const std::string& name);

    template <class Request>
    static Request parse(const json& arguments) {
        auto request = api::decode<Request>(arguments, api::strictness::strict);
        if (!request) throw invalid_arguments{request.error().detail};
        return std::move(*request);
    }

    template <class Function, class Request>
    static auto start(Function& function, Request& request, request_context& context) {
        if constexpr (std::is_invocable_v<Function&, Request, request_context>)
            return function(std::move(request), std::move(context));
        else if constexpr (std::is_invocable_v<Function&, Request>)
            return function(std::move(request));
        else
            return function();
    }

    // The request and the context outlive the handler, which may take them by const reference.
    template <class Request, class Function>
    static task<json> invoke(Function& function, request_context context) {
        using typed_reply = api::reply_to<Request>;
        auto request = parse<Request>(context.arguments);
        auto started = start(function, request, context);
        if constexpr (requires { typename decltype(started)::executor_type; }) {
            auto outcome = co_await std::move(started);
            co_return api::encode_reply(typed_reply(std::move(outcome)));
        } else {
            co_return api::encode_reply(typed_reply(std::move(started)));
        }
    }

    std::map<std::string, command_entry> entries_;
};

}  // namespace repld
