// The steps of a script, and its observations and checks on the way.
#include "script.hpp"

#include <algorithm>
#include <sstream>

#include "world.hpp"

namespace repld::sim {

namespace {

constexpr std::uint64_t requests_begin = 1'000'000;  // the simulator's people count from 1
constexpr std::size_t violations_max = 10;
constexpr duration for_ever = std::chrono::hours(100'000);

schedule schedule_of(const script_options& o) {
    schedule what;
    what.seed = o.seed;
    what.settings = o.settings;
    what.guard = o.guard;
    what.calm_at = for_ever;
    for (unsigned i = 0; i < o.data + o.witnesses; ++i)
        what.hosts.push_back({.data = i < o.data, .member = i == 0});
    return what;
}

std::string seconds_text(duration d) {
    std::ostringstream text;
    text << std::fixed;
    text.precision(3);
    text << std::chrono::duration<double>(d).count() << "s";
    return text.str();
}

// R29 forbids that another server is promoted while a fast stop still waits for a walsender. So a
// server that is being stopped counts until its last process is gone, although its shutdown
// checkpoint ends the writing earlier.
bool may_write(const server_model& pg) {
    return pg.writes() || (pg.is == condition::stopping && pg.was_primary);
}

}  // namespace

script::script(const script_options& options)
    : what_(schedule_of(options)), world_(std::make_unique<world>(what_, recording{})) {
    ends_at_finding = false;
    acts = [this](node_id id, const action& a) { hear(id, a); };
    due = [this](std::uint32_t slot) { due_.take(slot)(); };
    points = [this](node_id id) { look_at_upstream(id); };
    world_->direction_ = this;
    world_->start_hosts();
}

script::script(schedule what, recording kept)
    : what_(std::move(what)), world_(std::make_unique<world>(what_, kept)) {
    rules_.emplace(what_.rules_off);
    acts = [this](node_id id, const action& a) { hear(id, a); };
    due = [this](std::uint32_t slot) { due_.take(slot)(); };
    points = [this](node_id id) { look_at_upstream(id); };
    world_->direction_ = this;
    world_->begin();
}

script::~script() = default;

// --- time

duration script::now() const {
    return world_->now_;
}

duration script::since_start() const {
    return world_->since_start();
}

boot_time script::clock(node_id id) const {
    return world_->clock(at(id));
}

void script::run_for(duration d) {
    world& w = *world_;
    const duration end = w.now_ + d;
    while (!w.ended_ && !w.queue_.empty() && w.queue_.first().at <= end) {
        w.loop(w.queue_.first().at);
        look();
    }
    w.loop(end);
}

bool script::run_until(const std::function<bool()>& done, duration limit) {
    const duration end = now() + limit;
    while (!done()) {
        if (world_->ended_ || now() >= end) return false;
        run_for(std::min<duration>(std::chrono::milliseconds(1), end - now()));
    }
    return true;
}

outcome script::finish() {
    return world_->finish();
}

void script::later(duration after, std::function<void()> what) {
    world_->push(happening::script_is_due, now() + after, 0, due_.put(std::move(what)));
}

// --- the cluster

void script::create() {
    world& w = *world_;
    w.make_cluster();
    w.origin_ = w.now_;
    w.quiet_network_ = false;
    look();
}

void script::join(node_id id) {
    world& w = *world_;
    operation o;
    o.what = add_member{member_of(id)};
    o.clones = static_cast<std::uint8_t>(at(id).index + 1);
    o.tries_max = 40;
    o.given_at = now();
    w.ask(std::move(o));
    const std::size_t asked = w.operations_.size() - 1;
    run_until([&] { return w.operations_[asked].answered; });
}

void script::create_and_join_all() {
    create();
    std::size_t members = 1;
    const auto settled = [&] {
        const std::size_t votes = (members - 1) / 2 * 2 + 1;
        if (voters().size() != votes || value(leader()).next_voters) return false;
        const auto first = world_->hosts_.begin();
        return std::all_of(first, first + static_cast<std::ptrdiff_t>(members), [&](const host& h) {
            return h.id == leader() || !h.setup.data || streams_from(h.id, leader());
        });
    };
    for (const node_id id : ids()) {
        if (id == 1) continue;
        // Of an even number one does not vote: the last, because the others do when it comes.
        if (members % 2 == 1) run_until(settled);
        join(id);
        ++members;
    }
    run_until(settled);
    run_for(std::chrono::seconds(3));
}

member script::member_of(node_id id) const {
    return world_->member_of(at(id));
}

std::uint64_t script::ask(node_id id, decltype(operator_request::what) what) {
    if (const auto* removed = std::get_if<remove_member>(&what))
        world_->register_.member_may_go(removed->id);
    if (const auto* forced = std::get_if<force_quorum>(&what))
        for (const node_id lost : forced->lost) world_->register_.member_may_go(lost);
    // P2 does not cover a promotion by which a person gives up the WAL of silent nodes.
    if (const auto* stands = std::get_if<stand_for_election>(&what); stands && stands->accept_loss)
        for (branch_id b = 0; b < world_->wal_.size(); ++b) world_->wal_.at(b).protected_up_to = {};
    const std::uint64_t request = requests_begin + ++requests_;
    world_->feed(at(id), operator_request{request, std::move(what)});
    look();
    return request;
}

const result<void>* script::answer(std::uint64_t request) const {
    const auto it = answers_.find(request);
    return it == answers_.end() ? nullptr : &it->second;
}

bool script::set(const std::string& key, const std::string& text) {
    const auto request = ask(leader(), change_settings{{{key, text}}});
    return run_until([&] { return answer(request) != nullptr; }) && answer(request)->has_value();
}

// --- expectations

host* script::host_of(node_id id) const {
    return world_->machine_of(id);
}

wal_position script::position(node_id id) const {
    return world_->wal_.position(at(id).pg.place);
}

lsn script::fork(node_id id) const {
    return world_->wal_.at(at(id).pg.place.branch).fork;
}

std::vector<node_id> script::ids() const {
    std::vector<node_id> all;
    for (const host& h : world_->hosts_) all.push_back(h.id);
    return all;
}

std::vector<node_id> script::writable() const {
    std::vector<node_id> those;
    for (const host& h : world_->hosts_)
        if (may_write(h.pg)) those.push_back(h.id);
    return those;
}

node_id script::leader() const {
    for (const host& h : world_->hosts_) {
        if (!h.daemon.core || !h.daemon.core->is_leader() || h.pg.is != condition::primary)
            continue;
        const node_view seen = h.daemon.core->view();
        if (seen.role == election_role::leader && seen.writable) return h.id;
    }
    return 0;
}

bool script::streams_from(node_id id, node_id upstream) const {
    return world_->streams_from(at(id), upstream);
}

bool script::all_stream() const {
    const node_id lead = leader();
    if (lead == 0) return false;
    return std::all_of(world_->hosts_.begin(), world_->hosts_.end(), [&](const host& h) {
        return h.id == lead || !h.setup.data || streams_from(h.id, lead);
    });
}

voter_set script::voters() const {
    const node_id lead = leader();
    return lead == 0 ? voter_set{} : value(lead).voters;
}

unsigned script::count_said(const std::string& name, node_id by) const {
    return static_cast<unsigned>(std::count_if(said_.begin(), said_.end(), [&](const said& s) {
        return s.what.name == name && (by == 0 || s.by == by);
    }));
}

std::string script::tell() const {
    std::ostringstream text;
    for (const said& s : said_)
        text << seconds_text(s.at) << " n" << s.by << " " << s.what.name << ": " << s.what.text
             << "\n";
    for (const std::string& v : violations) text << "VIOLATION " << v << "\n";
    for (const host& h : world_->hosts_)
        if (h.daemon.core)
            text << h.name << ": " << to_string(h.daemon.core->view().role) << ", "
                 << h.daemon.core->view().state << "\n";
    return text.str();
}

// --- its view

void script::hear(node_id id, const action& a) {
    if (const auto* t = std::get_if<run_server_task>(&a)) {
        tasks.emplace_back(id, t->what);
    } else if (const auto* n = std::get_if<note>(&a)) {
        said_.push_back({now(), id, *n});
    } else if (const auto* r = std::get_if<reply>(&a)) {
        answers_.insert_or_assign(r->request, r->outcome);
    } else if (const auto* order = std::get_if<guard_order>(&a)) {
        guard_orders_[id] = order->order;
    } else if (const auto* asked = std::get_if<judge_promotion>(&a)) {
        later(at(id).arranged.owner_takes, [this, id, question = asked->question] {
            host& h = at(id);
            world_->feed(h, promotion_judged{question, h.arranged.owner_says, "said so"});
        });
    }
}

void script::violated(const std::string& what) {
    if (violations.size() < violations_max) violations.push_back(seconds_text(now()) + " " + what);
}

// R27 without the exceptions of check_cascade(): they are for state files that went back and for a
// former leader, and no script points a standby at such a node.
void script::look_at_upstream(node_id pointed) {
    const host& down = at(pointed);
    const host* up = host_of(down.pg.upstream);
    if (up != nullptr && up->pg.is == condition::standby &&
        up->disk.content.promise.to < down.disk.content.promise.to)
        violated(down.name + " is pointed at " + up->name + ", which may follow an earlier leader");
}

void script::look() {
    world& w = *world_;
    for (; findings_seen_ < w.result_.findings.size(); ++findings_seen_)
        violated(w.result_.findings[findings_seen_].text);
    if (writable().size() > 1) violated("two servers are writable");
    unsigned leases = 0;
    for (const host& h : w.hosts_) {
        if (!h.daemon.core) continue;
        const auto end = h.daemon.core->lease_end();
        if (end && *end > w.clock(h)) ++leases;
        // The commit hold is judged by the shortest lease that may have been granted.
        if (const cluster_state* value = h.daemon.core->state())
            what_.settings.lease_duration =
                std::min(what_.settings.lease_duration, value->settings.lease_duration);
    }
    if (leases > 1) violated("two nodes hold a valid lease");
    for (; branches_seen_ < w.wal_.size(); ++branches_seen_) {
        const wal_branch& fresh = w.wal_.at(branches_seen_);
        for (branch_id b = 0; b < branches_seen_ && !fresh.by_person; ++b)
            if (w.wal_.at(b).number == fresh.number && !w.wal_.at(b).by_person)
                violated("timeline " + std::to_string(fresh.number) + " is written twice");
    }
}

}  // namespace repld::sim
