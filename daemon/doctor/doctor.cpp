// `doctor`: every node looks at itself, all at once; the one that was asked judges.
#include "checks/own_facts.hpp"
#include "checks/own_reach.hpp"
#include "checks/server_disks.hpp"
#include "checks/server_facts.hpp"
#include "commands/table.hpp"
#include "doctor/doctor_checks.hpp"
#include "doctor/host_facts.hpp"
#include "platform/boottime.hpp"
#include "runtime/node_parts.hpp"
#include "services/gather.hpp"
#include "status/node_status.hpp"
#include "status/status_exchange.hpp"

namespace repld {

namespace {

constexpr duration doctor_look_limit = std::chrono::seconds(3);
constexpr duration service_limit = std::chrono::seconds(2);
// A node's tries, its server, its service commands; they run side by side.
constexpr duration doctor_answer_limit = std::chrono::seconds(12);
constexpr duration clock_limit = std::chrono::seconds(2);
// A shorter time does not show the rate of a clock.
constexpr duration clock_span = std::chrono::milliseconds(1500);

doctor_told decode_told(const json& body) {
    doctor_told told;
    told.program_version = text_in(body, "program_version");
    told.guard = text_in(body, "guard");
    told.clock_jumps = static_cast<unsigned>(number_in(body, "clock_jumps").value_or(0));
    told.state_writable = flag_in(body, "state_writable");
    if (body.contains("troubles")) told.troubles = decode_troubles(body["troubles"]);
    told.server = member_of(body, "server");
    told.more = member_of(body, "more");
    told.host = member_of(body, "host");
    told.tablespaces = member_of(body, "tablespaces");
    told.service = member_of(body, "service");
    told.proofs = member_of(body, "proofs");
    for (const json& row : member_of(body, "reached"))
        if (auto r = decode_reach(row)) told.reached.push_back(std::move(*r));
    return told;
}

task<json> look_at_own_host(node_parts& here) {
    host_question q;
    q.state_directory = here.config.paths.state;
    if (here.config.postgres) {
        const config::postgres_section& p = *here.config.postgres;
        q.data_directory = p.data_directory;
        q.bin_directory = here.server->server().settings().bin_directory;
        const std::vector<std::pair<std::string, std::string>> all = {
            {"start", p.service.start},
            {"stop", p.service.stop},
            {"restart", p.service.restart},
            {"reload", p.service.reload},
            {"promote", p.service.promote}};
        for (const auto& [name, command] : all)
            if (!command.empty()) q.service.emplace_back(name, command);
    }
    std::function<result<json>()> look = [q] { return result<json>(look_at_host(q)); };
    const auto found = co_await here.disk.run(std::move(look), doctor_look_limit);
    json service = co_await try_service_commands(q, service_limit);
    co_return json{{"host", found.value_or(json())}, {"service", std::move(service)}};
}

task<json> look_at_own_tablespaces(node_parts& here) {
    if (!here.server) co_return json::object();
    const auto disks = co_await ask_for_server_disks(
        here.rooms, here.config.postgres->data_directory, doctor_look_limit);
    co_return json{{"tablespaces", tell_tablespaces(disks)}};
}

task<json> look_at_own_server(node_parts& here) {
    if (!here.server) co_return json::object();
    json server = co_await own_facts(here);
    server["slots_coming"] = here.slots.coming();
    json more = co_await own_configuration(here);
    co_return json{{"server", std::move(server)}, {"more", std::move(more)}};
}

task<json> look_at_own_reach(node_parts& here) {
    const auto seen = co_await own_reach(here, reach_wish::everything);
    json rows = json::array();
    for (const reach& r : seen) rows.push_back(encode(r));
    co_return json{{"reached", std::move(rows)}};
}

json tell_proofs(const node_parts& here) {
    json told = {{"has_key", here.proofs.secrets().key().has_value()},
                 {"linked_by_key", json::array()}};
    for (const auto& link : here.mesh.links())
        if (link.up && !link.certified) told["linked_by_key"].push_back(link.peer);
    if (!here.proofs.certificate()) return told;
    const auto seconds = [](duration d) { return d / std::chrono::seconds(1); };
    const net::certificate& first = here.proofs.certificate()->first_to_end;
    told["file"] = here.proofs.certificate()->files.certificate;
    told["ends"] = first.end();
    told["ends_in_seconds"] = seconds(first.left());
    told["lifetime_seconds"] = seconds(first.lifetime());
    return told;
}

// This node's report for `doctor` on another node.
task<json> look_at_self(node_parts& here) {
    co_await here.inquiry.check_health();
    const node_view v = here.core.core().view();
    json told = {{"program_version", here.process.program_version},
                 {"guard", own_status(here).guard},
                 {"clock_jumps", here.notes.clock_jumps()},
                 {"troubles", encode(here.troubles())},
                 {"proofs", tell_proofs(here)},
                 {"state_writable", v.state_written}};
    std::vector<task<json>> looks;
    looks.push_back(look_at_own_host(here));
    looks.push_back(look_at_own_tablespaces(here));
    looks.push_back(look_at_own_server(here));
    looks.push_back(look_at_own_reach(here));
    const auto parts = co_await all_of(std::move(looks));
    for (const json& part : parts) told.update(part);
    co_return answer(std::move(told));
}

task<result<json>> ask_for_doctor(node_parts& here, node_id id) {
    if (id == here.config.node.id) {
        json own = co_await look_at_self(here);
        co_return result<json>(std::move(own));
    }
    json request = {{"command", "node doctor"}, {"args", json::object()}};
    co_return co_await here.mesh.call(id, std::move(request), doctor_answer_limit, {});
}

task<std::optional<clock_sample>> ask_for_clock(node_parts& here, node_id id) {
    clock_sample s;
    s.sent = platform::boot_now();
    json request = {{"command", "node clock"}, {"args", json::object()}};
    const auto reply = co_await here.mesh.call(id, std::move(request), clock_limit, {});
    s.received = platform::boot_now();
    if (!reply) co_return std::nullopt;
    const json& ns = member_of(member_of(*reply, "result"), "boottime_ns");
    if (!ns.is_number_integer()) co_return std::nullopt;
    s.theirs = duration(ns.get<std::int64_t>());
    co_return s;
}

task<std::map<node_id, clock_sample>> ask_for_clocks(node_parts& here) {
    std::vector<node_id> asked;
    std::vector<task<std::optional<clock_sample>>> work;
    for (const member& m : here.state()->members) {
        if (m.id == here.config.node.id) continue;
        asked.push_back(m.id);
        work.push_back(ask_for_clock(here, m.id));
    }
    const auto all = co_await all_of(std::move(work));
    std::map<node_id, clock_sample> samples;
    for (std::size_t i = 0; i < asked.size(); ++i)
        if (all[i]) samples[asked[i]] = *all[i];
    co_return samples;
}

}  // namespace

task<json> api_node_doctor(node_parts& here, command_call) {
    co_return co_await look_at_self(here);
}

task<json> api_node_clock(node_parts&, command_call) {
    co_return answer({{"boottime_ns", platform::boot_now().time_since_epoch().count()}});
}

task<json> api_doctor(node_parts& here, command_call) {
    const cluster_state known = *here.state();  // it may change while the others answer
    doctor_view view;
    view.state = &known;
    const auto before = co_await ask_for_clocks(here);
    asio::steady_timer span(here.loop, clock_span);
    std::vector<task<result<json>>> work;
    for (const member& m : known.members) work.push_back(ask_for_doctor(here, m.id));
    const auto told = co_await all_of(std::move(work));
    for (std::size_t i = 0; i < told.size(); ++i) {
        const node_id id = known.members[i].id;
        const json& found = told[i] ? member_of(*told[i], "result") : json();
        if (found.is_object())
            view.told[id] = decode_told(found);
        else
            view.silent[id] = told[i] ? text_in(member_of(*told[i], "error"), "message")
                                      : told[i].error().message;
    }
    co_await span.async_wait(as_result);
    const auto after = co_await ask_for_clocks(here);
    for (const auto& [id, second] : after)
        if (const auto first = before.find(id); first != before.end())
            if (const auto rate = rate_between(first->second, second)) view.clocks[id] = *rate;
    view.leader = here.leader();
    view.failovers_rest = here.core.core().view().failovers_rest;
    co_await renew_statuses(here);
    const json shown = show_response(here);
    view.warnings = member_of(member_of(shown, "result"), "warnings");
    json rows = json::array();
    bool problems = false;
    for (const doctor_finding& f : examine(view)) {
        problems = problems || f.is == doctor_finding::verdict::problem ||
                   f.is == doctor_finding::verdict::unknown;
        rows.push_back({{"node", f.node == 0 ? json(nullptr) : json(known.find(f.node)->name)},
                        {"node_id", f.node == 0 ? json(nullptr) : json(f.node)},
                        {"check", f.check},
                        {"verdict", to_string(f.is)},
                        {"finding", f.text},
                        {"hint", f.hint}});
    }
    json result = {{"cluster", known.cluster},
                   {"source", here.config.node.name},
                   {"findings", std::move(rows)}};
    co_return answer(std::move(result), problems ? 25 : 0);
}

}  // namespace repld
