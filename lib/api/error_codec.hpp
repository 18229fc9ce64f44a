// The JSON form of an error, in a reply or a refusal.
#pragma once

#include "api/codec.hpp"
#include "core/error.hpp"

namespace repld::api {

// Errors travel in the bodies of refuse and response: {"code","message","detail","hint"}, and
// "kind" where a daemon goes by it. Decoding is lenient (an unknown code becomes errc::internal),
// because one error must never hide another.
[[nodiscard]] json encode_error(const error& e);
[[nodiscard]] error decode_error(const json& body);

}  // namespace repld::api
