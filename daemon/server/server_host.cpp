#include "server/server_host.hpp"

#include "async/spawn.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/server/start_gate.hpp"
#include "server/server_notes.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr int looks_max = 3;
constexpr duration exits_limit = std::chrono::seconds(30);
constexpr duration between_called_looks = std::chrono::milliseconds(2);

}  // namespace

server_host::server_host(asio::any_io_executor executor, postgres::server_settings settings,
                         std::string own_conninfo, server_host_context context)
    : executor_(executor),
      server_(executor, std::move(settings)),
      context_(std::move(context)),
      copies_(server_, context_, std::move(own_conninfo)),
      tasks_(executor, server_, copies_, context_,
             [this](const server_task& what) { return carry_out(what); }),
      renewal_(server_, copies_, context_, last_, tasks_.progress()),
      left_wal_(server_, context_.log),
      checkpoint_(server_),
      sessions_(server_, context_),
      missing_(executor, server_),
      login_(executor, server_, context_, [this] { return login_moment(); }),
      wake_(executor) {}

void server_host::start() {
    server_.watch([this] { postmaster_died(); });
    // Shows at once that somebody starts or promotes the server.
    server_.watch_files([this] { observe_soon(); });
    async::spawn(executor_, watch_loop());
    async::spawn(executor_, login_.run());
    async::spawn(executor_, copies_.sweep());
}

void server_host::stop() {
    stopped_ = true;
    wake_.cancel();
    login_.stop();
    copies_.stop();
    tasks_.stop();
}

void server_host::observe_soon() {
    quick_until_ = std::max(quick_until_, platform::boot_now() + std::chrono::milliseconds(500));
    // The files that it changes call for looks as well.
    if (tasks_.looks_itself()) return;
    called_ = true;
    wake_.cancel();
}

void server_host::postmaster_died() {
    if (stopped_) return;
    tasks_.note_death();
    if (context_.in_hand()) return;
    // Nobody waits for a standby. It may have been stopped in order, to be started again soon.
    if (was_standby_) {
        quick_until_ = platform::boot_now() + std::chrono::seconds(1);
        return static_cast<void>(wake_.cancel());
    }
    // The core hears of it before the next look: clients of the primary wait from now on.
    server_observation seen;
    seen.state = server_state::orphaned;
    seen.reason = "the postmaster has died";
    seen.start_deferred = !server_.gate().obstacle().empty();
    last_.core = seen;
    last_.postmaster = 0;
    context_.feed(server_seen{seen});
    observe_soon();
}

task<postgres::observation> server_host::look() {
    // A look is void if a task began or ended, or the postmaster died, before it was over. Then it
    // is repeated.
    postgres::observation seen;
    bool fresh = false;
    for (int tries = 0; tries < looks_max && !fresh; ++tries) {
        const std::uint64_t before = tasks_.changes();
        server_.know_members(context_.member_names());
        seen = co_await server_.observe(look_limit);
        co_await server_.gate().update(seen.postmaster);
        for (const auto& wait : seen.cancelled_waits) context_.tell(cancelled(wait));
        fresh = before == tasks_.changes();
    }
    seen.core.upstream = context_.whose_server(seen.primary_conninfo);
    // A base backup made by hand has the slot and the name of the server that it was taken from.
    if (seen.core.upstream != 0 && !streams_as_itself(seen)) seen.core.upstream = UINT32_MAX;
    seen.core.wal_gone = wal_gone_at_ != 0 && wal_gone_at_ == seen.core.upstream &&
                         seen.core.state == server_state::standby && !seen.core.streaming;
    const std::string obstacle = server_.gate().obstacle();
    seen.core.start_deferred = !obstacle.empty();
    if (seen.core.start_deferred && seen.core.state == server_state::stopped)
        seen.core.reason = obstacle;
    seen.core.cannot_follow = context_.cannot_follow();
    const bool in_hand = context_.in_hand();
    if (seen.core.state == server_state::orphaned && in_hand) {
        seen.core.state = server_state::unknown;
        seen.core.reason = "it is being stopped or started by a join";
    }
    if (!fresh) co_return seen;
    if (seen.core.wants_upstream) missing_.learn_soon();
    if (seen.core.state == server_state::standby || seen.core.state == server_state::primary)
        missing_.forget();
    seen.core.lacks = missing_.up_to();
    last_ = seen;
    if (seen.core.state == server_state::standby && !tasks_.changes_server()) was_standby_ = true;
    if (seen.core.state == server_state::primary) was_standby_ = false;
    if (seen.by_files && login().text.empty()) login_.soon();
    copies_.release_wal(seen.core.streaming);
    // A host that is yet to join may have no data directory.
    if (!in_hand && context_.is_member())
        if (const auto told = unknown_.look(seen.core, platform::boot_now())) context_.tell(*told);
    server_observation told = seen.core;
    if (seen.by_files && seen.core.state == server_state::primary) {
        // The list of streaming standbys is not known, not empty: no synchronous standby is
        // given up for it.
        told.standbys = streamed_;
        if (told.commits_wait) told.position.reset();
    } else {
        streamed_ = seen.core.standbys;
    }
    told.shut_down_by_person = was_standby_ && seen.shut_down && !tasks_.changes_server();
    // A node that was removed while it was away still believes to be a member. It would start the
    // server that the join has just stopped.
    if (told.state == server_state::stopped && in_hand) told.state = server_state::unknown;
    if (!stopped_) context_.feed(server_seen{std::move(told)});
    co_return seen;
}

