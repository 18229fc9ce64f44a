add_library(repld_protocol STATIC
  base64.cpp
  fields.cpp
  json_text.cpp
  state_codec.cpp
  message_codec.cpp
)
target_link_libraries(repld_protocol
  PUBLIC repld_core nlohmann_json::nlohmann_json repld_options
  PRIVATE Boost::headers OpenSSL::Crypto)
# Apart, so that only a program that uses it gets Boost.JSON.
set_source_files_properties(json_text.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_precompile_headers(repld_protocol PRIVATE <nlohmann/json.hpp>)
