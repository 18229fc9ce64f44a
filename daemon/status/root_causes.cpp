#include "status/root_causes.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cctype>
#include <string_view>

namespace repld {

namespace {

// Which findings a cause can explain.
enum class cause_scope {
    same_node,
    peer,             // those whose `peer` is the node of the cause
    same_connection,  // same node and same peer
    same_hint,        // one action fixes both
    same_node_and_hint,
    cluster
};

enum class effect_is {
    dropped,
    mentioned,  // the operator must still know: it becomes a sentence of the cause's detail
    named       // the same, without the errors behind it, which only repeat the cause
};

struct causation {
    std::vector<std::string_view> causes;  // names of checks; empty: any
    cause_scope scope;
    std::vector<std::string_view> effects;
    effect_is treatment = effect_is::dropped;
    bool intended = false;  // only for causes that are, which also explain graver findings
};

// Applied from top to bottom, and a finding that has been removed explains nothing. So a row must
// come before the rows that remove its causes.
const std::vector<causation>& causations() {
    using enum cause_scope;
    using enum effect_is;
    static const std::vector<causation> table{
        {{"drain", "daemon", "streaming", "lease"},
         peer,
         {"slots", "connections", "replication connections"},
         dropped,
         true},
        {{"daemon"}, peer, {"links", "peer ports"}, dropped, true},
        {{"replay"}, peer, {"slots"}, dropped, true},
        {{"drain"}, same_node, {"server", "streaming"}, mentioned, true},
        {{"streaming", "lease"}, same_node, {"server"}, dropped, true},
        {{"daemon", "server", "streaming"}, peer, {"slots"}},
        {{"daemon"}, peer, {"links", "peer ports"}},
        {{"daemon", "server", "lease"},
         peer,
         {"connections", "replication connections", "upstream", "streaming"}},
        {{"streaming"}, peer, {"upstream"}},
        {{"daemon"}, same_node, {"lease"}},
        {{"lease", "commits"}, same_node, {"metadata"}},
        {{"operation"},
         cluster,
         {"lease", "server", "streaming", "upstream", "connections", "replication connections",
          "metadata", "redundancy", "synchronous", "PostgreSQL versions"}},
        {{"primary"}, cluster, {"upstream", "lease"}},

        {{"links"}, same_connection, {"peer ports"}},
        {{"connections", "replication connections"}, same_connection, {"upstream", "streaming"}},
        {{"connections", "replication connections"},
         same_hint,
         {"connections", "replication connections"}},

        {{"start", "rejoin", "follow", "disk"}, same_node, {"server", "streaming"}},
        {{"replay"}, same_node, {"streaming"}},
        {{"recovery target"}, same_node, {"replay"}},
        {{"server"}, same_node, {"streaming"}, mentioned},
        {{"disk"}, same_node, {"start", "rejoin", "metadata"}, named},
        {{"disk"}, same_node, {"disk of the data directory", "disk of pg_wal"}},
        {{"archive"}, same_node, {"archiving"}},
        {{"operation"}, cluster, {"comparison", "differences"}},
        {{}, same_node, {"comparison"}},

        {{"synchronous"}, cluster, {"redundancy", "commits"}},
        {{"replay"}, cluster, {"commits"}},
        {{}, peer, {"redundancy"}, mentioned},
        // As a problem, "voters" is the lost majority. As a warning, it is one loss away.
        {{"voters"}, cluster, {"daemon", "primary", "lease", "redundancy", "commits"}},
        {{"daemon"}, cluster, {"voters"}, mentioned},
        {{"configuration"}, same_node_and_hint, {"server"}},
    };
    return table;
}

// 0: nothing is wrong; 3: it counts for the exit code.
int gravity_of(const diagnostic& found) {
    return static_cast<int>(std::min(found.severity, severity_level::unknown));
}

bool lists_check(const std::vector<std::string_view>& checks, std::string_view check) {
    return std::find(checks.begin(), checks.end(), check) != checks.end();
}

// "daemon" without a peer is a host that does not respond. With one, it is what a running daemon
// reports about itself, such as a changed address, and has neither causes nor effects here.
bool is_daemon_report(const diagnostic& f) {
    return f.check == "daemon" && !f.peer.empty();
}

bool explains(const causation& rule, const diagnostic& cause, const diagnostic& effect) {
    if (&cause == &effect || is_daemon_report(cause) || is_daemon_report(effect)) return false;
    if (rule.intended ? !cause.intended : gravity_of(cause) < gravity_of(effect)) return false;
    if (!rule.causes.empty() && !lists_check(rule.causes, cause.check)) return false;
    switch (rule.scope) {
        case cause_scope::same_node: return cause.node == effect.node;
        case cause_scope::peer: return cause.node == effect.peer;
        case cause_scope::same_connection:
            return cause.node == effect.node && cause.peer == effect.peer;
        case cause_scope::same_hint: return cause.hint == effect.hint;
        case cause_scope::same_node_and_hint:
            return cause.node == effect.node && !cause.hint.empty() && cause.hint == effect.hint;
        case cause_scope::cluster: return true;
    }
    return false;
}

void append_sentence(std::string& detail, std::string text) {
    if (text.empty()) return;
    text.front() = static_cast<char>(std::toupper(static_cast<unsigned char>(text.front())));
    if (!text.ends_with('.') && !text.ends_with('?')) text += '.';
    if (detail.find(text) != std::string::npos) return;  // display only
    detail += fmt::format("{}{}", detail.empty() ? "" : " ", text);
}

// "node "n1": could not start PostgreSQL: ..." without what follows the second colon.
std::string without_errors(const std::string& text) {
    const std::size_t subject = text.starts_with("node \"") ? text.find(": ") + 1 : 0;
    return text.substr(0, text.find(": ", subject));
}

}  // namespace

void keep_root_causes(std::vector<diagnostic>& all) {
    for (const causation& rule : causations()) {
        // Backwards, so that the first of two findings that explain each other stays.
        for (std::size_t i = all.size(); i-- > 0;) {
            const diagnostic& effect = all[i];
            if (gravity_of(effect) == 0 || !lists_check(rule.effects, effect.check)) continue;
            const auto cause = std::find_if(all.begin(), all.end(), [&](const diagnostic& each) {
                return explains(rule, each, effect);
            });
            if (cause == all.end()) continue;
            if (rule.treatment == effect_is::mentioned) append_sentence(cause->detail, effect.text);
            if (rule.treatment == effect_is::named)
                append_sentence(cause->detail, without_errors(effect.text));
            all.erase(all.begin() + static_cast<std::ptrdiff_t>(i));
        }
    }
}

}  // namespace repld
