// The secrets of this host: the cluster key (peer.key_file) and the password of the remote role
// (<state>/pgpass, in libpq's passfile format, made by `cluster create` or handed over at joining).
//
// Both may change while the cluster runs. During a change there are two of each. Callers may use
// either key. The other password is tried when the present one is refused. A key that
// has been replaced is kept as a retired key, in the record of the secrets (<state>/secrets.json).
//
// These functions touch the disk: at start and at joining on the loop, else on a copy beside it
// (secrets_writer).
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/secret_record.hpp"
#include "core/result.hpp"
#include "net/key_file.hpp"

namespace repld {

class host_secrets {
public:
    host_secrets(std::filesystem::path key_file, const std::filesystem::path& state_directory)
        : key_file_(std::move(key_file)),
          other_keys_file_(state_directory / "other-keys"),
          pgpass_(state_directory / "pgpass"),
          other_pgpass_(state_directory / "pgpass.other"),
          record_file_(state_directory / "secrets.json") {}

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
    // In place of the present key, which the cluster no longer accepts.
    result<void> replace_key(const std::string& hex);
    [[nodiscard]] std::string key_hex() const;
    [[nodiscard]] std::string key_name() const { return key_ ? key_->identity() : std::string(); }

    // The secret behind a name on the wire: of the present key, another that is accepted, or a
    // retired one.
    [[nodiscard]] std::optional<net::secret_bytes> key_called(std::string_view identity) const;
    [[nodiscard]] bool accepts_other_keys() const { return !other_keys_.empty(); }
    [[nodiscard]] const std::vector<net::cluster_key>& other_keys() const { return other_keys_; }
    // The names of the present key and the other accepted ones.
    [[nodiscard]] std::vector<std::string> accepted_keys() const;
    // Such a key authenticates a caller, but gives it no rights (R60).
    [[nodiscard]] bool is_retired(std::string_view identity) const;
    [[nodiscard]] std::vector<net::psk> retired_keys() const;  // the newest first
    // Accepted beside the present one. Fails where the key file could not be replaced later.
    result<void> accept_key(const std::string& hex);
    // The present one from now on; the one before stays accepted.
    result<void> use_key(const std::string& hex);
    // Retires the others. errc::refused when `hex` is not the present key.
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

    [[nodiscard]] const api::secret_record& record() const { return record_; }
    result<void> store_record(api::secret_record record);
    // For the first member of a new cluster, whose secrets no host has been removed from.
    // `generated`: the password that repld has just generated, if any.
    result<void> begin_cluster(const std::optional<std::string>& generated);
    // Nothing: there is no key.
    [[nodiscard]] std::optional<api::secret_origin> key_origin() const;
    // Only a data node knows it.
    [[nodiscard]] api::secret_origin password_origin() const;

private:
    result<void> load_record();
    result<void> write_key(const net::cluster_key& key);
    result<void> keep_other_keys(std::vector<net::cluster_key> keys);

    std::filesystem::path key_file_;
    std::filesystem::path other_keys_file_;
    std::filesystem::path pgpass_;
    std::filesystem::path other_pgpass_;
    std::filesystem::path record_file_;
    api::secret_record record_;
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
// The names under which the record lists a generated secret. Empty: repld generates no such secret.
[[nodiscard]] std::string name_of_key(std::string_view hex);
[[nodiscard]] std::string name_of_password(const std::optional<std::string>& password);

// Whether a passfile can hold it and a person can type it: no control characters, at most 200
// bytes.
[[nodiscard]] bool is_fit_password(std::string_view password);

}  // namespace repld
