// repld: flags, configuration, state directory, then the loop.
#include <spdlog/fmt/fmt.h>

#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <iostream>

#include <CLI/CLI.hpp>

#include "async/spawn.hpp"
#include "config/loader.hpp"
#include "guard/mark.hpp"
#include "net/at_exit.hpp"
#include "net/control_client.hpp"
#include "platform/boottime.hpp"
#include "platform/host.hpp"
#include "platform/no_core.hpp"
#include "process/pidfd.hpp"
#include "runtime/daemon.hpp"
#include "runtime/daemon_loop.hpp"
#include "runtime/host_files.hpp"
#include "runtime/notify.hpp"
#include "runtime/state_lock.hpp"
#include "runtime/systemd/service_unit.hpp"
#include "runtime/witness/witness_folder.hpp"
#include "storage/register_store.hpp"
#include "version/version.hpp"

namespace {

using namespace repld;

// Time to start a guard, which first ends the processes of the previous daemon.
constexpr duration attach_limit = std::chrono::seconds(4);
// It may take that long for the guard to see a process die.
constexpr duration take_over_limit = std::chrono::seconds(12);

int fail(const error& e) {
    std::cerr << to_string(e) << "\n";
    return api::exit_code_of(e.code);
}

task<void> reload(node_daemon& d, std::filesystem::path file) {
    co_await d.reload(std::move(file));
    notify_systemd("READY=1");
}

// SIGHUP is blocked until it has a handler, so a reload during the start is carried out after it.
void mask_reloads(int how) {
    sigset_t reloads;
    ::sigemptyset(&reloads);
    ::sigaddset(&reloads, SIGHUP);
    ::pthread_sigmask(how, &reloads, nullptr);
}

// Reports readiness only once the handlers exist, because a stop may follow at once.
task<void> wait_for_signals(asio::io_context& loop, node_daemon& d, std::filesystem::path file,
                            logging::logger& log) {
    asio::signal_set signals(loop, SIGTERM, SIGINT, SIGHUP);
    signals.add(SIGPWR);
    mask_reloads(SIG_UNBLOCK);
    log.info(fmt::format("repld {} is ready", version_line));
    notify_systemd("READY=1");
    while (true) {
        const auto [failure, number] = co_await signals.async_wait(as_result);
        if (failure) co_return;
        if (number == SIGHUP) {
            notify_systemd("RELOADING=1");
            async::spawn(loop.get_executor(), reload(d, file));
            continue;
        }
        notify_systemd("STOPPING=1");
        if (number == SIGPWR) {
            co_await d.leave_with_host();
            co_return;
        }
        co_await d.leave(number == SIGTERM ? "repld is shutting down" : "repld was interrupted");
        co_return;
    }
}

// Runs the loop until this work is done.
template <class T>
T run_first(asio::io_context& loop, task<T> work) {
    std::optional<T> outcome;
    asio::co_spawn(loop, std::move(work), [&](std::exception_ptr failure, T value) {
        loop.stop();
        if (failure) std::rethrow_exception(failure);
        outcome.emplace(std::move(value));
    });
    loop.run();
    loop.restart();
    return std::move(*outcome);
}

// The knowledge before anything runs. `state` is empty while a process that hangs has the lock.
struct foundations {
    std::optional<storage::register_store> state;
    durable_state durable;
};

// replctl asks again after this answer, and a second repld learns that the first one lives.
task<json> answer_starting(json, net::request_origin, net::progress_sink) {
    const error why{errc::unreachable, net::starting_message,
                    "It is waiting for the guard or for PostgreSQL."};
    co_return api::encode_failure(why);
}

// Attaches to the guard, if one is configured. That ends a hanging daemon that holds the state
// directory. `guard` stays null where none is configured.
result<void> take_guard_over(asio::io_context& loop, const config::host_config& c, foundations& own,
                             std::unique_ptr<guard_host>& guard, net::control_server& startup,
                             logging::logger& log) {
    const bool hangs = !own.state;
    if (!c.postgres || !c.guard.enabled) {
        if (hangs) return holder_is_silent(c, "No guard is configured that could terminate it.");
        if (c.postgres)
            log.warning(
                "the guard is disabled: if repld hangs or is killed, PostgreSQL keeps accepting "
                "writes after the lease expires");
        return {};
    }
    duration grace = cluster_settings{}.heartbeat_interval;
    if (own.durable.accepted) grace = own.durable.accepted->value.settings.heartbeat_interval;
    if (hangs) {
        const auto known = grace_known_to_guard(c);
        if (!known) return holder_is_silent(c, "It is not attached to a guard.");
        grace = *known;
        log.warning(
            "another repld uses the state directory and is not responding; asking the guard to "
            "terminate it");
    }
    if (!hangs)
        if (auto r = startup.listen((c.paths.run / "repld.sock").string()); !r && !is_member(c))
            return r;
    guard = std::make_unique<guard_host>(loop.get_executor(), guard_settings_of(c), log);
    const bool attached =
        run_first(loop, guard->attach(grace, hangs ? take_over_limit : attach_limit));
    if (!hangs) return {};
    if (!attached) return holder_is_silent(c, "The guard could not terminate it.");
    auto locked = lock_state_of_the_dead(c);
    if (!locked) return holder_is_silent(c, "It is not attached to the guard.");
    own.state.emplace(std::move(*locked));
    auto durable = load_durable(*own.state, c);
    if (!durable) return durable.error();
    own.durable = std::move(*durable);
    return {};
}

task<void> live(asio::io_context& loop, node_daemon& d, std::filesystem::path file,
                net::control_server& startup, logging::logger& log, result<void>& started) {
    started = co_await d.start(&startup);
    if (!started) {
        d.stop();
        co_return;
    }
    async::spawn(loop.get_executor(), report_to_systemd([&d] { return d.status_line(); }));
    co_await wait_for_signals(loop, d, std::move(file), log);
}

result<void> run(const std::filesystem::path& file) {
    auto start = load_start_config(file);
    if (!start) {
        error invalid = std::move(start).error();
        invalid.code = errc::configuration;  // also for a file that cannot be read
        return invalid;
    }
    config::host_config* const config = &start->config;
    if (auto own_paths = check_instance_paths(*config); !own_paths) return own_paths;
    if (config->postgres && geteuid() == 0)
        return error{errc::refused, "repld cannot be run as root on a data node",
                     "It starts PostgreSQL, which refuses to run as root.",
                     fmt::format("Run it as the user that owns {}.",
                                 config->postgres->data_directory.string())};
    umask(0077);
    platform::leave_no_core();
    std::signal(SIGPIPE, SIG_IGN);
    if (auto marked = guard::mark_children(); !marked) return marked.error();
    logging::logger log(config->log);
    if (start->instead_of)
        log.error(fmt::format("{}; starting with the last valid configuration",
                              trouble_of(*start->instead_of).text));
    if (auto made = make_run_directory(config->paths.run); !made) {
        if (!is_member(*config)) return made.error();
        log.error(to_string(made.error()));
    }
    auto machine = platform::machine_id();
    if (!machine) return machine.error();
    foundations own;
    auto locked = lock_state(*config);
    if (!locked) return locked.error();
    own.state = std::move(*locked);
    if (own.state) {
        auto durable = load_durable(*own.state, *config);
        if (!durable) return durable.error();
        own.durable = std::move(*durable);
    }
    host_secrets secrets(config->peer.key_file, config->paths.state);
    if (auto loaded = load_secrets(secrets, *config, log); !loaded) return loaded.error();
    auto certificate = load_shown_certificate(*config, log);
    if (!certificate) return certificate.error();
    if (own.state)
        if (auto kept = own.state->keep_reserve(); !kept) log.warning(to_string(kept.error()));

    daemon_loop loop;
    std::unique_ptr<guard_host> guard;
    net::control_server startup(loop.get_executor(), answer_starting, {});
    if (auto taken = take_guard_over(loop, *config, own, guard, startup, log); !taken)
        return taken.error();
    auto writer = storage::async_store::start(std::move(*own.state), loop.get_executor());
    if (!writer) return writer.error();
    storage::async_store& saves = **writer;
    node_daemon d(loop,
                  {std::move(*config), std::move(own.durable), std::move(*writer), std::move(guard),
                   std::move(secrets), std::move(*certificate), *machine, program_version,
                   [&loop] { loop.stop(); }},
                  log);
    // Its thread posts results, and Boost.Asio empties its queue without a lock.
    const net::at_exit order([&loop, &saves] {
        saves.stop();
        loop.end_coroutines();
    });
    result<void> started;
    async::spawn(loop.get_executor(), live(loop, d, file, startup, log, started));
    loop.run();
    if (!started) return started.error();
    log.info("repld is shut down");
    return {};
}

// A member must be restarted whatever the cause, since its primary or its vote depends on it. Any
// other daemon waits for the operator, instead of filling the journal.
int fail_to_start(const error& e, const std::filesystem::path& file) {
    const int code = fail(e);
    if (!started_by_systemd()) return code;
    notify_status("cannot start: " + trouble_of(e).text);
    return may_be_member(file) ? code : exit_without_restart;
}

// --- the witnesses of many clusters -------------------------------------------------------------

task<void> live(asio::io_context& loop, witness_folder& all) {
    asio::signal_set signals(loop, SIGTERM, SIGINT, SIGHUP);
    signals.add(SIGPWR);
    mask_reloads(SIG_UNBLOCK);
    co_await all.start();
    const auto status = [] { return std::string("witness of several clusters"); };
    async::spawn(loop.get_executor(), report_to_systemd(status));
    notify_systemd("READY=1");
    async::spawn(loop.get_executor(), all.run());
    while (true) {
        const auto [failure, number] = co_await signals.async_wait(as_result);
        if (failure) co_return;
        if (number != SIGHUP) break;
        notify_systemd("RELOADING=1");
        all.reload();
        notify_systemd("READY=1");
    }
    notify_systemd("STOPPING=1");
    co_await all.leave("repld is shutting down");
}

// Each witness has a handful of files and connections open. Shells allow 1024.
void allow_many_files() {
    rlimit files{};
    if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return;
    files.rlim_cur = files.rlim_max;
    static_cast<void>(::setrlimit(RLIMIT_NOFILE, &files));
}

int run_folder(const std::filesystem::path& folder) {
    umask(0077);
    platform::leave_no_core();
    std::signal(SIGPIPE, SIG_IGN);
    allow_many_files();
    auto machine = platform::machine_id();
    if (!machine) return fail(machine.error());
    daemon_loop loop;
    witness_folder all(loop, folder, *machine, program_version);
    const net::at_exit order([&loop, &all] {
        all.stop();
        loop.end_coroutines();
    });
    async::spawn(loop.get_executor(), live(loop, all));
    loop.run();
    return 0;
}

}  // namespace

