#include "client.hpp"

#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "api/error_codec.hpp"
#include "api/join.hpp"
#include "async/spawn.hpp"
#include "net/call_peer.hpp"
#include "net/control_client.hpp"
#include "net/envelope.hpp"
#include "net/key_file.hpp"
#include "output/text.hpp"
#include "process/proc_table.hpp"
#include "version/version.hpp"

namespace repld::cli {
namespace {

std::optional<exit_code> known_exit_code(const json& value) {
    if (!value.is_number_integer()) return std::nullopt;
    switch (value.get<int>()) {
        case 0: return exit_code::done;
        case 1: return exit_code::usage;
        case 2: return exit_code::refused;
        case 3: return exit_code::unreachable;
        case 4: return exit_code::timed_out;
        case 5: return exit_code::failed_undone;
        case 6: return exit_code::needs_person;
        case 25: return exit_code::problems;
    }
    // A newer daemon's code: nothing is known but that it is not "done".
    return exit_code::needs_person;
}

error no_answer(std::string detail) {
    return {errc::protocol, "invalid response from the repld daemon", std::move(detail),
            "Check that replctl and repld have the same version."};
}

// A daemon that is being started makes its socket within milliseconds; its guard may first have to
// end processes of the last daemon.
constexpr duration socket_patience = std::chrono::seconds(2);
// A witness of many clusters looks for new files every five seconds.
constexpr duration new_witness_patience = std::chrono::seconds(8);
constexpr duration start_patience = std::chrono::seconds(15);

void rest_for(duration span) {
    asio::io_context alone(1);
    asio::steady_timer timer(alone, span);
    boost::system::error_code ignored;
    timer.wait(ignored);
}

// True if a repld process was started so recently that it may not have its socket yet.
bool daemon_just_started() {
    double uptime = 0;
    std::ifstream("/proc/uptime") >> uptime;
    const double since = (uptime - std::chrono::duration<double>(socket_patience).count()) *
                         static_cast<double>(::sysconf(_SC_CLK_TCK));
    std::error_code failed;
    for (std::filesystem::directory_iterator it("/proc", failed), end; !failed && it != end;
         it.increment(failed)) {
        const std::string name = it->path().filename().string();
        pid_t pid = 0;
        std::from_chars(name.data(), name.data() + name.size(), pid);
        const auto found = pid > 0 ? process::look_up(pid) : std::nullopt;
        if (found && found->comm == "repld" && found->state == process::process_state::alive &&
            static_cast<double>(found->start_ticks) >= since)
            return true;
    }
    return false;
}

bool is_starting(const json& answer) {
    return text_of(member(answer, "error"), "message") == net::starting_message;
}

// No limit of its own: the silence limit ends the call.
constexpr duration unlimited = std::chrono::hours(24 * 365);

std::string too_late(const request& question, const patience& wait) {
    const duration waited = wait.silence.value_or(wait.overall);
    const std::string span = seconds_text(std::chrono::duration<double>(waited).count());
    std::string text = wait.silence
                           ? fmt::format("timed out: no progress for {}", span)
                           : fmt::format("the local repld daemon did not respond within {}", span);
    if (question.what == effect::changes) text += "; the operation continues";
    return text;
}

// A failure of the connection, in words for a person at a terminal.
error explained(const error& failure, const request& question, const patience& wait) {
    const bool changes = question.what == effect::changes;
    switch (failure.code) {
        case errc::unreachable:
            return {failure.code, "could not connect to the local repld daemon",
                    failure.message + (failure.detail.empty() ? "" : ": " + failure.detail),
                    changes
                        ? "Start it with \"systemctl start repld\" (on a witness: repld-witness), "
                          "then run \"replctl daemon status\"."
                        : "Start it with \"systemctl start repld\" (on a witness: repld-witness). "
                          "\"journalctl -u repld\" shows why it is not running."};
        case errc::timed_out:
            return {failure.code,
                    too_late(question, wait),
                    {},
                    changes ? "Check the outcome with \"replctl daemon status\"."
                            : "Check the daemon's log with \"journalctl -u repld\" (on a witness: "
                              "repld-witness)."};
        case errc::protocol: return no_answer(failure.message + ". " + failure.detail);
        case errc::usage:
        case errc::configuration:
        case errc::refused:
        case errc::failed_undone:
        case errc::needs_person:
        case errc::io:
        case errc::postgres:
        case errc::corrupt:
        case errc::internal: return failure;
    }
    return failure;
}

// A call that may take any time, but ends when nothing is heard for `silence`.
class patient_call {
public:
    patient_call(duration silence, progress_handler on_progress, uid_t daemon_user)
        : silence_(silence), on_progress_(std::move(on_progress)), daemon_user_(daemon_user) {}

    result<json> run(const std::string& path, json body) {
        timer_.expires_after(silence_);
        async::spawn(context_.get_executor(), watch());
        async::spawn(context_.get_executor(), ask(path, std::move(body)));
        context_.run();
        if (outcome_) return std::move(*outcome_);
        return error{errc::timed_out, "no progress"};
    }

private:
    task<void> ask(std::string path, json body) {
        std::function<void(json)> heard = [this](json report) {
            timer_.expires_after(silence_);
            if (on_progress_) on_progress_(report);
        };
        outcome_ = co_await net::call_control_async(context_.get_executor(), std::move(path),
                                                    std::move(body), unlimited, std::move(heard),
                                                    daemon_user_);
        done_ = true;
        timer_.cancel();
    }

    task<void> watch() {
        // Moving the deadline wakes the wait early; it has passed only when time says so.
        while (!done_ && asio::steady_timer::clock_type::now() < timer_.expiry()) {
            co_await timer_.async_wait(as_result);
        }
        if (!done_) context_.stop();
    }

