#include <algorithm>

#include "catch.hpp"
#include "features/slots/copy_limits.hpp"
#include "features/slots/hold_plan.hpp"
#include "features/slots/slot_reports.hpp"
#include "features/slots/standby_gate.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

using step_kind = slot_action::kind;
using slot_verdict = slot_outcome::kind;

constexpr std::uint64_t segment_bytes = 1000;

slot_info logical_slot(std::string name, std::uint64_t confirmed, std::uint32_t xmin = 700) {
    return {.name = std::move(name),
            .database = "app",
            .database_oid = 5,
            .plugin = "pgoutput",
            .restart = lsn{confirmed - 10},
            .confirmed = lsn{confirmed},
            .catalog_xmin = xmin};
}

slot_info physical_slot(std::string name, std::uint64_t restart) {
    return {.name = std::move(name), .restart = lsn{restart}};
}

// A standby of a primary whose slot "cdc" is at 5500.
struct slot_standby {
    explicit slot_standby(int version) {
        primary.slots = {logical_slot("cdc", 5500)};
        primary.held_xmin = 700;
        local = {.version = version,
                 .in_recovery = true,
                 .wal_end = lsn{9000},
                 .wal_segment_size = segment_bytes,
                 .max_slots = 10,
                 .logical_wal = true,
                 .feedback = true};
    }
    slot_info& with_copy(std::uint64_t confirmed = 5500, std::uint32_t xmin = 700) {
        record.copies.insert("cdc");
        evidence.readable.insert("cdc");
        return local.slots.emplace_back(logical_slot("cdc", confirmed, xmin));
    }
    [[nodiscard]] copy_plan plan() const {
        return plan_copies(
            {primary, local, record, evidence, enabled, streaming, cascaded, lsn{2000}, 3, 5000});
    }
    [[nodiscard]] copy_state state() const { return plan().states.at("cdc"); }
    [[nodiscard]] bool does(step_kind what, const std::string& slot) const {
        return std::ranges::any_of(plan().actions, [&](const slot_action& step) {
            return step.what == what && step.slot == slot;
        });
    }

    api::sync_slots_request primary;
    server_slots local;
    slot_record record;
    copy_evidence evidence;
    bool enabled = true;
    bool streaming = true;
    bool cascaded = false;
};

// A promotion at 6000, after which everything about "cdc" is proven.
promotion_facts proven_promotion() {
    promotion_facts facts{.states = {{"cdc", copy_state::ready}},
                          .former = api::final_slots_response{{1, lsn{6000}}},
                          .fork = {1, lsn{6000}},
                          .version = 150000};
    facts.report = {.wal_end = {1, lsn{5800}}, .slots = {logical_slot("cdc", 5500)}};
    return facts;
}

slot_outcome outcome_for(const promotion_facts& facts, bool ours = true) {
    const slot_info copy = logical_slot("cdc", 5400);
    return judge_slot("cdc", &copy, ours, facts);
}

}  // namespace

TEST_CASE("R47 a slot gets the consumer's name only when the consumer has passed its start") {
    slot_standby s(160000);
    CHECK(s.does(step_kind::create_seed, "repld_seed_5"));
    s.local.slots = {logical_slot("repld_seed_5", 5501)};
    CHECK(s.state() == copy_state::waiting_for_consumer);
    CHECK(s.plan().actions.empty());
    s.local.slots = {logical_slot("repld_seed_5", 5500)};
    CHECK(s.does(step_kind::copy, "cdc"));
    CHECK(s.plan().record.copies.contains("cdc"));
    s.local.slots[0].database_oid = 6;
    CHECK_FALSE(s.does(step_kind::copy, "cdc"));
    s.local.slots[0].database_oid = 5;
    s.local.slots[0].invalid = true;
    CHECK_FALSE(s.does(step_kind::copy, "cdc"));
    CHECK(s.does(step_kind::drop, "repld_seed_5"));
}

TEST_CASE("R47 a copy advances to the consumer's position, and never beyond replay") {
    slot_standby s(160000);
    s.with_copy(5000);
    CHECK(s.plan().actions.at(0).to == lsn{5500});
    s.local.wal_end = lsn{5200};
    CHECK(s.plan().actions.at(0).to == lsn{5200});
    s.streaming = false;  // its WAL may be that of another timeline
    CHECK(s.plan().actions.empty());
}

