#include "doctor/doctor_checks.hpp"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <set>

#include "checks/server_disks.hpp"
#include "checks/server_facts.hpp"
#include "config/endpoint.hpp"
#include "core/units.hpp"
#include "poolers/pooler_checks.hpp"
#include "postgres/client/conninfo.hpp"
#include "schema/hba_lines.hpp"

namespace repld {

using json = nlohmann::json;
using verdict = doctor_finding::verdict;

namespace {

constexpr double state_bytes_least = 16.0 * 1024 * 1024;
constexpr auto data_bytes_least = static_cast<double>(server_disk_bytes_least);
// Less than this says nothing about rates of 1 %.
constexpr duration rate_span_least = std::chrono::milliseconds(500);

std::string listed(const std::set<std::string>& names) {
    std::string text;
    for (const std::string& name : names) text += (text.empty() ? "" : ", ") + name;
    return text;
}

std::string percent(double part) {
    char text[32];
    std::snprintf(text, sizeof text, "%+.2f %%", part * 100);
    return text;
}

// An earlier daemon sends only the text of a refusal, in the language of the server. For its sake
// these two look there, too.
bool wrong_password(const tried& way) {
    return way.password || way.failure.find("password authentication") != std::string::npos;
}

bool not_let_in(const tried& way) {
    return way.not_let_in || way.failure.find("pg_hba.conf") != std::string::npos;
}

// Checks of the whole cluster, and those of each node that do not concern its server.
class checkup {
public:
    explicit checkup(const doctor_view& view) : v_(view), state_(*view.state) {}

    std::vector<doctor_finding> all() {
        cluster();
        for (const member& m : state_.members) node(m);
        for (doctor_finding& f : examine_certificates(v_)) found_.push_back(std::move(f));
        shown();
        return std::move(found_);
    }

private:
    void add(node_id node, std::string check, verdict is, std::string text, std::string hint = {}) {
        found_.push_back({node, std::move(check), is, std::move(text), std::move(hint)});
    }
    [[nodiscard]] std::string name(node_id id) const {
        const member* m = state_.find(id);
        return m != nullptr ? m->name : std::to_string(id);
    }

    void cluster() {
        if (v_.leader != 0)
            add(0, "primary", verdict::ok, name(v_.leader) + " holds the lease");
        else
            add(0, "primary", verdict::problem, "no node holds the lease",
                "See \"replctl cluster explain\".");
        if (v_.failovers_rest > duration::zero())
            add(0, "failover", verdict::problem,
                "none happens by itself for the next " +
                    format_duration(std::chrono::ceil<std::chrono::seconds>(v_.failovers_rest)) +
                    ": failover_limit is reached",
                "\"replctl cluster resume --acknowledge\" allows it at once.");
        voters();
        versions();
    }

    // Warnings of `cluster show` that no check here has reported.
    void shown() {
        for (const json& w : v_.warnings) {
            const member* m = state_.find(text_in(w, "node"));
            const node_id node = m != nullptr ? m->id : 0;
            const std::string named = text_in(w, "check");
            const std::string check = named.empty() ? "cluster" : named;
            const bool found =
                std::any_of(found_.begin(), found_.end(), [&](const doctor_finding& f) {
                    return f.node == node && f.check == check && f.is != verdict::ok;
                });
            if (found) continue;
            const std::string hint = text_in(w, "hint");
            add(node, check, verdict::problem, text_in(w, "text"),
                hint.empty() ? "See \"replctl cluster explain\"." : hint);
        }
    }

    [[nodiscard]] std::ptrdiff_t data_nodes() const {
        return std::count_if(state_.members.begin(), state_.members.end(),
                             [](const member& m) { return m.role == node_role::data; });
    }

