#include "protocol/state_codec.hpp"

#include <spdlog/fmt/fmt.h>

#include <array>

#include "core/previous_release.hpp"
#include "protocol/codec.hpp"
#include "protocol/text_codec.hpp"

namespace repld::protocol {

namespace {

constexpr int durable_format = 1;
constexpr std::size_t members_max = 256;
constexpr std::size_t timelines_max = 100000;
constexpr std::size_t starts_max = 1000;
constexpr std::size_t peers_max = 100000;

// In the order of their enumerations.
constexpr std::array roles{"data", "witness"};
constexpr std::array choices{"automatic", "always", "never"};
constexpr std::array phases{"preparing", "stopping", "handing_over"};

ballot ballot_of(const json& pair, const char* key) {
    if (!pair.is_array() || pair.size() != 2)
        throw bad_field{fmt::format("field \"{}\" is not a [term, node] pair", key)};
    return {unsigned_value(pair[0], key, UINT64_MAX),
            static_cast<node_id>(unsigned_value(pair[1], key, UINT32_MAX))};
}

template <class Codec>
void fields(Codec c, typename Codec::template of<member>& m) {
    c("id", m.id);
    c("identity", m.identity);
    c("machine_id", m.machine_id);
    c("name", m.name);
    c("address", m.address);
    c("conninfo", m.conninfo);
    c("location", m.location);
    c("priority", m.priority);
    c.later("leaving", m.leaving);
    c.if_set("upstream", m.upstream);
    c.if_set("drained", m.drained);
    c.if_set("no_sync", m.no_sync);
    c.if_set("no_reads", m.no_reads);
    c.name("role", m.role, roles, "is neither data nor witness");
    c.name_or_first("votes", m.votes, choices);
    c.require(m.id != 0, "field \"id\" is 0");
}

template <class Codec>
void fields(Codec c, typename Codec::template of<synchronous_set>& set) {
    c("members", set.members);
    c("quorum", set.quorum);
    c.by_id("readmitted", set.readmitted, members_max,
            [](auto entry, auto& voided) { entry("voided", voided); });
    c.if_set("keeps_owners_list", set.keeps_owners_list);
    c.require(set.quorum != 0 && set.quorum <= set.members.size(),
              "field \"quorum\" does not fit the synchronous set");
}

template <class Codec>
void fields(Codec c, typename Codec::template of<pause_note>& pause) {
    c("by", pause.by);
    c("reason", pause.reason);
    c.nanoseconds("for_ns", pause.for_at_most, duration::max());
    c.if_set("work", pause.work);
    c.if_set("dissolves", pause.dissolves);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<switchover_plan>& plan) {
    c("id", plan.id);
    c("from", plan.from);
    c("to", plan.to);
    c.name("phase", plan.at, phases, "is not a switchover phase");
}

template <class Codec>
void fields(Codec c, typename Codec::template of<planned_switchover>& plan) {
    c("id", plan.id);
    c("from", plan.from);
    c("to", plan.to);
    c.nanoseconds("at_ns", plan.at, duration::max());
    c.nanoseconds("stop_ns", plan.stop_limit, duration::max());
    c("force", plan.force);
    c("by", plan.by);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<upgraded_data>& data) {
    c("system_identifier", data.system_identifier);
    c("version", data.version);
    c("since", data.since);
    c("programs", data.programs);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<timeline_entry>& t) {
    c("timeline", t.timeline);
    c("parent", t.parent);
    c("fork", t.fork.value);
    c("by", t.by);
    c.if_set("restored", t.restored);
    c.if_set("unproven_parent", t.unproven_parent);
    c.if_set("lossless", t.lossless);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<start_record>& r) {
    c("boot", r.boot);
    c("start", r.start);
    c("generation", r.generation);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<peer_memory>& p) {
    c("identity", p.identity);
    c("boot", p.boot);
    c("start", p.start);
    c("generation", p.generation);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<promise_record>& p) {
    c("to", p.to);
    c("attempt", p.attempt);
    c.if_set("token", p.token);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<last_written>& w) {
    c("under", w.under);
    c("end", w.end);
    c.if_set("verified", w.verified);
    c.if_set("outlived", w.outlived);
    c.if_set("archived", w.archived);
    c.if_set("awaited", w.awaited);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<accepted_value>& accepted) {
    c("under", accepted.under);
    c("value", accepted.value);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<era_record>& era) {
    c("id", era.id);
    c.list("lost", era.lost, members_max, [](auto codec, auto& m) { fields(codec, m); });
}

// For the types above: it does not see later declarations.
constexpr auto each = [](auto codec, auto& value) { fields(codec, value); };

// The keys of the object "settings", in which an unknown key is an error. Every other setting is an
// optional field beside that object.
constexpr auto original_settings = std::to_array<std::string_view>(
    {"clock_drift_max", "degrade_delay", "demote_margin", "failover", "failover_limit",
     "heartbeat_interval", "history", "history_retention", "hold_commits", "lease_duration",
     "max_lag", "on_crash", "recovery_limit", "rejoin", "slot_retention", "strict", "synchronous"});

bool is_newer(const setting_row& row) {
    return std::ranges::count(original_settings, row.key) == 0;
}

void newer_settings(text_writer c, const cluster_settings& settings) {
    for (const setting_row& row : list_settings(settings))
        if (is_newer(row) && row.value != row.default_value) c(row.key.c_str(), row.value);
}

void newer_settings(field_reader c, cluster_settings& settings) {
    for (const setting_row& row : list_settings(settings)) {
        std::optional<std::string> text;
        if (is_newer(row)) c(row.key.c_str(), text);
        if (!text) continue;
        const auto changed = with_setting(settings, row.key, *text);
        if (!changed) throw bad_field{changed.error().message};
        settings = *changed;
    }
}

template <class Codec>
void fields(Codec c, typename Codec::template of<cluster_state>& s) {
    c("cluster", s.cluster);
    c("system_identifier", s.system_identifier);
    c("version", s.version);
    c("leader", s.leader);
    c.list("members", s.members, members_max, each);
    c("voters", s.voters);
    c("next_voters", s.next_voters);
    c("settings", s.settings);
    c.list("timelines", s.timelines, timelines_max, each);
    c.object("sync", s.sync, each);
    c.object("pause", s.paused, each);
    c.object("switchover", s.switchover, each);
    c.object("planned", s.planned, each);
    c.object("upgraded", s.upgraded, each);
    c.object("forced", s.forced, each);
    if constexpr (std::is_same_v<Codec, text_writer>)
        previous_release::write_state_fields(c, s.members);
    c.if_set("shown", s.shown);
    c.if_set("contested", s.contested);
    c.if_set("tainted", s.tainted);
    c.if_set("lost_wal", s.lost_wal);
    if (c.has("lent", !s.lent.empty()))
        c.by_id("lent", s.lent, members_max, [](auto entry, auto& to) { entry("to", to); });
    newer_settings(c, s.settings);
}

// All but the closed ballots, which are no objects.
template <class Codec>
void fields(Codec c, typename Codec::template of<durable_state>& s) {
    c("id", s.id);
    c("identity", s.identity);
    c("machine_id", s.machine_id);
    c("cluster", s.cluster);
    c("system_identifier", s.system_identifier);
    c("boot", s.boot);
    c("generation", s.generation);
    c("start", s.start);
    c("went_back", s.went_back);
    c("own_term", s.own_term);
    c.object("promise", s.promise, each);
    c("floor", s.floor);
    c("accepted", s.accepted);
    c.nanoseconds("grant_max_ns", s.grant_max, longest_lease);
    c("voided", s.voided);
    c.later("data_unsure", s.data_unsure);
    c("rejoining", s.rejoining);
    c("pause_committed", s.pause_committed);
    c("written", s.written);
    c.list("starts", s.starts, starts_max, each);
    c.by_id("peers", s.peers, peers_max, each);
    c.object("other_era", s.other_era, notice_fields);
    c("old_era_data", s.old_era_data);
    if (c.has("origin", s.origin != wal_origin{})) c.object("origin", s.origin, origin_fields);
    c.if_set("confirmed", s.confirmed.last);
    c.if_set("confirmed_earlier", s.confirmed.earlier);
    c.if_set("flushed", s.flushed);
    c.object("repairs", s.repairs, [](auto codec, auto& repairs) {
        codec("timeline", repairs.timeline);
        codec("completed", repairs.completed);
        codec("from_backup", repairs.from_backup);
        codec("from_member", repairs.from_member);
    });
}

template <class Codec>
void fields(Codec c, typename Codec::template of<node_report>& r) {
    c("accepted", r.accepted);
    c.object("other_era", r.other_era, notice_fields);
    c("other_era_answers", r.other_era_answers);
    c("written", r.written);
    c("lease_runs", r.lease_runs);
    c("leads_without_primary", r.leads_without_primary);
    c("went_back", r.went_back);
    c("pause_overridden", r.pause_overridden);
    c("cannot_vote", r.cannot_vote);
    c("position", r.position);
    c("settled", r.settled);
    c("ancestors", r.ancestors);
    c("holds_nothing", r.holds_nothing);
    c.if_set("strayed", r.strayed);
    c.if_set("abstains", r.abstains);
    c.if_set("held", r.held);
    c.if_set("serves_held", r.serves_held);
    c.if_set("salvage_failed", r.salvage_failed);
    c.if_set("held_is_read", r.held_is_read);
    c.if_set("confirmed", r.confirmed);
    c.if_set("shrunk_from", r.shrunk_from);
    if (c.has("origin", r.origin != wal_origin{})) c.object("origin", r.origin, origin_fields);
    c("unsure", r.unsure);
    c("why_not_candidate", r.why_not_candidate);
}

// A value that is an object of its fields.
template <class T>
void append_object(std::string& out, const T& value) {
    out += '{';
    fields(text_writer(out), value);
    out += '}';
}

template <class T>
T read_object(const json& body) {
    T value;
    fields(field_reader(body), value);
    return value;
}

}  // namespace

void append_json(std::string& out, const last_written& w) {
    append_object(out, w);
}

last_written read_written(const json& object, const char* key) {
    return read_object<last_written>(field(object, key));
}

ballot read_ballot(const json& object, const char* key) {
    return ballot_of(field(object, key), key);
}

wal_position read_position(const json& object, const char* key) {
    const json& pair = array_field(object, key, 2);
    if (pair.size() != 2) throw bad_field{fmt::format("field \"{}\" is not a WAL position", key)};
    return {static_cast<timeline_id>(unsigned_value(pair[0], key, UINT32_MAX)),
            lsn{unsigned_value(pair[1], key, UINT64_MAX)}};
}

void append_json(std::string& out, const cluster_settings& settings) {
    out += '{';
    const text_writer c(out);
    for (const setting_row& row : list_settings(settings))
        if (!is_newer(row)) c(row.key.c_str(), row.value);
    out += '}';
}

cluster_settings read_settings(const json& body) {
    if (!body.is_object()) throw bad_field{"field \"settings\" is not an object"};
    cluster_settings settings;
    for (const auto& [key, value] : body.items()) {
        if (!value.is_string()) throw bad_field{fmt::format("setting \"{}\" is not a string", key)};
        auto changed = with_setting(settings, key, value.get<std::string>());
        if (!changed) throw bad_field{changed.error().message};
        settings = *changed;
    }
    // Each alone can be valid while together they cannot keep a lease.
    if (const auto relations = check_relations(settings); !relations)
        throw bad_field{relations.error().message};
    return settings;
}

json encode(const member& m) {
    std::string text;
    append_object(text, m);
    return json::parse(text);
}

void append_json(std::string& out, const cluster_state& state) {
    append_object(out, state);
}

cluster_state read_cluster_state(const json& body) {
    return read_object<cluster_state>(body);
}

void append_json(std::string& out, const accepted_value& value) {
    append_object(out, value);
}

accepted_value read_accepted(const json& body) {
    return read_object<accepted_value>(body);
}

result<member> decode_member(const json& body) {
    try {
        return read_object<member>(body);
    } catch (const bad_field& bad) {
        return error{errc::protocol, "invalid description of a node", bad.text};
    }
}

json encode(const node_report& report) {
    std::string text;
    append_object(text, report);
    return json::parse(text);
}

result<node_report> decode_report(const json& body) {
    try {
        auto report = read_object<node_report>(body);
        report.held_is_read = report.held_is_read && report.held;
        return report;
    } catch (const bad_field& bad) {
        return error{errc::protocol, "invalid report of a node", bad.text};
    }
}

std::string encode_durable(const durable_state& s) {
    std::vector<ballot> closed;
    for (const auto& [node, term] : s.closed) closed.push_back({term, node});
    std::string text = "{";
    const text_writer c(text);
    c("format", durable_format);
    fields(c, s);
    c("closed", closed);
    return text += '}';
}

result<durable_state> decode_durable(const std::string& text) {
    try {
        const json body = json::parse(text);
        if (number_field<int>(body, "format") != durable_format)
            throw bad_field{fmt::format("its format is {}, but this version reads format {}",
                                        number_field<int>(body, "format"), durable_format)};
        auto s = read_object<durable_state>(body);
        for (const json& pair : array_field(body, "closed", 100000)) {
            const ballot b = ballot_of(pair, "closed");
            s.closed[b.node] = b.term;
        }
        return s;
    } catch (const bad_field& bad) {
        return error{errc::corrupt, "could not read the stored state", bad.text};
    } catch (const json::exception& e) {
        return error{errc::corrupt, "could not read the stored state", e.what()};
    }
}

}  // namespace repld::protocol
