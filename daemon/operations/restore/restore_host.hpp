// Restores a backup into a folder beside the cluster's server, up to a moment, and serves the data
// read-only until they are no longer wanted. Nothing of the cluster is changed. One at a time. On a
// host that is in no cluster it takes the backups of any.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/result.hpp"
#include "net/rpc.hpp"
#include "operations/restore/backup_list.hpp"
#include "operations/restore/restore_note.hpp"
#include "operations/restore/restore_timeline.hpp"
#include "operations/restore/side_server.hpp"
#include "operations/restore/step_teller.hpp"

namespace repld {

class local_node;

struct restore_wish {
    restore_target target{};
    std::string backup{};            // its label; empty: the one that fits
    std::filesystem::path folder{};  // to restore below; empty: beside the data directory
    int port = 0;                    // of the socket; 0: the usual one
    std::string by{};
    bool in_place = false;   // the data is to replace the cluster's
    timeline_id follow = 0;  // found by an attempt that followed the wrong timeline
};

// The backups, the places and the sizes of a restore, as far as they are known.
struct restore_plan {
    std::vector<backup> backups{};  // the best first; see choose_backups()
    timeline_id timeline = 0;       // to follow; 0: the newest in the archive
    side_place place{};
    std::vector<linked_folder> linked{};  // tablespaces on disks of their own
    std::uint64_t free_bytes = 0;
    std::optional<std::uint64_t> replayed_bytes{};  // of WAL
    std::optional<std::uint64_t> wal_room_bytes{};  // that this takes on the disk at a time
    std::optional<std::uint64_t> later_bytes{};     // of WAL that the cluster has since then
    bool taken = false;        // data that are shown here already: no backup is restored
    std::string in_the_way{};  // the moment of other restored data, which have to go first
};

class restore_host {
public:
    // As async::disk_worker has them.
    restore_host(local_node& here, std::shared_ptr<async::worker_threads> threads)
        : here_(here), disk_(async::disk_worker::last_limit, std::move(threads)) {}

    // The present step of a restore, for people; empty: none is under way.
    [[nodiscard]] const std::string& doing() const { return doing_; }

    // Errors: usage, configuration, refused, io.
    task<result<restore_plan>> plan(restore_wish wish);
    // Restores, starts the server and verifies that it has reached the target. After an error only
    // log_file() is left. Errors: those of plan(), timed_out.
    task<result<void>> make(restore_wish wish, net::progress_sink progress);
    // Has the output of the backup tool and of the restored server, once their files are removed.
    [[nodiscard]] std::filesystem::path log_file() const;
    // Nothing: there are no restored data.
    task<result<std::optional<restore_note>>> note();
    // Durable when it returns.
    task<result<void>> write(restore_note note);
    // The same, even if an earlier write comes late. If the disk is full, restored data that nobody
    // has inspected make room for the note.
    task<result<void>> keep(restore_note note);
    // The same room for the cluster's server. Errors: refused (no disk is full, or a person may
    // have written into the restored data), io.
    task<result<void>> free_room(restore_note note);
    // Work on the files that takes a while. Errors: its own; timed_out.
    task<result<void>> on_disk(std::function<result<void>()> work);
    [[nodiscard]] side_server server_of(const restore_note& note) const;
    task<result<side_view>> look(restore_note note);
    // The highest one that any server of the cluster has shown (R26).
    task<result<timeline_id>> highest_timeline();
    // Stops only the server. Its data stay, and may be started elsewhere.
    task<result<void>> stop_server(restore_note note);
    // Starts it again for people, if it does not run. Precondition: the restored data lie beside
    // the cluster's, all of them.
    task<result<void>> show_again(restore_note note);
    // Ends the server, or the restore that is under way, and removes the files. It works on a
    // full disk. Errors: refused (there are no restored data), io, timed_out.
    task<result<void>> drop();

    // Standbys are being led back.
    bool leads_back = false;

private:
    task<std::map<std::string, std::string>> tablespace_names();
    task<std::optional<std::uint64_t>> max_wal_size();
    task<result<std::vector<backup>>> ask_backups();
    task<result<void>> check_target(restore_target target);
    task<result<timeline_id>> timeline_to_follow(restore_wish wish);
    [[nodiscard]] std::string other_histories_hint(const restore_target& target) const;
    task<result<void>> close_wal(step_teller& tell);
    struct attempt {
        std::string last_commit{};
        recovery_end end{};
    };
    // Precondition: the folders exist.
    task<result<attempt>> restore_from(side_server s, backup chosen, step_teller& tell);
    // Returns 0, or the timeline to follow in another attempt; nothing is left of this one then.
    task<result<timeline_id>> make_planned(restore_wish wish, step_teller& tell);
    task<result<void>> run_tool(side_server s, backup chosen, step_teller& tell);
    task<result<postgres::control_data>> judge(side_server s);
    task<result<side_view>> wait_for_target(side_server s, step_teller& tell);
    task<result<void>> remove_files(restore_note note);
    task<result<void>> forget();
    void say(step_teller& tell, std::string step, std::string text);

    local_node& here_;
    async::disk_worker disk_;
    std::string doing_;
    bool given_up_ = false;  // drop() came while it was made
};

}  // namespace repld
