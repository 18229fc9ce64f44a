#include "operations/switchover/switchover_checks.hpp"

#include <algorithm>

#include "checks/server_checks.hpp"
#include "checks/server_facts.hpp"
#include "checks/setting_checks.hpp"
#include "core/quorum.hpp"
#include "core/units.hpp"
#include "core/upstream.hpp"
#include "services/limits.hpp"

namespace repld {

using json = nlohmann::json;
using grade = finding::verdict;

namespace {

// A standby that has lost its primary tries again every 5 s (wal_retrieve_retry_interval).
constexpr duration standbys_return_within = std::chrono::seconds(10);
// Even a slow disk replays this in a moment.
constexpr double backlog_bytes_negligible = 2.0 * 1024;
constexpr double free_bytes_least = 64.0 * 1024 * 1024;
constexpr double free_bytes_wanted = 1024.0 * 1024 * 1024;

std::string count_text(double number, const char* one, const char* many) {
    return std::to_string(static_cast<long long>(number)) + " " + (number == 1 ? one : many);
}

std::string size_text(double bytes) {
    constexpr double megabyte = 1024.0 * 1024;
    if (bytes < megabyte) return format_size(static_cast<std::uint64_t>(bytes));
    return std::to_string(static_cast<long long>(bytes / megabyte)) + "MB";
}

// Only a promotion would let its replay continue.
bool replay_is_held(const json& facts) {
    return flag_in(facts, "replay_paused") || number_in(facts, "apply_delay_ms").value_or(0) > 0 ||
           !member_of(facts, "replay_held_by").empty();
}

// The checks of one switchover; each method is one topic.
class switchover_checkup {
public:
    explicit switchover_checkup(const switchover_view& view)
        : v_(view), state_(*view.state), to_(state_.find(view.to)), from_(state_.find(view.from)) {}

    std::vector<finding> all() {
        cluster();
        if (!target()) return std::move(found_);
        if (const json* primary = answer_of(v_.from, "primary")) {
            sessions(*primary);
            backups(*primary);
            archiver(*primary);
            slots(*primary);
        }
        add("connections", v_.to_refuses.empty() ? grade::good : grade::blocked,
            v_.to_refuses.empty() ? name(from_) + " can connect to the PostgreSQL of " + name(to_)
                                  : name(from_) + " cannot connect to the PostgreSQL of " +
                                        name(to_) + ", and could not follow it: " + v_.to_refuses,
            v_.to_refuses.empty() ? ""
                                  : "See listen_addresses, port and pg_hba.conf there, and "
                                    "\"replctl doctor\"; or use --force.");
        for (const server_remark& e : v_.file_errors)
            add("files", grade::blocked, "on " + name(from_) + " " + e.text,
                e.hint + " Or use --force.");
        if (v_.file_errors.empty())
            add("files", grade::good, name(from_) + " has no errors in its configuration files");
        if (const json* standby = answer_of(v_.to, "standby")) {
            replay(*standby);
            room(*standby);
            limits(*standby);
        }
        changed_roles();
        rewind();
        return std::move(found_);
    }

private:
    static std::string name(const member* m) { return m != nullptr ? "\"" + m->name + "\"" : "?"; }

    void add(std::string check, grade is, std::string text, std::string hint = {}) {
        found_.push_back({std::move(check), is, std::move(text), std::move(hint)});
    }

    // Nothing where its server could not be asked, which is a finding.
    const json* answer_of(node_id id, const std::string& check) {
        const auto told = v_.facts.find(id);
        if (told != v_.facts.end() && told->second.contains("limits")) return &told->second;
        const json none;
        const json& failed = told == v_.facts.end() ? none : told->second;
        const std::string why = text_in(failed, "failure");
        add(check, grade::refused,
            "the PostgreSQL of " + name(state_.find(id)) + " could not be asked about itself" +
                (why.empty() ? "" : ": " + why),
            text_in(failed, "hint"));
        return nullptr;
    }

