// The form of a commit rule (R20) in synchronous_standby_names, the members that stream from this
// server, and how far a change of the rule has taken effect. Pure.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"
#include "core/server.hpp"
#include "postgres/client/row_set.hpp"
#include "postgres/server/server_types.hpp"

namespace repld::postgres {

// Names that no member can have. With the first one every commit waits (R28).
inline constexpr std::string_view hold_name = "_repld_hold";
// The last name of every list that repld writes. Quotes alone do not identify such a list: Patroni
// writes them too.
inline constexpr std::string_view list_mark = "_repld_rule";
// The name of a standby that fetches WAL from another standby (R16): no commit rule counts it.
inline constexpr std::string_view catch_up_name = "_repld_catch_up";
// The name of every connection of a clone or a rewind. Under the member's own name a copy would
// count as a synchronous standby, and the commits that it confirms are lost when it is given up.
inline constexpr std::string_view copy_name = "_repld_copy";

// The connection string with this application_name instead of its own. An invalid string stays as
// it is.
[[nodiscard]] std::string under_name(const std::string& conninfo_text, std::string_view name);

// The setting that holds every commit. `kept`: the owner's value in postgresql.auto.conf. It is
// part of the hold, as a name that no standby has, so that any daemon that ends the hold can
// restore it.
[[nodiscard]] std::string hold_setting(const std::optional<std::string>& kept = std::nullopt);
[[nodiscard]] bool is_hold(std::string_view setting);
// Nothing: it is no hold, or postgresql.auto.conf did not have the setting before.
[[nodiscard]] std::optional<std::string> kept_by_hold(std::string_view setting);
// True for the forms that repld writes: a hold, or a list with its mark.
[[nodiscard]] bool is_own_rule(std::string_view setting);
// True for a list in the form of versions without the mark. An owner may write such lists too
// (list_note.hpp).
[[nodiscard]] bool is_unmarked_list(std::string_view setting);

// 'ANY k ("n2","n3","_repld_rule")'; empty for a rule that needs no standby. PostgreSQL accepts a k
// above the number of names, and commits then wait. Errors: refused: a member has no name; two
// names are the same to PostgreSQL, which ignores case; PostgreSQL would cut or change a name, or
// take it for every standby.
[[nodiscard]] result<std::string> rule_setting(const commit_rule& rule, const member_names& names);

// The names of the rule's standbys in `names`. Precondition: rule_setting succeeded.
[[nodiscard]] std::vector<std::string> names_in(const commit_rule& rule, const member_names& names);

// Compares as PostgreSQL compares application names with the list.
[[nodiscard]] bool same_name(std::string_view left, std::string_view right) noexcept;

// The reverse of rule_setting(). `owners`: the list has another form, or other names.
[[nodiscard]] commit_rule rule_of(std::string_view setting, const member_names& names);

// One entry per connected member, in the order of ids. A base backup under a member's name is
// included: PostgreSQL counts its confirmations.
[[nodiscard]] std::vector<standby_seen> members_seen(const std::vector<sender_facts>& senders,
                                                     const member_names& names);

struct rule_view {
    bool in_recovery = false;
    int server_version = 0;
    std::string setting{};  // the value in a session that has read the file
    std::string loaded{};   // when it was read; compared, never interpreted
    pid_t checkpointer = 0;
    std::string checkpointer_wait{};
    std::string probe_wait{};
    long long commits_waiting = 0;  // for a standby
    std::vector<sender_facts> senders{};

    [[nodiscard]] bool probe_waits() const { return probe_wait == "SyncRep"; }
};

// `probe`: the backend of a commit_probe; 0: none.
[[nodiscard]] std::string rule_view_sql(pid_t probe);
// Error: protocol.
[[nodiscard]] result<rule_view> read_rule_view(const row_set& rows);

// The walsenders that still use another list than the one with `names`. The view's sync_priority is
// each walsender's own copy. Without names every walsender must show none. Walsenders that have not
// begun to stream are ignored.
[[nodiscard]] std::vector<sender_facts> behind(const rule_view& view,
                                               const std::vector<std::string>& names);

// "walsender of \"n2\" (process 17)", several joined; for people.
[[nodiscard]] std::string describe(const std::vector<sender_facts>& senders);

}  // namespace repld::postgres
