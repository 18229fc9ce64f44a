#include "postgres/rewind/rewind_branch.hpp"

#include <fcntl.h>
#include <openssl/evp.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>

#include "async/disk_worker.hpp"
#include "core/hex.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/wal_file.hpp"
#include "postgres/rewind/rewind_source.hpp"
#include "postgres/server/control/wal_salvage.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t piece_max = 4 * 1024 * 1024;
constexpr std::uint64_t tail_max = 16 * 1024 * 1024;
// One page of WAL. Less may be only a header, which is the same on every branch.
constexpr std::uint64_t page_bytes = 8192;

using bytes_if_there = std::optional<std::string>;

// nullopt: there is no such file, or it is too short.
result<bytes_if_there> read_piece(const fs::path& path, std::uint64_t offset, std::uint64_t size) {
    const platform::unique_fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd.valid() && errno == ENOENT) return bytes_if_there();
    if (!fd.valid()) return platform::path_error("open file", path, errno);
    std::string bytes(size, '\0');
    for (std::size_t done = 0; done < size;) {
        const ssize_t n =
            ::pread(fd.get(), bytes.data() + done, size - done, static_cast<off_t>(offset + done));
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return platform::path_error("read file", path, errno);
        if (n == 0) return bytes_if_there();
        done += static_cast<std::size_t>(n);
    }
    return bytes_if_there(std::move(bytes));
}

std::vector<std::string> names_of(const wal_piece& piece, const std::vector<timeline_id>& timelines,
                                  std::uint64_t segment_size) {
    std::vector<std::string> names;
    names.reserve(timelines.size());
    for (const timeline_id t : timelines)
        names.push_back(segment_name(segment_of(t, piece.from, segment_size), segment_size));
    return names;
}

// For each page of a piece, or part of a page, in hexadecimal: the bytes at the place of
// xlp_pageaddr, then the beginning of its SHA-256. Empty: that WAL is not there.
using page_digests = std::vector<std::string>;
constexpr std::size_t page_address_offset = 8;
constexpr std::size_t page_digest_bytes = 8;

std::vector<wal_piece> split_into_pages(const wal_piece& piece) {
    std::vector<wal_piece> pages;
    const std::uint64_t end = piece.from.value + piece.bytes;
    for (std::uint64_t at = piece.from.value; at < end; at += pages.back().bytes)
        pages.push_back({lsn{at}, std::min(page_bytes - at % page_bytes, end - at)});
    return pages;
}

std::string hex_of_memory(const void* bytes, std::size_t size) {
    return to_hex({static_cast<const std::uint8_t*>(bytes), size});
}

// From the first existing one of these segments. The first segment of a later timeline begins with
// a copy of the WAL before its fork.
result<page_digests> digests_here(const fs::path& data, const wal_piece& piece,
                                  const std::vector<std::string>& names,
                                  std::uint64_t segment_size) {
    page_digests found;
    for (const auto& name : names) {
        const auto bytes =
            read_piece(data / "pg_wal" / name, piece.from.value % segment_size, piece.bytes);
        if (!bytes) return bytes.error();
        if (!*bytes) continue;
        for (const wal_piece& each : split_into_pages(piece)) {
            const auto page =
                std::string_view(**bytes).substr(each.from.value - piece.from.value, each.bytes);
            std::array<std::uint8_t, EVP_MAX_MD_SIZE> sum{};
            if (EVP_Digest(page.data(), page.size(), sum.data(), nullptr, EVP_sha256(), nullptr) !=
                1)
                return error{errc::internal, "could not compute SHA-256"};
            const auto address =
                page.substr(std::min(page_address_offset, page.size()), sizeof each.from.value);
            found.push_back(hex_of_memory(address.data(), address.size()) +
                            hex_of_memory(sum.data(), page_digest_bytes));
        }
        break;
    }
    return found;
}

