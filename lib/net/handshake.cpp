#include "net/handshake.hpp"

#include <spdlog/fmt/fmt.h>

#include <utility>

#include "api/error_codec.hpp"
#include "core/release.hpp"

namespace repld::net {
namespace {

repld::error unexpected(const envelope& e) {
    return repld::error{.code = errc::protocol,
                        .message = fmt::format("unexpected message of type {}", to_string(e.type)),
                        .detail = "The connection has not been accepted yet."};
}

std::string versions_of(const hello& h) {
    if (h.protocol == h.protocol_oldest) return fmt::format("protocol {}", h.protocol);
    return fmt::format("protocols {} to {}", h.protocol_oldest, h.protocol);
}

result<void> check_version(const hello& own, const hello& other) {
    if (auto why = check_release(other.node_name, other.program_version)) return std::move(*why);
    if (common_protocol(own, other)) return {};
    return repld::error{.code = errc::refused,
                        .message = fmt::format("peer {} is not supported by this version of repld",
                                               versions_of(other)),
                        .detail = fmt::format("This daemon supports {}.", versions_of(own)),
                        .hint = "Upgrade repld on the host with the older version."};
}

hello_outcome broken(connection& link, repld::error why, node_id node = 0) {
    link.close(why);
    return refusal{refusal::side::nobody, std::move(why), node};
}

}  // namespace

task<hello_outcome> exchange_hello(std::shared_ptr<connection> link, hello own, hello_check check,
                                   std::optional<envelope> first,
                                   const slow_hello_check* last_check) {
    envelope mine{.type = envelope_type::hello, .id = 0, .body = encode_hello(own)};
    if (auto posted = link->post(mine); !posted) co_return broken(*link, posted.error());

    if (!first) {
        auto received = co_await link->receive();
        if (!received) co_return broken(*link, received.error());
        first.emplace(std::move(*received));
    }
    if (first->type == envelope_type::refuse) {
        auto why = api::decode_error(first->body);
        link->close(why);
        co_return refusal{refusal::side::there, std::move(why), 0};
    }
    if (first->type != envelope_type::hello) co_return broken(*link, unexpected(*first));
    auto other = decode_hello(first->body);
    if (!other) co_return broken(*link, other.error());

    auto judged = check_version(own, *other);
    if (judged && check) judged = check(*other);
    if (judged && last_check != nullptr) judged = co_await (*last_check)(*other);
    if (!judged) {
        envelope no{
            .type = envelope_type::refuse, .id = 0, .body = api::encode_error(judged.error())};
        static_cast<void>(link->post(no));
        refusal refused{refusal::side::here, judged.error(), other->node};
        // The kind is the other side's verdict on this node (R24). Both sides may refuse.
        if (std::exchange(refused.why.kind, error_kind::other) != error_kind::other) {
            const auto verdict = co_await link->receive();
            if (verdict && verdict->type == envelope_type::refuse)
                refused.why.kind = api::decode_error(verdict->body).kind;
        }
        link->finish();
        co_return refused;
    }
    if (other->client)
        link->allow_client();
    else if (own.client)
        link->allow_server();
    else
        link->allow_peer();
    const envelope yes{.type = envelope_type::accept};
    if (auto posted = link->post(yes); !posted)
        co_return broken(*link, posted.error(), other->node);

    auto second = co_await link->receive();
    if (!second) co_return broken(*link, second.error(), other->node);
    if (second->type == envelope_type::refuse) {
        auto why = api::decode_error(second->body);
        link->close(why);
        co_return refusal{refusal::side::there, std::move(why), other->node};
    }
    if (second->type != envelope_type::accept) {
        co_return broken(*link, unexpected(*second), other->node);
    }
    co_return std::move(*other);
}

}  // namespace repld::net
