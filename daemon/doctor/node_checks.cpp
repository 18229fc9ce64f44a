#include "doctor/node_checks.hpp"

#include <set>

#include "checks/server_checks.hpp"
#include "checks/server_facts.hpp"
#include "core/upstream.hpp"
#include "status/told_values.hpp"

namespace repld {

using json = nlohmann::json;
using level = node_check::level;

namespace {

level by_limits(double value, double warning, double critical) {
    return value >= critical ? level::critical : value >= warning ? level::warning : level::ok;
}

class node_checkup {
public:
    explicit node_checkup(const node_check_view& view) : v_(view), state_(*view.state) {}

    std::vector<node_check> all() {
        cluster();
        health();
        if (!v_.has_server) return std::move(found_);
        role();
        const bool known = v_.facts.is_object() && v_.facts.contains("limits");
        upstream();
        lag();
        if (!known) {
            for (const char* check :
                 {"archive-ready", "downstream", "slots", "missing-slots", "data-directory-config"})
                add(check, level::unknown, "PostgreSQL could not be asked");
            return std::move(found_);
        }
        archiver();
        downstream();
        slots();
        data_directory();
        return std::move(found_);
    }

private:
    [[nodiscard]] std::string name(node_id id) const {
        const member* m = state_.find(id);
        return m != nullptr ? "\"" + m->name + "\"" : "node " + std::to_string(id);
    }
    [[nodiscard]] bool primary() const { return v_.leader == v_.self; }

    void add(std::string check, level is, std::string text, std::string perfdata = {}) {
        found_.push_back({std::move(check), is, std::move(text), std::move(perfdata)});
    }

    void cluster() {
        if (state_.paused)
            add("daemon", level::warning, "repld runs and the cluster is paused");
        else
            add("daemon", level::ok, "repld runs");
        if (state_.find(v_.self) == nullptr)
            add("quorum", level::critical, "this node is not a member any more");
        else if (v_.leader == 0)
            add("quorum", level::critical, "no node holds the lease");
        else
            add("quorum", level::ok, "the lease is held by " + name(v_.leader));
    }

    // The problems of other nodes are named, but only their own check raises the alarm.
    void health() {
        const member* me = state_.find(v_.self);
        std::string own;
        std::string others;
        for (const json& warning : v_.warnings) {
            const std::string node = text_in(warning, "node");
            if (node.empty() || flag_in(warning, "advisory")) continue;
            std::string& list = me != nullptr && node == me->name ? own : others;
            list += (list.empty() ? "" : "; ") + text_in(warning, "text");
        }
        const std::string text = own.empty() ? "no problems on this node" : own;
        add("health", own.empty() ? level::ok : level::critical,
            others.empty() ? text : text + "; elsewhere: " + others);
    }

    void role() {
        if (!v_.server_running)
            add("role", level::critical, "PostgreSQL is " + v_.server_word);
        else if (primary())
            add("role", v_.writable ? level::ok : level::critical,
                v_.writable ? "it is the primary" : "it leads and is not writable");
        else
            add("role", flag_in(v_.facts, "in_recovery") ? level::ok : level::critical,
                flag_in(v_.facts, "in_recovery") ? "it is a standby"
                                                 : "it is not in recovery and does not lead");
    }

    void upstream() {
        if (primary()) return add("upstream", level::ok, "a primary has none");
        const bool agreed = v_.upstream == v_.leader || v_.upstream == v_.agreed_upstream;
        if (v_.streaming && agreed && v_.leader != 0)
            return add("upstream", level::ok, "streams from " + name(v_.upstream));
        add("upstream", level::critical,
            v_.streaming ? "streams from " + name(v_.upstream) + ", which does not lead"
                         : "does not stream");
    }

    void lag() {
        if (primary()) return add("replication-lag", level::ok, "a primary has none", "lag=0s");
        // The time of its last replayed transaction does not show how much it has missed since.
        if (!v_.streaming)
            return add("replication-lag", level::critical, "not known: it does not stream");
        add("replication-lag", by_limits(v_.lag_seconds, v_.lag_warning, v_.lag_critical),
            whole(v_.lag_seconds) + " seconds",
            "lag=" + whole(v_.lag_seconds) + "s;" + whole(v_.lag_warning) + ";" +
                whole(v_.lag_critical));
    }

    void archiver() {
        const double ready = number_in(v_.facts, "archive_ready").value_or(0);
        add("archive-ready", by_limits(ready, v_.ready_warning, v_.ready_critical),
            text_in(v_.facts, "archive_mode") == "off" ? "WAL is not archived"
                                                       : whole(ready) + " files wait",
            "files=" + whole(ready) + ";" + whole(v_.ready_warning) + ";" +
                whole(v_.ready_critical));
    }

    // Every other data node streams from the primary, but for those that stream from a standby.
    void downstream() {
        if (!primary()) {
            std::string names;
            for (const member& m : state_.members)
                if (wished_upstream(state_, m.id) == v_.self)
                    names += (names.empty() ? "" : ", ") + m.name;
            return add("downstream", level::ok,
                       names.empty() ? "nobody is to stream from here" : "for " + names);
        }
        std::set<std::string> attached;
        for (const json& sender : v_.facts.value("senders", json::array()))
            if (text_in(sender, "state") == "streaming") attached.insert(text_in(sender, "name"));
        std::string missing;
        for (const member& m : state_.members)
            if (m.role == node_role::data && m.id != v_.self && !attached.contains(m.name) &&
                wished_upstream(state_, m.id) == 0)
                missing += (missing.empty() ? "" : ", ") + m.name;
        add("downstream", missing.empty() ? level::ok : level::critical,
            missing.empty() ? "every standby streams" : "do not stream: " + missing);
    }

    void slots() {
        const slot_findings found = judge_slots(state_, v_.self, primary(), v_.facts);
        std::string idle;
        for (const auto* list : {&found.idle, &found.idle_logical})
            for (const idle_slot& slot : *list) idle += (idle.empty() ? "" : ", ") + slot.name;
        if (!found.lost.empty())
            add("slots", level::critical, "have lost their WAL: " + found.lost);
        else
            add("slots", idle.empty() ? level::ok : level::critical,
                idle.empty() ? "no slot is idle that should not be" : "idle: " + idle);
        add("missing-slots", found.missing.empty() ? level::ok : level::critical,
            found.missing.empty() ? "every other data node has its slot"
                                  : "missing: " + found.missing);
    }

    void data_directory() {
        const char* answer = "serves_configured_directory";
        const std::string served =
            "PostgreSQL serves \"" + text_in(v_.facts, "data_directory") + "\"";
        if (!v_.facts.contains(answer))
            add("data-directory-config", level::unknown, "the data directory could not be checked");
        else if (flag_in(v_.facts, answer))
            add("data-directory-config", level::ok, served);
        else
            add("data-directory-config", level::critical,
                served + ", which is not postgres.data_directory of repld.yaml");
    }

    const node_check_view& v_;
    const cluster_state& state_;
    std::vector<node_check> found_;
};

}  // namespace

std::vector<node_check> check_node(const node_check_view& view) {
    return node_checkup(view).all();
}

const char* to_string(level is) noexcept {
    switch (is) {
        case level::ok: return "OK";
        case level::warning: return "WARNING";
        case level::critical: return "CRITICAL";
        case level::unknown: return "UNKNOWN";
    }
    return "UNKNOWN";
}

}  // namespace repld
