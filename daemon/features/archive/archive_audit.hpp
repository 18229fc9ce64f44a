// Tells the health verdict of files in the archive that make a restore unsafe: truncated ones, and
// another server's under the current timeline's names. It only reads the archive, and finds
// everything again after a restart of the daemon (docs/decisions/0011).
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/types.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

struct audit_subject {
    timeline_id timeline = 0;  // 0: the server is no primary that archives
    std::string failed_on{};   // its archiver's last attempt failed, on this file
    std::string restore_command{};
    std::string archived{};  // a file that the archive is known to have
    bool synchronous = false;
    bool is_protected = false;     // every member has the gate
    bool tainted = false;          // according to the register
    timeline_id acknowledged = 0;  // no backup needs the timelines before it
    bool serves_writes = false;    // whether or not it archives
};

struct audit_verdict {
    timeline_id timeline = 0;
    // R26: whether the archive has another server's files of that timeline. Nothing: unknown.
    std::optional<bool> tainted{};
    std::map<std::string, std::uint32_t> wrong{};  // the checksums of damaged and foreign files
};

void add_audit_job(scheduler& jobs, const node_services& node,
                   std::function<task<audit_subject>()> subject, audit_verdict& verdict);

}  // namespace repld
