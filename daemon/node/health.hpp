// The work that this daemon keeps failing at. Loops and server tasks report the outcome of each
// attempt here; problems() takes it to `cluster show`, `doctor`, `node check`,
// repld.status and the metrics. Event loop only.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "core/result.hpp"
#include "core/time.hpp"
#include "logging/log.hpp"
#include "node/node_status.hpp"

namespace repld {

// Something that the daemon retries until it works.
struct activity {
    reported_cause check;
    std::string
        action;  // identifies it, and completes "could not ...": "write the metadata schema"
    std::string hint{};  // for errors that have none
    bool logged_elsewhere = false;
};

class health_monitor {
public:
    // Failures that end sooner are normal while servers stop, start and change roles.
    static constexpr duration grace = std::chrono::seconds(5);

    health_monitor(logging::logger& log, std::function<boot_time()> clock);

    // An activity is a problem once it has failed again `grace` or more after its first failure.
    // Each new cause is logged at once.
    void failed(const activity& what, const error& why);
    // It has worked, or is no longer needed. An activity that is neither retried nor cleared
    // expires by itself, but only after a minute or more.
    void clear(const activity& what) { failures_.erase(what.action); }
    template <class T>
    void report(const activity& what, const result<T>& outcome) {
        if (outcome)
            clear(what);
        else
            failed(what, outcome.error());
    }
    // A retry of a failed activity is still running, so its last failure stands.
    void retrying(const activity& what);

    // For states that are observed and not attempted. Replaces the previous findings of `source`;
    // they count at once, and until they are replaced.
    void set(const std::string& source, std::vector<diagnostic> findings);
    // The progress of an operation. The notice becomes a problem unless it is set again within
    // `limit`.
    void set_progress(const std::string& source, diagnostic notice, duration limit);

    // For features that keep their own list of problems: `source` is asked each time.
    void add_source(std::function<std::vector<diagnostic>()> source) {
        sources_.push_back(std::move(source));
    }
    [[nodiscard]] std::vector<diagnostic> from_sources() const;

    // Every finding of this node, notices included. If a source reports a refused login, the
    // activities that fail with the same error are left out.
    [[nodiscard]] std::vector<diagnostic> problems() const;

private:
    struct failure {
        diagnostic problem;
        boot_time first{};
        boot_time last{};
        duration longest_gap{};  // between two attempts
        [[nodiscard]] bool has_expired(boot_time now) const;
    };

    logging::logger& log_;
    std::function<boot_time()> clock_;
    std::map<std::string, failure> failures_;
    std::map<std::string, std::vector<diagnostic>> findings_;
    std::map<std::string, boot_time> overdue_at_;  // by source
    std::vector<std::function<std::vector<diagnostic>()>> sources_;
};

}  // namespace repld
