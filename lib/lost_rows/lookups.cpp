#include "lost_rows/lookups.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace repld::lost_rows {
namespace {

// Of one request. Each key may cost a read from disk, and the control socket limits the bytes.
constexpr std::size_t request_values_max = 6000;
constexpr std::size_t request_bytes_max = std::size_t{128} << 10U;
constexpr std::size_t request_id_bytes_max = std::size_t{512} << 10U;  // they need no escapes
constexpr std::size_t request_lookups_max = 64;                        // each locks a table
constexpr std::size_t lookup_overhead_values = 16;

// A part of a lookup that fits into a request.
struct lookup_part {
    std::size_t of = 0;
    api::key_lookup wanted{};
    std::size_t values = 0;
    std::size_t bytes = 0;
};

void split_lookup(std::size_t number, api::key_lookup whole, std::vector<lookup_part>& parts) {
    auto values = std::exchange(whole.values, {});
    const std::string all_ids = std::exchange(whole.ids, {});
    std::string_view ids = all_ids;
    auto next = values.begin();
    do {
        lookup_part& part = parts.emplace_back(lookup_part{number, whole});
        for (; next != values.end() && part.values < request_values_max &&
               part.bytes < request_bytes_max;
             ++next) {
            part.values += next->size() + 1;
            for (const api::db_text& value : *next) part.bytes += value.bytes.size();
            part.wanted.values.push_back(std::move(*next));
        }
        part.wanted.ids = ids.substr(0, ids.find(',', request_id_bytes_max));
        ids.remove_prefix(std::min(ids.size(), part.wanted.ids.size() + 1));
        part.values += lookup_overhead_values + whole.columns.size() + whole.key.size();
        part.bytes += part.wanted.ids.size();
        for (const api::db_text& column : whole.columns) part.bytes += column.bytes.size();
    } while (next != values.end() || !ids.empty());
}

api::present_rows_request request_for(std::span<const lookup_part> parts) {
    api::present_rows_request request{parts.front().wanted};
    std::size_t values = parts.front().values;
    std::size_t bytes = parts.front().bytes;
    for (const lookup_part& part : parts.subspan(1)) {
        values += part.values;
        bytes += part.bytes;
        if (values > request_values_max || bytes > request_bytes_max) break;
        request.further.push_back(part.wanted);
    }
    return request;
}

void add_answer(const lookup_part& part, api::present_rows answer,
                result<api::present_rows>& whole) {
    if (!whole || !whole->table_exists) return;
    if (!answer.table_exists) {
        whole = api::present_rows();
    } else if (answer.digests.size() != part.wanted.values.size()) {
        whole = error{errc::protocol, "the primary sent an invalid number of rows"};
    } else {
        std::ranges::move(answer.digests, std::back_inserter(whole->digests));
        std::ranges::copy(answer.taken_ids, std::back_inserter(whole->taken_ids));
    }
}

}  // namespace

std::vector<result<api::present_rows>> look_up(std::vector<api::key_lookup> lookups,
                                               const present_data& present) {
    std::vector<lookup_part> parts;
    for (std::size_t i = 0; i < lookups.size(); ++i) split_lookup(i, std::move(lookups[i]), parts);
    std::vector<result<api::present_rows>> found(lookups.size(), api::present_rows{true});
    // The primary answers as many as it can read together, so the next request offers twice that.
    std::size_t offered = request_lookups_max;
    for (std::span<const lookup_part> rest = parts; !rest.empty();) {
        result<api::present_rows>& first = found[rest.front().of];
        std::size_t done = 1;
        if (first && first->table_exists) {
            const auto request = request_for(rest.first(std::min(offered, rest.size())));
            if (auto answer = present(request)) {
                add_answer(rest.front(), std::move(answer->first), first);
                for (; done <= std::min(answer->further.size(), request.further.size()); ++done)
                    add_answer(rest[done], std::move(answer->further[done - 1]),
                               found[rest[done].of]);
            } else {
                first = answer.error();
            }
            offered = std::min(request_lookups_max, 2 * done);
        }
        rest = rest.subspan(done);
    }
    return found;
}

}  // namespace repld::lost_rows
