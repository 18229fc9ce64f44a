// Signs that prove that a server lives, and signs that do not.
#include "postgres/server/proof_of_life.hpp"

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
