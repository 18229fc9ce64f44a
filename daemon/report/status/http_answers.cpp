#include "report/status/http_answers.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <string_view>
#include <utility>

#include "core/strings.hpp"
#include "core/sync_set.hpp"
#include "core/units.hpp"
#include "node/reporting.hpp"
#include "report/status/page.hpp"
#include "report/status/public_text.hpp"

namespace repld {

using json = nlohmann::json;

namespace {

// Why the answer is no; nothing: it is yes.
using refusal = std::optional<std::string>;

constexpr std::array<std::pair<std::string_view, double>, 6> lag_units{
    {{"", 1}, {"B", 1}, {"kB", 0x1p10}, {"MB", 0x1p20}, {"GB", 0x1p30}, {"TB", 0x1p40}}};

constexpr const char* no_reads_reason = "this node is drained, or has reads=off";

// Further conditions that a request has for a standby.
struct standby_conditions {
    std::optional<std::uint64_t> lag_bytes_max;
    bool received = false;  // WAL that is received counts, replayed or not
    std::optional<std::string> replication_state;
    bool tagged = false;
};

result<standby_conditions> conditions_of(const net::http_request& request) {
    standby_conditions wanted;
    if (const auto lag = request.query.find("lag"); lag != request.query.end()) {
        const auto bytes = read_lag(lag->second);
        if (!bytes) return bytes.error();
        wanted.lag_bytes_max = *bytes;
    }
    if (const auto state = request.query.find("replication_state"); state != request.query.end())
        wanted.replication_state = state->second;
    if (const auto mode = request.query.find("mode"); mode != request.query.end())
        wanted.received = mode->second == "write";
    wanted.tagged = std::any_of(request.query.begin(), request.query.end(),
                                [](const auto& one) { return one.first.starts_with("tag_"); });
    return wanted;
}

refusal behind(std::optional<std::uint64_t> lag, std::optional<std::uint64_t> most) {
    if (!most) return std::nullopt;
    if (!lag) return "replication lag is unknown: no recent status from a primary";
    if (*lag <= *most) return std::nullopt;
    return fmt::format("replication lag of {} bytes exceeds {}", *lag, format_size(*most));
}

refusal is_up(const health_facts& f, const standby_conditions& = {}) {
    if (f.damaged && f.standby()) return "PostgreSQL refuses every session: its data is damaged";
    if (f.witness || f.up()) return std::nullopt;
    if (f.server_reason.empty()) return "PostgreSQL is not accepting connections";
    return fmt::format("PostgreSQL is not accepting connections: {}", f.server_reason);
}

refusal is_standby(const health_facts& f, const standby_conditions& wanted) {
    if (f.witness) return "this node is a witness and has no PostgreSQL";
    if (auto down = is_up(f)) return down;
    if (!f.standby()) return "PostgreSQL is not a standby";
    if (!f.serves_reads) return no_reads_reason;
    if (wanted.tagged) return "repld does not support tags";
    if (wanted.replication_state && (*wanted.replication_state != "streaming" || !f.streaming))
        return fmt::format("replication state is not \"{}\"", *wanted.replication_state);
    // On a quiet database these are few bytes behind, however old their data is.
    if (wanted.lag_bytes_max && f.delayed) return "WAL replay is delayed or paused";
    if (wanted.lag_bytes_max && f.disconnected) return "standby is not receiving WAL";
    return behind(f.lag_bytes, wanted.lag_bytes_max);
}

refusal is_synchronous(const health_facts& f, const standby_conditions& wanted) {
    if (auto no = is_standby(f, wanted)) return no;
    if (f.synchronous != sync_part::none) return std::nullopt;
    return "this node is not a synchronous standby";
}

refusal is_asynchronous(const health_facts& f, const standby_conditions& wanted) {
    if (auto no = is_standby(f, wanted)) return no;
    if (f.synchronous == sync_part::none) return std::nullopt;
    return "this node is a synchronous standby";
}

refusal is_ready(const health_facts& f, const standby_conditions& wanted) {
    if (f.cluster.empty()) return "this node is not in a cluster yet";
    if (f.witness) return std::nullopt;
    if (auto down = is_up(f)) return down;
    if (!f.no_leader) return std::nullopt;
    if (!f.serves_reads) return no_reads_reason;
    if (!f.streaming)
        return f.server_reason.empty()
                   ? "standby is not streaming"
                   : fmt::format("standby is not streaming: {}", f.server_reason);
    return behind(wanted.received ? f.missing_bytes : f.lag_bytes,
                  wanted.lag_bytes_max.value_or(f.lag_bytes_ready));
}

refusal is_primary(const health_facts& f, const standby_conditions&) {
    return f.no_primary;
}

refusal is_leader(const health_facts& f, const standby_conditions&) {
    return f.no_leader;
}

refusal is_standby_leader(const health_facts&, const standby_conditions&) {
    return "repld does not support standby clusters";
}

refusal is_readable(const health_facts& f, const standby_conditions& wanted) {
    return f.no_primary ? is_standby(f, wanted) : std::nullopt;
}

refusal is_readable_sync(const health_facts& f, const standby_conditions& wanted) {
    return f.no_primary ? is_synchronous(f, wanted) : std::nullopt;
}

// A daemon whose loop hangs does not answer at all.
refusal is_alive(const health_facts&, const standby_conditions&) {
    return std::nullopt;
}

using question = refusal (*)(const health_facts&, const standby_conditions&);

// One question may have several paths, because existing configurations use any of them.
constexpr std::array<std::pair<std::string_view, question>, 21> questions{
    {{"/primary", is_primary},
     {"/", is_primary},
     {"/read-write", is_primary},
     {"/master", is_primary},
     {"/leader", is_leader},
     {"/standby-leader", is_standby_leader},
     {"/standby_leader", is_standby_leader},
     {"/replica", is_standby},
     {"/standby", is_standby},
     {"/read-only", is_readable},
     {"/synchronous", is_synchronous},
     {"/sync", is_synchronous},
     {"/quorum", is_synchronous},
     {"/read-only-sync", is_readable_sync},
     {"/read-only-synchronous", is_readable_sync},
     {"/read-only-quorum", is_readable_sync},
     {"/asynchronous", is_asynchronous},
     {"/async", is_asynchronous},
     {"/health", is_up},
     {"/liveness", is_alive},
     {"/readiness", is_ready}}};

json document(const health_facts& f, const refusal& no) {
    const auto or_null = [](const std::string& text) {
        return text.empty() ? json(nullptr) : json(text);
    };
    json body = {{"node", f.node},
                 {"cluster", or_null(f.cluster)},
                 {"role", f.witness       ? "witness"
                          : !f.no_primary ? "primary"
                                          : "standby"},
                 {"state", server_word(f.server)},
                 {"leader", or_null(f.leader)},
                 {"paused", f.paused}};
    if (no) body["reason"] = *no;
    if (f.witness) return body;
    body["timeline"] = f.timeline != 0 ? json(f.timeline) : json(nullptr);
    body["server_version"] = f.server_version != 0 ? json(f.server_version) : json(nullptr);
    if (!f.standby()) return body;
    body["streaming"] = f.streaming;
    body["synchronous"] = f.synchronous != sync_part::none;
    // As with Patroni, the key is absent where it does not apply.
    if (f.synchronous == sync_part::each) body["sync_standby"] = true;
    if (f.synchronous == sync_part::quorum) body["quorum_standby"] = true;
    body["lag_bytes"] = f.lag_bytes ? json(*f.lag_bytes) : json(nullptr);
    return body;
}

}  // namespace

sync_part sync_part_of(const cluster_state& state, node_id standby) {
    if (!state.sync || state.leader == standby || !state.sync->members.contains(standby) ||
        required_standbys(state) == 0)
        return sync_part::none;
    const bool all = required_standbys(state) + 1 == state.sync->members.size();
    return all ? sync_part::each : sync_part::quorum;
}

result<std::uint64_t> read_lag(std::string_view text) {
    const auto refused = [&] {
        return error{errc::usage, fmt::format("invalid value for parameter \"lag\": \"{}\"", text)};
    };
    const std::string_view all = trimmed(text);
    // from_chars() would accept a sign and "inf".
    if (all.empty() || all.front() < '.' || all.front() > '9') return refused();
    const char* end = all.data() + all.size();
    double number = 0;
    std::uint64_t digits = 0;
    const bool hex = all.starts_with("0x") || all.starts_with("0X");
    const auto read = hex ? std::from_chars(all.data() + 2, end, digits, 16)
                          : std::from_chars(all.data(), end, number);
    if (read.ec != std::errc()) return refused();
    if (hex) number = static_cast<double>(digits);
    const std::string_view unit = trimmed({read.ptr, static_cast<std::size_t>(end - read.ptr)});
    const auto known = std::find_if(lag_units.begin(), lag_units.end(),
                                    [&](const auto& one) { return one.first == unit; });
    if (known == lag_units.end()) return refused();
    number *= known->second;
    constexpr double most = 1e18;
    if (number > most) return refused();
    return static_cast<std::uint64_t>(number + 0.5);
}

std::optional<std::string> why_not_writable(const node_view& view, server_state server,
                                            bool unenforced) {
    if (!view.writable) return view.state;
    if (server != server_state::primary) return "PostgreSQL is not running as a primary";
    if (view.lease_left <= duration::zero() && !unenforced) return "the lease has expired";
    return std::nullopt;
}

std::optional<net::http_answer> answer_health(const net::http_request& request,
                                              const health_facts& facts) {
    const auto asked = std::find_if(questions.begin(), questions.end(),
                                    [&](const auto& one) { return one.first == request.path; });
    if (asked == questions.end()) return std::nullopt;
    net::http_answer answer;
    const auto wanted = conditions_of(request);
    if (!wanted) {
        answer.status = 400;
        answer.body = json_text({{"error", wanted.error().message},
                                 {"hint", "Specify a number of bytes, or a size such as 16MB."}});
        return answer;
    }
    const refusal no = asked->second(facts, *wanted);
    answer.status = no ? 503 : 200;
    answer.body = json_text(document(facts, no));
    if (wants_page(request)) put_page(answer);
    return answer;
}

std::optional<net::http_answer> answer_leader_key(const net::http_request& request,
                                                  const health_facts& facts) {
    constexpr std::string_view keys = "/v2/keys";
    if (!request.path.starts_with(keys) || !request.path.ends_with("/leader")) return std::nullopt;
    const std::string key = request.path.substr(keys.size());
    net::http_answer answer;
    answer.body = json_text(
        {{"action", "get"},
         {"node", {{"key", key}, {"value", facts.no_primary ? std::string() : facts.node}}}});
    return answer;
}

std::string json_text(const json& value) {
    json shown = value;
    make_public(shown);
    return shown.dump(-1, ' ', false, json::error_handler_t::replace) + "\n";
}

}  // namespace repld
