// On the primary: finds a valid copy of a segment that the archive lacks, in its own pg_wal or in
// that of another member.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "features/archive/archive_ledger.hpp"
#include "node/services.hpp"

namespace repld {

class member_wal {
public:
    // `path` outlives this object.
    member_wal(const node_services& node, const recovery_path& path);

    // The segments of the path for which any member has a file. Nothing: pg_wal cannot be read.
    task<std::optional<std::set<postgres::segment_number>>> list();
    // Puts a valid copy into this server's pg_wal, unless there is one. False: no member that
    // answers has one. Nothing: pg_wal cannot be read.
    task<std::optional<bool>> obtain(postgres::segment_number number);

private:
    [[nodiscard]] std::vector<node_id> sources(timeline_id of) const;
    task<std::vector<std::string>> files_of(node_id source);

    node_services node_;
    postgres::local_server& server_;
    const recovery_path& path_;
};

}  // namespace repld
