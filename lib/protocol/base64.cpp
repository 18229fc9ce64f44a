#include "protocol/base64.hpp"

#include <openssl/evp.h>

#include <algorithm>
#include <array>

namespace repld::protocol {
namespace {

constexpr std::string_view base64_letters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

constexpr auto base64_alphabet = [] {
    std::array<bool, 256> has{};
    for (const char c : base64_letters) has.at(static_cast<unsigned char>(c)) = true;
    return has;
}();

const unsigned char* octets(std::string_view text) {
    return reinterpret_cast<const unsigned char*>(text.data());
}

}  // namespace

std::string to_base64(std::string_view bytes) {
    std::string text((bytes.size() + 2) / 3 * 4 + 1, '\0');  // it ends with a zero
    EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()), octets(bytes),
                    static_cast<int>(bytes.size()));
    text.pop_back();
    return text;
}

std::optional<std::string> from_base64(std::string_view text) {
    // OpenSSL ignores white space and counts the padding as bytes.
    const auto is_letter = [](char c) { return base64_alphabet[static_cast<unsigned char>(c)]; };
    const auto letters =
        static_cast<std::size_t>(std::ranges::find_if_not(text, is_letter) - text.begin());
    const auto padding = text.size() - letters;
    if (text.size() % 4 != 0 || padding > 2 ||
        text.substr(letters) != std::string_view("==").substr(0, padding))
        return std::nullopt;
    std::string bytes(text.size() / 4 * 3, '\0');
    EVP_DecodeBlock(reinterpret_cast<unsigned char*>(bytes.data()), octets(text),
                    static_cast<int>(text.size()));
    bytes.resize(bytes.size() - padding);
    return bytes;
}

}  // namespace repld::protocol
