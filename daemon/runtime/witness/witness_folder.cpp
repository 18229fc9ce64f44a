#include "witness_folder.hpp"

#include <spdlog/fmt/fmt.h>

#include <malloc.h>
#include <strings.h>

#include <algorithm>
#include <utility>

#include "api/reply.hpp"
#include "async/spawn.hpp"
#include "config/endpoint.hpp"
#include "net/control_server.hpp"
#include "platform/boottime.hpp"
#include "runtime/daemon.hpp"

namespace repld {

namespace {

namespace fs = std::filesystem;

constexpr duration folder_look_interval = std::chrono::seconds(5);
// Also for the folder itself, so that systemd's signals are heard.
constexpr duration first_look_limit = std::chrono::seconds(10);
constexpr duration first_look_poll = std::chrono::milliseconds(20);
// A disk that hangs for longer is asked again.
constexpr duration open_limit = std::chrono::hours(1);
constexpr duration port_again_interval = std::chrono::seconds(1);
// systemd waits 30 s. What the witnesses have promised is on the disk already.
constexpr duration folder_leave_limit = std::chrono::seconds(10);
constexpr unsigned looks_between_trims = 6;
constexpr std::size_t file_threads = 8;
// As many saves may wait for the disk at a time, and share its syncs.
constexpr std::size_t store_threads = 16;

// Not the copies of editors and package managers: shop.yaml~, .shop.yaml.swp, shop.yaml.dpkg-old.
bool is_configuration(const fs::path& file) {
    const std::string ending = file.extension().string();
    const bool yaml =
        ::strcasecmp(ending.c_str(), ".yaml") == 0 || ::strcasecmp(ending.c_str(), ".yml") == 0;
    return yaml && file.filename().string().front() != '.';
}

result<std::vector<fs::path>> files_in(const fs::path& folder) {
    std::vector<fs::path> files;
    std::error_code failed;
    for (fs::directory_iterator at(folder, failed), end; !failed && at != end; at.increment(failed))
        if (is_configuration(at->path())) files.push_back(at->path());
    if (failed)
        return error{errc::io, fmt::format("could not read directory \"{}\"", folder.string()),
                     failed.message()};
    std::sort(files.begin(), files.end());
    return files;
}

}  // namespace

bool is_witness_folder(const fs::path& path) {
    const auto files = files_in(path);
    return files && !files->empty();
}

struct witness_folder::place {
    explicit place(fs::path of) : file(std::move(of)) {}

