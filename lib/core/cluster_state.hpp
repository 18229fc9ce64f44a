// The cluster state: the one small value that the quorum agrees on. It is replaced as a whole by
// every version.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/settings.hpp"
#include "core/types.hpp"

namespace repld {

enum class node_role { data, witness };

// R23: `replctl node voter` overrides the automatic choice of the voters.
enum class voter_choice { automatic, always, never };

struct member {
    node_id id = 0;
    nonce identity = 0;      // of the installation (R24)
    std::string machine_id;  // of the host (R24)
    std::string name;
    node_role role = node_role::data;
    std::string address{};   // host:port of the peer port
    std::string conninfo{};  // how other hosts reach its PostgreSQL; empty on a witness
    std::string location = "default";
    int priority = 100;  // 0: never elected by itself
    voter_choice votes = voter_choice::automatic;
    bool leaving = false;  // removed as soon as neither a vote nor S depends on it
    // The upstream that people want for it as a standby (R27); 0: the primary.
    node_id upstream = 0;
    bool drained = false;   // R46: out of service for maintenance
    bool no_sync = false;   // never a synchronous standby
    bool no_reads = false;  // load balancers send it no reads while it is a standby
    bool operator==(const member&) const = default;

    [[nodiscard]] int effective_priority() const { return drained ? 0 : priority; }
    // It may be promoted without an operator.
    [[nodiscard]] bool electable() const {
        return role == node_role::data && effective_priority() > 0 && !leaving;
    }
    [[nodiscard]] bool may_be_synchronous() const {
        return role == node_role::data && !leaving && !drained && !no_sync;
    }
    [[nodiscard]] bool serves_reads() const { return !drained && !no_reads; }
};

// A timeline that the register gave out (R26): its owner, and where it leaves its parent. It is
// listed from the election on, because the elected node may write on it from then on.
struct timeline_entry {
    timeline_id timeline = 0;
    timeline_id parent = 0;  // 0: the first one of this cluster
    lsn fork{};
    ballot by{};
    // Chosen by PostgreSQL when a person restored the primary to a point in time, and adopted.
    bool restored = false;
    // An operator promoted a server whose WAL on the parent timeline was of unproven origin.
    bool unproven_parent = false;
    // R55: elected in synchronous mode, and no operator has accepted a loss, then or since.
    bool lossless = false;
    bool operator==(const timeline_entry&) const = default;
};

// R26: a node's durable record of where its server's WAL comes from. Two promotions can have the
// same number, fork point and history file, so the data directory cannot tell.
struct wal_origin {
    // Its WAL up to this timeline is the cluster's. 0: no record, as in data from older releases.
    timeline_id proven = 0;
    node_id source = 0;     // the upstream that repld gave it last
    timeline_id shown = 0;  // the highest number that it has seen before the register assigned it
    // It joined with diverged data. None of that counts until it is compared, rewound or cloned.
    bool diverged = false;
    bool operator==(const wal_origin&) const = default;
};

using node_set = std::set<node_id>;
using voter_set = node_set;

// R20: the nodes that an election must ask besides the majority. The slack |S| - q is the number of
// standbys that certainly hold every acknowledged commit.
struct synchronous_set {
    node_set members;     // S; always contains the primary
    unsigned quorum = 0;  // q, 1 .. |S|: how many of S must promise a new leader
    // R25: members whose data went back, with the number of that loss. q was raised for each.
    std::map<node_id, nonce> readmitted;
    // R57: the server's own synchronous_standby_names is still in force, and S is the primary.
    bool keeps_owners_list = false;
    bool operator==(const synchronous_set&) const = default;
    [[nodiscard]] unsigned slack() const { return static_cast<unsigned>(members.size()) - quorum; }
};

// R34: while the agreed value contains this, no node is elected and no lease is enforced.
struct pause_note {
    std::string by;          // the person that asked for it
    std::string reason;      // for people
    duration for_at_most{};  // counted by the leader from its commit; 0: until somebody resumes
    nonce work = 0;          // the work of repld that it belongs to; 0: a person asked for it
    bool dissolves = false;  // R51: only its leader can end it, and members may leave for good
    bool operator==(const pause_note&) const = default;
    // Where either side was written by an earlier version, which knew no number, the reason tells.
    [[nodiscard]] bool is_for(nonce its_work, const std::string& its_reason) const {
        return work != 0 && its_work != 0 ? work == its_work : reason == its_reason;
    }
};

// A switchover in progress (R38): a journal. A phase is committed before the step that it allows.
struct switchover_plan {
    enum class phase {
        preparing,    // checks and CHECKPOINT; undone by dropping it
        stopping,     // the old primary is stopped under its lease; undone by starting it again
        handing_over  // it gives consent (R10); from here on only an election ends it
    };
    nonce id = 0;  // of the request
    node_id from = 0;
    node_id to = 0;
    phase at = phase::preparing;
    bool operator==(const switchover_plan&) const = default;
};

// A switchover that is planned for a later time. The core keeps the plan and never looks at the
// time: a wall clock decides nothing but the beginning.
struct planned_switchover {
    nonce id = 0;
    node_id from = 0;  // another leader does not carry it out
    node_id to = 0;
    duration at{};          // wall clock, since 1970
    duration stop_limit{};  // as in the request that begins it
    bool force = false;
    std::string by{};  // the person that asked for it
    bool operator==(const planned_switchover&) const = default;
};

// R40: the data after a major upgrade of PostgreSQL, which gives them a new system identifier.
struct upgraded_data {
    std::uint64_t system_identifier = 0;
    int version = 0;        // major
    timeline_id since = 0;  // data on an earlier timeline are older
    std::string programs;   // directory of the server programs, where a person has named it
    bool operator==(const upgraded_data&) const = default;
};

// R41: one random number for each forced quorum in the history of a value. An era is later than
// another if it includes it. Two eras of which neither includes the other are rivals.
using era_id = std::set<std::uint32_t>;
inline constexpr std::uint32_t unknown_era = 0;  // stands for numbers that a node has not been sent
[[nodiscard]] inline bool includes(const era_id& later, const era_id& earlier) {
    return std::includes(later.begin(), later.end(), earlier.begin(), earlier.end());
}

// An era, and where to find it. Also the message that announces it to a node of another era.
struct era_notice {
    era_id era;
    std::string leader;   // name
    std::string address;  // of that node's peer port
    bool operator==(const era_notice&) const = default;
};

struct era_record {
    era_id id;
    std::vector<member> lost;  // declared lost; they are notified if they ever come back
    bool operator==(const era_record&) const = default;
};

struct cluster_state {
    std::string cluster;
    std::uint64_t system_identifier = 0;  // of the data that the cluster was made with
    version_number version = 0;
    node_id leader = 0;
    std::vector<member> members;
    voter_set voters;
    // The future voters, while a change is under way (R22). Until it is over both sets count.
    std::optional<voter_set> next_voters;
    cluster_settings settings;
    std::vector<timeline_entry> timelines;  // ascending; the last one is the leader's
    std::optional<synchronous_set> sync;    // nothing: asynchronous mode
    std::optional<pause_note> paused;
    std::optional<switchover_plan> switchover;
    std::optional<planned_switchover> planned;
    std::optional<upgraded_data> upgraded;  // by the last major upgrade
    std::optional<era_record> forced;       // nothing: no quorum was ever forced
    timeline_id shown = 0;                  // R26: the highest number in the origin of any member
    timeline_id contested = 0;  // R26: the highest timeline on which a member has strayed
    timeline_id tainted = 0;    // R26: the archive has another server's files of this timeline
    std::map<node_id, node_id> lent;  // R22: who has the vote of each lender
    wal_position lost_wal{};          // R55: the end of confirmed WAL that a fork has cut off