    asio::io_context context_{1};
    asio::steady_timer timer_{context_};
    duration silence_;
    progress_handler on_progress_;
    uid_t daemon_user_;
    std::optional<result<json>> outcome_;
    bool done_ = false;
};

result<json> call_daemon(const host_settings& host, json body, const patience& wait,
                         const progress_handler& on_progress) {
    const std::string& path = host.control_socket;
    if (!wait.silence)
        return net::call_control(path, std::move(body), wait.overall, on_progress,
                                 host.daemon_user);
    try {
        patient_call call(*wait.silence, on_progress, host.daemon_user);
        return call.run(path, std::move(body));
    } catch (const std::exception& failure) {
        return error{errc::internal, "could not communicate with the repld daemon", failure.what()};
    }
}

// The way to the cluster when the local daemon is silent: all other members at once.
constexpr const char* way_out =
    "Start the local daemon with \"systemctl start repld\" (on a witness: repld-witness), or run "
    "the command on another node.";

struct survey {
    asio::io_context context{1};
    std::optional<response> first;
    std::vector<std::string> failures;
};

error nobody(std::string detail) {
    return {errc::unreachable, "could not reach any repld daemon of the cluster", std::move(detail),
            way_out};
}

// A certificate that cannot be used counts where there is no key.
result<net::credentials> load_proofs(const host_settings& host) {
    const auto key = net::load_cluster_key(host.key_file);
    std::optional<net::psk> secret;
    if (key) secret = net::make_psk(*key);
    if (!host.certificates.certificate.empty()) {
        const auto own = net::load_certificate(host.certificates);
        if (own) return net::credentials(std::move(secret), *own);
        if (!key) return own.error();
    }
    if (!key) return key.error();
    return net::credentials(std::move(secret), nullptr);
}

task<void> ask_one(survey& all, member_address member, net::credentials proofs, net::hello own,
                   json body, duration limit) {
    auto outcome = co_await net::call_peer(all.context.get_executor(), member.host, member.port,
                                           std::move(proofs), std::move(own), std::move(body),
                                           limit, nullptr, member.name);
    auto answer = outcome ? parse_response(*outcome) : result<response>(outcome.error());
    if (all.first) co_return;
    if (answer && !answer->failure) {
        all.first = std::move(*answer);
        all.first->answered_by = member.name;
        all.context.stop();
        co_return;
    }
    const error& why = answer ? *answer->failure : answer.error();
    all.failures.push_back(member.name + ": " + why.message +
                           (why.detail.empty() ? "" : ": " + why.detail));
}

}  // namespace

result<response> ask_local(const host_settings& host, const request& question, const patience& wait,
                           const progress_handler& on_progress) {
    json body{{"command", question.command}, {"args", question.args}};
    // Scripts type the next command right after the one that starts the daemon.
    if (question.what == effect::changes)
        net::await_control(host.control_socket,
                           question.command == api::witness_join_request::command.name
                               ? new_witness_patience
                               : socket_patience);
    const auto begun = std::chrono::steady_clock::now();
    const duration most = wait.silence ? start_patience : std::min(start_patience, wait.overall);
    // A command that only reads does not wait for a daemon that is down.
    if (question.what != effect::changes && !net::await_control(host.control_socket, {}) &&
        daemon_just_started())
        net::await_control(host.control_socket, std::min(socket_patience, most / 2));
    auto answer = call_daemon(host, body, wait, on_progress);
    while (answer && is_starting(*answer) && std::chrono::steady_clock::now() - begun < most) {
        rest_for(std::chrono::milliseconds(100));
        answer = call_daemon(host, body, wait, on_progress);
    }
    if (!answer) return explained(answer.error(), question, wait);
    return parse_response(*answer);
}

result<response> parse_response(const json& body) {
    if (!body.is_object()) return no_answer("The response is not a JSON object.");
    const auto code = known_exit_code(member(body, "exit_code"));
    if (!code) return no_answer("The response has no exit code.");
    response answer;
    answer.code = *code;
    answer.result = member(body, "result");
    for (const auto& text : array_of(body, "notices")) answer.notices.push_back(text_of(text));
    const json& failure = member(body, "error");
    if (failure.is_object()) {
        answer.failure = api::decode_error(failure);
        // An error that says "done" would be taken for success by every script.
        if (answer.code == exit_code::done) answer.code = exit_code_of(answer.failure->code);
    }
    if (!answer.failure && !answer.result.is_object())
        return no_answer("The response has no result.");
    return answer;
}

result<response> ask_members(const host_settings& host, const request& question, duration limit) {
    const auto list = load_members(host.members_file);
    if (!list) {
        return nobody(fmt::format("The addresses of the other members are unknown: {}: {}",
                                  list.error().message, list.error().detail));
    }
    if (list->members.empty()) return nobody("This node knows of no other members.");
    const auto proofs = load_proofs(host);
    if (!proofs) return nobody(proofs.error().message + ": " + proofs.error().detail);

    net::hello own;
    own.cluster = list->cluster;
    own.node_name = "replctl";
    own.program_version = program_version;
    own.client = true;
    const json body{{"command", question.command}, {"args", question.args}};
    try {
        survey all;
        for (const auto& member : list->members) {
            async::spawn(all.context.get_executor(),
                         ask_one(all, member, *proofs, own, body, limit));
        }
        all.context.run();
        if (all.first) return std::move(*all.first);
        std::string detail;
        for (const auto& failure : all.failures) detail += (detail.empty() ? "" : "\n") + failure;
        return nobody(std::move(detail));
    } catch (const std::exception& failure) {
        return error{errc::internal, "could not query the other members", failure.what()};
    }
}

}  // namespace repld::cli