TEST_CASE("R47 a copy is ready only with its WAL and its catalog rows") {
    slot_standby s(150000);
    slot_info& copy = s.with_copy();
    REQUIRE(s.state() == copy_state::ready);
    SECTION("its WAL has not been read") {
        s.evidence.readable.clear();
        CHECK(s.state() == copy_state::creating);
        CHECK(s.does(step_kind::advance, "cdc"));
    }
    SECTION("the feedback has not arrived, or is too new") {
        s.primary.held_xmin = GENERATE(0U, 701U);
        CHECK(s.state() == copy_state::waiting_for_feedback);
    }
    SECTION("the feedback is off") {
        s.local.feedback = false;
        CHECK(s.state() == copy_state::feedback_off);
        CHECK(s.plan().guarded.empty());
    }
    SECTION("the primary's slot moved before the feedback arrived") {
        s.primary.slots[0].catalog_xmin = 710;
        CHECK(s.state() == copy_state::waiting_for_feedback);
        s.evidence.guarded.insert("cdc");
        CHECK(s.state() == copy_state::ready);
    }
    SECTION("it lacks the mapping file of a catalog rewrite") {
        // Passed by the consumer, cancelled, and not replayed yet.
        s.primary.mappings = {
            {to_string(lsn{5489}), 36}, {to_string(lsn{6000}), 0}, {to_string(lsn{9000}), 36}};
        CHECK(s.state() == copy_state::ready);
        const std::string needed = to_string(lsn{5490});
        s.primary.mappings[needed] = 72;
        CHECK(s.state() == copy_state::waiting_for_consumer);
        s.local.mappings[needed] = 36;
        CHECK(s.state() == copy_state::waiting_for_consumer);
        s.local.mappings[needed] = 72;
        CHECK(s.state() == copy_state::ready);
    }
    SECTION("the primary's slot has gone back") {
        copy.confirmed = lsn{5600};
        CHECK(s.state() == copy_state::waiting_for_consumer);
    }
    SECTION("it is invalid, or that of an earlier slot with this name") {
        if (GENERATE(true, false))
            copy.invalid = true;
        else
            copy.plugin = "wal2json";
        CHECK(s.state() == copy_state::creating);
        CHECK(s.does(step_kind::drop, "cdc"));
    }
}

TEST_CASE("R47 before 16 a restart is requested only if it would yield a usable copy") {
    slot_standby s(150000);
    CHECK(s.does(step_kind::create_physical, staged_wal_slot));
    s.evidence.staged["cdc"] = lsn{5490};
    s.local.slots = {physical_slot(staged_wal_slot, 6000)};
    CHECK(s.state() == copy_state::waiting_for_consumer);
    s.local.slots = {physical_slot(staged_wal_slot, 5900)};
    CHECK(s.state() == copy_state::restart_required);
    s.local.max_slots = 4;
    CHECK(s.state() == copy_state::no_free_slot);
    s.local.logical_wal = false;
    CHECK(s.state() == copy_state::wal_level_too_low);
}

TEST_CASE("a two-phase slot is loaded from its files, because a copy would lose that property") {
    slot_standby s(160000);
    s.primary.slots[0].two_phase = true;
    s.local.slots = {logical_slot("repld_seed_5", 5000)};
    CHECK_FALSE(s.does(step_kind::copy, "cdc"));
    CHECK(s.plan().from_files.contains("cdc"));
}

TEST_CASE("R47 a physical copy is ready if it keeps the consumer's segment") {
    slot_standby s(130000);
    s.primary.slots = {physical_slot("cdc", 5500)};
    CHECK(s.does(step_kind::create_physical, "cdc"));
    s.record.copies = {"cdc"};
    s.local.slots = {physical_slot("cdc", 6000)};
    CHECK(s.state() == copy_state::waiting_for_consumer);
    s.local.slots = {physical_slot("cdc", 5999)};
    CHECK(s.state() == copy_state::ready);
}