    const fs::path file;
    bool opens = false;  // another thread reads its files
    bool taken = false;  // its files are read, and it has a node or gets one
    bool ended = false;  // its node has stopped, and stays so until the process ends
    fs::path run{};      // its paths.run
    std::string trouble{};
    std::unique_ptr<net::control_server> excuse{};  // answers replctl while there is no node
    std::shared_ptr<logging::logger> log{};
    std::unique_ptr<node_daemon> node{};
};

witness_folder::witness_folder(asio::io_context& loop, fs::path folder, std::string machine_id,
                               std::string version)
    : loop_(loop),
      folder_(std::move(folder)),
      machine_id_(std::move(machine_id)),
      program_version_(std::move(version)),
      store_threads_(std::make_shared<async::worker_threads>(store_threads)),
      disk_(duration::zero()),
      look_timer_(loop),
      end_timer_(loop) {
    shared_.threads = std::make_shared<async::worker_threads>(file_threads);
    shared_.alarms = std::make_shared<boot_alarms>(loop.get_executor());
    shared_.listen = [this](net::peer_mesh& mesh, const config::peer_section& own) {
        return listen(mesh, own);
    };
}

witness_folder::~witness_folder() = default;

bool witness_folder::any_opens() const {
    return std::any_of(places_.begin(), places_.end(),
                       [](const auto& p) { return p.second->opens; });
}

bool witness_folder::any_runs() const {
    return std::any_of(places_.begin(), places_.end(),
                       [](const auto& p) { return p.second->node && !p.second->ended; });
}

// --- start --------------------------------------------------------------------------------------

task<void> witness_folder::start() {
    const boot_time limit = platform::boot_now() + first_look_limit;
    co_await look();
    while (any_opens() && platform::boot_now() < limit) {
        look_timer_.expires_after(first_look_poll);
        co_await look_timer_.async_wait(as_result);
    }
    started_ = true;
    // Those with a port of their own begin only now.
    const auto good = std::count_if(places_.begin(), places_.end(), [](const auto& p) {
        return p.second->taken && !p.second->ended;
    });
    logs_->text.info(fmt::format("repld {} is ready, with {} of {} witnesses", program_version_,
                                 good, places_.size()));
}

task<void> witness_folder::run() {
    for (unsigned looks = 1; !leaving_; ++looks) {
        look_timer_.expires_after(folder_look_interval);
        co_await look_timer_.async_wait(as_result);
        if (!leaving_) co_await look();
        // Thousands of handshakes at once leave a fifth of the heap empty, between the links.
        if (looks % looks_between_trims == 0) shared_.threads->post([] { ::malloc_trim(0); });
    }
}

task<void> witness_folder::look() {
    std::function<result<std::vector<fs::path>>()> read = [folder = folder_] {
        return files_in(folder);
    };
    const auto found = co_await disk_.run(std::move(read), first_look_limit);
    if (!found) {
        complain(folder_.string(), trouble_, found.error());
        co_return;
    }
    trouble_.clear();
    // A node goes on without its file, as a daemon does. A mistake that is gone needs no excuse.
    std::erase_if(places_, [&](const auto& p) {
        const place& one = *p.second;
        return !one.opens && !one.taken &&
               !std::binary_search(found->begin(), found->end(), p.first);
    });
    for (const fs::path& file : *found) {
        place_ptr& one = places_[file];
        if (!one) one = std::make_shared<place>(file);
        if (one->opens || one->taken) continue;
        one->opens = true;
        async::spawn(loop_.get_executor(), open(one));
    }
}

// Each witness has its turn on the common threads, so that a disk that hangs keeps one of them for
// each of its witnesses, and no more.
task<void> witness_folder::open(place_ptr one) {
    async::disk_worker disk(duration::zero(), shared_.threads);
    std::function<result<witness_opening>()> work = [file = one->file, logs = logs_] {
        return result<witness_opening>(open_witness(file, *logs));
    };
    auto opened = co_await disk.run(std::move(work), open_limit);
    one->opens = false;
    if (leaving_) co_return;
    if (!opened) {
        excuse(*one, {}, opened.error());
    } else if (!opened->witness) {
        excuse(*one, opened->run, opened->why);
    } else {
        one->taken = true;
        co_await begin(one, std::move(*opened->witness));
    }
}

task<void> witness_folder::begin(place_ptr one, opened_witness opened) {
    const bool is_new = started_;
    // The port that most clusters share is theirs first.
    while (!started_ && !opened.config.peer.cert_file.empty()) {
        asio::steady_timer turn(loop_, first_look_poll);
        co_await turn.async_wait(as_result);
    }
    if (leaving_) co_return;
    // Another file with the same paths.run may be wrong. Its excuse has no right to the socket.
    for (const auto& [file, other] : places_)
        if (other->run == opened.config.paths.run) other->excuse.reset();
    one->excuse.reset();
    one->trouble.clear();
    one->run = opened.config.paths.run;
    one->log = std::move(opened.log);
    auto saves =
        storage::async_store::start(std::move(opened.state), loop_.get_executor(), store_threads_);
    if (!saves) {
        one->taken = false;
        excuse(*one, one->run, saves.error());
        co_return;
    }
    ++shared_.nodes;
    daemon_start start{std::move(opened.config),
                       std::move(opened.durable),
                       std::move(*saves),
                       nullptr,
                       std::move(opened.secrets),
                       std::move(opened.certificate),
                       machine_id_,
                       program_version_,
                       [this, place = one.get()] {
                           place->ended = true;
                           if (leaving_ && !any_runs()) end_timer_.cancel();
                       },
                       &shared_};
    one->node = std::make_unique<node_daemon>(loop_, std::move(start), *one->log);
    if (is_new) one->log->info("starting the witness for a new or corrected file");
    const auto started = co_await one->node->start();
    if (started) co_return;
    one->log->error(to_string(started.error()) +
                    "\nThis witness will not be retried until repld restarts.");
    one->node->stop();
    excuse(*one, one->run, started.error());
}

void witness_folder::complain(const std::string& about, std::string& told, const error& why) {
    std::string text = to_string(why);
    if (text == told) return;
    logs_->text.error(about + ": " + text);
    told = std::move(text);
}

void witness_folder::excuse(place& one, const fs::path& run, const error& why) {
    if (to_string(why) != one.trouble) one.excuse.reset();
    complain(one.file.filename().string(), one.trouble, why);
    const bool is_anothers = std::any_of(places_.begin(), places_.end(), [&](const auto& p) {
        return p.second.get() != &one && p.second->taken && p.second->run == run;
    });
    if (run.empty() || one.excuse || is_anothers) return;
    one.run = run;
    net::request_handler answer = [why](json, net::request_origin,
                                        net::progress_sink) -> task<json> {
        co_return api::encode_failure(why);
    };
    one.excuse = std::make_unique<net::control_server>(loop_.get_executor(), std::move(answer),
                                                       net::log_sink{});
    // Without it replctl says that repld does not run, and the log has the reason.
    static_cast<void>(one.excuse->listen((run / "repld.sock").string()));
}

// --- the common port ----------------------------------------------------------------------------

result<void> witness_folder::listen(net::peer_mesh& mesh, const config::peer_section& own) {
    const std::string at = config::to_string(own.listen);
    if (!own.cert_file.empty()) {
        if (ports_.find(at) == ports_.end()) return mesh.listen(own.listen.host, own.listen.port);
        return error{
            errc::configuration, fmt::format("peer.listen {} is shared with other clusters", at),
            "A cluster with certificates cannot share its port.", "Give it a port of its own."};
    }
    known_port& common = ports_[at];
    const boot_time now = platform::boot_now();
    // Every witness asks for it.
    const bool due = !common.taken && now - common.tried >= port_again_interval;
    if (!common.port || due) {
        common.port = std::make_unique<net::shared_port>(
            loop_.get_executor(), [this](net::log_level level, const std::string& text) {
                // Members call before their cluster's key has been read.
                if (started_ && level != net::log_level::debug) logs_->text.warning(text);
            });
        common.taken = common.port->listen(own.listen.host, own.listen.port);
        common.tried = now;
    }
    if (common.taken) mesh.listen(*common.port);
    return common.taken;
}

// --- people -------------------------------------------------------------------------------------

void witness_folder::reload() {
    for (const auto& [file, one] : places_)
        if (one->node && !one->ended)
            async::spawn(loop_.get_executor(), one->node->reload(one->file));
    look_timer_.cancel();
}

task<void> witness_folder::leave(std::string why) {
    leaving_ = true;
    look_timer_.cancel();
    // The end of a node waits for its disk. A thousand nodes on one that hangs would take hours, in
    // which nobody votes for the other clusters.
    store_threads_->end_within(folder_leave_limit);
    shared_.threads->end_within(folder_leave_limit);
    end_timer_.expires_after(folder_leave_limit);
    for (const auto& [file, one] : places_)
        if (one->node && !one->ended) async::spawn(loop_.get_executor(), one->node->leave(why));
    if (any_runs()) co_await end_timer_.async_wait(as_result);
    loop_.stop();
}

void witness_folder::stop() {
    leaving_ = true;
    for (const auto& [file, one] : places_) {
        one->excuse.reset();
        if (one->node) one->node->stop();
    }
    ports_.clear();
}

}  // namespace repld
