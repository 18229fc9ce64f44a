// One attempt to log in to the local server. It continues when its caller stops waiting. A backend
// that waits for a lock on a catalogue does not notice that its client has gone, so a new attempt
// with every look would use up the connections of the server.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/client/connection.hpp"

namespace repld::postgres {

class login_attempt {
public:
    // `first`: a statement that every use of the connection needs; empty: none.
    [[nodiscard]] static std::shared_ptr<login_attempt> begin(const asio::any_io_executor& executor,
                                                              std::string conninfo,
                                                              std::string first);

    // True if it has an outcome by then. One coroutine at a time.
    [[nodiscard]] static task<bool> wait(std::shared_ptr<login_attempt> attempt, boot_time until);
    // Precondition: it has an outcome, which was not taken before.
    [[nodiscard]] result<std::unique_ptr<connection>> take();

    [[nodiscard]] boot_time begun() const noexcept { return begun_; }

private:
    explicit login_attempt(const asio::any_io_executor& executor);
    [[nodiscard]] static task<void> run(std::shared_ptr<login_attempt> self, std::string conninfo,
                                        std::string first);

    asio::steady_timer ended_;
    boot_time begun_;
    std::optional<result<std::unique_ptr<connection>>> outcome_{};
};

}  // namespace repld::postgres
