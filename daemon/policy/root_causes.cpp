#include "policy/root_causes.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cctype>

namespace repld {

namespace {

// Which findings a cause can explain.
enum class cause_scope {
    same_node,
    peer,             // those whose `peer` is the node of the cause
    same_connection,  // same node and same peer
    same_hint,        // one action fixes both
    same_node_and_hint,
    anywhere
};

enum class effect_is {
    dropped,
    mentioned,  // the operator must still know: it becomes a sentence of the cause's detail
    named       // the same, without the errors behind it, which only repeat the cause
};

struct causation {
    api::root_cause root;          // its effects name it in the table of causes
    std::vector<cause_id> causes;  // empty: any
    cause_scope scope;
    effect_is treatment = effect_is::dropped;
    bool intended = false;  // only for causes that are, which also explain graver findings
};

// Applied from top to bottom, and a finding that has been removed explains nothing. So a row must
// come before the rows that remove its causes.
const std::vector<causation>& causations() {
    using root = api::root_cause;
    using enum cause_id;
    using enum cause_scope;
    using enum effect_is;
    static const std::vector<causation> table{
        {root::intended_peer_absence, {drain, daemon, streaming, lease}, peer, dropped, true},
        {root::intended_peer_host_down, {daemon}, peer, dropped, true},
        {root::intended_peer_replay, {replay}, peer, dropped, true},
        {root::drained, {drain}, same_node, mentioned, true},
        {root::intended_absence, {streaming, lease}, same_node, dropped, true},
        {root::peer_not_serving, {daemon, server, streaming}, peer},
        {root::peer_host_down, {daemon}, peer},
        {root::peer_unavailable, {daemon, server, lease}, peer},
        {root::peer_not_streaming, {streaming}, peer},
        {root::host_down, {daemon}, same_node},
        {root::cannot_write, {lease, commits}, same_node},
        {root::running_operation, {operation}, anywhere},
        {root::no_primary, {primary}, anywhere},
        {root::link_down, {links}, same_connection},
        {root::login_fails, {connections, replication_connections}, same_connection},
        {root::same_login_fix, {connections, replication_connections}, same_hint},
        {root::server_task_fails, {start, rejoin, follow, disk}, same_node},
        {root::replay_stalls, {replay}, same_node},
        {root::recovery_target, {recovery_target}, same_node},
        {root::server_down, {server}, same_node, mentioned},
        {root::full_disk_stops_work, {disk}, same_node, named},
        {root::full_disk, {disk}, same_node},
        {root::archive_fails, {archive}, same_node},
        {root::operation_prevents_comparison, {operation}, anywhere},
        {root::any_on_node, {}, same_node},
        {root::no_synchronous_standby, {synchronous}, anywhere},
        {root::replay_stalls_anywhere, {replay}, anywhere},
        {root::any_on_peer, {}, peer, mentioned},
        // As a problem, "voters" is the lost majority. As a warning, it is one loss away.
        {root::no_majority, {voters}, anywhere},
        {root::voter_down, {daemon}, anywhere, mentioned},
        {root::local_login, {configuration}, same_node_and_hint},
    };
    return table;
}

// 0: nothing is wrong; 3: it counts for the exit code.
int gravity_of(const diagnostic& found) {
    return static_cast<int>(std::min(found.severity, severity_level::unknown));
}

bool explains(const causation& rule, const diagnostic& cause, const diagnostic& effect) {
    if (&cause == &effect || is_daemon_report(cause) || is_daemon_report(effect)) return false;
    if (rule.intended ? !cause.intended : gravity_of(cause) < gravity_of(effect)) return false;
    if (!rule.causes.empty() && std::ranges::count(rule.causes, cause.check.id()) == 0)
        return false;
    switch (rule.scope) {
        case cause_scope::same_node: return cause.node == effect.node;
        case cause_scope::peer: return cause.node == effect.peer;
        case cause_scope::same_connection:
            return cause.node == effect.node && cause.peer == effect.peer;
        case cause_scope::same_hint: return cause.hint == effect.hint;
        case cause_scope::same_node_and_hint:
            return cause.node == effect.node && !cause.hint.empty() && cause.hint == effect.hint;
        case cause_scope::anywhere: return true;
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

bool is_daemon_report(const diagnostic& f) {
    return f.check == cause_id::daemon && !f.peer.empty();
}

void keep_root_causes(std::vector<diagnostic>& all) {
    for (const causation& rule : causations()) {
        // Backwards, so that the first of two findings that explain each other stays.
        for (std::size_t i = all.size(); i-- > 0;) {
            const diagnostic& effect = all[i];
            if (gravity_of(effect) == 0 || !effect.check.traits().follows_from(rule.root)) continue;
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
