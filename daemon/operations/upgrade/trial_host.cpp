#include "operations/upgrade/trial_host.hpp"

#include <utility>

#include "operations/upgrade/major_upgrade.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/programs.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

constexpr duration trial_limit = std::chrono::hours(23);
constexpr duration trial_look_limit = std::chrono::seconds(10);
constexpr duration trial_end_limit = std::chrono::seconds(20);
constexpr duration trial_end_again = std::chrono::milliseconds(200);

struct trial_mark {
    bool& flag;
    explicit trial_mark(bool& f) : flag(f) { flag = true; }
    ~trial_mark() { flag = false; }
    trial_mark(const trial_mark&) = delete;
    trial_mark& operator=(const trial_mark&) = delete;
};

}  // namespace

async::disk_worker& trial_host::worker() {
    if (!worker_) worker_ = std::make_unique<async::disk_worker>(duration::zero());
    return *worker_;
}

postgres::disk_runner trial_host::disk() {
    return [this](std::function<result<void>()> work, duration limit) {
        return worker().run(std::move(work), limit);
    };
}

task<result<postgres::trial_place>> trial_host::place() {
    std::function<result<postgres::trial_place>()> look =
        [data = here_.config.postgres->data_directory, sockets = here_.config.paths.run] {
            return result<postgres::trial_place>(postgres::trial_place_of(data, sockets));
        };
    co_return co_await worker().run(std::move(look), trial_look_limit);
}

task<result<postgres::trial_request>> trial_host::request_for(int to, std::string named_programs) {
    postgres::trial_request r;
    auto found = co_await place();
    if (!found) co_return std::move(found).error();
    r.place = std::move(*found);
    r.data_directory = here_.config.postgres->data_directory;
    r.old_programs = here_.server->server().settings().bin_directory;
    auto places = postgres::program_places(named_programs, r.old_programs, to);
    auto programs = co_await postgres::find_programs(std::move(places), to, trial_look_limit);
    if (!programs) co_return std::move(programs).error();
    r.new_programs = std::move(*programs);
    r.to = to;
    r.session = here_.conninfo.own_session();
    r.source = here_.conninfo.upstream(here_.id());
    r.disk = disk();
    r.limit = trial_limit;
    r.from = here_.server->last().server_version / 10000;
    r.logs = upgrade_logs(here_, "measure");
    co_return r;
}

task<result<postgres::trial_outcome>> trial_host::run(int to, std::string named_programs,
                                                      net::progress_sink progress) {
    if (!here_.server || here_.server->last().core.state != server_state::standby)
        co_return error{errc::refused, "this node has no standby to copy"};
    if (under_way_) co_return error{errc::refused, "an upgrade is tried on this node already"};
    const trial_mark busy(under_way_);
    called_off_ = false;
    auto request = co_await request_for(to, std::move(named_programs));
    if (!request) co_return std::move(request).error();
    request->on_step = [progress](std::string step) {
        if (progress) progress({{"step", "measure"}, {"text", std::move(step)}});
    };
    here_.log.info("tries the upgrade to PostgreSQL " + std::to_string(to) + " on a copy in \"" +
                   request->place.root.string() + "\"");
    auto tried = co_await postgres::try_upgrade(std::move(*request));
    if (called_off_) co_return error{errc::refused, "a person has called it off"};
    co_return tried;
}

task<result<postgres::rehearsal_outcome>> trial_host::rehearse(int to, std::string named_programs) {
    if (under_way_) co_return error{errc::refused, "an upgrade is tried on this node already"};
    const trial_mark busy(under_way_);
    auto trial = co_await request_for(to, std::move(named_programs));
    if (!trial) co_return std::move(trial).error();
    const auto home = co_await find_home(here_, to);
    if (!home) co_return home.error();
    trial->limit = rehearsal_limit;
    postgres::rehearsal_request request{std::move(*trial), home->before,       home->now,
                                        home->from,        home->is_another(), here_.leads()};
    co_return co_await postgres::rehearse_upgrade(std::move(request));
}

// The trial gives up when one of its programs has failed. It may be between two of them.
task<void> trial_host::call_off() {
    if (!under_way_) co_return;
    called_off_ = true;
    const auto there = co_await place();
    if (!there) co_return;
    const boot_time deadline = platform::boot_now() + trial_end_limit;
    while (under_way_ && platform::boot_now() < deadline) {
        std::function<result<std::size_t>()> end = [where = *there] {
            return postgres::end_trial_programs(where);
        };
        co_await here_.disk.run(std::move(end), trial_look_limit);
        co_await here_.changes.next(platform::boot_now() + trial_end_again);
    }
}

task<void> trial_host::sweep() {
    if (!here_.server) co_return;
    const trial_mark busy(under_way_);
    const auto there = co_await place();
    result<void> swept;
    if (!there) swept = there.error();
    if (there) swept = co_await postgres::end_trial(*there, disk());
    if (!swept)
        here_.log.warning("could not remove the copy on which an upgrade was tried: " +
                          to_string(swept.error()));
}

}  // namespace repld
