// The hello exchange on a new connection: both sides say hello, judge the other's, and answer
// accept or refuse. A link exists only when both have accepted. So neither side believes in a link
// that the other has just refused.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "core/result.hpp"
#include "net/connection.hpp"
#include "net/hello.hpp"

namespace repld::net {

// Success admits the other side. An error is sent to it word for word.
using hello_check = std::function<result<void>(const hello&)>;

// The same for a check that has to wait for the network.
using slow_hello_check = std::function<task<result<void>>(const hello&)>;

struct refusal {
    enum class side { here, there, nobody };  // nobody: the connection failed or broke the protocol
    side by = side::nobody;
    repld::error why{};
    node_id node = 0;  // of the other side when its hello was read
};

// A hello, or why there is none.
class hello_outcome {
public:
    hello_outcome(hello accepted) : accepted_(std::move(accepted)), good_(true) {}
    hello_outcome(refusal refused) : refused_(std::move(refused)) {}
    explicit operator bool() const noexcept { return good_; }
    [[nodiscard]] const hello& accepted() const noexcept { return accepted_; }
    [[nodiscard]] const refusal& refused() const noexcept { return refused_; }

private:
    hello accepted_{};
    refusal refused_{};
    bool good_ = false;
};

// Precondition: the connection was started, and nothing was read from it but `read_already`, the
// first message of the other side. After a success its
// limits are those of peers. After a failure it is closed or about to be. It has no time limit of
// its own. `last_check` runs when `check` has passed, and must outlive the call.
task<hello_outcome> exchange_hello(std::shared_ptr<connection> link, hello own, hello_check check,
                                   std::optional<envelope> read_already = std::nullopt,
                                   const slow_hello_check* last_check = nullptr);

}  // namespace repld::net