    bool operator==(const cluster_state&) const = default;

    [[nodiscard]] era_id era() const { return forced ? forced->id : era_id{}; }
    // Members that were declared lost and whose id and address no member has taken since.
    [[nodiscard]] std::vector<member> lost_members() const;

    // The system identifier in the control files of its servers.
    [[nodiscard]] std::uint64_t data_identifier() const {
        return upgraded ? upgraded->system_identifier : system_identifier;
    }

    // It has a second data node.
    [[nodiscard]] bool has_standby() const;
    [[nodiscard]] const member* find(node_id id) const;
    [[nodiscard]] const member* find(const std::string& name) const;
    [[nodiscard]] bool is_voter(node_id id) const {
        return voters.contains(id) || (next_voters && next_voters->contains(id));
    }
    // R46: it is drained, and no commit or election depends on its data any more.
    [[nodiscard]] bool is_out_of_service(node_id id) const;
    [[nodiscard]] bool gave_out(timeline_id timeline) const;
    [[nodiscard]] timeline_id last_timeline() const {
        return timelines.empty() ? 0 : timelines.back().timeline;
    }
    // R26: a new timeline needs a number above this one.
    [[nodiscard]] timeline_id highest_reserved() const { return std::max(last_timeline(), shown); }
};

// Values are ordered by (ballot, version) (R3): one ballot has many of them.
struct accepted_value {
    ballot under{};
    cluster_state value;
    bool operator==(const accepted_value&) const = default;
    [[nodiscard]] bool older_than(const accepted_value& other) const {
        return std::pair(under, value.version) < std::pair(other.under, other.value.version);
    }
};

// How messages name a member: its name in quotes, or "node 7" when `state` is null or has none of
// that id.
[[nodiscard]] std::string quoted_name(const cluster_state* state, node_id id);
// The same for several, separated by commas.
[[nodiscard]] std::string quoted_names(const cluster_state& state, const node_set& ids);

// Names one accepted value: no two have the same mark.
struct value_mark {
    ballot under{};
    version_number version = 0;
    bool operator==(const value_mark&) const = default;
};

// Where a position lies relative to the living branch, which ends in the last timeline of the list
// (R26).
struct lineage {
    enum class relation { on_branch, diverged, unknown_timeline };
    relation is = relation::on_branch;
    // The part of the position that counts in a comparison: all of it on the branch; the part
    // before the fork, if it left the branch; nothing on a timeline that the register never gave
    // out.
    wal_position counts{};
};
[[nodiscard]] lineage locate(const cluster_state& state, const wal_position& position);

// R26: the server of `id` is still on the parent of the last timeline, and no WAL on the new one is
// known. WAL from beyond that fork then disqualifies no node, because no promotion has used it.
[[nodiscard]] bool was_never_promoted(const cluster_state& state, node_id id,
                                      const wal_position& position,
                                      const std::optional<last_written>& written);

// The timelines that lead to the last one, newest first.
[[nodiscard]] std::vector<timeline_entry> living_branch(const cluster_state& state);

// Not on the living branch: its promotion failed, its primary was lost before another node had its
// WAL, or nobody gave it out. Nothing is known of timelines from before the list.
[[nodiscard]] bool is_dead_end(const cluster_state& state, timeline_id timeline);

// R26. A stranger is a server that was promoted without this cluster's consent. `of_leader`: the
// value is that of the present leader. An older one, as from a backup of the state directory, knows
// nothing of later timelines.
enum class timeline_maker { cluster, stranger, unknown };
[[nodiscard]] timeline_maker maker_of(const cluster_state& state, timeline_id timeline,
                                      bool of_leader);

// R26: a timeline has one owner. True when `timeline` belongs to another node than `self`, whose
// server is writable on it.
[[nodiscard]] bool is_of_another(const cluster_state& known, node_id self, timeline_id timeline);

// R26: a server that is promoted by hand takes the next timeline number, which the register leaves
// out. After a second promotion by hand its number may be one that the register gave out meanwhile.
// Its history then contains a number that the register never gave out, and that one decides.
// `ancestors`: of the position's timeline, by its history file, and where each was left. Numbers
// above those in `known` are not judged: `known` may have missed newer leaders.
[[nodiscard]] wal_position by_history(const cluster_state& known,
                                      const std::vector<wal_position>& ancestors,
                                      const wal_position& position);

// R26: the register has assigned `timeline`, but nothing shows that the WAL of `holder` on it stems
// from that promotion. It does if `holder` or its source was promoted to it, since no node is
// assigned a number that it has shown.
[[nodiscard]] bool is_unproven(const cluster_state& known, node_id holder, const wal_origin& origin,
                               timeline_id timeline);

// Why `added` cannot become a member: its id, name or address belongs to another installation.
[[nodiscard]] std::optional<error> membership_conflict(const cluster_state& state,
                                                       const member& added);

}  // namespace repld
