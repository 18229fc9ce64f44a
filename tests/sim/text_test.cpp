// The text form keeps everything, and random schedules are ones that can be.
#include "catch.hpp"
#include "generate.hpp"
#include "shrink.hpp"
#include "text_forms.hpp"
#include "text_read.hpp"

using namespace repld;
using namespace repld::sim;
using namespace std::chrono_literals;

TEST_CASE("what is printed is read back as the same schedule") {
    for (const mix& m : all_mixes()) {
        for (std::uint64_t seed = 1; seed <= 100; ++seed) {
            schedule s = random_schedule(seed, m);
            if (seed % 3 == 0) s.rules_off.set(seed % s.rules_off.size());
            if (seed % 5 == 0) s.weaknesses.set(seed % s.weaknesses.size());
            const std::string text = to_text(s);
            INFO(m.name << " " << seed << "\n" << text);
            const auto again = read_schedule(text);
            if (!again) FAIL(again.error().message);
            CHECK(to_text(*again) == text);
            CHECK(again->hosts == s.hosts);
            CHECK(again->settings == s.settings);
            CHECK(again->faults == s.faults);
            CHECK(again->rules_off == s.rules_off);
            CHECK(again->weaknesses == s.weaknesses);
        }
    }
}

TEST_CASE("random schedules can be run") {
    for (const mix& m : all_mixes()) {
        for (std::uint64_t seed = 1; seed <= 300; ++seed) {
            const schedule s = random_schedule(seed, m);
            INFO(m.name << " " << seed << "\n" << to_text(s));
            for (const host_setup& host : s.hosts)
                CHECK(std::abs(host.rate_ppm) <=
                      static_cast<std::int64_t>(s.settings.clock_drift_max_ppm));
            for (const fault& f : s.faults) {
                CHECK(f.at <= s.calm_at);
                CHECK(f.lasts >= 0ms);
                if (form_of(f.kind).b == operand::node) CHECK(f.a != f.b);
            }
        }
    }
}

TEST_CASE("every kind of fault has a sentence, and a random one somewhere") {
    std::vector<bool> drawn(fault_forms().size());
    for (const mix& m : all_mixes())
        for (std::uint64_t seed = 1; seed <= 400; ++seed)
            for (const fault& f : random_schedule(seed, m).faults) {
                drawn[static_cast<std::size_t>(f.kind)] = true;
                CHECK(sentence(f).find(' ') != std::string::npos);
            }
    for (const fault_form& form : fault_forms()) {
        INFO(form.name);
        CHECK(drawn[static_cast<std::size_t>(form.kind)]);
    }
}

TEST_CASE("random schedules set every field of the observation") {
    std::bitset<64> observed;
    std::vector<mix> mixes = origin_mixes();
    mixes.push_back(*find_mix("quirks"));
    mixes.push_back(*find_mix("adoption"));
    mixes.push_back(*find_mix("unlogged_reboot"));
    for (std::uint64_t seed = 1; seed <= 500 && !observed.all(); ++seed)
        for (const mix& m : mixes)
            observed |= run(random_schedule(seed, m), {.decisions = true}).observed;
    for (std::size_t field = 0; field < observed.size(); ++field) {
        CAPTURE(field);
        CHECK(observed.test(field));
    }
}

TEST_CASE("a reader says what it expected") {
    const auto message = [](const char* text) {
        const auto read = read_schedule(text);
        return read ? std::string("read") : read.error().message;
    };
    CHECK(message("topology 3 data\nset heartbeat_interval 300ms\nset lease_duration 1s\n") ==
          "read");
    CHECK(message("topology 3 data\nat 2s cut_lnk n1 n2\n") ==
          "line 2: expected a kind of fault, found \"cut_lnk\"");
    CHECK(message("topology 3 data\nat 2s cut_link n1 for 2s\n") ==
          "line 2: expected the second operand of cut_link, found \"for\"");
    CHECK(message("topology 3 data\nat 2s cut_link n1 n7\n") ==
          "a fault names a node that is not in the topology");
    CHECK(message("topology 1 witness\n") == "host n1 must be a data node and a member");
}

TEST_CASE("shrinking keeps what is needed and nothing else") {
    const auto fails = [](const schedule& s) {
        bool cut = false;
        for (const fault& f : s.faults) {
            if (f.kind == fault_kind::cut_node) cut = true;
            if (f.kind == fault_kind::kill_postmaster && cut) return true;
        }
        return false;
    };
    std::size_t shrunk_ones = 0;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        const schedule s = random_schedule(seed, *find_mix("general"));
        if (!fails(s)) continue;
        ++shrunk_ones;
        const shrunk short_form = shrink(s, fails, {5, 1});
        INFO(to_text(short_form.what));
        CHECK(fails(short_form.what));
        CHECK(short_form.what.faults.size() == 2);
        CHECK(short_form.what.faults.front().at == 1s);
        CHECK(short_form.what.loss == 0);
    }
    CHECK(shrunk_ones > 3);
}
