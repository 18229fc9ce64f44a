// This host's guard for the daemon (R30, R31): attached to before the core is made, told the core's
// orders; its answers become events. Event loop only.
#pragma once

#include <cstdint>
#include <deque>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>

#include <nlohmann/json.hpp>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "config/host_config.hpp"
#include "core/action.hpp"
#include "core/event.hpp"
#include "core/node.hpp"
#include "guard/client.hpp"
#include "logging/log.hpp"

namespace repld {

struct guard_host_settings {
    std::filesystem::path run_directory;
    std::filesystem::path data_directory;
    std::filesystem::path program;
    std::filesystem::path watchdog;  // empty: none
};

// As the configuration says; the program lies beside this one when nothing else is said.
// Precondition: a data node.
[[nodiscard]] guard_host_settings guard_settings_of(const config::host_config& c);

// The listener; the functions are called on the event loop. None may be empty.
struct guard_listener {
    std::function<void(event)> feed;
    std::function<void(const note&)> tell;
    std::function<void()> look;          // the guard has fenced the server
    async::disk_worker* disk = nullptr;  // for small files
};

class guard_host {
public:
    guard_host(const asio::any_io_executor& executor, guard_host_settings settings,
               logging::logger& log);

    // Finds the guard or starts one. The guard ends the daemon that was attached before, with
    // everything that daemon had started. False after `limit`: the daemon then lives without a
    // lease while this is tried again and again. `grace`: see guard::attach.
    task<bool> attach(duration grace, duration limit);
    // The lease that the previous daemon left with the guard (R7, R9). Token 0: there is none.
    [[nodiscard]] node_config::guard_handover handed_over() const;
    // To be called once, before order().
    void connect(guard_listener listener);
    void order(const guard_order& o);
    // The server lives in another data directory from now on. Precondition: the guard is not armed.
    void look_after(const std::filesystem::path& data_directory);
    void stop();

    // For `daemon status`.
    [[nodiscard]] nlohmann::json describe(boot_time now) const;
    // Its problem, for people; empty when it works.
    [[nodiscard]] std::string trouble() const;

private:
    struct ordered {
        std::uint64_t number = 0;
        std::optional<boot_time> armed_until;
        bool paused = false;
    };

    task<void> keep_trying(guard::attach wish);
    task<void> report_fence();
    task<void> store_margin();
    void note_handover(const guard::handover& given);
    void on_done(const guard::done& d);
    void on_silent();
    void on_lost(const std::string& why);
    void on_back(const guard::handover& given);
    void on_fired();
    void tell(severity level, const char* name, std::string text);

    asio::any_io_executor executor_;
    guard_host_settings settings_;
    logging::logger& log_;
    guard_listener listener_;
    guard::guard_client client_;
    guard::handover given_;  // of the first attachment
    asio::steady_timer retry_;
    asio::steady_timer retry_note_;
    std::string attach_error_;  // why there is none
    pid_t pid_ = 0;
    std::uint32_t fires_ = 0;
    ordered confirmed_;
    std::deque<ordered> waiting_;  // unanswered, bounded
    duration margin_{};            // of the newest order that arms
    bool storing_margin_ = false;
    bool silent_ = false;
    bool moves_ = false;           // attaches again because of look_after()
    bool exit_announced_ = false;  // the guard's end is planned, not a failure
    bool reporting_ = false;
    bool stopped_ = false;
};

}  // namespace repld