    void voters() {
        std::size_t answer = 0;
        for (const node_id id : state_.voters) answer += v_.told.contains(id) ? 1 : 0;
        const std::size_t all = state_.voters.size();
        const std::string text =
            std::to_string(answer) + " of " + std::to_string(all) + " voters answer";
        if (2 * answer <= all)
            add(0, "voters", verdict::problem, text,
                "Without a majority no node can lead: bring hosts back.");
        else if (all < 3)
            add(0, "voters", verdict::warning,
                text + "; the cluster does not survive the loss of a host",
                data_nodes() < 2 ? "Add a standby: \"replctl node join\"."
                                 : "Add a witness: \"replctl witness join\".");
        else if (2 * (answer - 1) <= all)
            add(0, "voters", verdict::warning, text + "; one more loss ends the majority",
                "Bring the silent ones back.");
        else
            add(0, "voters", verdict::ok, text);
    }

    void versions() {
        std::set<std::string> daemons;
        std::set<std::string> majors;
        std::set<std::string> minors;
        for (const auto& [id, told] : v_.told) {
            if (!told.program_version.empty()) daemons.insert(told.program_version);
            if (const auto number = number_in(told.server, "server_version")) {
                majors.insert(std::to_string(static_cast<int>(*number) / 10000));
                minors.insert(std::to_string(static_cast<int>(*number)));
            }
        }
        add(0, "repld versions", daemons.size() > 1 ? verdict::warning : verdict::ok,
            listed(daemons), daemons.size() > 1 ? "Upgrade the older ones." : "");
        if (majors.size() > 1)
            add(0, "PostgreSQL versions", verdict::problem,
                "different major versions: " + listed(majors),
                "A standby needs the primary's major version: clone it with the right programs.");
        else
            add(0, "PostgreSQL versions", minors.size() > 1 ? verdict::warning : verdict::ok,
                listed(minors), minors.size() > 1 ? "Upgrade the older ones, standbys first." : "");
    }

    void node(const member& m) {
        const auto told = v_.told.find(m.id);
        if (told == v_.told.end()) {
            const auto why = v_.silent.find(m.id);
            add(m.id, "daemon", verdict::problem,
                "does not answer" + (why == v_.silent.end() ? std::string() : ": " + why->second),
                std::string("Nothing else could be checked there. \"systemctl status repld") +
                    (m.role == node_role::witness ? "-witness" : "") + "\" on that host.");
            return;
        }
        add(m.id, "daemon", verdict::ok, "answers");
        files(m, told->second);
        connections(m, told->second);
        if (m.role == node_role::data) guard(m, told->second);
        clock(m, told->second);
        if (!told->second.host.is_object())
            add(m.id, "host", verdict::unknown, "its disks and units could not be checked",
                "Its disk may hang; see the log of the daemon there.");
        disk(m, told->second);
        units(m, told->second);
        for (doctor_finding& f : examine_managers(m, told->second)) found_.push_back(std::move(f));
        if (m.role != node_role::data) return;
        tablespaces(m, told->second);
        services(m, told->second);
        programs(m, told->second);
        for (doctor_finding& f : examine_poolers(m, told->second.server))
            found_.push_back(std::move(f));
        for (doctor_finding& f : examine_server(v_, m, told->second))
            found_.push_back(std::move(f));
    }

    void files(const member& m, const doctor_told& told) {
        if (!told.troubles) return;
        // examine_certificates() tells of the end of a certificate.
        const bool ended = number_in(told.proofs, "ends_in_seconds").value_or(1) <= 0;
        bool right = true;
        for (const host_trouble& t : *told.troubles) {
            if (ended && t.check == "certificate") continue;
            if (!told.state_writable && t.check == "state directory") continue;  // see disk()
            add(m.id, t.check.empty() ? "configuration" : t.check, verdict::problem, t.text,
                t.hint);
            right = right && !t.check.empty();
        }
        if (right)
            add(m.id, "configuration", verdict::ok,
                "repld.yaml, the cluster key and the addresses are right");
    }

