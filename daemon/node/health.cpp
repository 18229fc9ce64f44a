#include "node/health.hpp"

#include <algorithm>
#include <utility>

#include "logging/redact.hpp"

namespace repld {

namespace {

constexpr duration failure_expiry = std::chrono::minutes(1);

bool refuses_login(error_kind kind) {
    return kind == error_kind::login_rejected || kind == error_kind::too_many_connections ||
           kind == error_kind::data_damaged;
}

// A failure of another known kind, such as a full disk, is a finding in its own right.
bool follows_from_login(const diagnostic& failure) {
    return failure.check.traits().follows_from(api::root_cause::local_login) &&
           (failure.cause == error_kind::other || refuses_login(failure.cause));
}

}  // namespace

health_monitor::health_monitor(logging::logger& log, std::function<boot_time()> clock)
    : log_(log), clock_(std::move(clock)) {}

// Leaves room for a retry interval that doubles.
bool health_monitor::failure::has_expired(boot_time now) const {
    return now - last > failure_expiry + 2 * longest_gap;
}

void health_monitor::failed(const activity& what, const error& why) {
    const boot_time now = clock_();
    std::erase_if(failures_, [now](const auto& entry) { return entry.second.has_expired(now); });
    std::string text = trouble_of(why).text;
    if (const std::string prefix = "could not " + what.action; !text.starts_with(prefix))
        text = prefix + ": " + text;
    // PostgreSQL's errors may quote a connection string, and this text leaves the host.
    diagnostic problem{logging::redact(text), why.hint.empty() ? what.hint : why.hint, what.check,
                       why.kind, what.check.traits().severity};
    failure& known = failures_.try_emplace(what.action, failure{{}, now, now, {}}).first->second;
    if (problem.text != known.problem.text && !what.logged_elsewhere) log_.warning(problem.text);
    known.problem = std::move(problem);
    known.longest_gap = std::max(known.longest_gap, now - known.last);
    known.last = now;
}

void health_monitor::retrying(const activity& what) {
    const auto known = failures_.find(what.action);
    const boot_time now = clock_();
    if (known != failures_.end() && !known->second.has_expired(now)) known->second.last = now;
}

void health_monitor::set(const std::string& source, std::vector<diagnostic> findings) {
    std::vector<diagnostic>& known = findings_[source];
    for (diagnostic& one : findings) {
        one.text = logging::redact(one.text);
        if (std::ranges::count(known, one.text, &diagnostic::text) != 0) continue;
        if (one.severity == severity_level::notice)
            log_.info(one.text);
        else
            log_.warning(one.text);
    }
    known = std::move(findings);
    overdue_at_.erase(source);
}

void health_monitor::set_progress(const std::string& source, diagnostic notice, duration limit) {
    notice.severity = severity_level::notice;
    set(source, {std::move(notice)});
    overdue_at_[source] = clock_() + limit;
}

std::vector<diagnostic> health_monitor::from_sources() const {
    std::vector<diagnostic> all;
    for (const auto& source : sources_)
        for (diagnostic& one : source()) all.push_back(std::move(one));
    return all;
}

std::vector<diagnostic> health_monitor::problems() const {
    const boot_time now = clock_();
    std::vector<diagnostic> all = from_sources();
    const bool cannot_log_in = std::ranges::any_of(all, refuses_login, &diagnostic::cause);
    for (const auto& [source, found] : findings_) {
        all.insert(all.end(), found.begin(), found.end());
        if (const auto due = overdue_at_.find(source);
            due != overdue_at_.end() && now > due->second) {
            all.back().severity = severity_level::problem;
            all.back().text += ", and it is not advancing";
        }
    }
    for (const auto& [name, one] : failures_) {
        const bool is_explained = cannot_log_in && follows_from_login(one.problem);
        if (one.last - one.first >= grace && !one.has_expired(now) && !is_explained)
            all.push_back(one.problem);
    }
    return all;
}

}  // namespace repld
