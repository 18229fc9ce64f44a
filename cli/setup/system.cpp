#include "setup/system.hpp"

#include <grp.h>
#include <pwd.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <cstdlib>

#include "async/spawn.hpp"
#include "postgres/client/connection.hpp"
#include "process/runner.hpp"

namespace repld::cli::setup {
namespace {

// A restart of PostgreSQL includes a shutdown checkpoint.
constexpr duration program_limit = std::chrono::hours(1);
constexpr duration query_limit = std::chrono::seconds(10);

// "su" without "-" leaves the sbin directories out of root's PATH.
std::string locate_program(const std::string& name) {
    for (const char* directory : {"/usr/sbin/", "/usr/bin/", "/sbin/", "/bin/"})
        if (::access((directory + name).c_str(), X_OK) == 0) return directory + name;
    return {};
}

template <class T>
task<void> store_result(task<result<T>> work, std::optional<result<T>>& into) {
    into = co_await std::move(work);
}

template <class T>
result<T> run_to_end(task<result<T>> work) {
    asio::io_context loop(1);
    std::optional<result<T>> outcome;
    async::spawn(loop.get_executor(), store_result(std::move(work), outcome));
    loop.run();
    if (!outcome) return error{errc::internal, "a step of setup ended without a result"};
    return std::move(*outcome);
}

task<result<postgres::row_set>> connect_and_query(std::string conninfo, std::string sql) {
    auto session = co_await postgres::connection::open(std::move(conninfo), query_limit);
    if (!session) co_return session.error();
    co_return co_await (*session)->query_simple(std::move(sql), query_limit);
}

}  // namespace

std::optional<account> find_account(const std::string& name) {
    const passwd* entry = ::getpwnam(name.c_str());
    if (entry == nullptr) return std::nullopt;
    return account{entry->pw_uid, entry->pw_gid};
}

acting_as::acting_as(const std::string& user)
    : group_(::getegid()), groups_(static_cast<std::size_t>(::getgroups(0, nullptr))) {
    if (::getgroups(static_cast<int>(groups_.size()), groups_.data()) < 0) std::abort();
    const auto target = find_account(user);
    if (!target) return;
    if (::initgroups(user.c_str(), target->gid) != 0 || ::setegid(target->gid) != 0 ||
        ::seteuid(target->uid) != 0)
        std::abort();
}

acting_as::~acting_as() {
    if (::seteuid(0) != 0 || ::setegid(group_) != 0 ||
        ::setgroups(groups_.size(), groups_.data()) != 0)
        std::abort();
}

result<std::string> run_program(const std::vector<std::string>& arguments) {
    std::string line;
    for (const std::string& argument : arguments) line += (line.empty() ? "" : " ") + argument;
    process::command command(arguments);
    if (const std::string path = locate_program(arguments.front()); !path.empty())
        command.argv.front() = path;
    command.working_dir = "/";
    auto outcome = process::require_success(
        run_to_end(process::run_command(std::move(command), program_limit)),
        fmt::format("run \"{}\"", line));
    if (!outcome) return outcome.error();
    return std::move(outcome->output);
}

bool has_program(const std::string& name) {
    return !locate_program(name).empty();
}

result<postgres::row_set> query_as_postgres(const std::string& conninfo, const std::string& sql) {
    const acting_as postgres_user("postgres");
    return run_to_end(connect_and_query(conninfo, sql));
}

}  // namespace repld::cli::setup
