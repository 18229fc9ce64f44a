// A primary's archiver that the tests of archive_order lead step by step.
#pragma once

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "postgres/archive/archive_order.hpp"
#include "postgres/format/wal_file.hpp"

namespace repld::postgres {

// An archiver and its archive: `test ! -f ... && cp ...`.
struct archiver_model {
    using act = archive_step::act;

    timeline_id living = 7;
    std::set<std::string> archive{};
    std::vector<archived_file> history{};
    std::vector<std::string> segments{};  // that wait
    bool down = false;
    bool overwrites = false;   // no `test ! -f`
    bool half_served = false;  // it stores files in two places, and the second one is down
    bool shows_copies = true;  // restore_command works
    std::set<std::string> served{};
    std::string failed_on{};
    bool works = false;
    std::uint64_t failures = 0;
    std::string archived{};  // empty after a crash

    [[nodiscard]] archiver_view seen() const {
        archiver_view v{living, history, segments, failed_on, works, archived, failures};
        for (const auto& file : history)
            if (file.state == archive_state::ready) v.waiting.insert(v.waiting.begin(), file.name);
        return v;
    }
    archived_file& file(const std::string& name) {
        return *std::find_if(history.begin(), history.end(),
                             [&](const archived_file& f) { return f.name == name; });
    }
    bool take(const std::string& name) {
        const bool stored = !down && (archive.insert(name).second || overwrites);
        const bool ok = stored && !half_served;
        failed_on = ok ? "" : name;
        works = ok;
        if (!ok) {
            ++failures;
            return false;
        }
        served.insert(name);
        archived = name;
        return true;
    }
    // Until something fails: then all else waits.
    void work() {
        for (auto it = history.rbegin(); it != history.rend(); ++it) {
            if (it->state != archive_state::ready) continue;
            if (!take(it->name)) return;
            it->state = archive_state::done;
        }
        while (!segments.empty() && take(segments.front())) segments.erase(segments.begin());
    }
    // Segments have no mark here: those that wait are in the list.
    void obey_for_segment(const archive_step& step) {
        std::erase(segments, step.name);
        if (step.what == act::offer) segments.insert(segments.begin(), step.name);
        std::sort(segments.begin(), segments.end());
    }
    void obey(const archive_step& step) {
        if (!parse_history_name(step.name)) return obey_for_segment(step);
        if (step.what == act::offer) file(step.name).state = archive_state::ready;
        if (step.what == act::withdraw) file(step.name).state = archive_state::open;
        if (step.what == act::settle) file(step.name).state = archive_state::done;
    }
    [[nodiscard]] bool shows(const std::string& name) const {
        return shows_copies && !down && archive.contains(name);
    }
    // One turn of the archiver and of the daemon, with new WAL.
    archive_step turn(archive_order& order, int number) {
        segments.push_back(segment(20 + number));
        return quiet_turn(order);
    }
    archive_step quiet_turn(archive_order& order) {
        work();
        return poll(order);
    }
    // One turn of the daemon alone.
    archive_step poll(archive_order& order) {
        archive_step step = order.next(seen());
        if (step.what == act::offer && step.name == order.asks_for())
            order.compared(step.name, shows(step.name));
        if (step.what == act::compare) {
            order.compared(step.name, shows(step.name));
        } else if (step.what == act::confirm) {
            order.compared(step.name, shows(step.name));
            if (shows(step.name)) obey({act::settle, step.name});
        } else {
            obey(step);
        }
        return step;
    }
    [[nodiscard]] static std::string segment(int number) {
        return "0000000700000000000000" + std::to_string(number);
    }
};

}  // namespace repld::postgres
