// The secrets of this host: the cluster key (peer.key_file) and the password of the remote role
// (<state>/pgpass, in libpq's passfile format, made by `cluster create` or handed over at joining).
//
// Both may change while the cluster runs. During a change there are two of each. Callers may use
// either key. The other password is tried when the present one is refused.
//
// These functions touch the disk: at start and at joining on the loop, else on a copy beside it
// (secrets_writer).
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"
#include "net/key_file.hpp"

namespace repld {

class host_secrets {
public:
    host_secrets(std::filesystem::path key_file, const std::filesystem::path& state_directory)
        : key_file_(std::move(key_file)),
          other_keys_file_(state_directory / "other-keys"),
          pgpass_(state_directory / "pgpass"),
          other_pgpass_(state_directory / "pgpass.other") {}

    // A key file that is not there is no error: the node may be about to create or join a cluster.
    result<void> load();
    // The key file as it is now: it may have been moved away, or put there, since the start.
    result<void> load_key();
    // Loads the copy of the last accepted key, for a member that cannot use its key file.
    result<void> load_kept();
    [[nodiscard]] const std::optional<net::cluster_key>& key() const { return key_; }
    // Keeps the key that is there, or makes one.
    result<void> ensure_key();
    // errc::refused when there is a key of another name on the wire; an empty name is not known.
    [[nodiscard]] result<void> expect_key(const std::string& identity) const;
    // errc::refused when another key is there already.
    result<void> take_key(const std::string& hex);
    [[nodiscard]] std::string key_hex() const;

    // The secret behind a name on the wire: of the present key or of another that is accepted.
    [[nodiscard]] std::optional<net::secret_bytes> key_called(std::string_view identity) const;
    [[nodiscard]] bool accepts_other_keys() const { return !other_keys_.empty(); }
    // Accepted beside the present one. Fails where the key file could not be replaced later.
    result<void> accept_key(const std::string& hex);
    // The present one from now on; the one before stays accepted.
    result<void> use_key(const std::string& hex);
    // errc::refused when `hex` is not the present key.
    result<void> accept_only(const std::string& hex);

    [[nodiscard]] std::optional<std::string> password() const { return password_; }
    result<void> take_password(const std::string& role, const std::string& password);
    // For conninfo; empty when there is none.
    [[nodiscard]] std::string passfile() const;

    result<void> offer_password(const std::string& role, const std::string& password);
    // The other one becomes the present one, and the reverse.
    result<void> exchange_passwords(const std::string& role);
    [[nodiscard]] const std::optional<std::string>& other_password() const {
        return other_password_;
    }

private:
    result<void> keep_other_keys(std::vector<net::cluster_key> keys);

    std::filesystem::path key_file_;
    std::filesystem::path other_keys_file_;
    std::filesystem::path pgpass_;
    std::filesystem::path other_pgpass_;
    std::optional<net::cluster_key> key_;
    std::vector<net::cluster_key> other_keys_;
    std::optional<std::string> password_;
    std::optional<std::string> other_password_;
};

// The copy of the cluster key in the state directory of a member, mode 0600. Writes only a changed
// key; an empty one is none.
[[nodiscard]] result<void> keep_key(const std::filesystem::path& state_directory,
                                    const std::string& hex);
[[nodiscard]] result<void> forget_kept_key(const std::filesystem::path& state_directory);
// A fresh cluster key, as 64 hexadecimal digits.
[[nodiscard]] result<std::string> new_key_hex();

// Whether a passfile can hold it and a person can type it: no control characters, at most 200
// bytes.
[[nodiscard]] bool is_fit_password(std::string_view password);

}  // namespace repld
