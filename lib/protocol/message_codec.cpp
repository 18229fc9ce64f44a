#include "protocol/message_codec.hpp"

#include <algorithm>
#include <array>
#include <string_view>

#include "protocol/codec.hpp"
#include "protocol/text_codec.hpp"

namespace repld::protocol {

namespace {

// In the order of `message`.
constexpr std::array<std::string_view, 17> kinds{
    "prevote_request", "prevote_answer",    "prepare",         "promise_answer",
    "accept",          "heartbeat",         "grant_answer",    "release",
    "fenced",          "handover_question", "handover_answer", "readmit_request",
    "readmit_answer",  "upstream_question", "upstream_answer", "postmaster_lost",
    "era_notice"};
static_assert(kinds.size() == std::variant_size_v<message>);

constexpr std::size_t usual_bytes = 600;

constexpr auto fitness_field = [](auto codec, auto& fit) {
    if (codec.has("fitness", fit != fitness::unknown))
        codec.name_or_first("fitness", fit, wire_names(fitness{}));
};

constexpr auto waiver_fields = [](auto codec, auto& waived) {
    codec("missing_wal", waived.missing_wal);
    codec("overrides", waived.overrides);
};

template <class Codec>
void fields(Codec c, typename Codec::template of<prevote_request>& m) {
    c("attempt", m.attempt);
    c("position", m.position);
    c("accepted_under", m.accepted_under);
    c("version", m.version);
    c.object("waived", m.waived, waiver_fields);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<prevote_answer>& m) {
    c("attempt", m.attempt);
    c("would", m.would);
    c("reason", m.reason);
    c("promised", m.promised);
    c("position", m.position);
    c("settled", m.settled);
    c("ancestors", m.ancestors);
    c("could_lead", m.could_lead);
    c("can_serve", m.can_serve);
    c.if_set("unsure", m.unsure);
    c("newer", m.newer);
    c("lease_of", m.lease_of);
    c("holder_silent", m.holder_silent);
    c("written", m.written);
    c.if_set("cannot_follow", m.cannot_follow);
    c.if_set("replay_ms", m.replay_ms);
    c.if_set("slot_readiness", m.slot_readiness);
    fitness_field(c, m.fit);
    if (c.has("origin", true)) c.object("origin", m.origin, origin_fields);
    c("unsent", m.unsent);
    c.if_set("recovers", m.recovers);
    c.if_set("fetches", m.fetches);
    c.if_set("confirmed", m.confirmed);
    c.if_set("shrunk_from", m.shrunk_from);
    c.if_set("can_send", m.can_send);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<prepare>& m) {
    c("under", m.under);
    c("attempt", m.attempt);
    c("position", m.position);
    c("token", m.token);
    c.object("waived", m.waived, waiver_fields);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<promise_answer>& m) {
    c("under", m.under);
    c("attempt", m.attempt);
    c("promised", m.promised);
    c("reason", m.reason);
    c("promised_to", m.promised_to);
    c("accepted", m.accepted);
    c("position", m.position);
    c("settled", m.settled);
    c("ancestors", m.ancestors);
    c("voided", m.voided);
    c.if_set("unsure", m.unsure);
    if (c.has("origin", true)) c.object("origin", m.origin, origin_fields);
    c.if_set("confirmed", m.confirmed);
    c.if_set("shrunk_from", m.shrunk_from);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<leader_report>& r) {
    c("writable", r.writable);
    c("end", r.end);
    c.if_set("lacks_standbys", r.lacks_standbys);
    c.if_set("verified", r.verified);
    c.if_set("may_stop", r.may_stop);
    c.if_set("archived", r.archived);
    c.if_set("committed", r.committed);
    c.if_set("keeps_unlogged", r.keeps_unlogged);
    c.if_set("confirmed", r.confirmed);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<envelope>& from) {
    c("id", from.from);
    c("cluster", from.cluster);
    c("system_identifier", from.system_identifier);
    c("identity", from.identity);
    c("boot", from.boot);
    c("generation", from.generation);
    c("start", from.start);
    c("remembers", from.remembers);
    c("remembers_boot", from.remembers_boot);
    c("remembers_start", from.remembers_start);
    c("era", from.era);
    c.if_set("write_ms", from.write_ms);
}

// For the two above: it does not see later declarations.
constexpr auto part = [](auto codec, auto& value) { fields(codec, value); };

template <class Codec>
void fields(Codec c, typename Codec::template of<accept>& m) {
    c("under", m.under);
    c("attempt", m.attempt);
    c("round", m.round);
    c("token", m.token);
    c("value", m.value);
    c.object("report", m.report, part);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<heartbeat>& m) {
    c("under", m.under);
    c("attempt", m.attempt);
    c("round", m.round);
    c("token", m.token);
    c("version", m.version);
    c("voided", m.voided);
    c.object("report", m.report, part);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<grant_answer>& m) {
    c("under", m.under);
    c("round", m.round);
    c("granted", m.granted);
    c("reason", m.reason);
    c.nanoseconds("figure_ns", m.figure, longest_lease);
    c("promised_to", m.promised_to);
    c("accepted_under", m.accepted_under);
    c("version", m.version);
    c("accepted_leader", m.accepted_leader);
    c("voided", m.voided);
    c.if_set("wants_few_rounds", m.wants_few_rounds);
    c.if_set("replay_ms", m.replay_ms);
    c.if_set("slot_readiness", m.slot_readiness);
    fitness_field(c, m.fit);
    c("position", m.position);
    c.later("shown", m.shown);
    c.if_set("stops", m.stops);
    c.if_set("strayed", m.strayed);
    c.if_set("cannot_promise", m.cannot_promise);
    c.if_set("operation_runs", m.operation_runs);
    c.if_set("withholds", m.withholds);
    c.if_set("lost", m.lost);
    c.if_set("is_standby", m.is_standby);
    c.if_set("cannot_confirm", m.cannot_confirm);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<release>& m) {
    c("closed", m.closed);
    c("successor", m.successor);
    c("end", m.end);
    c.if_set("why", m.why);
    c.if_set("host_ends", m.host_ends);
    c.if_set("awaited", m.awaited);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<fenced>& m) {
    c("closed", m.closed);
    c("by_person", m.by_person);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<handover_question>& m) {
    c("id", m.id);
    c("checkpoint", m.checkpoint);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<handover_answer>& m) {
    c("id", m.id);
    c("ready", m.ready);
    c("reason", m.reason);
    c("position", m.position);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<readmit_request>& m) {
    c("attempt", m.attempt);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<readmit_answer>& m) {
    c("attempt", m.attempt);
    c("boot", m.boot);
    c("generation", m.generation);
    c("promised", m.promised);
    c.nanoseconds("longest_lease_ns", m.longest_lease, longest_lease);
    c("accepted", m.accepted);
}

template <class Codec>
void fields(Codec, typename Codec::template of<upstream_question>&) {}

template <class Codec>
void fields(Codec c, typename Codec::template of<upstream_answer>& m) {
    c("under", m.by.under);
    c("version", m.by.version);
    c("settled", m.settled);
    c("reason", m.reason);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<postmaster_lost>& m) {
    c("under", m.under);
}

template <class Codec>
void fields(Codec c, typename Codec::template of<era_notice>& m) {
    notice_fields(c, m);
}

// `kind`: a place in `kinds`.
template <std::size_t Kind = 0>
message read_message(const json& body, std::size_t kind) {
    if constexpr (Kind == kinds.size()) {
        throw bad_field{"field \"kind\" is not a known message type"};
    } else {
        if (kind != Kind) return read_message<Kind + 1>(body, kind);
        std::variant_alternative_t<Kind, message> m;
        fields(field_reader(body), m);
        return m;
    }
}

}  // namespace

std::string encode_message(const envelope& from, const message& body) {
    // A receiver ignores a hint of a kind that it does not know.
    const bool hint =
        std::holds_alternative<postmaster_lost>(body) || std::holds_alternative<era_notice>(body);
    std::string text = "{";
    text.reserve(usual_bytes);
    text_writer(text).object(hint ? "hint" : "register", body, [&](text_writer c, const message&) {
        c("kind", std::string_view(kinds.at(body.index())));
        std::visit([&](const auto& m) { fields(c, m); }, body);
        c.object("from", from, part);
    });
    return text += '}';
}

result<message_received> decode_message(const json& body) {
    try {
        envelope from;
        fields(field_reader(field(body, "from")), from);
        const auto* const kind = std::find(kinds.begin(), kinds.end(), text_field(body, "kind"));
        return message_received{from,
                                read_message(body, static_cast<std::size_t>(kind - kinds.begin()))};
    } catch (const bad_field& bad) {
        return error{errc::protocol, "invalid message", bad.text};
    }
}

}  // namespace repld::protocol
