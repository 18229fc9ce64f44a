// Connections for work on the metadata schema, and the time that is left for it. Internal to this
// folder.
#pragma once

#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/client/connection.hpp"

namespace repld::schema {

// One limit for a call that takes several statements. Precondition: it is far from 1 ms.
class time_budget {
public:
    explicit time_budget(duration limit);
    [[nodiscard]] duration left() const;  // at least 1 ms: the statement itself then times out

private:
    boot_time end_;
};

// `local_conninfo` with another dbname unless `database` is empty.
[[nodiscard]] task<result<std::unique_ptr<postgres::connection>>> open_session(
    std::string local_conninfo, std::string database, time_budget budget);

// BEGIN, with the server's own limits on statements, locks and idling set to the rest of the
// budget: a daemon that is gone or hangs leaves no lock behind.
[[nodiscard]] task<result<void>> begin(postgres::connection& on, time_budget budget);

// The server's log does not show the statements of this session (one with a password's verifier),
// until it is opened again.
[[nodiscard]] task<result<void>> close_log(postgres::connection& on, time_budget budget);
[[nodiscard]] task<result<void>> open_log(postgres::connection& on, time_budget budget);

// The success or the error of an answer whose rows nobody needs.
[[nodiscard]] result<void> outcome_of(const result<postgres::row_set>& answer);

}  // namespace repld::schema
