// The way out when there is no primary: which command to run, and where (R43). `cluster explain`
// prints it, `standby promote` checks itself against it, and the simulator's operator follows it.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/cluster_state.hpp"

namespace repld {

// What a node contributes to an election at this moment.
struct node_report {
    std::optional<accepted_value> accepted{};
    std::optional<era_notice> other_era{};
    bool other_era_answers = false;
    std::optional<last_written> written{};
    bool lease_runs = false;             // it leads, or is bound to a node that does
    bool leads_without_primary = false;  // in a pause: its server is stopped, or is a standby
    bool went_back = false;              // R24
    bool pause_overridden = false;       // R34: it may be elected although its value is paused
    std::string cannot_vote{};           // the reason; empty: it can
    // Of a running standby. The next two are as in prevote_answer.
    std::optional<wal_position> position{};
    std::optional<wal_position> settled{};
    std::vector<wal_position> ancestors{};
    bool holds_nothing = false;       // R25: it votes without a position
    bool unsure = false;              // R25
    std::string why_not_candidate{};  // without an operator; empty: it stands by itself
    wal_origin origin{};
    timeline_id strayed = 0;  // as in server_observation
    bool abstains = false;    // R15: it will vote even if its server does not come up
    // Without a position: how far its WAL is known to go, and whether its daemon hands it out
    // (R35).
    std::optional<wal_position> held{};
    bool serves_held = false;
    bool salvage_failed = false;  // it has had its one attempt to fetch such WAL
    bool held_is_read = false;    // R15: from its disk, so it counts for S
    wal_position confirmed{};     // as in prevote_answer, like the next one
    wal_position shrunk_from{};
};

using node_reports = std::map<node_id, node_report>;  // of the nodes that answer

struct remedy {
    // From `promote` on, each step gives up more than the one before it.
    enum class step {
        none,            // there is a primary, or a lease is yet to run out
        wait,            // `at` is elected without help, or the nodes in `stranded` are worth it
        no_usable_data,  // no node that answers has a standby to promote
        join,            // R41: the cluster continues elsewhere
        resume,
        resume_by_force,
        promote,
        promote_by_force,
        accept_data_loss,
        force_quorum
    };
    step what = step::none;
    node_id at = 0;   // where to run the command
    node_set lost{};  // force_quorum: the silent members, and those in `stop`
    node_set stop{};  // force_quorum: members that answer but cannot vote; stop their daemons first
    // Nodes whose trouble makes this step necessary, and may pass; with the reason.
    std::map<node_id, std::string> hindered{};
    // Data nodes that may hold commits which `at` lacks, and the bytes known to be missing.
    node_set may_have_more{};
    std::uint64_t known_loss = 0;
    std::optional<accepted_value> newest{};  // the value that all this is judged by
    // Nodes that answer and hold WAL which `at` lacks and cannot fetch now; with the bytes.
    std::map<node_id, std::uint64_t> stranded{};
    // The most WAL on any node that answers. Empty where R20 rules out a loss.
    wal_position must_reach{};
    std::uint64_t lacks_confirmed = 0;  // R54: bytes that synchronous standbys had flushed
};

// The least drastic step that makes `candidate` the primary. Precondition: it has reported a value.
[[nodiscard]] remedy remedy_for(node_id candidate, const node_reports& reports);
// The same for the node that would lose least, as seen from the era of `asking`.
// Precondition: `asking` has reported a value.
[[nodiscard]] remedy recommend(node_id asking, const node_reports& reports);

}  // namespace repld
