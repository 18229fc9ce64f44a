// Measures the rate of other members' clocks over the time that `doctor` takes anyway.
#pragma once

#include "node/peers.hpp"
#include "report/doctor/doctor_checks.hpp"

namespace repld {

class clock_survey {
public:
    clock_survey(peer_service& peers, std::uint32_t drift_max_ppm)
        : peers_(peers), drift_(drift_max_ppm / 1e6) {}

    task<void> begin(std::vector<node_id> nodes);
    // Waits only while the round trips to a node are long enough to hide a drift. A node that does
    // not answer is left out.
    task<std::map<node_id, clock_rate>> finish();

private:
    peer_service& peers_;
    double drift_;
    std::map<node_id, clock_sample> first_;
};

}  // namespace repld
