#include "postgres/server/server_login.hpp"

#include "platform/boottime.hpp"

namespace repld::postgres {
namespace {

// The server itself ends an attempt that does not get through authentication.
constexpr duration login_given_up = std::chrono::hours(1);
constexpr duration first_statement_limit = std::chrono::minutes(1);

}  // namespace

login_attempt::login_attempt(const asio::any_io_executor& executor)
    : ended_(executor), begun_(platform::boot_now()) {}

std::shared_ptr<login_attempt> login_attempt::begin(const asio::any_io_executor& executor,
                                                    std::string conninfo, std::string first) {
    std::shared_ptr<login_attempt> made(new login_attempt(executor));
    asio::co_spawn(executor, run(made, std::move(conninfo), std::move(first)), asio::detached);
    return made;
}

task<void> login_attempt::run(std::shared_ptr<login_attempt> self, std::string conninfo,
                              std::string first) {
    auto opened = co_await connection::open(std::move(conninfo), login_given_up);
    if (opened && !first.empty()) {
        auto prepared = co_await (*opened)->query_simple(std::move(first), first_statement_limit);
        if (!prepared) opened = std::move(prepared).error();
    }
    self->outcome_.emplace(std::move(opened));
    self->ended_.cancel();
}

task<bool> login_attempt::wait(std::shared_ptr<login_attempt> attempt, boot_time until) {
    const duration left = until - platform::boot_now();
    if (!attempt->outcome_ && left > duration::zero()) {
        attempt->ended_.expires_after(left);
        co_await attempt->ended_.async_wait(as_result);
    }
    co_return attempt->outcome_.has_value();
}

result<std::unique_ptr<connection>> login_attempt::take() {
    auto taken = std::move(*outcome_);
    outcome_.reset();
    return taken;
}

}  // namespace repld::postgres
