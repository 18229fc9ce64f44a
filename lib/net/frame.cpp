#include "net/frame.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld::net {
namespace {

// Each link keeps so much for its next frames. Most need less.
constexpr std::size_t kept_bytes_max = 4 * 1024;

}  // namespace

std::string encode_frame(std::string_view payload) {
    const auto length = static_cast<std::uint32_t>(payload.size());
    std::string frame;
    frame.reserve(frame_header_bytes + payload.size());
    for (int shift = 24; shift >= 0; shift -= 8) {
        frame.push_back(static_cast<char>((length >> shift) & 0xffU));
    }
    frame.append(payload);
    return frame;
}

void frame_decoder::feed(std::string_view bytes) {
    if (broken_) return;
    // Moves the rest to the front only when it is the smaller half. That keeps the cost linear.
    if (consumed_ > 0 && consumed_ >= buffer_.size() - consumed_) {
        buffer_.erase(0, consumed_);
        consumed_ = 0;
    }
    buffer_.append(bytes);
}

result<std::optional<std::string>> frame_decoder::next() {
    if (broken_) return *broken_;
    if (buffered() < frame_header_bytes) return std::optional<std::string>{};
    std::uint32_t length = 0;
    for (std::size_t i = 0; i < frame_header_bytes; ++i) {
        length = (length << 8U) | static_cast<unsigned char>(buffer_[consumed_ + i]);
    }
    if (length == 0 || length > payload_bytes_max_) {
        broken_ = repld::error{.code = errc::protocol,
                               .message = fmt::format("invalid frame length {}", length),
                               .detail = fmt::format("The length must be between 1 and {} bytes.",
                                                     payload_bytes_max_)};
        buffer_.clear();
        consumed_ = 0;
        return *broken_;
    }
    if (buffered() < frame_header_bytes + length) return std::optional<std::string>{};
    std::optional<std::string> payload{buffer_.substr(consumed_ + frame_header_bytes, length)};
    consumed_ += frame_header_bytes + length;
    if (consumed_ == buffer_.size()) {
        // Frees the memory of a large frame, since the daemon is to stay small.
        if (buffer_.capacity() > kept_bytes_max) {
            buffer_ = std::string{};
        } else {
            buffer_.clear();
        }
        consumed_ = 0;
    }
    return payload;
}

}  // namespace repld::net