bool server_host::streams_as_itself(const postgres::observation& seen) {
    // A task or a join may point it elsewhere for a while.
    if (tasks_.is_busy() || context_.in_hand()) return true;
    const auto wanted = known_.parse(context_.upstream_conninfo(seen.core.upstream));
    const auto has = known_.parse(seen.primary_conninfo);
    constexpr const char* name = "application_name";
    return !wanted || !has || !wanted->get(name) ||
           (has->get(name) == wanted->get(name) &&
            seen.primary_slot_name == postgres::slot_name(context_.self));
}

login_trial::moment server_host::login_moment() const {
    const server_state state = last_.core.state;
    const bool runs = state == server_state::primary || state == server_state::standby;
    return {runs && !tasks_.changes_server() && !context_.in_hand(), last_.by_files,
            tasks_.changes()};
}

task<void> server_host::watch_loop() {
    async::spawn(executor_, server_.learn_versions());
    const std::function<bool()> in_hand = [this] { return tasks_.is_busy(); };
    while (!stopped_) {
        called_ = false;
        const auto seen = co_await look();
        const bool answers = !seen.by_files && (seen.core.state == server_state::primary ||
                                                seen.core.state == server_state::standby);
        if (answers) co_await sessions_.end_lingering();
        if (seen.core.state == server_state::standby)
            co_await renewal_.marks().server_is_up(in_hand);
        if (seen.core.commits_wait) co_await sessions_.end_namesakes(seen);
        const bool changes = platform::boot_now() < quick_until_ ||
                             last_.core.state == server_state::starting ||
                             last_.core.state == server_state::orphaned;
        const bool quick = changes && !tasks_.looks_itself();
        const duration pause = quick ? std::chrono::milliseconds(40) : context_.interval();
        if (called_ && !tasks_.looks_itself()) {
            wake_.expires_after(between_called_looks);
            co_await wake_.async_wait(as_result);
            continue;
        }
        co_await context_.rest(wake_, pause);
    }
}

task<void> server_host::checkpoint_timeline() {
    const timeline_id now = last_.timeline;
    if (last_.core.state == server_state::primary && now != 0) co_await checkpoint_.ensure(now);
}

void server_host::run(std::uint64_t id, const server_task& what) {
    if (takes_it_down(what)) was_standby_ = false;
    left_wal_.begins(what);
    tasks_.run(id, what);
}

task<server_task_done> server_host::carry_out(const server_task& what) {
    if (!std::holds_alternative<fence_server>(what)) co_await server_.await_exits(exits_limit);
    task<server_task_done> begun = std::visit([this](const auto& t) { return one(t); }, what);
    co_return co_await std::move(begun);
}

}  // namespace repld
