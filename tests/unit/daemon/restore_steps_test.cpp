// The step tables of a restore, interrupted everywhere.
#include <map>

#include "../../compat/released.hpp"
#include "operation_model.hpp"
#include "operations/restore/in_place.hpp"
#include "operations/restore/new_cluster.hpp"
#include "restored_pair.hpp"

using namespace repld;
using namespace repld::testing;

namespace {

// The effects of the steps that matter for the outcome. With `files` the swap is the real one.
struct restore_world {
    enum class server { down, on_old_data, on_new_data };
    std::unique_ptr<restored_pair> files{};
    bool in_cluster = true;
    server running = server::on_old_data;
    bool paused = false;
    bool swapped = false;
    bool new_data_served = false;
    bool finished = false;
    bool released = false;

    void perform(const std::string& step) {
        if (step == "pause") paused = true;
        if (step == "copy WAL" && files) REQUIRE(carry_wal(files->x, files->stopped));
        if (step == "stop primary" || step == "stop previous server") stop();
        if (step == "swap") {
            REQUIRE(running == server::down);
            if (files) REQUIRE(postgres::install(files->x));
            swapped = true;
        }
        if (step == "start primary" || step == "start server") start();
        if (step == "resume") resume();
        if (step == "re-clone standbys" || step == "create cluster") finished = true;
    }
    void undo(const std::string& step) {
        if (step == "swap back" && swapped) {
            stop();
            if (files) REQUIRE(postgres::roll_back(files->x));
            swapped = false;
        }
        if (step == "restart primary") {
            if (files) REQUIRE(return_wal(files->x));
            start();
        }
        if (step == "resume") resume();
        if (step == "release staged data" || step == "restart staging server") {
            REQUIRE_FALSE(swapped);
            released = true;
        }
    }
    void stop() {
        REQUIRE((paused || !in_cluster));  // or the cluster would fail over
        running = server::down;
    }
    void start() {
        REQUIRE((swapped || !new_data_served));  // or acknowledged commits would be lost
        running = swapped ? server::on_new_data : server::on_old_data;
        new_data_served = swapped;
    }
    void resume() {
        REQUIRE(running != server::down);
        paused = false;
    }

    [[nodiscard]] operation::facts facts() const { return {in_cluster && !swapped}; }
    [[nodiscard]] bool is_done() const {
        return running == server::on_new_data && !paused && finished &&
               (!files || (files->has_new(files->x.live) && files->has_old(files->x.old)));
    }
    [[nodiscard]] bool is_undone() const {
        return running == server::on_old_data && !paused && released && !new_data_served &&
               (!files || (files->has_old(files->x.live) && files->has_new(files->x.staged)));
    }
};

}  // namespace

TEST_CASE("restore in place: after any two interruptions it is wholly done or wholly undone") {
    check_every_interruption<in_place_restore>([] { return restore_world{}; }, true);
}

TEST_CASE("restore in place: the same for one interruption, with pg_wal and a tablespace on disk") {
    const bool mount_point = GENERATE(false, true);
    const auto make = [=] {
        return restore_world{std::make_unique<restored_pair>(mount_point, true)};
    };
    check_every_interruption<in_place_restore>(make, false);
}

TEST_CASE("new cluster: after any two interruptions it is wholly done or wholly undone") {
    const auto make = [] { return restore_world{.in_cluster = false}; };
    check_every_interruption<new_cluster_restore>(make, true);
}

TEST_CASE("compat: a restore that a released version has journaled is resumed in the same way") {
    using type = operation::action::type;
    const auto& table = in_place_restore::steps();
    const auto first_step = [&table](const restore_journal& journal, bool staged) -> std::string {
        auto machine = operation::machine::resume(table.plan(), journal.at, {staged});
        while (machine.next().is == type::record || machine.next().is == type::withdraw)
            machine.succeeded();
        return (machine.next().is == type::run ? table.forward : table.undo)[machine.next().index]
            .name;
    };
    const std::map<std::string, std::string> expected{{".beside", "release staged data"},
                                                      {".replacing", "swap back"},
                                                      {".serving", "start primary"},
                                                      {".following", "re-clone standbys"}};
    for (const std::string& name : released_files("state/restored.json")) {
        INFO(name);
        const auto journal = decode_restore_journal(released(name));
        REQUIRE(journal);
        const std::string step = std::filesystem::path(name).extension();
        CHECK(first_step(*journal, false) == expected.at(step));
        // `serving` reached the disk late, after the old data had been put back.
        if (step == ".serving") CHECK(first_step(*journal, true) == "swap back");
    }
}
