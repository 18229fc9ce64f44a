// Signs of life of a server that has not answered a statement (proof_of_life.hpp).
#include <unistd.h>

#include <array>
#include <string>

#include "postgres/server/server_outside.hpp"
#include "postgres/server/server_reload.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;
using asio::experimental::awaitable_operators::operator||;

constexpr duration answer_within = 200ms;
constexpr duration signs_within = 500ms;
// Between two looks at a login. A login that makes progress has slept again.
constexpr duration between_samples = 20ms;
// The processes of an idle server sleep for up to ten seconds.
constexpr duration wakes_within = 12s;

template <class Protocol>
task<postmaster_answer> ask_at(typename Protocol::endpoint where) {
    // "SSLRequest": the process that the postmaster starts for it answers with one byte, before any
    // login.
    static constexpr std::array<unsigned char, 8> request{0, 0, 0, 8, 4, 210, 22, 47};
    typename Protocol::socket socket(co_await asio::this_coro::executor);
    const auto [refused] = co_await socket.async_connect(where, as_result);
    if (refused) co_return postmaster_answer::nobody_listens;
    const auto [unsent, sent] =
        co_await asio::async_write(socket, asio::buffer(request), as_result);
    std::array<char, 1> answer{};
    if (unsent) co_return postmaster_answer::silent;
    const auto [lost, read] = co_await asio::async_read(socket, asio::buffer(answer), as_result);
    co_return lost ? postmaster_answer::silent : postmaster_answer::answers;
}

task<postmaster_answer> in_time(task<postmaster_answer> asked) {
    asio::steady_timer timer(co_await asio::this_coro::executor, answer_within);
    auto either = std::move(asked) || timer.async_wait(as_result);
    const auto first = co_await std::move(either);
    co_return first.index() == 0 ? std::get<0>(first) : postmaster_answer::silent;
}

// Asks at the address in postmaster.pid, not at the configured one.
task<postmaster_answer> ask_postmaster(postmaster_file file) {
    const std::string directory = file.socket_directory.string();
    if (!directory.empty()) {
        std::string path = directory + "/.s.PGSQL." + std::to_string(file.port);
        if (path.front() == '@') path.front() = '\0';
        if (path.front() != '/' && path.front() != '\0')
            path = (file.data_directory / path).string();
        if (path.size() < sizeof(sockaddr_un::sun_path)) {
            auto asked = ask_at<asio::local::stream_protocol>(path);
            const auto answer = co_await in_time(std::move(asked));
            if (answer != postmaster_answer::nobody_listens) co_return answer;
        }
    }
    if (file.listen_address.empty()) co_return postmaster_answer::nobody_listens;
    boost::system::error_code no_number;
    auto address = asio::ip::make_address(file.listen_address, no_number);
    if (no_number || address.is_unspecified()) address = asio::ip::address_v4::loopback();
    const asio::ip::tcp::endpoint where(address, static_cast<unsigned short>(file.port));
    auto asked = ask_at<asio::ip::tcp>(where);
    co_return co_await in_time(std::move(asked));
}

login_process judge_login(pid_t pid, const process_rest& now, std::string_view title) {
    if (now.state == 'R') return login_process::works;
    if (now.state == 'S') {
        // "waiting": for a lock. In poll() and the like a process also waits for a lock, or for the
        // other end of a connection, but not for a disk or for the short work of another process.
        const std::string where = process::read_proc(pid, "wchan");
        const bool known = !where.empty() && where != "0";
        if (title.ends_with("waiting") || where.find("poll") != std::string::npos ||
            (!known && title.ends_with("authentication")))
            return login_process::waits;
    }
    return login_process::stands;
}

struct process_signs {
    login_process login = login_process::none;
    pid_t standing = 0;  // for `stands`; it may continue a moment later
    std::uint64_t standing_sleeps = 0;
    std::uint64_t sleeps = 0;  // of all processes of the server
};

// `since`: when the current login began; zero: there is none.
process_signs look_at_processes(pid_t postmaster, boot_time since) {
    static const auto ticks_per_second = static_cast<std::uint64_t>(::sysconf(_SC_CLK_TCK));
    const std::uint64_t since_ticks =
        static_cast<std::uint64_t>(since.time_since_epoch() / 1ms) * ticks_per_second / 1000;
    process_signs found;
    if (const auto own = rest_of(postmaster)) found.sleeps = own->sleeps;
    const auto children = process::children_of(postmaster);
    if (!children) return found;
    for (const auto& child : *children) {
        if (const auto rest = rest_of(child.pid)) found.sleeps += rest->sleeps + 1;
        const auto words = process::command_line(child.pid);
        const bool begun_since = since != boot_time{} && child.start_ticks + 1 >= since_ticks;
        if (words.empty() || !begun_since || found.login == login_process::waits ||
            found.login == login_process::works ||
            role_of_title(words.front()) != server_role::session)
            continue;
        const auto now = rest_of(child.pid);
        if (!now) continue;
        found.login = judge_login(child.pid, *now, short_title(words.front()));
        found.standing = child.pid;
        found.standing_sleeps = now->sleeps;
    }
    return found;
}

}  // namespace

task<life_signs> outside_view::gather_signs(postmaster_process alive, error failure) {
    life_signs signs;
    const pid_t pid = alive.file.pid;
    const auto rest = rest_of(pid);
    signs.held = rest && (rest->state == 'T' || rest->state == 't');
    signs.refused = failure.code == errc::postgres;
    if (signs.held || signs.refused) co_return signs;
    signs.answer = co_await ask_postmaster(alive.file);
    std::function<result<process_signs>()> look = [pid, since = link_.login_begun()] {
        return result<process_signs>(look_at_processes(pid, since));
    };
    const auto found = co_await server_.looking.run(std::move(look), signs_within);
    if (found) {
        signs.login = failure.code == errc::timed_out ? found->login : login_process::ended;
        if (signs.login == login_process::stands) {
            co_await pause_for(between_samples);
            const auto later = rest_of(found->standing);
            if (!later || later->state == 'R' || later->sleeps != found->standing_sleeps)
                signs.login = login_process::works;
        }
        if (found->sleeps != slept_) woke_at_ = platform::boot_now();
        slept_ = found->sleeps;
    }
    signs.woke = platform::boot_now() - woke_at_ < wakes_within;
    co_return signs;
}

}  // namespace repld::postgres
