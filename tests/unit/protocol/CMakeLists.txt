repld_unit(protocol base64_test.cpp codec_test.cpp json_text_test.cpp)
