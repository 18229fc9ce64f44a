add_library(repld_net STATIC
  byte_stream.cpp
  call_peer.cpp
  certificate.cpp
  certificate_files.cpp
  connection.cpp
  control_client.cpp
  control_server.cpp
  envelope.cpp
  frame.cpp
  handshake.cpp
  hello.cpp
  http_message.cpp
  http_server.cpp
  key_file.cpp
  log_limiter.cpp
  mesh_connect.cpp
  mesh_core.cpp
  rpc.cpp
  shared_port.cpp
  tcp.cpp
  tls.cpp
  tls_context.cpp
)
target_link_libraries(repld_net
  PUBLIC repld_options repld_core repld_api repld_async repld_platform Boost::headers nlohmann_json::nlohmann_json OpenSSL::SSL OpenSSL::Crypto
         Threads::Threads)
target_precompile_headers(repld_net PRIVATE [["async/asio.hpp"]] <nlohmann/json.hpp>)
if(REPLD_SANITIZE)
  # Unoptimized, a message of 8 MB takes seven seconds.
  target_compile_options(repld_net PRIVATE -Og)
endif()
