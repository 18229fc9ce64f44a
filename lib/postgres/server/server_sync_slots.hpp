// synchronized_standby_slots as a list. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace repld::postgres {

struct slot_list {
    std::string kept{};                // the setting without the taken slots
    std::vector<std::string> taken{};  // slots with repld's names that are none of `members`
};
[[nodiscard]] slot_list without_strangers(std::string_view setting,
                                          const std::vector<std::string>& members);

}  // namespace repld::postgres
