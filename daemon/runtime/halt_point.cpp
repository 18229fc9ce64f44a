#include "halt_point.hpp"

#include <csignal>
#include <cstdlib>
#include <fstream>
#include <string>

namespace repld {
namespace {

const char* name_of_task(const server_task& what) {
    if (std::holds_alternative<checkpoint_server>(what)) return "checkpoint";
    if (std::holds_alternative<stop_server>(what)) return "stop";
    if (std::holds_alternative<seal_server>(what)) return "seal";
    if (std::holds_alternative<freeze_server>(what)) return "freeze";
    if (std::holds_alternative<promote_server>(what)) return "promote";
    if (std::holds_alternative<start_standby>(what)) return "start";
    if (std::holds_alternative<restart_server>(what)) return "restart";
    if (std::holds_alternative<rejoin_server>(what)) return "rejoin";
    if (std::holds_alternative<follow_upstream>(what)) return "follow";
    return nullptr;
}

const char* name_of_message(const message& body) {
    if (std::holds_alternative<prepare>(body)) return "prepare";
    if (std::holds_alternative<accept>(body)) return "accept";
    const auto* closing = std::get_if<release>(&body);
    return closing != nullptr && closing->successor != 0 ? "consent" : nullptr;
}

}  // namespace

const char* halt_name(const action& a) {
    if (const auto* task = std::get_if<run_server_task>(&a)) return name_of_task(task->what);
    if (const auto* sent = std::get_if<send>(&a)) return name_of_message(sent->body);
    return nullptr;
}

bool tests_hang_jobs() {
    return std::getenv("REPLD_HANG_JOBS") != nullptr;
}

halt_point::halt_point() {
    if (const char* file = std::getenv("REPLD_HALT_FILE")) file_ = file;
}

void halt_point::before(const action& a) const {
    const char* const name = halt_name(a);
    if (name == nullptr) return;
    std::string wanted;
    if (std::ifstream in(file_); !(in >> wanted) || wanted != name) return;
    std::error_code failed;
    std::filesystem::path reached = file_;
    reached += ".reached";
    std::filesystem::rename(file_, reached, failed);
    if (!failed) std::raise(SIGSTOP);
}

}  // namespace repld