task<result<page_digests>> digests_there(connection& source, wal_piece piece,
                                         std::vector<std::string> names, std::uint64_t segment_size,
                                         boot_time deadline) {
    for (std::string& name : names)
        name = fmt::format("NULLIF(pg_catalog.pg_read_binary_file({}, start, size, true), '')",
                           quote_literal("pg_wal/" + name));
    const std::uint64_t offset = piece.from.value % segment_size;
    std::string sql = fmt::format(
        "SELECT pg_catalog.encode(pg_catalog.substr(page, {4} + 1, 8) || "
        "pg_catalog.substr(pg_catalog.sha256(page), 1, {5}), 'hex') AS digest "
        "FROM pg_catalog.generate_series({0} / {2} * {2}, {1} - 1, {2}) n, GREATEST(n, {0}) start, "
        "LEAST(n + {2} - start, {1} - start) size, COALESCE({3}) page "
        "WHERE pg_catalog.length(page) = size ORDER BY n",
        offset, offset + piece.bytes, page_bytes, fmt::join(names, ", "), page_address_offset,
        page_digest_bytes);
    const auto rows = co_await source.query_simple(std::move(sql), until(deadline));
    if (!rows) co_return rows.error();
    page_digests found;
    if (rows->size() == split_into_pages(piece).size())
        for (std::size_t i = 0; i < rows->size(); ++i) found.push_back(rows->text(i, "digest"));
    co_return found;
}

error cannot_tell(lsn end, bool here) {
    return error{errc::refused,
                 "cannot rewind: could not verify that this server and the source share a history",
                 fmt::format("The WAL before {} is no longer available on {}. Two different "
                             "timelines can have the same number.",
                             to_string(end), here ? "this server" : "the source"),
                 "", error_kind::rewind_impossible};
}

error another_branch(timeline_id timeline, const std::string& detail) {
    return error{
        errc::refused,
        fmt::format(
            "cannot rewind: timeline {0} on this server differs from timeline {0} on the source",
            timeline),
        fmt::format("{} Two servers were promoted to the same timeline number, or one accepted "
                    "writes without a promotion.",
                    detail),
        "", error_kind::another_branch};
}

// A standby may replay a WAL switch before it has received the zeros that fill the segment. Pages
// of the recycled file then remain there.
bool is_stale_page(const wal_piece& page, const std::string& digest) {
    return page.bytes == page_bytes &&
           !digest.starts_with(hex_of_memory(&page.from.value, sizeof page.from.value));
}

std::optional<lsn> first_difference(const wal_piece& piece, const page_digests& a,
                                    const page_digests& b) {
    const auto pages = split_into_pages(piece);
    for (std::size_t i = 0; i < pages.size(); ++i)
        if (a[i] != b[i] && !(is_stale_page(pages[i], a[i]) && is_stale_page(pages[i], b[i])))
            return pages[i].from;
    return std::nullopt;
}

task<result<void>> compare(local_server& server, connection& source, shared_wal shared, bool unique,
                           std::uint64_t segment_size, boot_time deadline) {
    std::uint64_t compared = 0;
    bool missing_here = true;
    for (const auto& piece : pieces_to_compare(shared, segment_size)) {
        auto names = names_of(piece, shared.own, segment_size);
        auto ours = co_await server.read_disk(
            async::job(digests_here, server.settings().data_directory, piece, names, segment_size),
            until(deadline));
        if (!ours) co_return std::move(ours).error();
        // A source that restored the next timeline's segment has only part of the earlier one.
        names = names_of(piece, {shared.source.rbegin(), shared.source.rend()}, segment_size);
        result<page_digests> theirs = page_digests();
        if (!ours->empty())
            theirs =
                co_await digests_there(source, piece, std::move(names), segment_size, deadline);
        if (!theirs) co_return std::move(theirs).error();
        if (theirs->empty()) {
            if (compared == 0) missing_here = ours->empty();
            // Either side may lack older WAL. The fork depends on the newest.
            if (piece.from.value + piece.bytes == shared.end.value) break;
            continue;
        }
        if (const auto at = first_difference(piece, *ours, *theirs)) {
            co_return another_branch(shared.own.front(),
                                     fmt::format("The WAL differs in the page at {}, before {}.",
                                                 to_string(*at), to_string(shared.end)));
        }
        compared += piece.bytes;
    }
    if (!unique && compared < std::min(page_bytes, shared.end.value - shared.begin.value))
        co_return cannot_tell(shared.end, missing_here);
    co_return result<void>{};
}

