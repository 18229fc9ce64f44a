#include "net/key_file.hpp"

#include <fcntl.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <span>
#include <string_view>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "core/hex.hpp"
#include "core/strings.hpp"
#include "core/utf8.hpp"

namespace repld::net {
namespace {

class file_handle {
public:
    explicit file_handle(int fd) : fd_(fd) {}
    file_handle(const file_handle&) = delete;
    file_handle& operator=(const file_handle&) = delete;
    ~file_handle() {
        if (fd_ >= 0) ::close(fd_);
    }
    [[nodiscard]] int get() const noexcept { return fd_; }
    [[nodiscard]] bool valid() const noexcept { return fd_ >= 0; }

private:
    int fd_;
};

// Text with digits of a key. It is wiped before its memory is freed.
class secret_text {
public:
    secret_text() = default;
    secret_text(const secret_text&) = delete;
    secret_text& operator=(const secret_text&) = delete;
    ~secret_text() { OPENSSL_cleanse(chars.data(), chars.size()); }
    std::array<char, 256> chars{};
    std::size_t size = 0;
};

repld::error system_error(errc code, std::string message, int number) {
    return repld::error{
        .code = code, .message = std::move(message), .detail = std::strerror(number)};
}

repld::error bad_file(const std::string& path, std::string detail, std::string hint) {
    return repld::error{.code = errc::configuration,
                        .message = fmt::format("cannot use cluster key file \"{}\"", path),
                        .detail = std::move(detail),
                        .hint = std::move(hint)};
}

result<void> check_ownership(const std::string& path, const struct stat& status) {
    if (!S_ISREG(status.st_mode)) return bad_file(path, "It is not a regular file.", {});
    if ((status.st_mode & 077U) != 0) {
        return bad_file(path, "It has group or world access.",
                        fmt::format("Run \"chmod 0600 {}\". If the key may have leaked, rotate it "
                                    "with \"replctl cluster key\".",
                                    path));
    }
    // Root may use the files of repld's user.
    if (status.st_uid != ::geteuid() && status.st_uid != 0 && ::geteuid() != 0) {
        return bad_file(path, "It must be owned by this user or by root.",
                        "Change the owner of the file.");
    }
    return {};
}

result<cluster_key> parse_key(const std::string& path, const secret_text& text) {
    // An editor, or copying through a window, may add white space.
    const std::string_view digits = trimmed(without_bom({text.chars.data(), text.size}));
    cluster_key::bytes_type bytes{};
    const bool good = read_hex(digits, bytes);
    const cluster_key key(bytes);
    OPENSSL_cleanse(bytes.data(), bytes.size());
    if (!good) {
        return bad_file(path, "A cluster key is one line of 64 hexadecimal digits.",
                        "Copy the file from another host of the cluster.");
    }
    return key;
}

bool write_all(int fd, const char* data, std::size_t size) {
    while (size > 0) {
        const auto written = ::write(fd, data, size);
        if (written < 0) {
            if (errno == EINTR) continue;
            return false;
        }
        data += written;
        size -= static_cast<std::size_t>(written);
    }
    return true;
}

result<void> write_key(const std::string& path, const cluster_key& key) {
    const file_handle file(
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600));
    if (!file.valid()) {
        return system_error(errc::io, fmt::format("could not create file \"{}\"", path), errno);
    }
    secret_text text;
    write_hex(key.bytes(), text.chars.data());
    text.size = 2 * cluster_key_bytes;
    text.chars[text.size++] = '\n';
    if (!write_all(file.get(), text.chars.data(), text.size) || ::fsync(file.get()) != 0) {
        return system_error(errc::io, fmt::format("could not write file \"{}\"", path), errno);
    }
    return {};
}

// link() fails when the name exists, on every file system; rename() would replace the file.
result<void> give_name(const std::string& temporary, const std::string& path) {
    if (::link(temporary.c_str(), path.c_str()) == 0) return {};
    if (errno == EEXIST) {
        return repld::error{.code = errc::refused,
                            .message = fmt::format("cluster key file \"{}\" already exists", path),
                            .detail = {},
                            .hint = "To give this host a different key, move the file away."};
    }
    return system_error(errc::io, fmt::format("could not create file \"{}\"", path), errno);
}

std::string identity_of(const cluster_key::bytes_type& key) {
    constexpr std::string_view prefix = "repld-key-id";
    std::array<std::uint8_t, prefix.size() + cluster_key_bytes> input{};
    std::memcpy(input.data(), prefix.data(), prefix.size());
    std::memcpy(input.data() + prefix.size(), key.data(), cluster_key_bytes);
    std::array<std::uint8_t, SHA256_DIGEST_LENGTH> digest{};
    SHA256(input.data(), input.size(), digest.data());
    OPENSSL_cleanse(input.data(), input.size());
    return to_hex(std::span(digest).first(8));
}

}  // namespace