TEST_CASE("a slot that is not repld's is neither moved nor dropped") {
    slot_standby s(160000);
    slot_info& copy = s.with_copy(5000);
    if (GENERATE(true, false))
        s.record = {};
    else
        copy.consumer = "pg_recvlogical (local)";
    CHECK(s.state() == copy_state::name_conflict);
    CHECK(s.plan().actions.empty());
    s.primary.slots.clear();
    CHECK(s.plan().actions.empty());
}

TEST_CASE("a user's slot on a standby is the user's again after a spell as the primary") {
    slot_standby s(160000);
    slot_info& own = s.with_copy(6000);
    const auto originals = std::exchange(s.primary.slots, {});
    s.record = {};
    s.record = s.plan().record;
    s.record.left = {"cdc"};
    s.primary.slots = originals;
    own.consumer = "pg_recvlogical (local)";
    CHECK_FALSE(s.plan().record.owns("cdc"));
}

TEST_CASE("a copy that a consumer has read on the standby is followed again") {
    slot_standby s(160000);
    slot_info& copy = s.with_copy(6000);
    copy.consumer = "pg_recvlogical (local)";
    s.record = s.plan().record;
    CHECK(s.plan().overtaken.empty());
    CHECK(find_source(s.local, s.record, logical_slot("other", 7000)) == nullptr);
    SECTION("once the original has caught up") {
        copy.consumer.clear();
        CHECK(s.state() == copy_state::waiting_for_consumer);
        s.primary.slots = {logical_slot("cdc", 7000)};
        CHECK(s.state() == copy_state::ready);
        CHECK(s.does(step_kind::advance, "cdc"));
    }
    SECTION("unless the original goes while it is read") {
        s.primary.slots.clear();
        CHECK_FALSE(s.plan().record.owns("cdc"));
    }
    SECTION("a promotion meanwhile proves nothing") {
        promotion_facts facts = proven_promotion();
        facts.version = 160000;
        facts.states = s.plan().states;
        facts.readable = {"cdc"};
        CHECK(outcome_for(facts).is == slot_verdict::unverified);
    }
}

TEST_CASE("a dropped slot is dropped, and a lost one is kept as the consumer's only way back") {
    slot_standby s(150000);
    s.with_copy();
    s.record = {.left = {"cdc"}};
    s.primary.slots.clear();
    s.primary.dropped = {"cdc"};
    CHECK(s.does(step_kind::drop, "cdc"));
    CHECK(s.plan().record.dropped == slot_names{"cdc"});  // in case this node is promoted
    s.primary.dropped.clear();
    s.primary.lost = {"cdc"};
    CHECK(s.plan().actions.empty());
    CHECK(s.plan().orphans.contains("cdc"));
    s.record = s.plan().record;
    s.primary.lost.clear();  // after another switchover
    CHECK(s.plan().actions.empty());
    s.local.wal_end = lsn{11000};
    CHECK(s.plan().actions.at(0).why == slot_action::cause::over_retention);
    s.enabled = false;
    CHECK(s.plan().actions.empty());
    CHECK(s.plan().orphans.contains("cdc"));
}

TEST_CASE("a held slot that the new primary lacks is dropped after the acknowledgement") {
    slot_standby s(150000);
    s.local.slots.push_back(logical_slot("cdc_held", 5500));
    s.record = {.left = {"cdc_held"}};
    s.primary.at_risk["cdc"] = {};
    CHECK_FALSE(s.does(step_kind::drop, "cdc_held"));
    s.primary.at_risk.clear();
    CHECK(s.does(step_kind::drop, "cdc_held"));
    s.primary.slots.clear();
    CHECK_FALSE(s.does(step_kind::drop, "cdc_held"));
}

TEST_CASE("R48 a slot that the new primary never heard of is kept, and reported as lost once") {
    slot_standby s(150000);
    s.with_copy();
    if (GENERATE(true, false)) s.record = {.left = {"cdc"}};  // it was the primary
    SECTION("the new primary lacks it") {
        s.primary.slots.clear();
        CHECK(s.plan().newly_lost == slot_names{"cdc"});
        CHECK(s.plan().actions.empty());
        s.record = s.plan().record;
        CHECK(s.plan().newly_lost.empty());
        CHECK(s.plan().orphans.contains("cdc"));
    }
    SECTION("it was dropped while this node was away") {
        s.primary.slots.clear();
        s.primary.dropped = {"cdc"};
        CHECK(s.plan().newly_lost.empty());
        CHECK(s.does(step_kind::drop, "cdc"));
    }
}