    void connections(const member& m, const doctor_told& told) {
        const std::map<std::string, std::string> checks = {
            {"link", "links"},
            {"peer port", "peer ports"},
            {"sql", "connections"},
            {"replication", "replication connections"}};
        for (const auto& [way, check] : checks) {
            std::size_t tried_ways = 0;
            bool failed = false;
            for (const reach& r : told.reached) {
                const auto found = r.ways.find(way);
                if (found == r.ways.end()) continue;
                ++tried_ways;
                if (found->second.ok) continue;
                failed = true;
                add(m.id, check, verdict::problem,
                    "to " + name(r.to) + ": " + found->second.failure,
                    remedy(way, m, r.to, found->second));
            }
            if (failed || tried_ways == 0) continue;
            add(m.id, check, verdict::ok, "to " + std::to_string(tried_ways) + " tried, all work");
        }
    }

    // The change that the other host needs.
    [[nodiscard]] std::string remedy(const std::string& way, const member& from, node_id to,
                                     const tried& outcome) const {
        const member* other = state_.find(to);
        if (other == nullptr) return {};
        if (way == "link" || way == "peer port")
            return "Open " + other->address +
                   " for this host (firewall, peer.listen). If something answers there: does that "
                   "repld have this cluster's configuration and key?";
        if (wrong_password(outcome))
            return "The password was changed, or never reached this node: \"replctl cluster "
                   "password\" sets it everywhere.";
        const auto parsed = postgres::conninfo::parse(other->conninfo);
        if (!not_let_in(outcome) || !parsed)
            return "The conninfo of " + other->name +
                   " must lead to its server, with a password in the passfile here: " +
                   other->conninfo;
        const auto at = config::parse_endpoint(from.address);
        const std::string host =
            schema::refused_host(outcome.failure, at ? at->host : std::string());
        std::string lines;
        for (const auto& line : schema::hba_lines(parsed->get("user").value_or("repld"),
                                                  parsed->get("dbname").value_or("repld"), {host}))
            lines += (lines.empty() ? "" : "; ") + line;
        return "pg_hba.conf of " + other->name + " needs: " + lines;
    }

    void guard(const member& m, const doctor_told& told) {
        if (told.guard == "off")
            add(m.id, "guard", verdict::warning, "is switched off",
                "If the daemon hangs, nothing stops its PostgreSQL. Set guard: {enabled: on}.");
        else if (!told.guard.empty())
            add(m.id, "guard", verdict::problem, told.guard,
                "Without it this node never becomes the primary.");
        else
            add(m.id, "guard", verdict::ok, "is attached");
    }

    // R8 allows each clock clock_drift_max; two of them differ by no more than that of both.
    void clock(const member& m, const doctor_told& told) {
        if (told.clock_jumps > 0)
            add(m.id, "clock jumps", verdict::warning,
                std::to_string(told.clock_jumps) + " seen since the daemon's start",
                "Let NTP slew, not step, and do not pause this machine.");
        else
            add(m.id, "clock jumps", verdict::ok, "none seen since the daemon's start");
        const auto rate = v_.clocks.find(m.id);
        if (rate == v_.clocks.end()) return;
        const double d = static_cast<double>(state_.settings.clock_drift_max_ppm) / 1e6;
        const double most = (1 + d) / (1 - d);
        const auto& [slowest, fastest] = rate->second;
        const std::string text = "runs " + percent((slowest + fastest) / 2 - 1) +
                                 " beside the asking host's (within " +
                                 percent((fastest - slowest) / 2).substr(1) + ")";
        if (slowest > most || fastest < 1 / most)
            add(m.id, "clock rate", verdict::problem, text,
                "That is more than clock_drift_max: correct the clock, or leases may overlap.");
        else
            add(m.id, "clock rate", verdict::ok, text);
    }

    void disk(const member& m, const doctor_told& told) {
        if (!told.state_writable)
            add(m.id, "state directory", verdict::problem, "cannot be written",
                "This node does not vote until it can.");
        if (!told.host.is_object()) return;
        const json free = told.host.value("free", json::object());
        const auto look = [&](const char* what, const char* check, double least, verdict is) {
            const auto bytes = number_in(free, what);
            if (!bytes) return;
            add(m.id, check, *bytes < least ? is : verdict::ok, describe_room(*bytes),
                *bytes < least ? "Make room." : "");
        };
        look("state", "disk of the state directory", state_bytes_least, verdict::problem);
        look("data", "disk of the data directory", data_bytes_least, verdict::warning);
        look("wal", "disk of pg_wal", data_bytes_least, verdict::warning);
    }

