#include "storage/async_store.hpp"

#include <algorithm>
#include <cerrno>
#include <thread>

#include "catch.hpp"
#include "state_directory.hpp"
#include "system_calls.hpp"

using namespace repld;
using namespace repld::storage;

namespace {

struct write_outcome {
    std::uint64_t sequence;
    std::string error_message;
    bool operator==(const write_outcome&) const = default;
};

// A store in its own directory, an event loop, and the answers in their order.
struct rig {
    rig() {
        test::system_calls::instance().reset();
        auto opened = register_store::open(state.path());
        REQUIRE(opened.has_value());
        REQUIRE(opened->load().has_value());
        auto started = async_store::start(std::move(*opened), loop.get_executor());
        REQUIRE(started.has_value());
        store = std::move(*started);
    }

    void save(std::uint64_t sequence) {
        store->save(sequence, std::to_string(sequence), [this](std::uint64_t s, result<void> r) {
            CHECK(std::this_thread::get_id() == home);
            answers.push_back({s, r ? std::string() : r.error().message});
        });
    }

    std::string on_disk() {
        store.reset();
        auto opened = register_store::open(state.path());
        REQUIRE(opened.has_value());
        return opened->load()->value_or("nothing");
    }

    test::state_directory state;
    asio::io_context loop;
    std::unique_ptr<async_store> store;
    std::vector<write_outcome> answers;
    std::thread::id home = std::this_thread::get_id();
};

std::unique_ptr<async_store> store_in(const std::filesystem::path& place, asio::io_context& loop,
                                      std::shared_ptr<async::worker_threads> threads) {
    auto opened = register_store::open(place);
    REQUIRE(opened.has_value());
    REQUIRE(opened->load().has_value());
    auto started = async_store::start(std::move(*opened), loop.get_executor(), std::move(threads));
    REQUIRE(started.has_value());
    return std::move(*started);
}

// A directory stays locked as long as the disk may still write.
result<register_store> open_when_free(const std::filesystem::path& place) {
    auto free = register_store::open(place);
    for (int tries = 0; !free && tries < 500; ++tries) {
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
        free = register_store::open(place);
    }
    return free;
}

std::size_t count_of(const char* name) {
    const auto names = test::system_calls::instance().names();
    return static_cast<std::size_t>(std::count(names.begin(), names.end(), name));
}

}  // namespace

TEST_CASE("a save is answered on the event loop when it is durable") {
    rig r;
    r.save(1);
    CHECK(r.answers.empty());
    r.loop.run();
    CHECK(r.answers == std::vector<write_outcome>{{1, ""}});
    CHECK(test::system_calls::instance().names().back() == "fsync directory");
    CHECK(r.on_disk() == "1");
}

TEST_CASE("requests that wait are written as one and answered in order") {
    rig r;
    auto& system = test::system_calls::instance();
    system.hold();
    r.save(1);
    system.wait_until_held();
    for (std::uint64_t s = 2; s <= 9; ++s) r.save(s);
    r.loop.poll();
    CHECK(r.answers.empty());
    system.release();
    r.loop.restart();
    r.loop.run();
    REQUIRE(r.answers.size() == 9);
    for (std::uint64_t s = 1; s <= 9; ++s) CHECK(r.answers[s - 1] == write_outcome{s, ""});
    CHECK(count_of("rename") == 2);
    CHECK(r.on_disk() == "9");
}

TEST_CASE("a failed write answers those it stood for, and the next is tried anew") {
    rig r;
    auto& system = test::system_calls::instance();
    system.fail(1, EIO);
    r.save(1);
    r.loop.run();
    REQUIRE(r.answers.size() == 1);
    CHECK(r.answers[0].error_message.find("Input/output error") != std::string::npos);
    r.save(2);
    r.loop.restart();
    r.loop.run();
    CHECK(r.answers[1] == write_outcome{2, ""});
    CHECK(r.on_disk() == "2");
}

TEST_CASE("a disk that hangs does not let the queue grow without end") {
    rig r;
    auto& system = test::system_calls::instance();
    system.hold();
    r.save(1);
    system.wait_until_held();
    for (std::uint64_t s = 2; s <= async_store::waiting_max + 3; ++s) r.save(s);
    r.loop.poll();
    REQUIRE(r.answers.size() == 3);
    CHECK(r.answers[0].sequence == async_store::waiting_max + 1);
    CHECK(r.answers[0].error_message.find("too slow") != std::string::npos);
    system.release();
    r.loop.restart();
    r.loop.run();
    CHECK(r.answers.size() == async_store::waiting_max + 3);
    CHECK(r.on_disk() == std::to_string(async_store::waiting_max));
}