TEST_CASE("PostgreSQL 17 synchronizes failover slots, except to a cascading standby") {
    slot_standby s(170000);
    s.primary.slots[0].failover = true;
    CHECK(s.plan().wants_sync_worker);
    CHECK(s.state() == copy_state::syncing);
    SECTION("a temporary copy is dropped by a promotion") {
        slot_info& copy = s.local.slots.emplace_back(logical_slot("cdc", 5500));
        copy.synced = copy.temporary = true;
        CHECK(s.state() == copy_state::syncing);
        copy.temporary = false;
        CHECK(s.state() == copy_state::ready);
    }
    SECTION("a copy that the sync worker has replaced is no longer repld's to drop") {
        s.with_copy().synced = true;
        CHECK_FALSE(s.plan().record.owns("cdc"));
        CHECK(s.plan().newly_lost.empty());
        CHECK(s.state() == copy_state::ready);
    }
    SECTION("without slot_failover, a worker that repld started runs until its copies are gone") {
        s.enabled = false;
        s.primary.primary = 1;
        s.record.sets_parameters = true;
        CHECK_FALSE(s.plan().wants_sync_worker);
        s.with_copy().synced = true;
        CHECK(s.plan().wants_sync_worker);
        SECTION("the worker is the operator's") {
            s.record.sets_parameters = false;
            CHECK_FALSE(s.plan().manages_sync_worker);
        }
        SECTION("the node is leaving") {
            s.primary = {};
            CHECK_FALSE(s.plan().manages_sync_worker);
        }
        SECTION("the worker is only suspended while the node is cascaded") {
            s.cascaded = true;
            CHECK(s.plan().manages_sync_worker);
        }
        CHECK_FALSE(s.plan().wants_sync_worker);
    }
    SECTION("a synchronized copy is obsolete only if the primary has dropped that very slot") {
        slot_info& copy = s.with_copy();
        copy.synced = true;
        s.primary.slots.clear();
        s.primary.wal_end.end = copy.confirmed;
        CHECK(s.plan().synced.contains("cdc"));
        CHECK_FALSE(is_obsolete_synced_copy(copy, s.primary));
        s.primary.dropped.insert("cdc");
        CHECK(is_obsolete_synced_copy(copy, s.primary));
        SECTION("a newer slot has the name") {
            ++copy.confirmed.value;
        }
        SECTION("the slot has only been invalidated") {
            s.primary.invalid.insert("cdc");
        }
        CHECK_FALSE(is_obsolete_synced_copy(copy, s.primary));
    }
    SECTION("a former primary keeps its slot until the consumer has moved, and a seed after that") {
        s.with_copy(1500);
        s.primary.slots[0].confirmed = lsn{1500};
        CHECK_FALSE(s.does(step_kind::drop, "cdc"));
        s.primary.slots[0].active = true;
        CHECK(s.plan().actions.front().slot == "repld_seed_5");
        CHECK_FALSE(s.does(step_kind::drop, "cdc"));
        s.local.slots.push_back(logical_slot("repld_seed_5", 1500));
        CHECK(s.does(step_kind::drop, "cdc"));
        CHECK_FALSE(s.does(step_kind::drop, "repld_seed_5"));
        s.local.slots.back().confirmed = lsn{1501};
        CHECK_FALSE(s.does(step_kind::drop, "cdc"));
        CHECK(s.does(step_kind::drop, "repld_seed_5"));
    }
    SECTION("the seed comes from the slowest copy, and without room for it the copies stay") {
        s.with_copy();
        s.primary.slots.emplace_back(logical_slot("slow", 3000)).failover = true;
        s.local.slots.push_back(logical_slot("slow", 3000));
        s.record.copies.insert("slow");
        CHECK(s.plan().actions.front().source == "slow");
        s.local.max_slots = 5;
        CHECK_FALSE(s.does(step_kind::copy, "repld_seed_5"));
        CHECK_FALSE(s.does(step_kind::drop, "cdc"));
        CHECK(s.state() == copy_state::ready);
    }
    SECTION("in a cascade") {
        s.cascaded = true;
        s.local.slots = {logical_slot("repld_seed_5", 5000)};
        CHECK_FALSE(s.plan().wants_sync_worker);
        CHECK(s.does(step_kind::copy, "cdc"));
    }
}

