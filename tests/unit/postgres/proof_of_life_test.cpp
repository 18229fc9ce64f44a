// Signs that prove that a server lives, and signs that do not.
#include "postgres/server/observe/proof_of_life.hpp"

#include "catch.hpp"

using namespace repld;
using namespace repld::postgres;

TEST_CASE("an answer of any kind is a sign of life, silence alone is none of death") {
    life_signs signs;
    CHECK_FALSE(judge_life(signs).lives);
    signs.refused = true;
    CHECK(judge_life(signs).lives);

    signs = {};
    signs.wal_written = true;
    CHECK(judge_life(signs).lives);

    signs = {};
    signs.answer = postmaster_answer::answers;
    signs.login = login_process::waits;
    CHECK(judge_life(signs).lives);
    signs.login = login_process::works;
    CHECK(judge_life(signs).lives);

    // The address is wrong, or somebody removed the socket's file: the server's users go on.
    signs = {};
    signs.answer = postmaster_answer::nobody_listens;
    signs.woke = true;
    CHECK(judge_life(signs).lives);
}

TEST_CASE("a server that hangs is told from one that only keeps repld out") {
    life_signs signs;
    signs.held = true;
    signs.wal_written = true;
    signs.answer = postmaster_answer::answers;
    CHECK_FALSE(judge_life(signs).lives);

    signs = {};
    signs.login = login_process::waits;  // from before the postmaster hung
    CHECK_FALSE(judge_life(signs).lives);

    signs.answer = postmaster_answer::answers;
    signs.login = login_process::stands;
    CHECK_FALSE(judge_life(signs).lives);
    CHECK_FALSE(judge_life(signs).why.empty());
    signs.login = login_process::none;
    CHECK_FALSE(judge_life(signs).lives);

    signs.answer = postmaster_answer::nobody_listens;
    CHECK_FALSE(judge_life(signs).lives);
}

TEST_CASE("a wait of repld's own query, or for the disk, is a stall and no hang") {
    CHECK(judge_life({.answer = postmaster_answer::answers}).stalled);
    CHECK(
        judge_life({.answer = postmaster_answer::answers, .login = login_process::stands}).stalled);
    CHECK(judge_life({.disk_wait = true}).stalled);
    CHECK(judge_life({.login = login_process::works, .forks = true}).lives);
    CHECK_FALSE(judge_life({}).stalled);
    CHECK_FALSE(judge_life({.held = true, .disk_wait = true}).stalled);
}

TEST_CASE("recovery or a shutdown that stands still hangs, unless it may wait for the disk") {
    using phase = work_signs::phase;
    const phase in = GENERATE(phase::start, phase::standby, phase::shutdown);
    const auto verdict = [](work_signs signs) {
        server_observation seen;
        note_verdict(judge_work(signs), seen);
        return std::string(seen.hangs ? "hangs" : "") + (seen.stalled ? "stalled" : "");
    };
    constexpr duration long_time = std::chrono::seconds(5);
    CHECK(verdict({.in = in, .held = true}).empty());
    CHECK(verdict({.in = in, .held = true, .still_for = long_time}) == "hangs");
    CHECK(verdict({.in = in, .disk_wait = true, .still_for = long_time}) == "stalled");
    CHECK(verdict({.in = in, .still_for = long_time}) ==
          (in == phase::standby ? "stalled" : "hangs"));
}

TEST_CASE("files and processes tell a primary from a standby, and say when they cannot") {
    role_signs signs;
    signs.control = cluster_state_on_disk::in_production;
    // A crashed server that is started again, before its startup process is there.
    CHECK(judge_role(signs).state == server_state::starting);
    signs.walwriter = true;
    CHECK(judge_role(signs).state == server_state::primary);
    // A guard may have put it beside a running primary.
    signs.signal_file = true;
    CHECK(judge_role(signs).state == server_state::primary);
    // The crash of a backend: recovery has begun and not written it down yet.
    signs.startup = true;
    CHECK(judge_role(signs).state == server_state::starting);

    signs = {};
    signs.control = cluster_state_on_disk::in_archive_recovery;
    signs.startup = signs.signal_file = signs.walreceiver = true;
    CHECK(judge_role(signs).state == server_state::standby);
    signs.walreceiver = false;
    signs.startup_rests = true;
    CHECK(judge_role(signs).state == server_state::standby);

    // It replays: nobody can see whether towards a promotion (R13).
    signs.startup_rests = false;
    CHECK(judge_role(signs).state == server_state::unknown);
    signs.startup_rests = signs.promote_file = true;
    CHECK(judge_role(signs).state == server_state::primary);
    CHECK(judge_role(signs).promotion);
    signs.promote_file = signs.signal_file = false;
    CHECK(judge_role(signs).state == server_state::primary);

    signs = {};
    signs.control = cluster_state_on_disk::in_crash_recovery;
    CHECK(judge_role(signs).state == server_state::starting);
}
