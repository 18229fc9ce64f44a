// SQL on the slots of the local server, and the file that records which of them are repld's.
#pragma once

#include <memory>
#include <optional>

#include "features/slots/copy_plan.hpp"
#include "node/services.hpp"
#include "postgres/client/connection.hpp"

namespace repld {

inline constexpr duration slot_action_limit = std::chrono::seconds(60);

// A session of its own, opened on first use: decoding may take long, and must not hold up the
// statements of a fence or a promotion. One call at a time.
class slot_session {
public:
    explicit slot_session(const host_service& host) : host_(host) {}

    task<result<server_slots>> read();
    // Does nothing unless the server is (or is not) in recovery, as `on_standby` says. A seed is
    // created in either case.
    task<result<void>> run(slot_action step, bool on_standby, duration limit);
    // Ends the consumer's session first.
    task<result<void>> drop_in_use(std::string slot);
    task<result<void>> enable_failover(slot_info slot);
    // An empty `database` stands for any.
    task<result<postgres::row_set>> query(std::string sql, std::string database, duration limit);
    [[nodiscard]] const host_service& host() const { return host_; }
    [[nodiscard]] int backend_pid() const { return connection_ ? connection_->backend_pid() : 0; }
    void close() { connection_.reset(); }
    // An idle session would block DROP DATABASE.
    void leave_database() {
        if (!database_.empty()) close();
    }

private:
    const host_service& host_;
    std::unique_ptr<postgres::connection> connection_;
    std::string database_;
};

// Removes the xmin that its last user left in a physical slot. `position`: the end of the WAL.
task<result<void>> clear_feedback(const host_service& host, std::string slot, lsn position);
// Starts a statement in a session that outlives this daemon. It must send nothing back.
task<result<void>> run_detached(const host_service& host, std::string application_name,
                                std::string sql);
// Whether the local server would decode with this output plugin.
task<result<bool>> loads_plugin(const host_service& host, std::string plugin);

class slot_store {
public:
    explicit slot_store(const node_services& services)
        : events_(services.events), host_(services.host), server_(services.server) {}

    // Reads the file once. False: it could not be read.
    task<bool> load();
    [[nodiscard]] const slot_record& record() const { return record_; }
    // False: the record is not durable.
    task<bool> save(slot_record record);

    // Sets synchronized_standby_slots, and sync_replication_slots unless that is nothing.
    // False: that failed.
    task<bool> set_parameters(server_slots current, slot_names synchronized,
                              std::optional<bool> sync_worker);
    // Removes what set_parameters() has set.
    task<void> reset_parameters(server_slots current);

private:
    event_service& events_;
    host_service& host_;
    server_service* server_;
    slot_record record_;
    std::optional<slot_record> durable_;
};

// Sets a flag for its lifetime, which also ends when the coroutine is cancelled.
class busy_scope {
public:
    explicit busy_scope(std::shared_ptr<bool> flag) : flag_(std::move(flag)) { *flag_ = true; }
    ~busy_scope() { *flag_ = false; }
    busy_scope(const busy_scope&) = delete;
    busy_scope& operator=(const busy_scope&) = delete;

private:
    std::shared_ptr<bool> flag_;  // a waiting coroutine is destroyed after its owner
};

}  // namespace repld