TEST_CASE("R48 a slot is intact only if the consumer cannot be ahead") {
    promotion_facts facts = proven_promotion();
    REQUIRE(outcome_for(facts).is == slot_verdict::intact);
    SECTION("the former primary wrote more") {
        facts.former->wal_end.end = lsn{6001};
    }
    SECTION("the former primary is gone") {
        facts.former.reset();
    }
    SECTION("there was another primary since the report") {
        facts.fork.timeline = 2;
    }
    SECTION("synchronized_standby_slots only holds failover slots back") {
        facts.former.reset();
        facts.synchronized = true;
    }
    SECTION("it holds them back only while it names this node, and only from then on") {
        facts.former.reset();
        facts.synchronized = facts.report->slots[0].failover = true;
        CHECK(outcome_for(facts).is == slot_verdict::intact);
        if (GENERATE(true, false))
            facts.synchronized = false;
        else
            facts.report->wal_end.end = lsn{6001};
    }
    CHECK(outcome_for(facts).is == slot_verdict::unknown_position);
}

TEST_CASE("R48 a copy that was not ready is intact only with the former primary's catalog_xmin") {
    promotion_facts facts = proven_promotion();
    facts.states["cdc"] = copy_state::restart_required;
    facts.readable = {"cdc"};
    CHECK(outcome_for(facts).is == slot_verdict::unverified);
    facts.former->catalog_xmin["cdc"] = 701;
    CHECK(outcome_for(facts).is == slot_verdict::unverified);
    facts.former->catalog_xmin["cdc"] = 700;
    CHECK(outcome_for(facts).is == slot_verdict::intact);
    facts.readable.clear();
    CHECK(outcome_for(facts).is == slot_verdict::unverified);
}

TEST_CASE("R48 a slot whose consumer is ahead is dropped and reported") {
    promotion_facts facts = proven_promotion();
    facts.report->slots[0].confirmed = lsn{6040};
    CHECK(outcome_for(facts).drop);
    CHECK_FALSE(outcome_for(facts, false).drop);
    const note report = failover_event({outcome_for(facts), judge_slot("b", nullptr, true, facts)});
    CHECK(report.level == severity::error);
    CHECK(report.text.find("\"cdc\": consumer ahead by 40 bytes") != std::string::npos);
    CHECK(report.text.find("\"b\": lost") != std::string::npos);
}

TEST_CASE("R48 a logical consumer that may be ahead needs an acknowledgement") {
    promotion_facts facts = proven_promotion();
    CHECK_FALSE(outcome_for(facts).may_skip);
    facts.states["cdc"] = copy_state::plugin_missing;
    CHECK(outcome_for(facts).is == slot_verdict::unverified);
    CHECK_FALSE(outcome_for(facts).may_skip);
    facts.former.reset();
    CHECK(outcome_for(facts).is == slot_verdict::unverified);
    CHECK(outcome_for(facts).may_skip);
    facts.report.reset();
    CHECK(outcome_for(facts).may_skip);
    const slot_info physical = physical_slot("cdc", 5400);
    CHECK_FALSE(judge_slot("cdc", &physical, true, facts).may_skip);
}

TEST_CASE("R48 a slot that starts after its consumer's position is held") {
    promotion_facts facts = proven_promotion();
    facts.states["cdc"] = GENERATE(copy_state::waiting_for_consumer, copy_state::name_conflict);
    const slot_info copy = logical_slot("cdc", 5600);
    slot_record record;
    add_risk(record, judge_slot("cdc", &copy, false, facts), lsn{6000}, true);
    CHECK(record.at_risk.at("cdc").starts == lsn{5600});
}

