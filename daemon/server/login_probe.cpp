#include "server/login_probe.hpp"

#include <spdlog/fmt/fmt.h>

#include "logging/redact.hpp"
#include "postgres/client/connection.hpp"

namespace repld {
namespace {

std::string login_remedy(const error& e) {
    if (postgres::is_not_up(e))
        return "PostgreSQL is starting, recovering or shutting down. Its log shows the progress.";
    if (e.kind == error_kind::login_rejected)
        return "Add \"local all postgres peer\" to pg_hba.conf, above any other matching line, and "
               "reload PostgreSQL; or correct postgres.local_conninfo in repld.yaml.";
    if (e.kind == error_kind::too_many_connections)
        return "All connection slots are in use, including superuser_reserved_connections. Look "
               "for an application that connects as a superuser.";
    if (e.kind == error_kind::out_of_resources)
        return "PostgreSQL cannot start a session. Check the host's free memory, and the limits on "
               "processes and open files.";
    if (e.kind == error_kind::disk_full) return "Free up disk space. Never delete files in pg_wal.";
    if (e.code == errc::unreachable)
        return "Nothing is listening at that address. Check the host and port in "
               "postgres.local_conninfo, and that PostgreSQL's socket file exists.";
    if (e.code == errc::timed_out)
        return "A session may hold or wait for a lock on pg_authid or pg_database. Query pg_locks "
               "from a session that is already open.";
    return e.code == errc::postgres ? "See PostgreSQL's log."
                                    : "Check postgres.local_conninfo in repld.yaml.";
}

constexpr duration login_interval = std::chrono::seconds(30);
constexpr duration login_again = std::chrono::seconds(5);
constexpr duration login_limit = std::chrono::seconds(2);

}  // namespace

diagnostic explain_login(const error& e) {
    std::string text = logging::redact(e.detail.empty() ? e.message : e.detail);
    for (char& c : text)
        if (c == '\n') c = ' ';
    return {std::move(text), login_remedy(e), {}, e.kind};
}

error why_unreadable(const postgres::observation& seen) {
    if (!seen.login_failure)
        return {errc::refused, "could not read the parameters of PostgreSQL", seen.core.reason};
    const diagnostic login = explain_login(*seen.login_failure);
    return {errc::refused, "repld cannot log in to PostgreSQL on this host", login.text, login.hint,
            login.cause};
}

void login_probe::add_jobs(scheduler& jobs) {
    job_ = jobs.add({.name = "local login",
                     .runs_in = situation::any,
                     .interval = [this] { return pause_; },
                     .never_late = true,
                     .run = [this] { return probe(); }});
}

task<void> login_probe::probe() {
    const moment before = now_();
    result<void> in;
    if (before.up) in = co_await server_.check_login(login_limit);
    const moment after = now_();
    // The result is void if the server was stopped or started meanwhile.
    const bool counts = before.changes == after.changes && (in || !postgres::is_not_up(in.error()));
    const bool fails = before.up && counts && !in;
    // A single failure does no harm. It is reported if the next login fails too, or if the last
    // look at the server had no session either.
    if (after.closed && failed_before_)
        report({"this standby is consistent, but accepts no connections yet",
                "It opens once it streams and the primary's transactions with more than 64 "
                "subtransactions have ended."});
    else if (fails && (failed_before_ || after.by_files))
        report(explain_login(in.error()));
    else if (before.up && counts && in)
        report({});
    failed_before_ = fails || after.closed;
    pause_ = fails || !before.up || after.closed ? login_again : login_interval;
}

void login_probe::report(diagnostic found) {
    const bool same = found.text.empty() == trouble_.text.empty();
    trouble_ = std::move(found);
    tried_on_ = now_().postmaster;
    if (same) return;
    note n;
    n.level = trouble_.text.empty() ? severity::notice : severity::error;
    n.name = trouble_.text.empty() ? "login_works" : "login_refused";
    n.text = trouble_.text.empty()
                 ? "repld can log in to the local PostgreSQL server again"
                 : fmt::format(
                       "repld cannot log in to the local PostgreSQL server, which is still "
                       "running; monitoring it through its files and processes instead ({}). {}",
                       trouble_.text, trouble_.hint);
    events_.record(n);
}

}  // namespace repld
