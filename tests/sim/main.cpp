// repld_sim: random schedules against the core in a modelled world, mutants, stories.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <fstream>
#include <random>
#include <sstream>
#include <thread>

#include "fingerprints.hpp"
#include "mutants.hpp"
#include "runner.hpp"
#include "shrink.hpp"
#include "stories.hpp"
#include "text_read.hpp"

namespace repld::sim {

namespace {

struct options {
    std::uint64_t seed = 0;
    std::uint64_t from = 0;
    std::uint64_t schedules = 0;
    double seconds = 0;
    unsigned jobs = 1;
    std::string mix = "all";
    std::string file, stories, fingerprints;
    std::vector<std::string> mutants;
    double shrink_seconds = 20;
    bool tell = false, shrink = false, check_determinism = false, thorough = false;
    bool rewrite = false, renew = false, quiet = false, list = false, text = false;
    bool seed_given = false, from_given = false, mutants_given = false;
};

int list_all() {
    std::printf("mixes:\n");
    for (const mix& m : all_mixes())
        std::printf("  %-16s %s\n", std::string(m.name).c_str(), std::string(m.meaning).c_str());
    std::printf("mutants:\n");
    for (const mutant& m : all_mutants())
        std::printf("  %-28s %s%s\n", std::string(m.name).c_str(), std::string(m.without).c_str(),
                    m.rare ? " (only with --thorough)" : "");
    return 0;
}

// Shortest form and story of a failure, by the checker that found it first.
void explain(const schedule& what, const outcome& got, const options& o) {
    if (got.findings.empty()) return;
    const shrunk short_form =
        shrink(what, fails_by(got.findings.front().by), {o.shrink_seconds, o.jobs});
    const outcome told = run(short_form.what, {.story = true});
    std::printf("\nshortest form found (%llu tried); repeat it with --schedule FILE --tell:\n\n%s",
                static_cast<unsigned long long>(short_form.tried),
                to_text(short_form.what).c_str());
    std::printf("\n%s%s", story_text(told).c_str(), findings_text(told).c_str());
}

int run_one(const schedule& what, const options& o) {
    if (o.text) std::printf("%s\n", to_text(what).c_str());
    const outcome got = run(what, {.story = o.tell});
    std::printf("%s%s", story_text(got).c_str(), findings_text(got).c_str());
    // A comment, so that the output of --text can be read again.
    std::printf(
        "%s%s after %.3f s; %llu steps, %llu elections, %llu promotions, %llu writes, "
        "%llu lost; fingerprint %016llx\n",
        o.text ? "# " : "", got.healed ? "healed" : "not healed",
        std::chrono::duration<double>(got.ended).count(),
        static_cast<unsigned long long>(got.events), static_cast<unsigned long long>(got.elections),
        static_cast<unsigned long long>(got.promotions),
        static_cast<unsigned long long>(got.writes),
        static_cast<unsigned long long>(got.writes_lost),
        static_cast<unsigned long long>(got.fingerprint));
    if (o.check_determinism && run(what).fingerprint != got.fingerprint) {
        std::printf("the second run differs\n");
        return 1;
    }
    if (got.findings.empty()) return 0;
    if (o.shrink || !o.tell) explain(what, got, o);
    return 1;
}

int run_file(const options& o) {
    std::ifstream in(o.file);
    std::stringstream text;
    text << in.rdbuf();
    const auto what = read_schedule(text.str());
    if (!in || !what) {
        std::fprintf(stderr, "%s: %s\n", o.file.c_str(),
                     in ? to_string(what.error()).c_str() : "cannot be read");
        return 2;
    }
    return run_one(*what, o);
}

int run_many(const options& o, const mix* only) {
    batch b;
    b.from = o.from;
    b.only = only;
    b.schedules = o.schedules;
    b.seconds = o.seconds;
    b.jobs = o.jobs;
    b.twice = o.check_determinism;
    b.progress = !o.quiet;
    const figures f = run_batch(b);
    std::printf("%s", to_text(f).c_str());
    for (const failure& one : f.failures)
        std::printf("\n%s\n%s", how_to_repeat(one).c_str(), findings_text(one.got).c_str());
    if (!f.failures.empty()) {
        explain(f.failures.front().what, f.failures.front().got, o);
        // CI keeps only the end of the output.
        std::printf("\n%s\n", how_to_repeat(f.failures.front()).c_str());
    }
    if (o.check_determinism && f.clean()) std::printf("each was run twice and came out the same\n");
    return f.clean() ? 0 : 1;
}

// CLI11 wraps "-5" around to a large number.
std::string not_negative(const std::string& text) {
    return text.starts_with('-') ? "expected a number that is not negative, found " + text : "";
}

void describe(CLI::App& app, options& o) {
    app.add_option("--seed", o.seed, "run the schedule of this seed")->check(not_negative);
    app.add_flag("--tell", o.tell, "print its story");
    app.add_flag("--text", o.text, "print its text form first");
    app.add_flag("--shrink", o.shrink, "print the shortest form of what fails, or of mutants");
    app.add_option("--shrink-seconds", o.shrink_seconds, "how long to look for it");
    app.add_option("--schedule", o.file, "run the schedule in this file");
    app.add_option("--schedules", o.schedules, "run so many")->check(not_negative);
    app.add_option("--seconds", o.seconds, "run until so much time has passed")
        ->check(CLI::Range(0.1, 1e6));
    app.add_option("--from", o.from, "the seed of the first; otherwise fresh, and printed")
        ->check(not_negative);
    app.add_option("--jobs", o.jobs, "threads")->check(CLI::Range(1, 256));
    app.add_option("--mix", o.mix, "which faults meet; see --list");
    app.add_flag("--check-determinism", o.check_determinism, "run everything twice and compare");
    app.add_flag("--quiet", o.quiet, "no progress line");
    app.add_option("--mutants", o.mutants, "catch all mutants, or those named")->expected(0, 99);
    app.add_flag("--thorough", o.thorough, "rare mutants too, ten times the budget");
    auto* stories =
        app.add_option("--stories", o.stories, "run the stories in a folder, or one file")
            ->check(CLI::ExistingPath);
    app.add_flag("--rewrite", o.rewrite, "keep what the stories tell now")->needs(stories);
    auto* marks = app.add_option("--fingerprints", o.fingerprints,
                                 "compare what the core decides with this file");
    app.add_flag("--renew", o.renew, "write that file")->needs(marks);
    app.add_flag("--list", o.list, "mixes and mutants");
}

bool knows_mutants(const options& o) {
    const auto& known = all_mutants();
    for (const std::string& name : o.mutants) {
        if (std::any_of(known.begin(), known.end(),
                        [&](const mutant& m) { return m.name == name; }))
            continue;
        std::fprintf(stderr, "no mutant \"%s\"; --list shows all\n", name.c_str());
        return false;
    }
    return true;
}

int dispatch(options& o) {
    if (o.list) return list_all();
    if (!knows_mutants(o)) return 2;
    if (!o.stories.empty())
        return run_stories(o.stories, o.rewrite ? story_mode::rewrite : story_mode::compare) ? 0
                                                                                             : 1;
    if (!o.fingerprints.empty()) {
        const auto mode = o.renew ? fingerprints::renew : fingerprints::compare;
        return check_fingerprints(o.fingerprints, mode, o.jobs) ? 0 : 1;
    }
    if (!o.file.empty()) return run_file(o);
    const mix* only = o.mix == "all" ? nullptr : find_mix(o.mix);
    if (only == nullptr && o.mix != "all") {
        std::fprintf(stderr, "no mix \"%s\"; --list shows all\n", o.mix.c_str());
        return 2;
    }
    if (o.seed_given) return run_one(random_schedule(o.seed, mix_for(o.seed, only)), o);
    if (!o.from_given) o.from = std::random_device{}();
    std::printf("first seed %llu, mix %s; the same again: --from %llu\n",
                static_cast<unsigned long long>(o.from), o.mix.c_str(),
                static_cast<unsigned long long>(o.from));
    std::fflush(stdout);
    if (o.mutants_given) {
        return run_mutants({o.mutants, o.from, o.jobs, o.thorough, o.shrink, o.shrink_seconds}) ? 0
                                                                                                : 1;
    }
    if (o.schedules == 0 && o.seconds == 0) o.schedules = 1000;
    return run_many(o, only);
}

}  // namespace

}  // namespace repld::sim

int main(int argc, char** argv) {
    repld::sim::options o;
    o.jobs = std::max(1U, std::thread::hardware_concurrency());
    CLI::App app{"Runs repld's core in a modelled world, with faults, and checks its promises.",
                 "repld_sim"};
    repld::sim::describe(app, o);
    try {
        app.parse(argc, argv);
    } catch (const CLI::ParseError& e) {
        return app.exit(e) == 0 ? 0 : 2;
    }
    o.seed_given = app.count("--seed") != 0;
    o.from_given = app.count("--from") != 0;
    o.mutants_given = app.count("--mutants") != 0;
    // CLI11 gives a placeholder for an option without values.
    std::erase_if(o.mutants, [](const std::string& name) { return name.empty() || name == "{}"; });
    return repld::sim::dispatch(o);
}