TEST_CASE("an older state is never written over a newer one") {
    rig r;
    r.save(5);
    r.save(5);
    r.save(4);
    r.loop.run();
    REQUIRE(r.answers.size() == 3);
    const auto refused =
        std::count_if(r.answers.begin(), r.answers.end(), [](const write_outcome& o) {
            return o.error_message.find("out of order") != std::string::npos;
        });
    CHECK(refused == 2);
    CHECK(r.on_disk() == "5");
}

TEST_CASE("stopping finishes the write in progress and refuses the rest") {
    rig r;
    auto& system = test::system_calls::instance();
    system.hold();
    r.save(1);
    system.wait_until_held();
    r.save(2);
    std::thread releaser([&] { system.release(); });
    r.store->stop();
    releaser.join();
    r.save(3);
    r.store->stop();
    r.loop.run();
    REQUIRE(r.answers.size() == 3);
    CHECK(r.answers[0] == write_outcome{1, ""});
    // The second was refused, or was begun before the stop was seen and then finished.
    if (!r.answers[1].error_message.empty())
        CHECK(r.answers[1].error_message == "cannot save the cluster state during shutdown");
    CHECK(r.answers[2] == write_outcome{3, "cannot save the cluster state during shutdown"});
}

TEST_CASE("a disk that hangs does not hold up the end") {
    rig r;
    auto& system = test::system_calls::instance();
    system.hold();
    r.save(1);
    system.wait_until_held();
    r.store->stop(std::chrono::milliseconds(20));
    r.store.reset();
    r.loop.run();
    CHECK(r.answers.empty());
    CHECK_FALSE(register_store::open(r.state.path()).has_value());
    system.release();
    auto free = open_when_free(r.state.path());
    REQUIRE(free.has_value());
    CHECK(free->load()->value_or("nothing") == "1");
}

TEST_CASE("thousands of saves under load are all answered, in order") {
    rig r;
    constexpr std::uint64_t saves = 3000;
    for (std::uint64_t s = 1; s <= saves; ++s) {
        r.save(s);
        if (s % 50 == 0) {
            r.loop.restart();
            r.loop.run();
        }
    }
    r.loop.restart();
    r.loop.run();
    REQUIRE(r.answers.size() == saves);
    for (std::uint64_t s = 1; s <= saves; ++s) REQUIRE(r.answers[s - 1] == write_outcome{s, ""});
    CHECK(r.on_disk() == std::to_string(saves));
}

TEST_CASE("stores that share threads save each register by itself") {
    test::system_calls::instance().reset();
    constexpr std::size_t count = 5;
    std::vector<test::state_directory> places(count);
    asio::io_context loop;
    const auto threads = std::make_shared<async::worker_threads>(2);
    std::vector<std::unique_ptr<async_store>> stores;
    std::vector<std::vector<std::uint64_t>> durable(count);
    for (const auto& place : places) stores.push_back(store_in(place.path(), loop, threads));
    for (std::uint64_t sequence = 1; sequence <= 20; ++sequence)
        for (std::size_t i = 0; i < count; ++i)
            stores[i]->save(sequence, std::to_string(100 * i + sequence),
                            [&durable, i](std::uint64_t s, result<void> outcome) {
                                if (outcome) durable[i].push_back(s);
                            });
    loop.run();
    for (std::size_t i = 0; i < count; ++i) {
        REQUIRE(durable[i].size() == 20);
        CHECK(std::is_sorted(durable[i].begin(), durable[i].end()));
        CHECK(peek_register(places[i].path())->value_or("") == std::to_string(100 * i + 20));
        stores[i]->stop();
    }
    // Nothing is written after that.
    std::string why;
    stores[0]->save(21, "late",
                    [&](std::uint64_t, const result<void>& r) { why = r.error().message; });
    loop.restart();
    loop.run();
    CHECK(why.find("during shutdown") != std::string::npos);
}

TEST_CASE("stores that end together wait for a disk that hangs once, not one after the other") {
    auto& system = test::system_calls::instance();
    const std::vector<test::state_directory> places(3);
    asio::io_context loop;
    const auto threads = std::make_shared<async::worker_threads>(places.size());
    std::vector<std::unique_ptr<async_store>> stores;
    for (const auto& place : places) stores.push_back(store_in(place.path(), loop, threads));
    system.reset();
    system.hold();
    int answers = 0;
    for (const auto& store : stores)
        store->save(1, "1", [&](std::uint64_t, const result<void>&) { ++answers; });
    while (count_of("fsync file") < places.size())
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
    threads->end_within(std::chrono::milliseconds(50));
    const auto begun = std::chrono::steady_clock::now();
    for (const auto& store : stores) store->stop();
    CHECK(std::chrono::steady_clock::now() - begun < async_store::stop_limit / 2);
    stores.clear();
    system.release();
    for (const auto& place : places) CHECK(open_when_free(place.path()).has_value());
    // The owner may have no event loop any more.
    loop.run();
    CHECK(answers == 0);
}