cluster_key::cluster_key(const bytes_type& bytes) : bytes_(bytes), identity_(identity_of(bytes)) {}

cluster_key::~cluster_key() {
    OPENSSL_cleanse(bytes_.data(), bytes_.size());
}

bool cluster_key::operator==(const cluster_key& other) const noexcept {
    return CRYPTO_memcmp(bytes_.data(), other.bytes_.data(), bytes_.size()) == 0;
}

result<cluster_key> generate_cluster_key() {
    cluster_key::bytes_type bytes{};
    if (RAND_bytes(bytes.data(), static_cast<int>(bytes.size())) != 1) {
        return repld::error{.code = errc::io, .message = "could not generate a random key"};
    }
    const cluster_key key(bytes);
    OPENSSL_cleanse(bytes.data(), bytes.size());
    return key;
}

result<cluster_key> load_cluster_key(const std::string& path) {
    // O_NONBLOCK: a FIFO in this place must not block the start of the daemon.
    const file_handle file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (!file.valid()) {
        const int number = errno;
        if (number == ENOENT) {
            return bad_file(path, "It does not exist.",
                            "Copy the file from another host, or use a join token.");
        }
        return system_error(errc::io, fmt::format("could not open cluster key file \"{}\"", path),
                            number);
    }
    struct stat status {};
    if (::fstat(file.get(), &status) != 0) {
        return system_error(errc::io, fmt::format("could not stat file \"{}\"", path), errno);
    }
    if (auto checked = check_ownership(path, status); !checked) return checked.error();
    secret_text text;
    while (text.size < text.chars.size()) {
        const auto count =
            ::read(file.get(), text.chars.data() + text.size, text.chars.size() - text.size);
        if (count < 0 && errno == EINTR) continue;
        if (count < 0)
            return system_error(errc::io, fmt::format("could not read file \"{}\"", path), errno);
        if (count == 0) break;
        text.size += static_cast<std::size_t>(count);
    }
    return parse_key(path, text);
}

result<void> save_cluster_key(const std::string& path, const cluster_key& key) {
    auto folder = std::filesystem::path(path).parent_path().string();
    if (folder.empty()) folder = ".";
    const auto temporary = path + ".new." + std::to_string(::getpid());
    ::unlink(temporary.c_str());  // left by a dead process that had the same number
    auto saved = write_key(temporary, key);
    if (saved) saved = give_name(temporary, path);
    ::unlink(temporary.c_str());
    if (!saved) return saved;
    const file_handle directory(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!directory.valid() || ::fsync(directory.get()) != 0) {
        return system_error(errc::io, fmt::format("could not fsync directory \"{}\"", folder),
                            errno);
    }
    return {};
}

psk make_psk(const cluster_key& key) {
    return psk{.identity = key.identity(),
               .key = secret_bytes(key.bytes().begin(), key.bytes().end())};
}

}  // namespace repld::net
