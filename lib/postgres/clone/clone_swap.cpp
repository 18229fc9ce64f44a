#include "postgres/clone/clone_swap.hpp"

#include <spdlog/fmt/fmt.h>

#include <array>
#include <optional>
#include <sstream>
#include <system_error>

#include "operation/machine.hpp"
#include "platform/files.hpp"
#include "postgres/clone/staging.hpp"
#include "postgres/upgrade/seeded_copy.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;
using operation::phase;

constexpr int journal_version = 1;
constexpr std::size_t journal_bytes_max = 4 * 1024 * 1024;

fs::path journal_of(const fs::path& staging) {
    return staging.string() + "-swap";
}

// Streams quote paths. Not JSON, because a path need not be UTF-8.
std::string encode_journal(const clone_swap& swap) {
    std::ostringstream out;
    out << journal_version << ' ' << swap.shares_files << ' ' << swap.plan.live << ' '
        << swap.plan.old << ' ' << swap.plan.staged << '\n';
    for (const linked_dir& dir : swap.plan.linked) {
        for (const fs::path& path : {dir.name, dir.link, dir.target, dir.old, dir.staged})
            out << path << ' ';
        for (const auto& parts : {dir.old_parts, dir.new_parts}) {
            out << parts.size() << ' ';
            for (const fs::path& part : parts) out << part << ' ';
        }
        out << '\n';
    }
    return out.str();
}

std::optional<clone_swap> decode_journal(const std::string& text) {
    std::istringstream in(text);
    clone_swap swap;
    int version = 0;
    in >> version >> swap.shares_files >> swap.plan.live >> swap.plan.old >> swap.plan.staged;
    while (in && !(in >> std::ws).eof()) {
        linked_dir& dir = swap.plan.linked.emplace_back();
        in >> dir.name >> dir.link >> dir.target >> dir.old >> dir.staged;
        for (auto* parts : {&dir.old_parts, &dir.new_parts}) {
            std::size_t count = 0;
            for (in >> count; in && count > 0; --count) in >> parts->emplace_back();
        }
    }
    if (!in || version != journal_version) return std::nullopt;
    return swap;
}

bool has_server_files(const fs::path& data_directory) {
    return lies_there(data_directory / "global");
}

// Before the new data is where a server starts.
result<void> set_aside_and_disable(const clone_swap& swap) {
    auto aside = set_old_aside(swap.plan);
    return aside && swap.shares_files ? lock_old_data(swap.plan.old) : aside;
}

// If the live path has a server while the new data is staged, either nothing has moved or an
// operator has put it there after a crash. It may be running, so its files stay.
result<void> undo_swap(const clone_swap& swap) {
    if (!is_staged(swap.plan) || !has_server_files(swap.plan.live))
        if (auto back = roll_back(swap.plan); !back) return back;
    std::error_code kept;
    fs::remove(swap.plan.old, kept);  // if it was created, and nothing had moved yet
    return swap.shares_files ? unlock_old_data(swap.plan.live) : result<void>();
}

result<void> remove_journal(const clone_swap& swap) {
    return platform::remove_file_durably(journal_of(swap.plan.staged));
}

struct swap_step {
    phase at;
    result<void> (*run)(const clone_swap&);
};

constexpr std::array<swap_step, 4> swap_steps{{
    {phase::replacing, set_aside_and_disable},
    {phase::replacing, [](const clone_swap& swap) { return install(swap.plan); }},
    {phase::serving, [](const clone_swap& swap) { return finish_clone_swap(swap.plan); }},
    {phase::serving, remove_journal},
}};
constexpr std::array<swap_step, 2> undo_steps{{
    {phase::replacing, undo_swap},
    {phase::replacing, remove_journal},
}};

operation::plan swap_phases() {
    operation::plan phases;
    for (const swap_step& step : swap_steps) phases.steps.push_back(step.at);
    for (const swap_step& step : undo_steps) phases.undo.push_back(step.at);
    return phases;
}

result<void> perform(const operation::action& next, const clone_swap& swap) {
    using type = operation::action::type;
    if (next.is == type::run) return swap_steps.at(next.index).run(swap);
    if (next.is == type::undo) return undo_steps.at(next.index).run(swap);
    if (next.is != type::record || next.at != phase::replacing) return {};
    return platform::write_file_durably(journal_of(swap.plan.staged), encode_journal(swap), 0600);
}

result<void> drive_swap(operation::machine machine, const clone_swap& swap) {
    std::optional<error> first;
    while (machine.next().is != operation::action::type::stop) {
        if (auto done = perform(machine.next(), swap); done) {
            machine.succeeded();
        } else {
            if (!first) first = std::move(done).error();
            machine.failed();
        }
    }
    // Past the point of no return only the cleanup can fail. The journal stays for the next try.
    if (!first || machine.next().end == operation::outcome::incomplete) return {};
    if (machine.next().end != operation::outcome::undo_failed) return *first;
    first->detail += fmt::format(R"( The old data directory is now "{}".)", swap.plan.old.string());
    if (swap.shares_files)
        first->detail +=
            " If the old directory has no global/pg_control, rename global/pg_control.old there.";
    return *first;
}

}  // namespace

result<void> run_clone_swap(const clone_swap& swap) {
    return drive_swap(operation::machine(swap_phases()), swap);
}

result<void> resume_clone_swap(const fs::path& data_directory) {
    const fs::path journal = journal_of(clone_place(data_directory));
    if (!lies_there(journal)) return {};
    const auto text = platform::read_file(journal, journal_bytes_max);
    if (!text) return text.error();
    const auto swap = decode_journal(*text);
    // The journal of another directory, copied here with it.
    if (swap && journal_of(swap->plan.staged) != journal)
        return platform::remove_file_durably(journal);
    result<void> done = error{errc::corrupt, "the journal of an interrupted clone is corrupt"};
    if (swap) {
        const bool installed = !is_staged(swap->plan) && has_server_files(swap->plan.live);
        const phase reached = installed ? phase::serving : phase::replacing;
        done = drive_swap(operation::machine::resume(swap_phases(), reached), *swap);
    }
    if (done) return done;
    error why = std::move(done).error();
    why.hint =
        fmt::format(R"(Fix the problem, or remove "{}" and re-clone the node.)", journal.string());
    return why;
}

}  // namespace repld::postgres