int main(int argc, char** argv) {
    mask_reloads(SIG_BLOCK);
    take_systemd_environment();
    CLI::App app{"repld: automatic failover for PostgreSQL"};
    std::string file;
    app.add_option("--config,-f", file,
                   "configuration file (default: $REPLD_CONFIG, then\n/etc/repld/repld.yaml); or a "
                   "directory with one\n*.yaml file per cluster to witness");
    pid_t reloaded = 0;
    app.add_option(
           "--reload", reloaded,
           "make the running repld with this process id\nreload its configuration; fails if "
           "the file is\ninvalid")
        ->type_name("PID")
        ->check(CLI::PositiveNumber)
        ->excludes("--config");
    app.set_version_flag("--version", std::string("repld ") + repld::version_line);
    app.footer("Example:\n  repld --config /etc/repld/repld.yaml");
    try {
        app.parse(argc, argv);
    } catch (const CLI::ParseError& e) {
        return app.exit(e) == 0 ? 0 : 1;
    }
    if (reloaded != 0) {
        const auto accepted = reload_daemon(reloaded);
        return accepted ? 0 : fail(accepted.error());
    }
    const auto found = config::find_file(file.empty() ? std::nullopt : std::optional(file));
    if (auto usable = process::check_pidfds(); !usable) return fail_to_start(usable.error(), found);
    if (is_witness_folder(found)) return run_folder(found);
    const auto ended = run(found);
    return ended ? 0 : fail_to_start(ended.error(), found);
}
