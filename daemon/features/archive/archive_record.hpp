// archive.json in the state directory: the last ledger that this node has seen, and how far it has
// archived its own WAL.
#pragma once

#include "api/archive.hpp"
#include "node/services.hpp"

namespace repld {

struct archive_record {
    int version = 1;
    std::uint64_t system_identifier = 0;
    api::segment_range own{};  // as in archive_status
    api::archive_ledger ledger{};
    bool operator==(const archive_record&) const = default;

    void fields(auto& field) { API_FIELDS(version, system_identifier, own, ledger); }
};

class archive_store {
public:
    explicit archive_store(const node_services& node);

    // A record that cannot be read counts as none, which costs a search of the archive.
    task<void> load();
    task<result<void>> save();
    // Takes the ledger from the primary's status.
    void adopt(const node_status& status);
    // The first segment from `range.begin` on that pg_wal does not have as archived.
    task<std::uint64_t> first_unarchived(api::segment_range range);
    // Moves `own.begin` there.
    task<void> advance_own();

    // Starts afresh when the node has another database.
    [[nodiscard]] archive_record& now();
    [[nodiscard]] const archive_record& saved() const { return saved_; }

private:
    node_services node_;
    std::filesystem::path file_;
    archive_record now_{};
    archive_record saved_{};
};

}  // namespace repld
