#include "runtime/listen.hpp"

#include <spdlog/fmt/fmt.h>

#include <sys/stat.h>

#include "config/endpoint.hpp"
#include "local_node.hpp"

namespace repld {

namespace {

constexpr duration listen_again_interval = std::chrono::seconds(1);
// Of one node among many, as long as nothing is missing.
constexpr duration shared_listen_interval = std::chrono::seconds(10);
// If only the socket file was removed, it may be made again.
constexpr duration new_socket_after = std::chrono::seconds(30);

// Which folder a path leads to; nothing: none.
std::optional<std::pair<dev_t, ino_t>> folder_at(const std::filesystem::path& path) {
    struct stat status {};
    if (::stat(path.c_str(), &status) != 0) return std::nullopt;
    return std::pair(status.st_dev, status.st_ino);
}

}  // namespace

listener::listener(local_node& here, net::request_handler answer)
    : here_(here), control_(here.loop.get_executor(), std::move(answer), log_sink_of(here.log)) {}

void listener::stop() {
    control_.stop();
}

void listener::take_over(net::control_server& earlier) {
    takes_requests_ = earlier.is_found();
    if (takes_requests_) control_.take_over(earlier);
}

// Port and socket are tried independently: replctl reaches a daemon whose port is taken.
result<void> listener::take() {
    result<void> peers;
    const config::peer_section& own = here_.config.peer;
    if (!takes_peers_ && here_.shared != nullptr)
        peers = here_.shared->listen(here_.mesh, own);
    else if (!takes_peers_)
        peers = here_.mesh.listen(own.listen.host, own.listen.port);
    takes_peers_ = peers.has_value();
    result<void> requests;
    if (!takes_requests_)
        requests = control_.listen((here_.config.paths.run / "repld.sock").string());
    takes_requests_ = requests.has_value();
    return peers ? requests : peers;
}

void listener::note(const result<void>& taken) {
    const diagnostic now_wrong = taken ? diagnostic{} : trouble_of(taken.error());
    if (now_wrong == trouble_) return;
    if (taken)
        here_.log.info("listening on all addresses again");
    else
        here_.log.error(fmt::format("{}; continuing without it and retrying", now_wrong.text));
    trouble_ = now_wrong;
}

void listener::add_jobs(scheduler& jobs) {
    jobs.add({.name = "listeners",
              .runs_in = situation::any,
              .interval = [this] { return interval(); },
              .runs_at_start = false,
              .prepare = at_once([this] { folder_ = folder_at(here_.config.paths.run); }),
              .run = at_once([this] { check(); })});
}

duration listener::interval() const {
    const bool quiet = here_.shared != nullptr && trouble_.text.empty();
    return quiet ? shared_listen_interval : listen_again_interval;
}

// The kernel answers from memory: the run directory is on a tmpfs.
void listener::check() {
    result<void> taken = take();
    if (taken && control_.is_found()) lost_ = duration::zero();
    if (taken && !control_.is_found()) {
        std::error_code ignored;
        std::filesystem::create_directories(here_.config.paths.run, ignored);
        const auto now = folder_at(here_.config.paths.run);
        if (!now)
            taken = error{errc::io,
                          fmt::format("the run directory \"{}\" was removed",
                                      here_.config.paths.run.string()),
                          "replctl cannot reach this daemon, and after a restart repld could "
                          "not reach its guard.",
                          "Create it with mode 0700, owned by the user that runs repld."};
        else if (now != folder_ || (lost_ += interval()) >= new_socket_after)
            taken = control_.listen_again();
        if (now && taken) folder_ = now;
    }
    note(taken);
}

}  // namespace repld
