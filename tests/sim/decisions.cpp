#include "decisions.hpp"

#include <bitset>
#include <boost/pfr.hpp>
#include <type_traits>
#include <variant>

namespace repld::sim {

namespace {

template <class T>
concept is_range = requires(const T& t) {
    t.begin();
    t.end();
    t.size();
};

template <class T>
bool is_unset(const T& value) {
    if constexpr (std::is_arithmetic_v<T> || std::is_enum_v<T>)
        return value == T{};
    else if constexpr (is_range<T>)
        return value.size() == 0;
    else if constexpr (requires { *value; })
        return !value.has_value();
    else
        return false;
}

bool is_unset(election_role) {
    return false;
}

// Hashes any value by its fields, so that a new one counts without a line here. Unset fields are
// skipped: a field that is appended to a struct changes only the schedules that set it. Wording is
// not a decision, so a text counts only as present or absent.
class field_marks {
public:
    void add(std::uint64_t value) {
        mark_ = (mark_ ^ value) * 0x100000001B3ULL;
        mark_ ^= mark_ >> 29U;
    }
    void add(const std::string& text) { add(text.empty() ? 0U : 1U); }
    void add(election_role role) { add(to_string(role)); }  // a label of the view, like its texts
    void add(const note& what) {
        for (const char c : what.name) add(static_cast<std::uint64_t>(c));
    }
    void add(const result<void>& outcome) {
        add(outcome ? 1U : 0U);
        if (!outcome) add(outcome.error());
    }
    void add(const error& what) { add(what.code); }
    void add(boot_time when) { add(when.time_since_epoch()); }
    void add(duration length) { add(static_cast<std::uint64_t>(length.count())); }
    template <class T>
    void add(const std::optional<T>& maybe) {
        add(maybe ? 1U : 0U);
        if (maybe) add(*maybe);
    }
    template <class A, class B>
    void add(const std::pair<A, B>& both) {
        add(both.first);
        add(both.second);
    }
    template <class... Kinds>
    void add(const std::variant<Kinds...>& one) {
        add(one.index());
        std::visit([this](const auto& value) { add(value); }, one);
    }
    template <class T>
    void add(const T& value) {
        if constexpr (std::is_arithmetic_v<T> || std::is_enum_v<T>) {
            add(static_cast<std::uint64_t>(value));
        } else if constexpr (is_range<T>) {
            add(value.size());
            for (const auto& one : value) add(one);
        } else {
            boost::pfr::for_each_field(value, [this](const auto& field, std::size_t index) {
                if (is_unset(field)) return;
                add(index);
                add(field);
            });
        }
    }
    [[nodiscard]] std::uint64_t mark() const { return mark_; }

private:
    std::uint64_t mark_ = 0xCBF29CE484222325ULL;
};

template <class T>
void list_unset(const T& value, std::vector<bool>& unset) {
    if constexpr (std::is_aggregate_v<T>)
        boost::pfr::for_each_field(value, [&](const auto& field) { list_unset(field, unset); });
    else if constexpr (std::is_same_v<T, duration>)
        unset.push_back(value == duration::zero());
    else
        unset.push_back(is_unset(value));
}

}  // namespace

std::uint64_t fields_set(const server_observation& seen) {
    std::vector<bool> unset;
    list_unset(seen, unset);
    std::bitset<64> bits;
    for (std::size_t i = 0; i < unset.size(); ++i) bits.set(i, unset[i]);
    return ~bits.to_ullong();
}

std::uint64_t mark_of(const std::vector<action>& actions, const node& after, boot_time now) {
    field_marks all;
    all.add(actions);
    all.add(after.durable());
    all.add(after.next_deadline());
    all.add(after.lease_end());
    all.add(after.view());
    all.add(after.may_start(now));
    all.add(after.outlook({}));
    return all.mark();
}

}  // namespace repld::sim
