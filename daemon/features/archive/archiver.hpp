// PostgreSQL's archiver as repld sees it: its settings and statistics, the status files that tell
// it what to archive, and the archive's copy of a file.
#pragma once

#include <cstdint>
#include <string>

#include "features/archive/archive_marks.hpp"
#include "features/archive/archive_round.hpp"
#include "node/services.hpp"
#include "postgres/archive/archive_order.hpp"
#include "server/archived_copy.hpp"

namespace repld {

// For each read of the data directory, and each short question to the archive.
inline constexpr duration archive_look_limit = std::chrono::seconds(5);

struct archiver_facts {
    std::string mode{};
    std::string command{};
    std::string failed_on{};
    bool works = false;
    std::string archived{};
    std::uint64_t failures = 0;
    std::string counted_since{};
    bool cleans_up = false;  // archive_cleanup_command is set
    std::uint64_t slot_bytes_max = UINT64_MAX;
};

class local_archiver {
public:
    explicit local_archiver(const node_services& node);

    // The server is the cluster's writable primary, and nobody is about to stop it.
    [[nodiscard]] bool serves_writes() const;
    task<bool> ask();
    // Both are kept while the server is stopped.
    [[nodiscard]] const archiver_facts& facts() const { return facts_; }
    [[nodiscard]] std::uint64_t segment_size() const { return segment_size_; }
    // The archiver may be failing although no file waits for it, because all are withdrawn.
    [[nodiscard]] bool suspects_outage() const { return order.suspects_outage(facts_.failed_on); }

    task<bool> mark(std::string name, postgres::archive_state wanted);
    task<bool> give_marks_back();
    task<std::string> restore_command();
    task<archived_copy> compare(std::string name);
    task<result<bool>> keep_if_half(std::string name, archived_copy there);
    void say(severity level, const char* name, std::string text) const;

    postgres::archive_order order{};
    const archive_attempts attempts;

private:
    cluster_service& cluster_;
    server_service& local_;
    event_service& events_;
    host_service& host_;
    postgres::local_server& server_;
    archive_marks marks_;
    archiver_facts facts_{};
    std::uint64_t segment_size_ = 0;
};

[[nodiscard]] std::string other_copy_text(const std::string& name);

}  // namespace repld