TEST_CASE("R48 a slot is held in place unless a copy has room and loses nothing") {
    slot_record record;
    add_risk(record, {"cdc", slot_verdict::unknown_position, 0, false, true}, lsn{6000}, true);
    server_slots local{.slots = {logical_slot("cdc", 5500)}, .max_slots = 4};
    REQUIRE(plan_holds(record, local).swap == slot_names{"cdc"});
    SECTION("no room") {
        local.max_slots = GENERATE(1U, 3U);
    }
    SECTION("two-phase") {
        local.slots[0].two_phase = true;
    }
    SECTION("failover") {
        local.slots[0].failover = true;
    }
    SECTION("the held name is somebody else's") {
        local.max_slots = 10;
        local.slots.push_back(logical_slot("cdc_held", 5500));
        CHECK_FALSE(is_held_copy(record, "cdc_held"));
    }
    CHECK(plan_holds(record, local).swap.empty());
    CHECK(plan_holds(record, local).occupy == slot_names{"cdc"});
}

TEST_CASE("R48 the name of a lost slot is reserved as soon as there is room") {
    slot_record record;
    add_risk(record, {"cdc", slot_verdict::lost}, lsn{6000}, false);
    CHECK(record.at_risk.empty());
    add_risk(record, {"cdc", slot_verdict::lost}, lsn{6000}, true);
    server_slots local{.slots = {physical_slot("repld_2", 5000)}, .max_slots = 1};
    CHECK(plan_holds(record, local).reserve.empty());
    local.max_slots = 10;
    CHECK(plan_holds(record, local).reserve == slot_names{"cdc"});
    local.slots.push_back(logical_slot("cdc", 5500));  // its consumer was faster
    CHECK(plan_holds(record, local).occupy == slot_names{"cdc"});
    CHECK(plan_holds(record, local).swap.empty());
}

TEST_CASE("R48 a physical slot is not intact if no walsender can serve its WAL") {
    promotion_facts facts = proven_promotion();
    const slot_info copy = physical_slot("cdc", 5400);
    facts.report->slots = {copy};
    facts.unserved_before = lsn{5300};
    CHECK(judge_slot("cdc", &copy, true, facts).is == slot_verdict::intact);
    facts.unserved_before = lsn{5900};
    CHECK(judge_slot("cdc", &copy, true, facts).is == slot_verdict::unverified);
}

TEST_CASE("R47 a copy is not ready without its plugin") {
    slot_standby s(160000);
    s.with_copy();
    REQUIRE(s.state() == copy_state::ready);
    s.evidence.missing_plugins = {"pgoutput"};
    CHECK(s.state() == copy_state::plugin_missing);
}

TEST_CASE("R50 a slot that is too far behind gets no copy and no helper slot") {
    slot_standby s(GENERATE(150000, 160000, 170000));
    s.primary.slots.front().failover = s.local.version >= 170000;
    s.primary.slots.push_back(physical_slot("barman", 5500));
    s.local.wal_end = lsn{11000};
    CHECK(s.state() == copy_state::over_retention);
    CHECK(s.plan().actions.empty());
}

TEST_CASE("R50 a copy gives way to slot_retention, to the disk and to VACUUM") {
    using exceeded = std::map<std::string, copy_limit>;
    const std::vector<postgres::slot_facts> slots{{"cdc", false, false, lsn{1000}}};
    std::map<std::string, boot_time> current_at;
    copy_limits::situation now{slots, current_at, lsn{2000}, true, 5000, 5000, boot_time{1h}};
    copy_limits limits;
    const auto after = [&](int seconds, std::uint64_t bytes_per_second) {
        exceeded found;
        for (int i = 0; i < seconds; ++i) {
            now.now += 1s;
            now.replay.value += bytes_per_second;
            found = limits.check(now);
        }
        return found;
    };
    SECTION("WAL") {
        now.free_bytes = 999;
        CHECK(after(1, 0) == exceeded{{"cdc", copy_limit::disk}});
        now.retention_bytes = 999;
        CHECK(after(1, 0) == exceeded{{"cdc", copy_limit::retention}});
    }
    SECTION("it no longer advances") {
        CHECK(after(40, 1).empty());
        current_at["cdc"] = now.now;
        CHECK(after(40, 1).empty());
        CHECK(after(10, 1) == exceeded{{"cdc", copy_limit::vacuum}});
    }
    SECTION("it is kept while nothing is written, and for a while after that") {
        CHECK(after(10, 1).empty());
        CHECK(after(600, 0).empty());
        CHECK(after(40, 1).empty());
    }
    SECTION("without feedback it holds nothing back") {
        now.feeds_back = false;
        CHECK(after(600, 1).empty());
    }
}

