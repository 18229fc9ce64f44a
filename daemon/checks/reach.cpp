#include "checks/reach.hpp"

#include "logging/redact.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/not_up.hpp"
#include "protocol/codec.hpp"

namespace repld {

using json = nlohmann::json;

namespace {

constexpr std::string_view sqlstate_not_let_in = "28000";
constexpr std::string_view sqlstate_no_place = "53300";  // too_many_connections, also of walsenders

tried not_reached(const error& e) {
    const std::string text = e.detail.empty() ? e.message : e.message + ": " + e.detail;
    // A role that does not exist or may not log in is refused with the same SQLSTATE. Only a
    // refusal by pg_hba.conf names that file, in every language.
    const bool not_let_in = postgres::sqlstate_of(e) == sqlstate_not_let_in &&
                            text.find("pg_hba.conf") != std::string::npos;
    const bool not_now = postgres::is_not_up(e) || postgres::sqlstate_of(e) == sqlstate_no_place;
    return {false, logging::redact(text), postgres::is_wrong_password(e), not_now, not_let_in};
}

template <class Codec>
void way_fields(Codec c, typename Codec::template of<tried>& way) {
    c("ok", way.ok);
    c("failure", way.failure);
    c.if_set("not_authenticated", way.password);
    c.if_set("not_let_in", way.not_let_in);
}

template <class Codec>
void reach_fields(Codec c, typename Codec::template of<reach>& r) {
    c("to", r.to);
    c("ways", r.ways);
}

}  // namespace

// The codec finds these two by the type of the map.
static json encode(const std::map<std::string, tried>& ways) {
    json body = json::object();
    for (const auto& [name, way] : ways)
        way_fields(protocol::field_writer(body).inside(name.c_str()), way);
    return body;
}

static void read_value(const json& object, const char* key, std::map<std::string, tried>& into) {
    const json& ways = protocol::field(object, key);
    if (!ways.is_object()) throw protocol::bad_field{"the ways are no object"};
    for (const auto& [name, body] : ways.items()) {
        try {
            tried way;
            way_fields(protocol::field_reader(body), way);
            into.emplace(name, std::move(way));
        } catch (const protocol::bad_field&) {
            continue;
        }
    }
}

json encode(const reach& r) {
    json body = json::object();
    reach_fields(protocol::field_writer(body), r);
    return body;
}

std::optional<reach> decode_reach(const json& body) {
    try {
        reach r;
        reach_fields(protocol::field_reader(body), r);
        return r;
    } catch (const protocol::bad_field&) {
        return std::nullopt;
    }
}

task<tried> try_server(std::string conninfo, sql_kind kind, std::uint64_t system_identifier,
                       duration limit) {
    const boot_time deadline = platform::boot_now() + limit;
    auto parsed = postgres::conninfo::parse(conninfo);
    if (!parsed) co_return not_reached(parsed.error());
    if (kind == sql_kind::replication) parsed->set("replication", "true");
    auto opened = co_await postgres::connection::open(parsed->to_string(), limit);
    if (!opened) co_return not_reached(opened.error());
    std::string question = kind == sql_kind::replication
                               ? "IDENTIFY_SYSTEM"
                               : "SELECT system_identifier::text AS systemid FROM "
                                 "pg_catalog.pg_control_system()";
    const auto rows =
        co_await (*opened)->query_simple(std::move(question), deadline - platform::boot_now());
    if (!rows) co_return not_reached(rows.error());
    const std::string theirs = rows->empty() ? std::string() : rows->text(0, "systemid");
    if (theirs == std::to_string(system_identifier)) co_return tried{true, {}, false};
    tried other{false,
                "a server of another cluster answers there, with system identifier " + theirs,
                false};
    co_return other;
}

}  // namespace repld
