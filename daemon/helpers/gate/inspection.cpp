#include "inspection.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <limits>
#include <map>

#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/format/control_file.hpp"
#include "postgres/format/wal_scan.hpp"
#include "postgres/server/server_files.hpp"
#include "process/proc_table.hpp"

namespace repld::gate {
namespace {

namespace fs = std::filesystem;
using postgres::gate_facts;
using postgres::wal_page;
using postgres::wal_page_size;
using postgres::wal_segment;

constexpr std::size_t small_file_max = std::size_t{1} << 20U;
constexpr std::uint64_t page_header_bytes = 24;
constexpr timeline_id any_timeline = std::numeric_limits<timeline_id>::max();

class segment_file {
public:
    explicit segment_file(const fs::path& path) : fd_(::open(path.c_str(), O_RDONLY | O_CLOEXEC)) {}

    template <class T>
    bool read(std::uint64_t offset, T& into) const {
        return ::pread(fd_.get(), &into, sizeof into, static_cast<off_t>(offset)) == sizeof into;
    }
    [[nodiscard]] postgres::segment_header header(std::uint64_t offset) const {
        postgres::segment_header found;
        return read(offset, found) ? found : postgres::segment_header();
    }
    [[nodiscard]] bool exists() const { return fd_.valid(); }

private:
    platform::unique_fd fd_;
};

fs::path in_pg_wal(const gate_facts& facts, wal_segment segment) {
    return fs::path("pg_wal") / postgres::segment_name(segment, facts.segment_size);
}

// The pages of the files that `path_of` names for each segment number.
postgres::wal_pages pages_of(std::uint64_t size,
                             std::function<fs::path(postgres::segment_number)> path_of) {
    const auto files = std::make_shared<std::map<postgres::segment_number, segment_file>>();
    return [size, files, name = std::move(path_of)](lsn at, wal_page& into) {
        const postgres::segment_number number = at.value / size;
        if (!files->contains(number)) {
            files->clear();
            files->emplace(number, name(number));
        }
        return files->at(number).read(at.value % size, into);
    };
}

// Recovery takes a segment from the first of these timelines that has it.
std::vector<wal_position> ancestors_of(const gate_facts& facts, timeline_id timeline) {
    std::vector<wal_position> forks = postgres::known_forks(facts);
    std::erase_if(forks, [&](const wal_position& fork) { return fork.timeline >= timeline; });
    std::ranges::reverse(forks);
    return forks;
}

postgres::segment_contents records_of(const gate_facts& facts, wal_segment segment,
                                      const fs::path& file) {
    const postgres::segment_contents found = postgres::check_segment(file);
    const bool is_recycled =
        found.start != postgres::segment_start(segment.number, facts.segment_size);
    return is_recycled ? postgres::segment_contents() : found;
}

std::uint64_t equal_bytes(const fs::path& first, const fs::path& second, std::uint64_t limit) {
    const segment_file one(first);
    const segment_file other(second);
    std::uint64_t offset = 0;
    for (wal_page a{}, b{}; offset < limit && one.read(offset, a) && other.read(offset, b);
         offset += wal_page_size)
        if (a != b)
            return offset + static_cast<std::uint64_t>(std::ranges::mismatch(a, b).in1 - a.begin());
    return offset;
}

// Its first record names the one before. pg_wal is reliable only from the checkpoint on.
bool continues_previous(const gate_facts& facts, wal_segment segment, const fs::path& file) {
    const std::uint64_t size = facts.segment_size;
    const lsn start = postgres::segment_start(segment.number, size);
    if (start <= facts.checkpoint.end) return true;
    wal_segment before{segment.timeline, segment.number - 1};
    for (const wal_position& fork : ancestors_of(facts, segment.timeline))
        if (fork.end >= start) before.timeline = fork.timeline;
    const fs::path own = in_pg_wal(facts, before);
    const postgres::wal_pages pages = pages_of(size, [&](postgres::segment_number number) {
        return number == segment.number ? file : number == before.number ? own : fs::path();
    });
    lsn previous{};
    postgres::read_records(pages, {any_timeline, start}, size, [&](const postgres::wal_record& r) {
        previous = r.previous;
        return false;
    });
    if (previous.value / size != before.number ||
        segment_file(own).header(0).address != start.value - size)
        return true;
    bool reached = false;
    postgres::read_records(
        pages, {any_timeline, previous}, size,
        [&](const postgres::wal_record& r) { return !(reached = r.start >= start); });
    return reached;
}

// The cause is gone by the time of later requests.
bool remember(const char* name, bool seen) {
    const fs::path mark = fs::path(postgres::gate_spool) / name;
    if (seen) std::ofstream{mark};
    return seen || fs::exists(mark);
}

bool has_segments(std::uint64_t size) {
    return std::ranges::any_of(fs::directory_iterator("pg_wal"), [&](const auto& entry) {
        return postgres::parse_segment_name(entry.path().filename().native(), size).has_value();
    });
}

}  // namespace

result<gate_facts> read_server_facts() {
    const auto identifier = postgres::stored_system_identifier(".");
    const auto control = postgres::stored_control_of(".");
    const auto size = postgres::stored_wal_segment_size(".");
    if (!identifier || !control) return identifier ? control.error() : identifier.error();
    if (!size) return size.error();
    gate_facts facts{.system_identifier = *identifier,
                     .segment_size = *size,
                     .checkpoint = {control->timeline, control->checkpoint},
                     .target = postgres::newest_history(".")};
    if (const auto history = postgres::timeline_history(".", facts.target))
        for (const auto& line : *history) facts.target_forks.push_back({line.timeline, line.end});
    const std::string status = platform::read_file("postmaster.pid", small_file_max).value_or("");
    facts.restores_backup =
        remember("backup", fs::exists("backup_label") && !has_segments(*size)) &&
        status.find("\nstarting") != std::string::npos;
    return facts;
}

void refresh(gate_facts& facts, const fs::path& state_directory) {
    facts.state = postgres::read_gate_state(state_directory).value_or(facts.state);
    const auto daemon = process::look_up(facts.state.daemon);
    if (!daemon || daemon->state != process::process_state::alive ||
        daemon->start_ticks != facts.state.daemon_start)
        facts.state = postgres::without_daemon(facts.state);
    facts.now = platform::boot_now();
    facts.promoted_by_hand = facts.now >= facts.state.limit_until &&
                             remember(postgres::promotion_mark, fs::exists("promote"));
}

postgres::local_segment inspect_local(const gate_facts& facts, wal_segment segment) {
    const fs::path path = in_pg_wal(facts, segment);
    const segment_file file(path);
    if (!file.exists()) return {};
    const lsn start = postgres::segment_start(segment.number, facts.segment_size);
    postgres::local_segment own{records_of(facts, segment, path), facts.segment_size};
    while (!own.contents.complete && own.written_bytes > 0 &&
           file.header(own.written_bytes - wal_page_size).address !=
               start.value + own.written_bytes - wal_page_size)
        own.written_bytes -= wal_page_size;
    // The pages of a record that was received in part begin no other record.
    for (std::uint64_t page = (own.contents.valid_bytes / wal_page_size + 1) * wal_page_size;
         !own.contents.complete && !own.has_hole && page + wal_page_size < own.written_bytes;
         page += wal_page_size) {
        const postgres::segment_header header = file.header(page);
        own.has_hole = header.address != start.value + page ||
                       header.continued_bytes + page_header_bytes < wal_page_size;
    }
    return own;
}

postgres::fetched_segment inspect_fetched(const gate_facts& facts, wal_segment segment,
                                          const fs::path& file) {
    const segment_file fetched(file);
    postgres::fetched_segment found{fs::file_size(file), fetched.header(0)};
    const lsn start = postgres::segment_start(segment.number, facts.segment_size);
    const auto offset_of = [&](lsn at) { return std::max(at, start).value - start.value; };
    const std::vector<wal_position> ancestors = ancestors_of(facts, segment.timeline);
    if (!ancestors.empty()) {
        const std::uint64_t page =
            (offset_of(ancestors.front().end) + wal_page_size - 1) / wal_page_size * wal_page_size;
        if (const auto header = fetched.header(page); header.address == start.value + page)
            found.page_timeline = header.timeline;
    }
    found.continues_previous = continues_previous(facts, segment, file);
    found.own = inspect_local(facts, segment);
    for (const wal_position& fork : ancestors) {
        if (found.own.written_bytes != 0 || fork.end <= start) break;
        segment.timeline = fork.timeline;
        found.own = inspect_local(facts, segment);
        found.own.written_bytes = std::min(found.own.written_bytes, offset_of(fork.end));
        found.own.contents.valid_bytes =
            std::min(found.own.contents.valid_bytes, offset_of(fork.end));
    }
    if (found.own.written_bytes == 0) return found;
    found.contents = records_of(facts, segment, file);
    found.equal_bytes =
        equal_bytes(in_pg_wal(facts, segment), file, found.own.contents.valid_bytes);
    return found;
}

bool is_acceptable_history(const gate_facts& facts, timeline_id timeline, const fs::path& file) {
    const auto text = platform::read_file(file, small_file_max);
    if (!text || text->empty()) return false;
    const auto history = postgres::parse_history(*text, timeline);
    if (!history) return false;
    std::vector<lsn> ends;
    for (const postgres::timeline_switch& line : *history) {
        const postgres::wal_pages pages =
            pages_of(facts.segment_size, [&](postgres::segment_number number) {
                return in_pg_wal(facts, {line.timeline, number});
            });
        const bool matters = line.timeline >= facts.checkpoint.timeline && line.end.valid();
        const auto end =
            matters ? postgres::end_of_records(pages, {line.timeline, line.end}, facts.segment_size)
                    : std::nullopt;
        ends.push_back(end.value_or(lsn{}));
    }
    return postgres::may_follow(facts, timeline, *history, ends);
}

fs::path accepted_history(timeline_id timeline) {
    return fs::path(postgres::gate_spool) / postgres::history_name(timeline);
}

}  // namespace repld::gate
