#include "mutants.hpp"

#include <algorithm>
#include <cstdio>
#include <mutex>
#include <optional>

#include "mutants_rows.hpp"
#include "shrink.hpp"

namespace repld::sim {

namespace {

const std::vector<mutant>& table() {
    static const std::vector<mutant> all = [] {
        std::vector<mutant> rows;
        for (const auto& part :
             {ballot_mutants(), grant_mutants(), lease_mutants(), closing_mutants(),
              server_mutants(), position_mutants(), synchronous_mutants(), kept_write_mutants(),
              member_mutants(), timeline_mutants(), guard_mutants(), placement_mutants(),
              request_mutants(), origin_mutants(), wait_mutants()})
            rows.insert(rows.end(), part.begin(), part.end());
        return rows;
    }();
    return all;
}

schedule mutated(const schedule& s, const mutant& m) {
    schedule form = s;
    for (const rule r : m.rules_off) form.rules_off.set(static_cast<std::size_t>(r));
    for (const weakness w : m.weaknesses) form.weaknesses.set(static_cast<std::size_t>(w));
    return form;
}

std::optional<finding> expected_finding(const outcome& got, const mutant& m) {
    for (const finding& f : got.findings)
        if (std::find(m.expected.begin(), m.expected.end(), f.by) != m.expected.end()) return f;
    return std::nullopt;
}

// The i-th schedule of the search, without the mutation.
schedule schedule_for(const mutant& m, std::uint64_t from, std::uint64_t i) {
    const mix* chosen = find_mix(m.mixes[i % m.mixes.size()]);
    schedule s = random_schedule(from + i, *chosen);
    if (m.adapt != nullptr) m.adapt(s);
    for (const rule r : m.given) s.rules_off.set(static_cast<std::size_t>(r));
    return s;
}

struct catch_of {
    std::uint64_t at = 0;  // how many schedules it took
    schedule what;         // not mutated
    finding found;
};

struct hunt {
    std::optional<catch_of> caught;
    std::uint64_t noise = 0;  // the same schedule fails with all rules in force
    double seconds = 0;
};

hunt search_for(const mutant& m, const mutant_options& options) {
    hunt h;
    std::mutex guards_h;
    const double begun = seconds_now();
    const std::uint64_t budget = m.budget * (options.thorough ? 10 : 1);
    in_parallel(budget, 0, options.jobs, [&](std::uint64_t i) {
        const schedule s = schedule_for(m, options.from, i);
        const auto found = expected_finding(run(mutated(s, m)), m);
        if (!found) return true;
        // The rule is to blame only when its presence makes the same schedule pass.
        const bool clean = run(s).findings.empty();
        const std::lock_guard lock(guards_h);
        if (!clean) {
            ++h.noise;
            return true;
        }
        if (!h.caught || i + 1 < h.caught->at) h.caught = {i + 1, s, *found};
        return false;
    });
    h.seconds = seconds_now() - begun;
    return h;
}

void print_shortest(const mutant& m, const catch_of& caught, const mutant_options& options) {
    const auto still = [&](const schedule& form) {
        const auto found = expected_finding(run(mutated(form, m)), m);
        return found && found->by == caught.found.by && run(form).findings.empty();
    };
    const shrunk short_form = shrink(caught.what, still, {options.shrink_seconds, options.jobs});
    const schedule form = mutated(short_form.what, m);
    const outcome told = run(form, {.story = true});
    std::printf("\n%s\n%s%s\n", to_text(form).c_str(), story_text(told).c_str(),
                findings_text(told).c_str());
}

bool wanted(const mutant& m, const mutant_options& options) {
    if (options.names.empty()) return options.thorough || !m.rare;
    return std::find(options.names.begin(), options.names.end(), m.name) != options.names.end();
}

bool run_mutant(const mutant& m, const mutant_options& options) {
    const hunt h = search_for(m, options);
    if (h.caught)
        std::printf("%-28s caught after %5llu by %-16s %6.1f s  %s\n", std::string(m.name).c_str(),
                    static_cast<unsigned long long>(h.caught->at),
                    name_of(h.caught->found.by).c_str(), h.seconds, std::string(m.without).c_str());
    else
        std::printf("%-28s NOT CAUGHT in %llu schedules, %.1f s  %s\n", std::string(m.name).c_str(),
                    static_cast<unsigned long long>(m.budget * (options.thorough ? 10 : 1)),
                    h.seconds, std::string(m.without).c_str());
    if (h.noise != 0)
        std::printf("%-28s %llu schedules left out: without the rules beside it they fail anyway\n",
                    "", static_cast<unsigned long long>(h.noise));
    if (h.caught && options.shrink) print_shortest(m, *h.caught, options);
    std::fflush(stdout);
    return h.caught.has_value();
}

}  // namespace

std::span<const mutant> all_mutants() {
    return table();
}

bool run_mutants(const mutant_options& options) {
    const double begun = seconds_now();
    std::size_t tried = 0;
    std::vector<std::string_view> survived;
    for (const mutant& m : all_mutants()) {
        if (!wanted(m, options)) continue;
        ++tried;
        if (!run_mutant(m, options)) survived.push_back(m.name);
    }
    std::printf("%zu mutants, %zu caught, %.0f s\n", tried, tried - survived.size(),
                seconds_now() - begun);
    for (const auto name : survived) std::printf("survived: %s\n", std::string(name).c_str());
    return survived.empty() && tried != 0;
}

}  // namespace repld::sim