TEST_CASE("with default settings a standby stays listed for longer than a failover takes") {
    server_slots primary{.slots = {physical_slot("repld_2", 100)}, .wal_end = lsn{100}};
    primary.slots[0].active = true;
    primary.synchronized = "repld_2";
    cluster_settings settings = new_cluster_settings();
    standby_gate gate;
    CHECK(gate.update({"repld_2"}, primary, settings, boot_time{100s}) == slot_names{"repld_2"});
    CHECK(gate.stays_for("repld_2") > settings.lease_duration + 2s);
    // A shorter lease does not shorten what it has been told.
    settings.lease_duration = 2s;
    primary.wal_end = lsn{200};
    CHECK(gate.update({"repld_2"}, primary, settings, boot_time{108s}) == slot_names{"repld_2"});
}

TEST_CASE("with a short lease, consumers wait for a stalled standby for degrade_delay at most") {
    const slot_names both{"repld_2", "repld_3"};
    server_slots primary{.slots = {physical_slot("repld_2", 100), physical_slot("repld_3", 100)},
                         .wal_end = lsn{100}};
    primary.slots[0].active = primary.slots[1].active = true;
    cluster_settings settings;
    settings.lease_duration = 2s;
    standby_gate gate;
    const boot_time start{100s};
    CHECK(gate.update(both, primary, settings, start) == both);
    CHECK(gate.stays_for("repld_2") == duration::zero());  // not in effect yet
    primary.synchronized = "repld_2, \"repld_3\"";
    primary.slots[0].restart = primary.wal_end = lsn{200};
    CHECK(gate.update(both, primary, settings, start + 8s) == both);
    CHECK(gate.stays_for("repld_3") < 1s);
    CHECK(gate.update(both, primary, settings, start + 9s) == slot_names{"repld_2"});
    settings.strict = true;
    CHECK(gate.update(both, primary, settings, start + 99s) == both);
    CHECK(with_own_slots("barman,repld_3", {"repld_2"}) == "barman,repld_2");
    CHECK_FALSE(with_own_slots(primary.synchronized, both));
}

TEST_CASE("a switchover is blocked by a logical slot that is not ready, after waiting for it") {
    using grade = api::finding::verdict;
    const auto slots = [](copy_state state, const char* database = "app") {
        return std::vector<api::slot_status>{{.name = "cdc",
                                              .database = database,
                                              .active = true,
                                              .standbys = {describe_copy("n2", state, "")}}};
    };
    const auto verdict_on = [](const std::vector<api::slot_status>& all, bool preview) {
        return switchover_findings(all, "n2", preview).at(0).is;
    };
    CHECK(verdict_on(slots(copy_state::ready), false) == grade::good);
    CHECK(is_worth_waiting(unready_on(slots(copy_state::syncing), "n2")));
    CHECK(verdict_on(slots(copy_state::syncing), true) == grade::warning);
    CHECK(verdict_on(slots(copy_state::syncing), false) == grade::blocked);
    CHECK_FALSE(is_worth_waiting(unready_on(slots(copy_state::feedback_off), "n2")));
    CHECK(verdict_on(slots(copy_state::unknown), true) == grade::blocked);
    CHECK(verdict_on(slots(copy_state::excluded), false) == grade::warning);
    CHECK(verdict_on(slots(copy_state::no_free_slot, ""), false) == grade::warning);
}

TEST_CASE("slot names match slot_exclude, and transaction IDs wrap around") {
    CHECK(is_excluded("audit,test_*", "test_1"));
    CHECK_FALSE(is_excluded("audit,test_*", "audit_2"));
    CHECK(xid_at_most(UINT32_MAX, 5));
    CHECK_FALSE(xid_at_most(5, UINT32_MAX));
    CHECK_FALSE(postgres::parse_slot_state(std::string(200, '\0')));
}
