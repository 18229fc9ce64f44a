#include "net/connection.hpp"

#include <algorithm>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "api/error_codec.hpp"
#include "async/spawn.hpp"

namespace repld::net {
namespace {

// Small frames share one write, hence one TLS record and one packet.
constexpr std::size_t batch_bytes = 16 * 1024;
constexpr auto linger_limit = std::chrono::milliseconds(200);
// A reader that takes nothing for this long will not take the rest either.
constexpr duration write_limit_min = std::chrono::seconds(5);

// Of all connections of a thread. It is in use from the end of a read to the decoder.
std::vector<char>& read_buffer() {
    thread_local std::vector<char> shared(16 * 1024);
    return shared;
}

bool may_be_dropped(envelope_type type) {
    return type == envelope_type::message || type == envelope_type::progress ||
           type == envelope_type::ping;
}

}  // namespace

connection::connection(const asio::any_io_executor& executor, std::shared_ptr<byte_stream> stream,
                       connection_limits limits)
    : executor_(executor),
      stream_(std::move(stream)),
      limits_(limits),
      decoder_(limits.receive_bytes_max),
      intake_timer_(executor),
      queue_wake_(executor),
      watch_timer_(executor),
      received_at_(clock::now()),
      posted_at_(received_at_),
      planned_at_(received_at_) {}

void connection::start() {
    async::spawn(executor_, write_loop(shared_from_this()));
    async::spawn(executor_, watch_loop(shared_from_this()));
}

task<result<envelope>> connection::receive() {
    for (;;) {
        if (why_rejected_) co_return *why_rejected_;
        if (why_closed_) co_return *why_closed_;
        const auto pause = intake_ ? intake_->pause(clock::now()) : duration::zero();
        if (pause > duration::zero()) {
            silence_from_ = clock::now() + pause;
            intake_timer_.expires_at(silence_from_);
            co_await intake_timer_.async_wait(as_result);
            continue;
        }
        auto payload = decoder_.next();
        if (!payload) {
            reject(payload.error());
            continue;
        }
        if (payload->has_value()) {
            ++frames_;
            if (intake_) intake_->take((*payload)->size(), clock::now());
            if (**payload == ping_text()) continue;
            auto decoded = decode_envelope(**payload, limits_.receive_values_max);
            if (!decoded) {
                reject(decoded.error());
                continue;
            }
            if (decoded->type != envelope_type::ping) co_return decoded;
            hear_ping(decoded->body);
            continue;
        }
        auto& buffer = read_buffer();
        auto count = co_await stream_->read_some(buffer.data(), buffer.size());
        if (!count) {
            close(count.error());
            continue;
        }
        received_at_ = clock::now();
        decoder_.feed(std::string_view(buffer.data(), *count));
    }
}

result<void> connection::post(const envelope& e) {
    return post(e.type, encode_envelope(e));
}

result<void> connection::post(envelope_type type, const std::string& text) {
    if (why_closed_ || finishing_) {
        return repld::error{.code = errc::unreachable,
                            .message = fmt::format("connection to {} is closed", address())};
    }
    if (text.size() > limits_.send_bytes_max) {
        return repld::error{
            .code = errc::refused,
            .message = fmt::format("message of {} bytes is too large to be sent", text.size())};
    }
    posted_at_ = clock::now();
    // The loop is awake now. Planned anew from here, the check of a link in use never wakes it.
    if (posted_at_ - planned_at_ > limits_.idle_limit / 4) watch_timer_.cancel();
    queued_frame frame{encode_frame(text), may_be_dropped(type)};
    if (report_ && posted_at_ >= pinged_at_ + ping_interval())
        frame.bytes.insert(0, encode_frame(make_ping()));
    make_room(frame.bytes.size());
    if (queue_bytes_ + frame.bytes.size() > limits_.queue_bytes_max) {
        close(repld::error{.code = errc::unreachable,
                           .message = fmt::format(
                               "send queue for {} is full: the peer is not reading", address())});
        return *why_closed_;
    }
    queue_bytes_ += frame.bytes.size();
    if (frame.droppable) ++droppable_;
    queue_.push_back(std::move(frame));
    if (droppable_ > limits_.queue_frames_max) drop_oldest();
    if (batch_.empty()) write_now();
    return {};
}

// The usual message is written here. The writer gets what has to wait, and a failure: the caller
// may be about to handle what the other end sent before it went away.
void connection::write_now() {
    take_batch();
    auto count = stream_->write_now(batch_.data(), batch_.size());
    if (!count) write_failure_ = count.error();
    sent_ = count.value_or(0);
    if (sent_ == batch_.size())
        end_batch();
    else
        queue_wake_.cancel();
}

void connection::make_room(std::size_t bytes) {
    while (droppable_ > 0 && queue_bytes_ + bytes > limits_.queue_bytes_max) drop_oldest();
}

void connection::drop_oldest() {
    const auto oldest = std::find_if(queue_.begin(), queue_.end(),
                                     [](const queued_frame& frame) { return frame.droppable; });
    if (oldest == queue_.end()) return;
    queue_bytes_ -= oldest->bytes.size();
    --droppable_;
    queue_.erase(oldest);
}

void connection::close(repld::error why) {
    if (why_closed_) return;
    why_closed_ = std::move(why);
    stream_->close();
    queue_.clear();
    droppable_ = 0;
    queue_wake_.cancel();
    watch_timer_.cancel();
    intake_timer_.cancel();
}

// Only a client reads a refusal here. For a peer the end of the connection is enough.
void connection::reject(const repld::error& why) {
    if (!limits_.tells_why) return close(why);
    const envelope no{.type = envelope_type::refuse, .id = 0, .body = api::encode_error(why)};
    static_cast<void>(post(no));
    finish();
    why_rejected_ = why;
}

void connection::allow(std::size_t receive_bytes, std::size_t receive_values,
                       std::size_t send_bytes) {
    decoder_.set_limit(receive_bytes);
    limits_.receive_values_max = receive_values;
    limits_.send_bytes_max = send_bytes;
}

void connection::allow_peer() {
    allow(frame_bytes_max_peer, json_values_max, frame_bytes_max_peer);
}

void connection::allow_client() {
    limits_.tells_why = true;
    allow(frame_bytes_max_hello, json_values_max_client, frame_bytes_max_peer);
}

void connection::allow_server() {
    allow(frame_bytes_max_peer, json_values_max, frame_bytes_max_hello);
}

void connection::finish() {
    finishing_ = true;
    queue_wake_.cancel();
}

void connection::set_idle_limit(duration limit, duration theirs) {
    if (limit < limits_.idle_limit) silence_from_ = std::max(silence_from_, clock::now());
    limits_.idle_limit = limit;
    their_idle_limit_ = theirs;
    watch_timer_.cancel();
}

duration connection::received_age() const {
    return clock::now() - received_at_;
}

task<void> connection::write_loop(std::shared_ptr<connection> self) {
    while (self->open()) {
        if (self->write_failure_) {
            co_await self->linger();
        } else if (!self->batch_.empty() || !self->queue_.empty()) {
            auto written = co_await self->write_batch();
            if (!written) self->write_failure_ = written.error();
        } else if (self->finishing_) {
            co_await self->linger();
        } else {
            self->queue_wake_.expires_at(clock::time_point::max());
            co_await self->queue_wake_.async_wait(as_result);
        }
    }
}

void connection::take_batch() {
    sent_ = 0;
    while (!queue_.empty() &&
           (batch_.empty() || batch_.size() + queue_.front().bytes.size() <= batch_bytes)) {
        auto& frame = queue_.front();
        if (frame.droppable) --droppable_;
        batch_ = batch_.empty() ? std::move(frame.bytes) : batch_ + frame.bytes;
        queue_.pop_front();
    }
}

task<result<void>> connection::write_batch() {
    if (batch_.empty()) take_batch();
    while (sent_ < batch_.size()) {
        write_progress_at_ = clock::now();
        auto count = co_await stream_->write_some(batch_.data() + sent_, batch_.size() - sent_);
        write_progress_at_.reset();
        if (!count) co_return count.error();
        sent_ += *count;
    }
    end_batch();
    co_return result<void>{};
}

void connection::end_batch() {
    queue_bytes_ -= batch_.size();
    batch_.clear();
}

// Gives the other side a moment to read: closing with unread input resets the connection, and the
// last write could be lost. After a failed write the reader here gets that moment, which ends with
// the connection: the other side may have said something before it went away.
task<void> connection::linger() {
    queue_wake_.expires_after(linger_limit);
    co_await queue_wake_.async_wait(as_result);
    close(write_failure_.value_or(
        repld::error{.code = errc::unreachable,
                     .message = fmt::format("connection to {} was closed", address())}));
}

// What has come while the link was held back is not read yet.
connection::clock::time_point connection::idle_end() const {
    return std::max(received_at_, silence_from_) + limits_.idle_limit;
}

connection::clock::time_point connection::next_ping() const {
    return posted_at_ + ping_interval();
}

duration connection::ping_interval() const {
    return std::max(limits_.idle_limit, their_idle_limit_) * 2 / 5;
}

std::string connection::make_ping() {
    if (!report_) return ping_text();
    pinged_at_ = clock::now();
    return encode_envelope({.body = meter_.ping(pinged_at_.time_since_epoch())});
}

void connection::hear_ping(const json& body) {
    const auto measured = meter_.hear(body, clock::now().time_since_epoch());
    if (!measured || !report_) return;
    report_(std::min(*measured, limits_.idle_limit));
}

connection::clock::time_point connection::next_check() const {
    auto next = idle_end();
    if (!finishing_) next = std::min(next, next_ping());
    if (write_progress_at_) {
        next = std::min(next, *write_progress_at_ + std::max(write_limit_min, limits_.idle_limit));
    }
    return next;
}

void connection::forgive_stall(clock::time_point planned) {
    const auto now = clock::now();
    const auto quarter = limits_.idle_limit / 4;
    if (now - planned > quarter) {
        received_at_ = std::max(received_at_, now - limits_.idle_limit + quarter);
        if (write_progress_at_) write_progress_at_ = now;
    }
}

void connection::check(clock::time_point now) {
    const auto text = [](duration d) {
        return fmt::format("{} ms", d / std::chrono::milliseconds(1));
    };
    if (now >= idle_end()) {
        close(repld::error{.code = errc::unreachable,
                           .message = fmt::format("nothing received from {} for {}", address(),
                                                  text(limits_.idle_limit))});
        return;
    }
    const auto write_limit = std::max(write_limit_min, limits_.idle_limit);
    if (write_progress_at_ && now >= *write_progress_at_ + write_limit) {
        close(repld::error{.code = errc::unreachable,
                           .message = fmt::format("{} has not read anything for {}", address(),
                                                  text(write_limit))});
        return;
    }
    if (now >= next_ping() && !finishing_) {
        static_cast<void>(post(envelope_type::ping, make_ping()));
    }
}

task<void> connection::watch_loop(std::shared_ptr<connection> self) {
    while (self->open()) {
        const auto planned = self->next_check();
        self->planned_at_ = clock::now();
        self->watch_timer_.expires_at(planned);
        co_await self->watch_timer_.async_wait(as_result);
        if (!self->open()) break;
        self->forgive_stall(planned);
        self->check(clock::now());
    }
}

}  // namespace repld::net