    void cluster() {
        if (state_.paused)
            add("pause", grade::refused, "the cluster is paused",
                "Type \"replctl cluster resume\" first.");
        else
            add("pause", grade::good, "the cluster is not paused");
        if (state_.switchover)
            add("operation", grade::refused,
                "operation " + std::to_string(state_.switchover->id) +
                    " is running: a switchover to " + name(state_.find(state_.switchover->to)),
                "See \"replctl cluster show\"; try again when it has ended.");
        else
            add("operation", grade::good, "no other operation is running");
        add("primary", v_.from_writable ? grade::good : grade::refused,
            v_.from_writable ? name(from_) + " is writable" : name(from_) + " is not writable");
        const std::size_t all = state_.voters.size();
        const bool enough = 2 * v_.voters_reached > all;
        add("quorum", enough ? grade::good : grade::refused,
            std::to_string(v_.voters_reached) + " of " + std::to_string(all) + " voters answer");
    }

    // False: there is nothing more to ask about it.
    bool target() {
        const auto refuse = [&](const std::string& why, const std::string& hint = {}) {
            add("target", grade::refused, why, hint);
            return false;
        };
        if (to_ == nullptr) return refuse("it is not a member");
        if (to_->role != node_role::data) return refuse(name(to_) + " is a witness");
        if (v_.to == v_.from) return refuse(name(to_) + " is the primary already");
        if (to_->leaving) return refuse(name(to_) + " is being removed");
        if (!v_.to_reachable)
            return refuse(name(to_) + " does not answer", "See \"replctl cluster show\".");
        add("target", grade::good, name(to_) + " is a data node and answers");
        if (to_->priority <= 0)
            add("priority", grade::refused, "the priority of " + name(to_) + " is 0",
                "Such a node becomes the primary only if the others are lost: \"replctl standby "
                "promote --force\".");
        else
            add("priority", grade::good,
                "the priority of " + name(to_) + " is " + std::to_string(to_->priority));
        if (!v_.standbys_known)
            add("streaming", grade::refused,
                "the PostgreSQL of " + name(from_) + " did not tell whether " + name(to_) +
                    " streams from it",
                "See \"replctl doctor\".");
        else if (!v_.to_streaming)
            add("streaming", grade::refused, name(to_) + " does not stream from the primary");
        else if (v_.lag_bytes > state_.settings.max_lag_bytes)
            add("streaming", grade::refused,
                name(to_) + " is " + size_text(static_cast<double>(v_.lag_bytes)) +
                    " behind, more than max_lag (" + format_size(state_.settings.max_lag_bytes) +
                    ")",
                "Wait until it has caught up.");
        else
            add("streaming", grade::good,
                name(to_) + " streams and is " + size_text(static_cast<double>(v_.lag_bytes)) +
                    " behind");
        if (state_.sync && !state_.sync->members.contains(v_.to))
            add("synchronous", grade::refused,
                name(to_) + " is not one of the synchronous standbys");
        else if (state_.sync)
            add("synchronous", grade::good, name(to_) + " is one of the synchronous standbys");
        return true;
    }

    void sessions(const json& facts) {
        const double open = number_in(facts, "long_transactions").value_or(0);
        const double longest = number_in(facts, "longest_seconds").value_or(0);
        add("transactions", open > 0 ? grade::warning : grade::good,
            open > 0 ? count_text(open, "transaction has", "transactions have") +
                           " been open for more than a minute (the longest for " +
                           std::to_string(static_cast<long long>(longest)) +
                           " s) and will be rolled back"
                     : "no transaction has been open for more than a minute; " +
                           count_text(number_in(facts, "sessions").value_or(0), "session is",
                                      "sessions are") +
                           " ended by the stop");
        const double prepared = number_in(facts, "prepared").value_or(0);
        add("prepared transactions", prepared > 0 ? grade::warning : grade::good,
            prepared > 0 ? count_text(prepared, "prepared transaction keeps its",
                                      "prepared transactions keep their") +
                               " locks on the new primary until it is ended there"
                         : "there are none");
    }

    void backups(const json& facts) {
        const double running = number_in(facts, "backups").value_or(0);
        add("backups", running > 0 ? grade::blocked : grade::good,
            running > 0 ? count_text(running, "base backup is", "base backups are") +
                              " running on the primary and would be ended"
                        : "no base backup is running",
            running > 0 ? "Wait for it, or use --force." : "");
    }

