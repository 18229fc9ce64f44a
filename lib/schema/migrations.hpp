// The versions of schema `repld` and how one becomes the next. Internal to this folder.
#pragma once

#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "postgres/client/connection.hpp"
#include "schema/session.hpp"

namespace repld::schema {

// Element n brings a database from version n to n + 1; a fresh one has version 0. A step that was
// released is never edited: a change is a new step. A step grants the rights on its new objects.
using migration_steps = std::vector<std::string>;
[[nodiscard]] const migration_steps& all_migrations();

struct schema_state {
    bool exists = false;
    int version = 0;
};

// Reads only. Errors: refused (the server is a standby; the version of the schema cannot be read;
// the schema belongs to a role that is no superuser, so triggers in it could run with our rights),
// and those of connection::query.
[[nodiscard]] task<result<schema_state>> look_at_schema(postgres::connection& on,
                                                        time_budget budget);

// Brings the schema to the last step, in one transaction, and lets `reader_role` (empty:
// none) read it. Nothing is written when there is nothing to do. Errors: refused (as above, or
// the schema is newer), and those of connection::query; afterwards the connection may be in a
// failed transaction and is to be dropped.
[[nodiscard]] task<result<void>> migrate_schema(postgres::connection& on,
                                                const migration_steps& steps,
                                                std::string reader_role, time_budget budget);

// Has autovacuum rest on the table that is written every second, unless its owner has set any of
// its options there. Without effect when the table is locked. Errors: those with which the
// connection ends.
[[nodiscard]] task<result<void>> let_autovacuum_rest(postgres::connection& on, time_budget budget);

// Adds the columns and views that came after version 1, without a new version, which the
// previous release would refuse. False: a table is locked, or they cannot be added for another
// reason.
task<result<bool>> ensure_additions(postgres::connection& on, time_budget budget);

}  // namespace repld::schema
