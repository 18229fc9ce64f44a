// Settings that an owner makes for a whole server, a database or a role also apply to repld's
// sessions. A statement_timeout of 50 ms would end its statements, and with a default isolation of
// "serializable" a standby refuses every query. So each session makes its own settings, here and
// nowhere else. Pure.
#pragma once

#include <string>

#include "postgres/client/conninfo.hpp"

namespace repld::postgres {

// Statements to run directly after the login. Send them alone: a transaction that has begun keeps
// the earlier settings. Every role may set these. `server_version` as in 150004.
[[nodiscard]] std::string session_settings(int server_version);

// False for connections that only accept replication commands, and refuse SET.
[[nodiscard]] bool takes_settings(const conninfo& c);

// For a superuser. Nothing that the owner has attached to logins (a login event trigger, libraries
// for each session) runs in this session or prevents it. `major`: of the server; 0: not known.
// Options in the string stay.
void log_in_plainly(conninfo& c, int major);

// The same for PostgreSQL's programs that connect by themselves (pg_rewind, pg_basebackup). Uses
// only settings that every supported version accepts at the start of a session.
void settle_program(conninfo& c);

}  // namespace repld::postgres
