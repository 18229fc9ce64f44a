// The one error value of the project. Four parts: a code for programs, and message, detail and hint
// for people, in PostgreSQL's message style (doc/src/sgml/sources.sgml, "Error Message Style
// Guide"): the message is short, lower case and without full stop; detail and hint are sentences.
#pragma once

#include <string>
#include <utility>

namespace repld {

// Why something failed, coarse enough to choose an exit code or a retry; never shown alone.
enum class errc {
    usage,          // the command line makes no sense
    configuration,  // a file or a setting is wrong
    refused,        // a check said no; nothing was changed
    unreachable,    // no answer
    timed_out,      // a deadline passed; the operation may go on elsewhere
    failed_undone,  // it failed and everything is as before
    needs_person,   // it failed and left something that a person must finish
    io,             // the operating system refused
    protocol,       // the other side broke the protocol
    postgres,       // the server answered with an error
    corrupt,        // stored data fails its own check
    internal        // a defect of ours
};

// Tells failures with the same code apart, where a program has to know. Messages are for people,
// and programs never read them.
enum class error_kind {
    other,
    another_installation,  // a new host has the id of the refused node
    declared_lost,         // the same, after a quorum was forced without the refused node (R41)
    directory_locked,      // another process uses the state directory
    disk_full,             // of the file system, or by the user's quota
    missed_target,         // a backup does not lead to the wished moment; another one may
    managed_by_patroni,
    unclean_stop,  // it has exited, or stalled for good, without a shutdown checkpoint
    // Why a server does not start or replay.
    data_missing,
    data_damaged,
    foreign_data,
    wal_mismatch,    // the received WAL does not continue its own
    wal_awaited,     // recovery needs WAL that has not arrived
    edit_withheld,   // R52
    slots_withheld,  // R52: only the removal of its slots would let it start
    // Why a rejoin fails.
    rewind_impossible,
    rewind_lacks_wal,  // an archive may have it
    another_branch,    // the same timeline number, with different WAL
    repair_stopped,    // after it had destroyed the old data
    // Why a login or a write fails.
    login_rejected,
    too_many_connections,
    out_of_resources,  // memory, processes or file descriptors
    wraparound
};

struct [[nodiscard]] error {
    errc code = errc::internal;
    std::string message;
    std::string detail{};
    std::string hint{};
    error_kind kind = error_kind::other;
    std::string sqlstate{};  // with errc::postgres; not sent to peers or clients
};

// "ERROR: message\nDETAIL: ...\nHINT: ...", without a trailing newline; absent parts are left out.
[[nodiscard]] std::string to_string(const error& e);
[[nodiscard]] const char* to_string(errc code) noexcept;

}  // namespace repld
