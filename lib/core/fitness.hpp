// What the promotion of a standby would do to its clients (R37). The daemon decides it.
#pragma once

#include <array>

namespace repld {

enum class fitness {
    unknown,  // a check could not run
    fit,
    drawback,
    unfit  // clients would be locked out, archiving would stop, or queries would go wrong
};

constexpr auto wire_names(fitness) {
    return std::array{"unknown", "fit", "drawback", "unfit"};
}

}  // namespace repld
