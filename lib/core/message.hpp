// The messages between daemons about the register. Plain structs; protocol/message_codec.hpp puts
// them on the wire.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "core/cluster_state.hpp"
#include "core/fitness.hpp"

namespace repld {

// What an operator has allowed a candidate to do without.
struct waiver {
    bool missing_wal = false;  // R43: voters do not compare WAL positions
    era_id overrides{};        // R41: eras that the candidate's forced quorum will include
    bool operator==(const waiver&) const = default;
};

// R19: a question that binds no node.
struct prevote_request {
    nonce attempt = 0;
    wal_position position{};
    ballot accepted_under{};  // the newest value that the asking node knows
    version_number version = 0;
    std::optional<waiver> waived{};
};

struct prevote_answer {
    nonce attempt = 0;
    bool would = false;
    std::string reason;  // why not
    ballot promised{};   // lets the candidate choose a term above it
    // The answering node's own candidacy: its position when known, and whether it could lead.
    std::optional<wal_position> position{};
    // Where that position's history left the last timeline that the answering node knows from the
    // register. This counts when the position's own timeline is unknown to all (R26).
    std::optional<wal_position> settled{};
    std::vector<wal_position> ancestors{};  // of the position, as in server_observation
    bool could_lead = false;
    bool can_serve = false;  // its server is a standby that others may fetch WAL from (R16)
    bool unsure = false;     // as in promise_answer
    std::optional<accepted_value> newer{};  // than the one the asking node knows
    // The lease that blocks the candidate, and whether its holder has been silent lately: then a
    // fence_command may end it (R10).
    ballot lease_of{};
    bool holder_silent = false;
    std::optional<last_written> written{};  // by the last primary that the answering node heard of
    node_set cannot_follow{};               // as in server_observation
    std::uint64_t replay_ms = 0;            // replay_time of server_observation
    unsigned slot_readiness = 0;            // as in server_observation
    wal_origin origin{};
    // R35, from the last primary: where its WAL ends, and whether it will soon know or serve more.
    std::optional<wal_position> unsent{};
    bool recovers = false;
    fitness fit = fitness::unknown;  // as in server_observation
    bool fetches = false;            // R37: it is catching up, to take over
    wal_position confirmed{};        // R54: the highest that it has heard of
    wal_position shrunk_from{};      // R54: its WAL ends earlier than it once did
    bool can_send = false;           // R35: its server stays down, and its daemon hands out the WAL
};

struct prepare {
    ballot under{};
    nonce attempt = 0;
    wal_position position{};
    nonce token = 0;  // R7: proves that the sender holds the lease; 0: no proof
    std::optional<waiver> waived{};
};

struct promise_answer {
    ballot under{};
    nonce attempt = 0;
    bool promised = false;
    std::string reason;    // of a refusal
    ballot promised_to{};  // the present promise of this node
    std::optional<accepted_value> accepted;
    std::optional<wal_position> position;
    std::optional<wal_position> settled{};  // as in prevote_answer
    std::vector<wal_position> ancestors{};  // of the position, as in server_observation
    nonce voided = 0;                       // R25: not 0: the promise does not count for S
    bool unsure = false;                    // R25: its data went back, or may have with its state
    wal_origin origin{};                    // as in prevote_answer, like the next two
    wal_position confirmed{};
    wal_position shrunk_from{};
};

// The state of the leader's own server, sent with each round.
struct leader_report {
    bool writable = false;  // promoted and open for writes
    wal_position end{};     // its WAL end at sending
    // R27: it has too few direct standbys to confirm its commits.
    bool lacks_standbys = false;
    bool verified = false;     // as in last_written
    node_set may_stop{};       // R28: it is prepared for the announced stop of these voters
    std::string archived{};    // as in last_written
    bool committed = false;    // R9: a majority has accepted the newest value that it has sent
    wal_position confirmed{};  // R54: its synchronous standbys have flushed all records up to here
    bool keeps_unlogged = false;  // as in server_observation
};

struct accept {
    ballot under{};
    nonce attempt = 0;
    round_number round = 0;
    nonce token = 0;
    cluster_state value;
    leader_report report;
};

struct heartbeat {
    ballot under{};
    nonce attempt = 0;
    round_number round = 0;
    nonce token = 0;
    version_number version = 0;  // newest value the leader has committed
    nonce voided = 0;            // R25: the receiver's number, as the leader last heard it
    leader_report report;
};

// Answers accept and heartbeat: a grant of the lease (R6) or the refusal of it.
struct grant_answer {
    ballot under{};
    round_number round = 0;
    bool granted = false;
    std::string reason;       // of a refusal
    duration figure{};        // for how long it granted
    ballot promised_to{};     // higher than `under`: prepare again (R11)
    ballot accepted_under{};  // the ballot of the value that this node has accepted
    version_number version = 0;
    node_id accepted_leader = 0;
    nonce voided = 0;               // R25: as in durable_state
    bool wants_few_rounds = false;  // as in node_config
    std::uint64_t replay_ms = 0;    // replay_time of server_observation
    // R42: the position of a standby that could take the leader's place.
    std::optional<wal_position> position{};
    unsigned slot_readiness = 0;     // as in server_observation
    timeline_id shown = 0;           // as in wal_origin
    bool stops = false;              // R28: its daemon or its host is about to stop
    timeline_id strayed = 0;         // R26: it has foreign WAL on this timeline of the cluster
    bool cannot_promise = false;     // R15: its WAL position is unknown
    bool operation_runs = false;     // as in server_observation
    fitness fit = fitness::unknown;  // as in server_observation
    bool withholds = false;          // as in server_observation
    wal_position lost{};             // R55: it knows that WAL beyond a fork was confirmed
    bool is_standby = false;         // R56: its server is running as a standby
    bool cannot_confirm = false;     // R56: its server cannot start, or has to be repaired
};

// R10: the sender's PostgreSQL is certainly dead under this ballot, and never again writes under
// it.
struct release {
    ballot closed{};
    node_id successor = 0;  // of a switchover: the node that stands for election first; 0: any
    // R35: where the WAL of that server ends. Its daemon gives the missing part to the others.
    std::optional<wal_position> end{};
    std::string why{};       // for people
    bool host_ends = false;  // an orderly shutdown: the host is expected back (R36)
    bool awaited = false;    // R58: and only its server has the rows of the unlogged tables
};

// R10: a fence_command, or a person, has made certain that `closed.node` writes no more under that
// ballot.
struct fenced {
    ballot closed{};
    bool by_person = false;
};

// R38: the old primary is stopped; its shutdown checkpoint's record starts at `checkpoint`.
struct handover_question {
    nonce id = 0;  // of the plan
    wal_position checkpoint{};
};
struct handover_answer {
    nonce id = 0;
    bool ready = false;  // has received beyond it
    std::string reason;
    std::optional<wal_position> position;
};

// R24: a node whose state went back asks the others for their memory of it, and for their promises.
struct readmit_request {
    nonce attempt = 0;
};

struct readmit_answer {
    nonce attempt = 0;
    std::uint64_t boot = 0;        // of the asking node, as remembered
    std::uint64_t generation = 0;  // likewise
    ballot promised{};             // by the answering node
    duration longest_lease{};      // that the answering node knows of
    std::optional<accepted_value> accepted{};
};

// R27: a standby asks the member that it is to stream from.
struct upstream_question {};

struct upstream_answer {
    value_mark by{};       // the value it acts by; its promise is not below that one's ballot
    bool settled = false;  // the WAL of that value's leader comes through it
    std::string reason;    // why not
};

// R14: the postmaster of the sender, which leads under this ballot, has died. The sender ends what
// is left of the server and then releases the ballot.
struct postmaster_lost {
    ballot under{};
};

using message =
    std::variant<prevote_request, prevote_answer, prepare, promise_answer, accept, heartbeat,
                 grant_answer, release, fenced, handover_question, handover_answer, readmit_request,
                 readmit_answer, upstream_question, upstream_answer, postmaster_lost, era_notice>;

// Travels with every message (R24).
struct envelope {
    node_id from = 0;
    std::string cluster;
    std::uint64_t system_identifier = 0;
    nonce identity = 0;
    std::uint64_t boot = 0;
    std::uint64_t generation = 0;  // of the sender's durable state
    nonce start = 0;               // of the sender's daemon start
    // The receiver as the sender knows it: generation, daemon start and its number.
    std::uint64_t remembers = 0;
    std::uint64_t remembers_boot = 0;
    nonce remembers_start = 0;
    era_id era{};                // of the sender's value
    std::uint64_t write_ms = 0;  // R53: the sender's last write of its state, if that was slow
};

}  // namespace repld
