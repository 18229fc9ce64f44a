// One framed conversation over one byte stream: a bounded queue out, envelopes in, and a watch over
// both. Owned by shared_ptr: its two coroutines (writer and watch) and the reader keep it alive
// until close() has made them return. Event loop only.
//
// The watch closes the connection when nothing has arrived for the idle limit. It sends "ping" when
// nothing was sent for two fifths of that limit. So silence always means that the other end or the
// way to it is gone. After the event loop itself was held up (a stopped process that goes on), the
// watch first listens for a quarter of the limit: messages of that time are still unread.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "net/byte_stream.hpp"
#include "net/envelope.hpp"
#include "net/frame.hpp"
#include "net/intake.hpp"
#include "net/round_trip.hpp"

namespace repld::net {

struct connection_limits {
    std::size_t receive_bytes_max = frame_bytes_max_hello;
    std::size_t receive_values_max = json_values_max_client;
    std::size_t send_bytes_max = frame_bytes_max_peer;
    // If the other side breaks a limit, it is told so ("refuse") before the connection ends.
    bool tells_why = false;
    duration idle_limit = std::chrono::seconds(3);
    // The number of messages and progress reports that may wait. One more pushes the oldest out.
    std::size_t queue_frames_max = 256;
    // The size of everything that waits. If dropping messages does not help, the connection is
    // closed.
    std::size_t queue_bytes_max = 4 * frame_bytes_max_peer;
};

class connection : public std::enable_shared_from_this<connection> {
public:
    connection(const asio::any_io_executor& executor, std::shared_ptr<byte_stream> stream,
               connection_limits limits);

    // Call it once, right after construction.
    void start();

    // Returns the next envelope other than a ping. One caller at a time, which holds a shared_ptr.
    // After an error (errc::unreachable, timed_out, protocol, or the reason given to close()) the
    // connection is closed.
    task<result<envelope>> receive();

    // Never waits. Messages and progress reports may be dropped later to make room. Everything else
    // is sent, or the connection ends. errc::refused: too large for a frame. errc::unreachable: the
    // connection is closed or closing.
    result<void> post(const envelope& e);
    // The same for the text of encode_envelope(), which may go to several.
    result<void> post(envelope_type type, const std::string& text);

    // Closes at once. receive() returns the first reason that was given.
    void close(repld::error why);
    // Closes after the queue was written and the other side had a moment to read it. Accepts no
    // more posts. The write limit bounds the wait.
    void finish();

    // Sets the limits for the other side once it is known.
    void allow_peer();
    void allow_client();  // asks over the network
    void allow_server();  // answers this client
    // With a shorter limit the silence so far does not count: the other end was free to be silent.
    // `theirs` is the other end's limit, if that is longer. Pings are sent for that one.
    void set_idle_limit(duration limit, duration theirs = {});
    // For a connection that nobody redials: an outage ends it only at the idle limit.
    void tolerate_outages() { stream_->set_host_timeout(limits_.idle_limit); }
    // Null: it is read at any speed.
    void set_intake(std::shared_ptr<intake> shared) { intake_ = std::move(shared); }

    // Also sends pings beside other frames. `report` is called from receive().
    void measure_round_trip(std::function<void(duration)> report) { report_ = std::move(report); }

    [[nodiscard]] bool open() const noexcept { return !why_closed_; }
    // Identifies the frame of which only a part has arrived; 0: there is none.
    [[nodiscard]] std::uint64_t partial_frame() const {
        return decoder_.buffered() > 0 ? frames_ + 1 : 0;
    }
    [[nodiscard]] duration received_age() const;
    [[nodiscard]] const std::string& address() const noexcept { return stream_->address(); }

private:
    using clock = std::chrono::steady_clock;
    struct queued_frame {
        std::string bytes;
        bool droppable = false;
    };

    static task<void> write_loop(std::shared_ptr<connection> self);
    static task<void> watch_loop(std::shared_ptr<connection> self);
    void take_batch();
    [[nodiscard]] std::string make_ping();
    void hear_ping(const json& body);
    [[nodiscard]] duration ping_interval() const;
    void end_batch();
    void write_now();
    task<result<void>> write_batch();
    task<void> linger();
    void reject(const repld::error& why);
    void allow(std::size_t receive_bytes, std::size_t receive_values, std::size_t send_bytes);
    void make_room(std::size_t bytes);
    void drop_oldest();
    [[nodiscard]] clock::time_point idle_end() const;
    [[nodiscard]] clock::time_point next_ping() const;
    [[nodiscard]] clock::time_point next_check() const;
    void forgive_stall(clock::time_point planned);
    void check(clock::time_point now);

    asio::any_io_executor executor_;
    std::shared_ptr<byte_stream> stream_;
    connection_limits limits_;
    duration their_idle_limit_{};
    frame_decoder decoder_;
    std::uint64_t frames_ = 0;  // received
    std::shared_ptr<intake> intake_;
    asio::steady_timer intake_timer_;
    clock::time_point silence_from_{};  // earlier silence does not count
    round_trip_meter meter_;
    std::function<void(duration)> report_;
    clock::time_point pinged_at_{};

    std::deque<queued_frame> queue_;
    std::size_t queue_bytes_ = 0;  // with those of the batch
    std::size_t droppable_ = 0;
    std::string batch_;     // on its way; out of the queue
    std::size_t sent_ = 0;  // so much of it
    std::optional<repld::error> write_failure_;
    asio::steady_timer queue_wake_;
    asio::steady_timer watch_timer_;

    clock::time_point received_at_;
    clock::time_point posted_at_;
    clock::time_point planned_at_;                        // the next check of the watch
    std::optional<clock::time_point> write_progress_at_;  // set while a write is under way
    bool finishing_ = false;
    std::optional<repld::error> why_rejected_;  // nothing more is read; the queue is still sent
    std::optional<repld::error> why_closed_;
};

}  // namespace repld::net
