#include "core/node/pause_record.hpp"

namespace repld {

void pause_record::begin() {
    resume_.reset();
    since_ = {};
}

void pause_record::note(const cluster_state& committed) {
    const version_number known = out_.durable().pause_committed;
    if (!committed.paused) {
        if (known == 0) return;
        out_.change().pause_committed = 0;
        out_.write();
        return;
    }
    if (known != 0) return;
    out_.change().pause_committed = committed.version;
    sequence_ =
        out_.write();  // after this write the lease is not enforced and the guard is disarmed
}

bool pause_record::in_effect() const {
    // A resume that waits for its write is still a pause.
    if (resume_ && resume_->written != 0) return true;
    return out_.durable().pause_committed != 0 && out_.is_durable(sequence_);
}

void pause_record::end(std::uint64_t request, std::uint64_t guard_order) {
    resume_ = resume{request, guard_order, 0, {}};
}

bool pause_record::waits_for(std::uint64_t guard_order) const {
    return resume_ && resume_->written == 0 && guard_order >= resume_->guard_order;
}

// R1: the end of the pause is on disk before any node may accept it. Otherwise a daemon that starts
// in between would disarm the guard.
void pause_record::write_end(boot_time deadline) {
    out_.change().pause_committed = 0;
    resume_->written = out_.write();
    resume_->deadline = deadline;
}

pause_record::progress pause_record::ending() const {
    if (!resume_ || resume_->written == 0) return progress::none;
    if (out_.is_durable(resume_->written)) return progress::written;
    return out_.now() >= resume_->deadline ? progress::late : progress::waits;
}

std::uint64_t pause_record::end_answered() {
    const std::uint64_t request = resume_->request;
    resume_.reset();
    return request;
}

void pause_record::go_on(const cluster_state& committed) {
    out_.change().pause_committed = committed.version;
    if (out_.disk_ok()) sequence_ = out_.write();
}

}  // namespace repld