task<result<lsn>> end_of_source(connection& source, boot_time deadline) {
    auto rows = co_await source.query_simple(
        "SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn() "
        "ELSE pg_catalog.pg_current_wal_flush_lsn() END AS wal_end",
        until(deadline));
    if (!rows) co_return std::move(rows).error();
    co_return parse_lsn(rows->text(0, "wal_end")).value_or(lsn{});
}

}  // namespace

std::vector<wal_piece> pieces_to_compare(const shared_wal& shared, std::uint64_t segment_size) {
    std::vector<wal_piece> pieces;
    lsn end = shared.end;
    while (end > shared.begin && shared.end.value - end.value < tail_max) {
        const lsn segment{(end.value - 1) / segment_size * segment_size};
        const lsn from =
            std::max({shared.begin, segment, lsn{end.value - std::min(end.value, piece_max)}});
        pieces.push_back({from, end.value - from.value});
        end = from;
    }
    if (end > shared.begin && shared.begin.valid()) {
        const lsn next{(shared.begin.value / segment_size + 1) * segment_size};
        const lsn stop = std::min({end, next, lsn{shared.begin.value + page_bytes}});
        pieces.push_back({shared.begin, stop.value - shared.begin.value});
    }
    return pieces;
}

task<result<void>> check_same_branch(local_server& server, std::string conninfo_text,
                                     branch_question question, boot_time deadline) {
    if (const auto other = other_promotion(question.own, question.source); other != 0) {
        co_return another_branch(other,
                                 "The history files record different promotions to that timeline.");
    }
    auto opened = co_await open_source(std::move(conninfo_text), until(deadline));
    if (!opened) co_return std::move(opened).error();
    lsn limit =
        question.fork.valid() ? std::min(question.fork, question.own_end) : question.own_end;
    if (!question.fork.valid() && question.own.timeline == question.source.timeline) {
        const auto end = co_await end_of_source(**opened, deadline);
        if (!end) co_return end.error();
        if (question.own_end > *end) {
            co_return another_branch(
                question.own.timeline,
                fmt::format("The local WAL extends to at least {}, but the source's ends at {}.",
                            to_string(question.own_end), to_string(*end)));
        }
    }
    const auto shared = shared_below(question.own, question.source, limit);
    // pg_rewind finds nothing in common either, and reports that.
    if (!shared) co_return result<void>{};
    // Nobody was ever promoted to the first timeline.
    const bool unique =
        question.fork.valid() && (!shared->begin.valid() || shared->own.front() == question.proven);
    co_return co_await compare(server, **opened, *shared, unique, question.segment_size, deadline);
}

task<result<bool>> has_same_wal(local_server& server, std::string conninfo_text, wal_position own,
                                timeline_id source_timeline, boot_time deadline) {
    const fs::path data = server.settings().data_directory;
    result<std::vector<timeline_switch>> ours = std::vector<timeline_switch>();
    if (own.timeline > 1)
        ours = co_await server.read_disk(async::job(timeline_history, data, own.timeline),
                                         until(deadline));
    if (!ours) co_return std::move(ours).error();
    auto theirs = co_await read_history(conninfo_text, source_timeline, until(deadline));
    if (!theirs) co_return std::move(theirs).error();
    const auto same_fork = [](const timeline_switch& a, const timeline_switch& b) {
        return a.timeline == b.timeline && a.end == b.end;
    };
    const auto [mine, next] =
        std::mismatch(ours->begin(), ours->end(), theirs->begin(), theirs->end(), same_fork);
    if (mine != ours->end()) co_return false;
    std::function<result<std::uint64_t>()> look = [data] {
        return result<std::uint64_t>(stored_segment_size(data));
    };
    const auto size = co_await server.read_disk(std::move(look), until(deadline));
    if (size.value_or(0) == 0) co_return cannot_tell(own.end, true);
    branch_question question;
    question.fork = next != theirs->end() ? next->end : lsn{};
    question.own = {own.timeline, std::move(*ours)};
    question.source = {source_timeline, std::move(*theirs)};
    question.own_end = own.end;
    question.segment_size = *size;
    const auto same =
        co_await check_same_branch(server, std::move(conninfo_text), std::move(question), deadline);
    if (same || same.error().kind == error_kind::another_branch) co_return same.has_value();
    co_return same.error();
}

}  // namespace repld::postgres