    void archiver(const json& facts) {
        const archiver_remark found = judge_archiver(facts);
        const bool waits =
            found.is == archiver_remark::state::fails || found.is == archiver_remark::state::slow;
        add("archiver", waits ? grade::blocked : grade::good, found.text,
            waits ? found.hint + " Or use --force." : "");
    }

    void slots(const json& facts) {
        const auto target = v_.facts.find(v_.to);
        std::string logical;
        std::string foreign;
        if (facts.contains("slots"))
            for (const json& slot : facts["slots"]) {
                const std::string called = text_in(slot, "name");
                if (text_in(slot, "type") == "logical") {
                    if (target == v_.facts.end() || !has_synced_slot(target->second, called))
                        logical += (logical.empty() ? "" : ", ") + called;
                } else if (called.rfind("repld_", 0) != 0)
                    foreign += (foreign.empty() ? "" : ", ") + called;
            }
        if (!logical.empty())
            add("slots", grade::blocked,
                "logical slots do not exist on the new primary: " + logical,
                "Their consumers lose their place. Stop them and make the slots anew, or use "
                "--force.");
        else if (!foreign.empty())
            add("slots", grade::warning,
                "slots that repld does not keep will be missing on the new primary: " + foreign);
        else
            add("slots", grade::good, "all slots are kept by repld");
    }

    void replay(const json& facts) {
        const double behind = number_in(facts, "replay_bytes_behind").value_or(0);
        std::string held_by;
        if (facts.contains("replay_held_by"))
            for (const json& session : facts["replay_held_by"])
                if (session.is_string())
                    held_by += (held_by.empty() ? "" : ", ") + session.get<std::string>();
        if (!held_by.empty())
            add("sessions there", grade::warning,
                "sessions on " + name(to_) +
                    " are in the way of its replay, and end if it still waits then: " + held_by);
        const std::string backlog =
            name(to_) + " has " + size_text(behind) + " of WAL to replay before it can be promoted";
        const bool large = behind > static_cast<double>(state_.settings.max_lag_bytes);
        if (flag_in(facts, "replay_paused"))
            add("replay", grade::refused, "replay is paused on " + name(to_),
                "SELECT pg_wal_replay_resume() there.");
        else if (!v_.replay_obstacle.empty() || (large && replay_is_held(facts)))
            add("replay", grade::blocked,
                backlog + ", and " +
                    (v_.replay_obstacle.empty() ? "its replay is held back" : v_.replay_obstacle),
                "Writes would stop for the whole replay. Try again when it has caught up, or use "
                "--force.");
        else if (large)
            add("replay", grade::warning,
                backlog + "; the switchover waits for that while the primary accepts writes");
        else if (number_in(facts, "apply_delay_ms").value_or(0) > 0)
            add("replay", grade::warning, backlog);
        else
            add("replay", grade::good, name(to_) + " has " + size_text(behind) + " to replay");
    }

    void room(const json& facts) {
        const auto free = number_in(facts, "free_bytes");
        if (!free) return;
        add("disk",
            *free < free_bytes_least    ? grade::refused
            : *free < free_bytes_wanted ? grade::warning
                                        : grade::good,
            size_text(*free) + " are free in the data directory of " + name(to_));
    }

    static double limit_of(const json& facts, const char* key) {
        return number_in(member_of(facts, "limits"), key).value_or(0);
    }