    void tablespaces(const member& m, const doctor_told& told) {
        constexpr const char* check = "disks of tablespaces";
        const std::string failure = text_in(told.tablespaces, "failure");
        if (!failure.empty())
            add(m.id, check, verdict::unknown, failure, "One of the disks of this host may hang.");
        const json& free = member_of(told.tablespaces, "free");
        if (!free.is_object()) return;
        for (const auto& row : free.items()) {
            const auto bytes = number_in(free, row.key().c_str());
            if (!bytes) continue;
            const bool enough = *bytes >= data_bytes_least;
            add(m.id, check, enough ? verdict::ok : verdict::warning,
                row.key() + ": " + describe_room(*bytes), enough ? "" : "Make room.");
        }
    }

    void units(const member& m, const doctor_told& told) {
        if (!told.host.is_object()) return;
        const json units = told.host.value("units", json::object());
        if (!flag_in(units, "systemd"))
            return add(m.id, "units", verdict::ok, "systemd does not run on this host");
        if (!flag_in(units, "repld"))
            add(m.id, "units", verdict::warning, "there is no unit that starts repld at boot",
                "Install those of the folder systemd.");
        const std::string server = text_in(units, "server");
        if (server.empty())
            return add(m.id, "units", verdict::ok, "no unit of systemd starts this PostgreSQL");
        if (flag_in(units, "start_check"))
            add(m.id, "units", verdict::ok, server + " asks repld before it starts");
        else
            add(m.id, "units", verdict::problem, server + " starts PostgreSQL without asking repld",
                "After a power cut it would come up as a primary: install the drop-in "
                "(systemd/README.md).");
    }

    void services(const member& m, const doctor_told& told) {
        if (!told.service.is_array()) return;
        if (told.service.empty())
            return add(m.id, "service commands", verdict::ok, "none: pg_ctl and signals are used");
        for (const json& one : told.service)
            add(m.id, "service commands", flag_in(one, "ok") ? verdict::ok : verdict::problem,
                text_in(one, "action") + ": " + text_in(one, "finding"),
                flag_in(one, "ok") ? ""
                                   : "postgres.service." + text_in(one, "action") + ": " +
                                         text_in(one, "command"));
    }

    void programs(const member& m, const doctor_told& told) {
        if (!told.host.is_object() || !told.host.contains("missing_programs")) return;
        std::string missing;
        for (const json& program : told.host["missing_programs"])
            if (program.is_string())
                missing += (missing.empty() ? "" : ", ") + program.get<std::string>();
        add(m.id, "programs", missing.empty() ? verdict::ok : verdict::problem,
            missing.empty() ? "all programs of PostgreSQL are there" : "missing: " + missing,
            missing.empty() ? "" : "Install them, or set postgres.bin_directory.");
    }

    const doctor_view& v_;
    const cluster_state& state_;
    std::vector<doctor_finding> found_;
};

}  // namespace

std::optional<clock_rate> rate_between(const clock_sample& first, const clock_sample& second) {
    const auto least = static_cast<double>((second.sent - first.received).count());
    const auto most = static_cast<double>((second.received - first.sent).count());
    const auto theirs = static_cast<double>((second.theirs - first.theirs).count());
    if (least < static_cast<double>(rate_span_least.count()) || theirs <= 0) return std::nullopt;
    return clock_rate{theirs / most, theirs / least};
}

std::vector<doctor_finding> examine(const doctor_view& view) {
    return checkup(view).all();
}

const char* to_string(verdict is) noexcept {
    switch (is) {
        case verdict::ok: return "ok";
        case verdict::warning: return "warning";
        case verdict::problem: return "problem";
        case verdict::unknown: return "unknown";
    }
    return "unknown";
}

}  // namespace repld
