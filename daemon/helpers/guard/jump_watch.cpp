#include "jump_watch.hpp"

namespace repld::guard {

duration jump_watch::look(const clock_reading& now) noexcept {
    const duration offset = now.wall - now.boot.time_since_epoch();
    const duration change = known_ ? offset - offset_ : duration{};
    known_ = true;
    offset_ = offset;
    return change > tolerance || change < -tolerance ? change : duration{};
}

}  // namespace repld::guard
