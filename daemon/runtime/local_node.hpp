// Runs the core, the links to the peers and the local server, and provides the services on top of
// them. Features never see this class. Event loop only.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "config/host_config.hpp"
#include "config/upgraded_values.hpp"
#include "core_host.hpp"
#include "features/archive/archive_monitor.hpp"
#include "features/hooks/hook_host.hpp"
#include "features/lost_rows/extraction.hpp"
#include "features/security/proofs.hpp"
#include "guard_host.hpp"
#include "net/peer_mesh.hpp"
#include "node/join_state.hpp"
#include "node/leader_absence.hpp"
#include "node/operation_lock.hpp"
#include "node/scheduler.hpp"
#include "node/status_board.hpp"
#include "node/task_health.hpp"
#include "server/server_host.hpp"
#include "service_adapters.hpp"
#include "shared_process.hpp"

namespace repld {

class status_exchange;

// Results of main() from before the event loop.
struct daemon_start {
    config::host_config config;
    durable_state durable;
    std::unique_ptr<storage::async_store> store;
    std::unique_ptr<guard_host> guard;  // attached, or trying; none: switched off, or a witness
    host_secrets secrets;
    net::own_certificate_ptr certificate;  // null: none
    std::string machine_id;
    std::string program_version;
    std::function<void()> ended;             // called when the node has stopped
    const shared_process* shared = nullptr;  // null: the process has no other node
};

// The end of the daemon, which its parts look at.
struct daemon_ending {
    bool leaving = false;  // it gives up its lead, or leaves it to the guard
    bool stopped = false;
};

// Functions that the owner of the node provides, and its end.
struct node_hooks {
    explicit node_hooks(const daemon_ending& of) : ending(of) {}
    const daemon_ending& ending;
    std::function<void(const node_view& now)> core_changed;
    std::function<void(node_id from, const json&)> on_message;
    std::function<void(node_id to)> on_link;
    // Adds what the features know about the server.
    std::function<void(server_observation&)> add_feature_facts;
    std::function<postgres::slots_to_load()> slots_to_load;
    borrowed_step prepare_promotion;
    // Behind the poolers of all nodes, until a switchover is over.
    std::function<task<void>()> hold_clients;
    net::request_handler answer;
};

class local_node {
public:
    local_node(asio::io_context& event_loop, daemon_start start, logging::logger& logger,
               node_hooks hooks);
    local_node(const local_node&) = delete;
    local_node& operator=(const local_node&) = delete;

    [[nodiscard]] const cluster_state* state() const { return core.core().state(); }
    [[nodiscard]] node_id id() const { return config.node.id; }
    [[nodiscard]] bool is_member() const { return cluster_->is_member(); }
    // The creator of a cluster leads a moment before it has a state, which the callers read.
    [[nodiscard]] bool leads() const { return core.core().is_leader() && state() != nullptr; }
    [[nodiscard]] net::hello own_hello() const;

    // Where the server programs of another major version may be.
    [[nodiscard]] std::vector<std::filesystem::path> program_places(int version) const;
    // After a major upgrade (R40): other values of repld.yaml, for the server and its guard too.
    // Precondition: no server runs here.
    void use_upgraded(const config::upgraded_values& values);
    // Applies the settings that need no restart.
    void use_reloaded(const config::host_config& fresh);

    // Null: each worker has a thread of its own.
    [[nodiscard]] std::shared_ptr<async::worker_threads> shared_threads() const {
        return shared != nullptr ? shared->threads : nullptr;
    }

    asio::io_context& loop;
    const shared_process* const shared;  // see daemon_start
    config::host_config config;
    host_proofs proofs;

private:
    const std::unique_ptr<cluster_service> cluster_ = make_cluster_service(*this);
    const std::unique_ptr<peer_service> peers_ = make_peer_service(*this);
    const std::unique_ptr<server_service> server_ =
        config.postgres ? make_server_service(*this) : nullptr;
    event_service events_;

public:
    const connection_strings conninfo{config, *cluster_, server_.get(),
                                      [this] { return proofs.secrets().passfile(); }};

private:
    const std::unique_ptr<host_service> host_;

public:
    const node_services services{*cluster_, *peers_, events_, *host_, server_.get()};
    // Short names for parts of the services.
    async::disk_worker& disk = host_->disk;
    const process_facts& process = host_->process;
    common_beat& beat = host_->beat;
    logging::logger& log = events_.log;
    event_history& notes = events_.history;
    health_monitor& health = events_.health;
    change_signal& changes = cluster_->changes;

    scheduler jobs{loop.get_executor(), platform::boot_now, [this] { return current_situation(); }};
    task_health task_outcomes{health};
    join_state joining;
    leader_absence without_leader{process.started};
    std::optional<hook_host> event_hooks;
    std::unique_ptr<guard_host> guard;
    core_host core;
    std::optional<server_host> server;  // none: a witness
    std::optional<archive_keeper> archive;
    std::optional<archive_monitor> archiving;
    std::optional<lost::extractor> extractor;
    net::peer_mesh mesh;
    status_board board{[this](node_id of) { return last_sign_of(of); }};
    operation_lock operations;
    std::string upgrade_programs;  // of the new version, until the register has them
    const bool& leaving;           // see daemon_ending
    const bool& stopped;
    const net::request_handler answer;
    status_exchange* exchange = nullptr;  // set by node_parts, before anything runs

private:
    [[nodiscard]] situation current_situation() const;
    [[nodiscard]] std::optional<boot_time> last_sign_of(node_id peer) const;
    [[nodiscard]] result<void> admit(const net::hello& caller,
                                     const net::link_origin& origin) const;
    // To judge a caller by its certificate.
    [[nodiscard]] std::vector<member> known_members() const;
    // The owner of the local server, for its mark.
    [[nodiscard]] postgres::mark_wish mark_wish() const;
    [[nodiscard]] core_effects effects_for(const node_hooks& hooks);
    [[nodiscard]] net::mesh_callbacks callbacks_for(const node_hooks& hooks);
    [[nodiscard]] server_host_context server_context(const node_hooks& hooks);
    [[nodiscard]] hook_surroundings around_hooks();
    void make_server(const node_hooks& hooks);

    std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // for posted handlers
    bool was_writable_ = false;
    std::optional<boot_time> unwritable_since_;
};

[[nodiscard]] net::log_sink log_sink_of(logging::logger& log);

}  // namespace repld
