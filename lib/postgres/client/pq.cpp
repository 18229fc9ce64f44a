#include "postgres/client/pq.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/strings.hpp"
#include "core/utf8.hpp"
#include "logging/redact.hpp"
#include "postgres/client/causes.hpp"
#include "postgres/client/connection.hpp"

namespace repld::postgres {
namespace {

constexpr std::size_t state_length = 5;
constexpr const char* state_no_password = "28P01";

bool looks_like_sqlstate(std::string_view text) {
    return text.size() == state_length && std::all_of(text.begin(), text.end(), [](char c) {
               return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z');
           });
}

void add_sqlstate(error& e, std::string_view sqlstate) {
    if (sqlstate.empty()) return;
    if (!e.detail.empty()) e.detail += " ";
    e.detail += fmt::format("(SQLSTATE {})", sqlstate);
    e.sqlstate = sqlstate;
}

std::string field(const PGresult* r, int code) {
    const char* text = PQresultErrorField(r, code);
    return valid_utf8(text != nullptr ? text : "");
}

// "... FATAL:  53300: sorry, ..." becomes "... FATAL:  sorry, ...". Returns the last such SQLSTATE,
// but a wrong password counts more than the answer to libpq's second try, without TLS. Lines with
// places in the server's source are removed.
std::string take_sqlstate(std::string& text) {
    std::string sqlstate, kept;
    std::string_view rest = text;
    while (!rest.empty()) {
        std::string line(rest.substr(0, rest.find('\n')));
        rest.remove_prefix(std::min(line.size() + 1, rest.size()));
        if (line.starts_with("LOCATION:")) continue;
        // Two blanks after the severity, as libpq prints it.
        const auto at = line.find(":  ");
        constexpr std::size_t gap = 3;
        if (at != std::string::npos && line.size() > at + gap + state_length &&
            line[at + gap + state_length] == ':') {
            const auto candidate = line.substr(at + gap, state_length);
            if (looks_like_sqlstate(candidate)) {
                if (sqlstate != state_no_password) sqlstate = candidate;
                line.erase(at + gap, state_length + 2);
            }
        }
        kept += line + "\n";
    }
    text = trimmed(kept);
    return sqlstate;
}

}  // namespace

bool is_wrong_password(const error& e) noexcept {
    return e.sqlstate == state_no_password;
}

bool is_not_up(const error& e) noexcept {
    return e.sqlstate == "57P03";
}

std::string quote_literal(std::string_view text) {
    std::string quoted;
    // E'' is right for every value of standard_conforming_strings.
    const bool escape = text.find('\\') != std::string_view::npos;
    quoted += escape ? "E'" : "'";
    for (const char c : text) {
        if (c == '\'' || c == '\\') quoted.push_back(c);
        quoted.push_back(c);
    }
    return quoted + "'";
}

std::string quote_identifier(std::string_view text) {
    std::string quoted = "\"";
    for (const char c : text) {
        if (c == '"') quoted.push_back(c);
        quoted.push_back(c);
    }
    return quoted + "\"";
}

namespace pq {

error result_error(const PGresult* r) {
    const std::string sqlstate = field(r, PG_DIAG_SQLSTATE);
    if (sqlstate.empty()) return broken_error(PQresultErrorMessage(r));
    error e;
    e.code = errc::postgres;
    e.message = logging::redact(field(r, PG_DIAG_MESSAGE_PRIMARY));
    e.detail = logging::redact(field(r, PG_DIAG_MESSAGE_DETAIL));
    e.hint = logging::redact(field(r, PG_DIAG_MESSAGE_HINT));
    e.kind = classify_error(sqlstate, e.message);
    // Up to 16, PostgreSQL advises single-user mode, which is not needed. The stop would cause a
    // failover to a server with the same problem.
    if (e.kind == error_kind::wraparound)
        e.hint =
            "Do not stop PostgreSQL. End old transactions, prepared ones too, drop unused "
            "replication slots, and run VACUUM in that database on the primary.";
    add_sqlstate(e, sqlstate);
    return e;
}

error connect_error(const char* libpq_text, const std::string& where, bool wants_password) {
    // Until the login is complete, the server writes in the encoding of its own locale.
    std::string text = valid_utf8(libpq_text != nullptr ? libpq_text : "");
    std::string sqlstate = take_sqlstate(text);
    // libpq gives up by itself then, before the server could refuse.
    if (sqlstate.empty() && wants_password) sqlstate = state_no_password;
    error e;
    e.code = sqlstate.empty() ? errc::unreachable : errc::postgres;
    e.message = fmt::format("could not connect to PostgreSQL at {}", where);
    e.detail = logging::redact(text);
    e.kind = classify_error(sqlstate, text);
    add_sqlstate(e, sqlstate);
    return e;
}

error broken_error(const char* libpq_text) {
    error e;
    e.code = errc::unreachable;
    e.message = "connection to PostgreSQL was lost";
    e.detail = logging::redact(valid_utf8(trimmed(libpq_text != nullptr ? libpq_text : "")));
    return e;
}

}  // namespace pq
}  // namespace repld::postgres
