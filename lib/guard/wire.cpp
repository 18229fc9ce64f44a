#include "guard/wire.hpp"

#include <type_traits>

#include "guard/bytes.hpp"

namespace repld::guard {
namespace {

constexpr std::uint32_t wire_magic = 0x44524752;  // "RGRD"

// On the wire a message is named by its place in `message`, from 1.
constexpr std::uint16_t number_of_refused = 5;
static_assert(std::is_same_v<std::variant_alternative_t<number_of_refused - 1, message>, refused>);

template <class Codec>
void list_fields(Codec& c, typename Codec::template of<attach>& m) noexcept {
    c(m.grace);
    c(m.postmaster);
    c(m.data_directory);
}

template <class Codec>
void list_fields(Codec& c, typename Codec::template of<handover>& m) noexcept {
    c(m.token);
    c(m.armed_until);
    c(m.paused);
    c(m.guard);
    c(m.fires);
}

template <class Codec>
void list_fields(Codec& c, typename Codec::template of<order>& m) noexcept {
    c(m.number);
    c(m.armed_until);
    c(m.token);
    c(m.paused);
    c(m.sent_at);
}

template <class Codec>
void list_fields(Codec& c, typename Codec::template of<done>& m) noexcept {
    c(m.number);
    c(m.ok);
    c(m.reason);
}

template <class Codec>
void list_fields(Codec& c, typename Codec::template of<refused>& m) noexcept {
    c(m.reason);
}

template <class Codec>
void list_fields(Codec& c, typename Codec::template of<fired>& m) noexcept {
    c(m.deadline);
}

template <class Codec>
void list_fields(Codec&, typename Codec::template of<leaving>&) noexcept {}

template <class Codec>
void list_fields(Codec&, typename Codec::template of<replace_request>&) noexcept {}

template <class Codec>
void list_fields(Codec& c, typename Codec::template of<guard_state>& m) noexcept {
    c(m.token);
    c(m.fires);
    c(m.jumped_at);
    c(m.capped_to);
}

template <class Codec>
void list_fields(Codec&, typename Codec::template of<replace_confirmed>&) noexcept {}

template <std::size_t Place = 0>
std::variant<message, flaw> read_message(std::uint16_t number, byte_reader& in) noexcept {
    if constexpr (Place == std::variant_size_v<message>) {
        return flaw::malformed;
    } else {
        if (number != Place + 1) return read_message<Place + 1>(number, in);
        std::variant_alternative_t<Place, message> m;
        list_fields(in, m);
        if (!in.complete()) return flaw::malformed;
        return message(m);
    }
}

}  // namespace

std::span<const std::byte> encode(const message& m, packet& out) noexcept {
    byte_writer writer(out);
    writer.number(wire_magic);
    writer.number(protocol_version);
    writer.number(static_cast<std::uint16_t>(m.index() + 1));
    std::visit([&writer](const auto& one) { list_fields(writer, one); }, m);
    // The longest message is an attachment with the longest path, which fits.
    return {out.data(), writer.size()};
}

std::variant<message, flaw> decode(std::span<const std::byte> bytes) noexcept {
    byte_reader in(bytes);
    const auto mark = in.number<std::uint32_t>();
    const auto version = in.number<std::uint16_t>();
    const auto number = in.number<std::uint16_t>();
    if (!in.good() || mark != wire_magic) return flaw::not_ours;
    if (version != protocol_version && number != number_of_refused) return flaw::other_version;
    return read_message(number, in);
}

}  // namespace repld::guard