    // The new primary's values rule: a server with less does not start as its standby.
    void limits(const json& target) {
        std::string less;
        std::string fewer;
        for (const auto& [id, facts] : v_.facts) {
            if (id == v_.to) continue;
            const std::string lower = lower_limits(facts, target);
            if (!lower.empty())
                less += (less.empty() ? "" : "; ") + name(state_.find(id)) + " " + lower;
            if (id == v_.from) fewer = lower_limits(target, facts);
        }
        if (!less.empty())
            add("settings", grade::blocked,
                "would not start as a standby of " + name(to_) + ": " + less,
                "Raise them there (a restart), or use --force.");
        else
            add("settings", fewer.empty() ? grade::good : grade::warning,
                fewer.empty() ? "every other node can be a standby of " + name(to_)
                              : name(to_) + " has lower values than the primary: " + fewer);
        const auto others =
            std::count_if(state_.members.begin(), state_.members.end(), [&](const member& m) {
                return m.role == node_role::data && !m.leaving && m.id != v_.to;
            });
        const double senders = limit_of(target, "max_wal_senders");
        const double places = limit_of(target, "max_replication_slots");
        const auto needed = static_cast<double>(others);
        const bool enough = senders >= needed && places >= needed;
        const std::string serves =
            name(to_) + " can serve " +
            std::to_string(static_cast<long long>(std::min(senders, places))) +
            " standbys and slots, " + std::to_string(others) + " are needed";
        // One more slot keeps the WAL for a rewind.
        if (enough && places < needed + 1)
            add("standbys", grade::warning, serves + ", and one more slot for a rewind",
                "Raise max_replication_slots there (a restart).");
        else
            add("standbys", enough ? grade::good : grade::refused, serves);
    }

    static json settings_of(const json& facts) { return member_of(facts, "next_start"); }

    // Settings in the files of both servers that do no harm in the present roles, but may in the
    // new ones.
    void changed_roles() {
        bool any = false;
        const auto judge = [&](const member* m, node_id id, server_role as) {
            const auto facts = v_.facts.find(id);
            if (facts == v_.facts.end()) return;
            for (const setting_finding& f : judge_settings(settings_of(facts->second), as)) {
                any = true;
                add("new roles", f.fatal ? grade::blocked : grade::warning,
                    "on " + name(m) + " " + f.text, f.fatal ? f.hint + " Or use --force." : f.hint);
            }
        };
        judge(from_, v_.from, server_role::standby);
        judge(to_, v_.to, server_role::primary);
        if (!any) add("new roles", grade::good, "no setting stands in the way of the new roles");
    }

    void rewind() {
        const auto primary = v_.facts.find(v_.from);
        if (primary == v_.facts.end() || !primary->second.contains("limits")) return;
        auto why = why_no_rewind(primary->second, settings_of(primary->second));
        if (!why) why = judge_folders(primary->second);
        add("rewind", why ? grade::warning : grade::good,
            why ? name(from_) + ": " + why->text
                : name(from_) + " can be rewound should that be needed",
            why ? why->hint : "");
    }

    const switchover_view& v_;
    const cluster_state& state_;
    const member* to_;
    const member* from_;
    std::vector<finding> found_;
};

}  // namespace

bool may_come_back(const switchover_view& view, duration leading_for) {
    const cluster_state& state = *view.state;
    const member* to = state.find(view.to);
    const bool possible = to != nullptr && view.to != view.from && to->role == node_role::data &&
                          !to->leaving && to->priority > 0 &&
                          wished_upstream(state, view.to) == 0 && !state.paused &&
                          !state.switchover;
    const bool ready = view.from_writable && 2 * view.voters_reached > state.voters.size() &&
                       view.to_reachable && view.to_streaming &&
                       view.lag_bytes <= state.settings.max_lag_bytes &&
                       (!state.sync || state.sync->members.contains(view.to));
    const duration undisturbed_for =
        std::min(leading_for, view.to_started_for.value_or(leading_for));
    return possible && !ready && undisturbed_for < standbys_return_within;
}

bool should_catch_up(const json& facts) {
    return number_in(facts, "replay_bytes_behind").value_or(0) > backlog_bytes_negligible &&
           !replay_is_held(facts);
}

std::vector<finding> check_switchover(const switchover_view& view) {
    return switchover_checkup(view).all();
}

const char* to_string(finding::verdict is) noexcept {
    switch (is) {
        case grade::good: return "ok";
        case grade::warning: return "warning";
        case grade::blocked: return "blocked";
        case grade::refused: return "refused";
    }
    return "?";
}

json encode(const std::vector<finding>& findings) {
    json all = json::array();
    for (const finding& f : findings)
        all.push_back({{"check", f.check},
                       {"verdict", to_string(f.is)},
                       {"finding", f.text},
                       {"hint", f.hint}});
    return all;
}

}  // namespace repld
