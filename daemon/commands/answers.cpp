#include "commands/answers.hpp"

namespace repld {

json answer(json result, int exit_code) {
    return api::encode_response({exit_code}, std::move(result));
}

json refuse(const error& e) {
    return api::encode_failure(e);
}

}  // namespace repld
