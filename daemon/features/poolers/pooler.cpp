#include "features/poolers/pooler.hpp"

#include <spdlog/fmt/fmt.h>

#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <set>
#include <string_view>

#include "config/command_line.hpp"
#include "features/poolers/own_entries.hpp"
#include "logging/redact.hpp"
#include "node/gather.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/pgbouncer.hpp"
#include "postgres/clone/clone_network.hpp"
#include "process/runner.hpp"

namespace repld {

namespace {

constexpr duration console_limit = std::chrono::seconds(1);
// The kernel spreads connections evenly over the processes on a port. This many per process miss
// one of them with a probability of e^-12.
constexpr std::size_t tries_per_process = 12;
constexpr duration route_limit = std::chrono::seconds(5);

bool is_plain_address(const std::string& text) {
    return !text.empty() && std::all_of(text.begin(), text.end(), [](char c) {
        return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
               std::string_view("._:-/").find(c) != std::string_view::npos;
    });
}

// Without them PgBouncer keeps an idle connection to a silent host for 2 hours.
std::string missing_tcp_limits(postgres::pooler_settings& settings) {
    std::vector<std::string_view> names;
    for (const char* name : {"tcp_keepalive", "tcp_keepidle"})
        if (settings[name] == "0") names.emplace_back(name);
    return fmt::to_string(fmt::join(names, ", "));
}

bool is_loopback_name(const std::string& host) {
    return host == "localhost" || host == "::1" || host.starts_with("127.");
}

void apply_listen_addr(const std::string& list, api::pooler_address& to) {
    for (const std::string& each : postgres::list_items(list)) {
        if (each == "*" || each == "0.0.0.0" || each == "::") return to.host.clear();
        if (to.host.empty() && !is_loopback_name(each)) to.host = each;
    }
    if (to.host.empty()) to.unusable = "its listen_addr has no address that other hosts can reach";
}

error routing_error(const std::string& purpose, const error& why) {
    return {why.code, fmt::format("could not {}", purpose),
            why.message + (why.detail.empty() ? "" : ": " + why.detail)};
}

bool is_on_other_host(const config::pooler_section& how) {
    const auto console = postgres::conninfo::parse(how.console);
    return console && is_tcp_console(how) &&
           !is_loopback_name(console->get("host").value_or(console->get("hostaddr").value_or("")));
}

// Returns the databases that the reload has moved while clients hold connections to the old server.
task<result<std::vector<postgres::pooled_database>>> reload_route(
    postgres::connection& console, bool certain, std::vector<primary_address> others) {
    const auto before = co_await postgres::pooled_databases(console, console_limit);
    if (!before) co_return before.error();
    const auto reloaded = co_await postgres::reload_pooler(console, console_limit);
    if (!reloaded) co_return reloaded.error();
    const auto after = co_await postgres::pooled_databases(console, console_limit);
    if (!after) co_return after.error();
    auto moved = moved_databases(*before, *after, certain, others);
    if (moved.empty()) co_return moved;
    const auto held = co_await postgres::databases_with_obsolete_servers(console, console_limit);
    if (!held) co_return held.error();
    std::erase_if(moved, [&held](const auto& each) { return !held->contains(each.name); });
    co_return moved;
}

}  // namespace

result<std::string> route_line(const std::string& command, const primary_address& to) {
    for (const std::string& each : {to.host, to.port, to.name})
        if (!is_plain_address(each))
            return error{
                errc::refused, "the primary's address cannot be used in route_command",
                fmt::format("\"{}\" contains characters that are unsafe in a shell command.",
                            each)};
    return config::fill_placeholders(command, [&](char letter) {
        if (letter == 'h') return to.host;
        if (letter == 'p') return to.port;
        if (letter == 'n') return to.name;
        return std::string(1, letter);
    });
}

std::string pooler_name(const config::pooler_section& how) {
    const auto where = postgres::conninfo::parse(how.console);
    if (!where) return "a pooler";
    return fmt::format("the pooler at {} port {}", where->get("host").value_or("the local socket"),
                       where->get("port").value_or("5432"));
}

bool is_tcp_console(const config::pooler_section& how) {
    const auto where = postgres::conninfo::parse(how.console);
    if (!where) return false;
    const std::string host = where->get("hostaddr").value_or(where->get("host").value_or(""));
    return !host.empty() && host.front() != '/' && host.front() != '@';
}

task<result<postgres::pooler_settings>> probe_pooler(config::pooler_section how) {
    const auto opened = co_await postgres::open_console(how.console, console_limit);
    if (!opened && opened.error().code == errc::timed_out)
        co_return error{errc::timed_out, "the login to its console timed out", "",
                        "If PgBouncer is running and serves clients, add the console's user to its "
                        "auth_file, or point poolers.console in repld.yaml at its Unix socket."};
    if (!opened) co_return opened.error();
    co_return co_await postgres::read_pooler_settings(**opened, console_limit);
}

task<std::vector<api::pooler_facts>> collect_pooler_facts(host_service& host) {
    const std::vector<config::pooler_section> poolers = host.config.poolers;
    std::vector<task<result<postgres::pooler_settings>>> all;
    all.reserve(poolers.size());
    for (const config::pooler_section& how : poolers) all.push_back(probe_pooler(how));
    auto found = co_await all_of(std::move(all));
    std::vector<api::pooler_facts> facts(found.size());
    for (std::size_t i = 0; i < found.size(); ++i) {
        facts[i].name = pooler_name(poolers[i]);
        if (!found[i]) {
            facts[i].failure = logging::redact(found[i].error().message);
            facts[i].aborts = aborts_unpaused(poolers[i], found[i].error());
            continue;
        }
        postgres::pooler_settings& settings = *found[i];
        const auto consoles = std::count_if(found.begin(), found.end(), [&](auto& other) {
            return other && (*other)["listen_port"] == settings["listen_port"];
        });
        const bool anonymous = settings["unix_socket_dir"].empty() && settings["pidfile"].empty();
        const std::string ini_file = settings["conffile"];
        facts[i].own_entries = co_await read_own_entries(host, poolers[i], ini_file);
        facts[i].missing_limits = missing_tcp_limits(settings);
        const std::string& user_timeout = settings["tcp_user_timeout"];
        std::from_chars(user_timeout.data(), user_timeout.data() + user_timeout.size(),
                        facts[i].tcp_user_timeout_ms);
        facts[i].may_have_siblings = settings["so_reuseport"] == "1" &&
                                     (is_tcp_console(poolers[i]) ? anonymous : consoles == 1);
    }
    co_return facts;
}

task<std::vector<api::pooler_address>> find_pooler_addresses(
    std::vector<config::pooler_section> poolers, std::string node) {
    std::vector<task<result<postgres::pooler_settings>>> all;
    all.reserve(poolers.size());
    for (const config::pooler_section& how : poolers) all.push_back(probe_pooler(how));
    auto probed = co_await all_of(std::move(all));
    std::vector<api::pooler_address> found;
    for (std::size_t i = 0; i < poolers.size(); ++i) {
        const auto console = postgres::conninfo::parse(poolers[i].console);
        if (!console) continue;
        api::pooler_address one{.node = node, .port = console->get("port").value_or("5432")};
        one.pause_limit = std::chrono::ceil<std::chrono::seconds>(poolers[i].pause_limit);
        const std::string host =
            console->get("host").value_or(console->get("hostaddr").value_or(""));
        if (is_tcp_console(poolers[i]) && !is_loopback_name(host))
            one.host = host;
        else if (probed[i])  // one that is down still belongs in the strings
            apply_listen_addr((*probed[i])["listen_addr"], one);
        found.push_back(std::move(one));
    }
    co_return found;
}

bool aborts_unpaused(const config::pooler_section& how, const error& why) {
    return how.aborts_when_busy && why.code != errc::unreachable;
}

task<result<pooler::session>> pooler::open_session() {
    auto opened = co_await postgres::open_console(how_.console, console_limit);
    if (!opened) co_return opened.error();
    session made{{}, {}, std::move(*opened)};
    if (!is_tcp_console(how_)) co_return made;
    auto settings = co_await postgres::read_pooler_settings(*made.console, console_limit);
    if (!settings) co_return settings.error();
    // Two processes cannot share a Unix socket or a pid file.
    if ((*settings)["so_reuseport"] == "1")
        for (const char* name : {"conffile", "unix_socket_dir", "pidfile", "peer_id"})
            made.process += (*settings)[name] + "\n";
    co_return made;
}

task<result<void>> pooler::find_processes() {
    std::vector<session> found;
    for (std::size_t left = 1; left > 0; --left) {
        auto next = co_await open_session();
        if (!next) co_return next.error();
        const auto same = [&next](const session& known) { return known.process == next->process; };
        if (std::any_of(found.begin(), found.end(), same)) continue;
        if (!next->process.empty()) left = 1 + tries_per_process * (found.size() + 2);
        found.push_back(std::move(*next));
    }
    sessions_ = std::move(found);
    co_return result<void>();
}

task<result<std::vector<postgres::connection*>>> pooler::consoles() {
    std::map<std::string, postgres::connection*> usable;
    for (const session& each : sessions_) {
        postgres::connection*& its = usable[each.process];
        if (each.console && each.console->usable()) its = each.console.get();
    }
    std::vector<postgres::connection*> all;
    all.reserve(usable.size());
    for (const auto& each : usable) all.push_back(each.second);
    if (!all.empty() && std::find(all.begin(), all.end(), nullptr) == all.end()) co_return all;
    const auto found = co_await find_processes();
    if (!found) co_return found.error();
    all.clear();
    for (const session& each : sessions_) all.push_back(each.console.get());
    co_return all;
}

task<result<held_databases>> pooler::prepare(pooler_record before) {
    sessions_.clear();
    auto held = co_await open_sessions(std::move(before));
    if (!held) sessions_.clear();
    co_return held;
}

task<result<held_databases>> pooler::open_sessions(pooler_record before) {
    const auto connected = co_await find_processes();
    if (!connected) co_return connected.error();
    std::set<std::string> names;
    std::set<std::string> left_alone;
    for (const session& each : sessions_) {
        const auto found = co_await postgres::pooled_databases(*each.console, console_limit);
        if (!found) co_return found.error();
        for (const auto& [name, paused, host, port] : *found) {
            const bool wanted = how_.databases.empty() ||
                                std::find(how_.databases.begin(), how_.databases.end(), name) !=
                                    how_.databases.end();
            (wanted && (!paused || before.has(how_.console, name)) ? names : left_alone)
                .insert(name);
        }
    }
    held_databases held{how_.console, {}};
    for (const std::string& name : names)
        if (!left_alone.contains(name)) held.names.push_back(name);
    if (held.names.empty()) co_return held;
    std::map<std::string, std::size_t> assigned;  // databases, by process
    for (session& each : sessions_) each.database = held.names[assigned[each.process]++];
    const std::size_t needed = assigned.size() * held.names.size();
    for (std::size_t left = tries_per_process * needed; sessions_.size() < needed; --left) {
        if (left == 0) co_return error{errc::refused, "the processes on its port keep changing"};
        auto more = co_await open_session();
        if (!more) co_return more.error();
        const auto its = assigned.find(more->process);
        if (its == assigned.end() || its->second == held.names.size()) continue;
        more->database = held.names[its->second++];
        sessions_.push_back(std::move(*more));
    }
    co_return held;
}

task<result<void>> pooler::pause_one(session& which) {
    auto done = co_await postgres::pause_database(*which.console, which.database, how_.pause_limit);
    // Its session ends first: a RESUME beside it would leave the PAUSE hanging.
    if (!done) which.console.reset();
    co_return done;
}

task<result<void>> pooler::pause() {
    std::vector<std::string> names;
    std::vector<task<result<void>>> all;
    for (session& each : sessions_) {
        if (each.database.empty()) continue;
        if (std::find(names.begin(), names.end(), each.database) == names.end())
            names.push_back(each.database);
        all.push_back(pause_one(each));
    }
    const auto outcomes = co_await all_of(std::move(all));
    for (const auto& done : outcomes) {
        if (done) continue;
        const auto resumed = co_await resume(std::move(names));
        if (!resumed) co_return resumed.error();
        const bool busy = done.error().code == errc::timed_out;
        co_return error{done.error().code,
                        fmt::format("could not pause {}: {}", name(),
                                    (busy ? "a transaction stayed open for longer than pause_limit"
                                          : done.error().message))};
    }
    co_return result<void>();
}

task<result<void>> pooler::resume(std::vector<std::string> names) {
    result<void> outcome;
    // First where each was paused: processes with the same settings cannot be told apart.
    for (std::size_t i = 0; i < sessions_.size(); ++i) {
        const std::string paused = sessions_[i].database;
        postgres::connection* console = sessions_[i].console.get();
        if (console == nullptr || !console->usable() ||
            std::find(names.begin(), names.end(), paused) == names.end())
            continue;
        auto done = co_await postgres::resume_database(*console, paused, console_limit);
        if (!done) outcome = std::move(done);
    }
    const auto there = co_await consoles();
    if (!there) co_return there.error();
    for (postgres::connection* console : *there)
        for (const std::string& each : names) {
            auto done = co_await postgres::resume_database(*console, each, console_limit);
            if (!done) outcome = std::move(done);
        }
    sessions_.clear();
    co_return outcome;
}

task<result<void>> pooler::drop_clients(std::vector<std::string> names) {
    const auto there = co_await consoles();
    if (!there) co_return there.error();
    result<void> outcome;
    for (postgres::connection* console : *there)
        for (const std::string& each : names) {
            auto done = co_await postgres::kill_database(*console, each, console_limit);
            if (!done) outcome = std::move(done);
        }
    co_return outcome;
}

task<std::vector<postgres::pooled_database>> pooler::databases_routed_to(primary_address node) {
    std::vector<postgres::pooled_database> routed;
    if (how_.route_command.empty() || is_on_other_host(how_)) co_return routed;
    const bool holds = !sessions_.empty();
    const auto there = co_await consoles();
    if (!there) co_return routed;
    for (postgres::connection* console : *there) {
        const auto found = co_await postgres::pooled_databases(*console, console_limit);
        if (!found) continue;
        for (const postgres::pooled_database& each : *found)
            if (points_at(each, node)) routed.push_back(each);
    }
    if (!holds) sessions_.clear();
    co_return routed;
}

task<result<std::vector<postgres::pooled_database>>> pooler::route(
    primary_address to, std::vector<primary_address> others, logging::logger& log) {
    leads_to_.reset();  // an attempt that fails may still have changed the route
    auto done = co_await write_route(to, std::move(others), log);
    if (done) {
        routed_to_ = to.name;
        leads_to_ = std::move(to);
    }
    co_return done;
}

task<result<std::vector<postgres::pooled_database>>> pooler::write_route(
    primary_address to, std::vector<primary_address> others, logging::logger& log) {
    std::vector<postgres::pooled_database> held;
    if (how_.route_command.empty()) co_return held;
    auto line = route_line(how_.route_command, to);
    if (!line) co_return line.error();
    process::command what = process::shell_command(std::move(*line));
    what.on_line = [&log](std::string_view said) {
        log.info(fmt::format("poolers.route_command: {}", said));
    };
    auto ran = co_await process::run_command(std::move(what), route_limit);
    const std::string purpose = fmt::format("route {} to {}", name(), to.name);
    const auto judged = process::require_success(std::move(ran), purpose);
    if (!judged) co_return judged.error();
    const bool holds = !sessions_.empty();
    const auto there = co_await consoles();
    if (!there) co_return routing_error(purpose, there.error());
    const bool changes_node = !routed_to_.empty() && routed_to_ != to.name;
    std::optional<error> failure;
    for (postgres::connection* console : *there) {
        const auto found = co_await reload_route(*console, changes_node, others);
        if (found)
            held.insert(held.end(), found->begin(), found->end());
        else
            failure = found.error();
    }
    if (!holds) sessions_.clear();
    if (failure) co_return routing_error(purpose, *failure);
    co_return held;
}

}  // namespace repld
