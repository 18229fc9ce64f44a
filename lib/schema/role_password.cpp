#include "schema/role_password.hpp"

#include <utility>

#include "postgres/client/connection.hpp"
#include "schema/password.hpp"
#include "schema/session.hpp"

namespace repld::schema {

task<result<void>> change_role_password(std::string local_conninfo, std::string role,
                                        std::string password, duration limit) {
    const time_budget budget(limit);
    const auto verifier = scram_verifier(role, password);
    if (!verifier) co_return verifier.error();
    auto opened = co_await open_session(std::move(local_conninfo), std::string(), budget);
    if (!opened) co_return opened.error();
    postgres::connection& on = **opened;
    if (auto closed = co_await close_log(on, budget); !closed) co_return closed;
    const auto done =
        co_await on.query_simple("ALTER ROLE " + postgres::quote_identifier(role) + " PASSWORD " +
                                     postgres::quote_literal(*verifier),
                                 budget.left());
    co_return outcome_of(done);
}

}  // namespace repld::schema
