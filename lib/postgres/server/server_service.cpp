// The owner's commands (postgres.service in repld.yaml), which replace repld's own ways.
#include "postgres/server/server_state.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

// Time between the end of a command and the first sign that the server leaves recovery.
constexpr duration taken_up_within = 500ms;
// A command without effect by then may wait for a person, and at night nobody comes.
constexpr duration hangs_after = 3s;

struct promote_run {
    asio::cancellation_signal stop{};
    std::optional<result<void>> outcome{};
    boot_time ended{};
    bool helped = false;
};

// Ends the command of a promotion that fails or is given up.
struct stop_promote_run {
    explicit stop_promote_run(std::shared_ptr<promote_run> r) : run(std::move(r)) {}
    stop_promote_run(const stop_promote_run&) = delete;
    stop_promote_run& operator=(const stop_promote_run&) = delete;
    ~stop_promote_run() {
        if (run) run->stop.emit(asio::cancellation_type::terminal);
    }
    std::shared_ptr<promote_run> run;
};

}  // namespace

task<result<void>> server_base::run_service(service_command what, duration limit) {
    process::command shell = process::shell_command(what.line);
    shell.kill_grace = what.kill_grace;
    shell.on_line = [held = shared_from_this(), name = what.name](std::string_view said) {
        held->note(note_level::info, "postgres.service." + name + ": " + std::string(said));
    };
    auto outcome = co_await process::run_command(std::move(shell), limit);
    auto done = process::require_success(std::move(outcome), what.purpose);
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

// The command runs beside the wait. It may wait for the server, and the server may wait for
// sessions that wait_until_writable() ends. The command is ended if the promotion fails or is given
// up, and at the first deadline, so that it cannot promote the server later.
task<result<void>> local_server::state::promote_by_service(progress_deadline& deadline) {
    const auto under_way = std::make_shared<promote_run>();
    service_command what{"promote", settings.service.promote, "promote PostgreSQL", 0s};
    auto work = [](std::shared_ptr<state> held, std::shared_ptr<promote_run> of,
                   service_command command, duration limit) -> task<void> {
        auto outcome = co_await held->run_service(std::move(command), limit);
        if (!outcome) held->note(note_level::warning, to_string(outcome.error()));
        of->outcome = std::move(outcome);
        of->ended = platform::boot_now();
    };
    asio::co_spawn(executor, work(self(), under_way, std::move(what), until(deadline.at())),
                   asio::bind_cancellation_slot(under_way->stop.slot(),
                                                [under_way](const std::exception_ptr&) {}));
    stop_promote_run guard(under_way);
    // The exit code alone says nothing: the command may have told the server before it failed. If
    // it has not, repld promotes the server itself: a command that fails today must not leave the
    // cluster without a primary.
    const boot_time begun = platform::boot_now();
    std::function<task<result<void>>()> look = [this, under_way, &deadline,
                                                begun]() -> task<result<void>> {
        const auto& outcome = under_way->outcome;
        const boot_time due = outcome ? under_way->ended + taken_up_within : begun + hangs_after;
        if (under_way->helped || !passed(due)) co_return result<void>{};
        const auto told = co_await inside.promotion_taken_up(deadline.at());
        if (!told || *told) co_return result<void>{};
        under_way->helped = true;
        note(note_level::warning,
             "postgres.service.promote has not promoted PostgreSQL; repld does it itself");
        co_return co_await signal_promotion(deadline.at());
    };
    auto writable = co_await wait_until_writable(deadline, std::move(look));
    if (writable) guard.run.reset();
    co_return writable;
}

task<result<void>> local_server::reload(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    if (held->settings.service.reload.empty())
        co_return co_await held->running.reload_unedited(deadline);
    service_command what{"reload", held->settings.service.reload, "reload PostgreSQL"};
    co_return co_await held->run_service(std::move(what), limit);
}

}  // namespace repld::postgres
