// Several witnesses in one process: each starts or fails for itself.
#include "runtime/witness/witness_folder.hpp"

#include <unistd.h>

#include <chrono>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "../process/temporary_directory.hpp"
#include "api/reply.hpp"
#include "async/spawn.hpp"
#include "catch.hpp"
#include "net/control_client.hpp"
#include "runtime/daemon_loop.hpp"

using namespace repld;
using namespace std::chrono_literals;

namespace {

std::string free_port() {
    asio::io_context loop;
    asio::ip::tcp::acceptor any(loop, {asio::ip::address_v4::loopback(), 0});
    return std::to_string(any.local_endpoint().port());
}

class folder_rig {
public:
    folder_rig() {
        for (const char* name : {"clusters", "state", "run"})
            std::filesystem::create_directory(root_.path() / name);
    }
    ~folder_rig() {
        if (all_) all_->stop();
        loop_.end_coroutines();
        all_.reset();
    }
    folder_rig(const folder_rig&) = delete;
    folder_rig& operator=(const folder_rig&) = delete;

    void write(const std::string& name, const std::string& role = "witness") const {
        const std::string root = root_.path().string();
        std::ofstream(file(name)) << "node: {id: 9, name: w, role: " << role
                                  << "}\npeer:\n  listen: 127.0.0.1:" << port_
                                  << "\n  advertise: 127.0.0.1:" << port_
                                  << "\n  key_file: " << root << "/" << name
                                  << ".key\npaths: {state: " << root << "/state/" << name
                                  << ", run: " << root << "/run/" << name
                                  << "}\nlog: {level: error}\n";
    }
    [[nodiscard]] std::filesystem::path file(const std::string& name) const {
        return root_.path() / "clusters" / (name + ".yaml");
    }
    [[nodiscard]] std::filesystem::path state(const std::string& name) const {
        return root_.path() / "state" / name;
    }

    void start() {
        all_ =
            std::make_unique<witness_folder>(loop_, root_.path() / "clusters", "machine", "test");
        async::spawn(loop_.get_executor(), begin(*all_, started_));
        REQUIRE(until([this] { return started_; }));
    }
    void look_again() { all_->reload(); }

    // The answer of this witness to `daemon status`; a text when there is none.
    json ask(const std::string& name) {
        std::optional<json> answer;
        async::spawn(loop_.get_executor(),
                     call((root_.path() / "run" / name / "repld.sock").string(), answer));
        REQUIRE(until([&] { return answer.has_value(); }));
        return *answer;
    }
    bool until(const std::function<bool()>& done, duration limit = 10s) {
        const auto end = std::chrono::steady_clock::now() + limit;
        while (!done() && std::chrono::steady_clock::now() < end) {
            loop_.restart();
            loop_.run_one_for(20ms);
        }
        return done();
    }

private:
    static task<void> begin(witness_folder& all, bool& started) {
        co_await all.start();
        started = true;
        co_await all.run();
    }
    static task<void> call(std::string path, std::optional<json>& answer) {
        const auto executor = co_await asio::this_coro::executor;
        json question = {{"command", "daemon status"}, {"args", json::object()}};
        auto reply = co_await net::call_control_async(executor, std::move(path),
                                                      std::move(question), 5s, {}, ::geteuid());
        if (reply)
            answer = std::move(*reply);
        else
            answer = json(to_string(reply.error()));
    }

    const testing::temporary_directory root_;
    const std::string port_ = free_port();
    daemon_loop loop_;
    std::unique_ptr<witness_folder> all_;
    bool started_ = false;
};

}  // namespace

TEST_CASE("witnesses of one process start side by side, and one that cannot says why") {
    folder_rig rig;
    rig.write("blog");
    rig.write("shop");
    rig.write("wrong", "whatever");
    // It had a register once, and has lost it.
    std::filesystem::create_directory(rig.state("shop"));
    std::ofstream(rig.state("shop") / "initialized") << "once\n";
    rig.start();

    const json good = rig.ask("blog");
    REQUIRE(good.contains("result"));
    CHECK(good["result"]["role"] == "witness");
    const json bad = rig.ask("shop");
    REQUIRE(bad.contains("error"));
    CHECK(bad["error"]["detail"].get<std::string>().find("The file is missing") !=
          std::string::npos);
    CHECK(rig.ask("wrong").is_string());

    // Mended, and a file that was not there before: neither needs a restart.
    std::filesystem::remove(rig.state("shop") / "initialized");
    rig.write("more");
    rig.look_again();
    for (const char* name : {"shop", "more"})
        CHECK(rig.until([&] { return rig.ask(name).contains("result"); }));
    CHECK(rig.ask("blog")["result"]["uptime_seconds"] >= 0.0);
}

TEST_CASE("a witness goes on when its file is renamed, and the new name is told why") {
    folder_rig rig;
    rig.write("shop");
    rig.start();
    std::filesystem::rename(rig.file("shop"), rig.file("store"));
    const witness_opening again = open_witness(rig.file("store"), process_logs{});
    REQUIRE_FALSE(again.witness.has_value());
    CHECK(again.why.message == "paths.state in \"" + rig.file("store").string() + "\" is in use");
    CHECK(again.why.hint.find("until repld restarts") != std::string::npos);
    rig.look_again();
    CHECK(rig.ask("shop").contains("result"));
}

TEST_CASE("only a folder with configurations is one of witnesses") {
    const folder_rig rig;
    const std::filesystem::path folder = rig.file("shop").parent_path();
    CHECK_FALSE(is_witness_folder(folder));
    CHECK_FALSE(is_witness_folder(folder / "missing"));
    rig.write("shop");
    CHECK(is_witness_folder(folder));
    CHECK_FALSE(is_witness_folder(rig.file("shop")));
}
