# SPDX-License-Identifier: MIT
set(generated ${CMAKE_CURRENT_BINARY_DIR}/generated)
add_library(rf_generated STATIC)
target_include_directories(rf_generated SYSTEM PUBLIC ${generated})
target_link_libraries(rf_generated PUBLIC PkgConfig::RF_PROTOBUF_C)
target_compile_options(rf_generated PRIVATE -w)

add_custom_command(OUTPUT ${generated}/ui.html ${generated}/ui_policy.txt
    DEPENDS api/ui/bundle.py api/ui/ui.html api/ui/ui.css api/ui/marks.js api/ui/ui.js
    COMMAND ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/api/ui/bundle.py ${generated})
target_sources(rf_generated PRIVATE ${generated}/ui.html)
set_property(SOURCE api/assets.c PROPERTY COMPILE_OPTIONS --embed-dir=${generated})

foreach(name r regfast health reflection)
    # protobuf-c cuts a string at a NUL, and a key may have one. Bytes are the same on the wire, so
    # the C code is made from a copy with bytes. Reflection shows the file as it is.
    set(proto ${CMAKE_CURRENT_SOURCE_DIR}/api/grpc/${name}.proto)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${proto})
    file(READ ${proto} text)
    # The key of a map cannot be bytes, so the map of a request becomes the equivalent list.
    string(REGEX REPLACE "map<string, string> meta = (4|14);"
           "message Pair { string key = 1; string value = 2; } repeated Pair meta = \\1;" text "${text}")
    # protobuf-c has no optional fields in proto3. A oneof is the same on the wire.
    string(REPLACE "optional double share = 5;" "oneof known { double share = 5; }" text "${text}")
    string(REGEX REPLACE "optional (uint32 next_weight = [0-9]+;)" "oneof announced { \\1 }" text "${text}")
    string(REPLACE " string " " bytes " text "${text}")
    string(REPLACE "rpc Register(" "rpc Put(" text "${text}") # a keyword of C; the stubs are unused
    file(CONFIGURE OUTPUT ${generated}/${name}.proto CONTENT "${text}" @ONLY)
    add_custom_command(
        OUTPUT ${generated}/${name}.pb-c.c ${generated}/${name}.pb-c.h ${generated}/${name}.set
        DEPENDS ${proto}
        COMMAND ${PROTOC} -I${generated} --plugin=protoc-gen-c=${PROTOC_GEN_C} --c_out=${generated} ${name}.proto
        COMMAND ${PROTOC} -I${CMAKE_CURRENT_SOURCE_DIR}/api/grpc
                --descriptor_set_out=${generated}/${name}.set ${name}.proto)
    target_sources(rf_generated PRIVATE ${generated}/${name}.pb-c.c)
endforeach()

# HTTP requests and health checks, which the command line also makes.
file(GLOB_RECURSE outbound_sources CONFIGURE_DEPENDS outbound/*.c)
add_library(rf_outbound STATIC ${outbound_sources})
target_link_libraries(rf_outbound PUBLIC rf_core rf_curl)
if(RF_STATIC) # for this file only, so that static and dynamic programs share all other objects
    set_source_files_properties(outbound/curl.c PROPERTIES COMPILE_DEFINITIONS RF_STATIC)
endif()

# Where members come from: the sources, replication between registries, and the data directory.
file(GLOB_RECURSE source_sources CONFIGURE_DEPENDS lease/*.c reconcile/*.c source/*.c peer/*.c store/*.c)
rf_protobuf(rf_sources_generated source/etcd/etcd.proto store/groups.proto store/history.proto)
target_link_libraries(rf_sources_generated PUBLIC rf_rules_generated)
add_library(rf_sources STATIC ${source_sources})
target_link_libraries(rf_sources PUBLIC rf_net rf_outbound rf_rules rf_gossip rf_sources_generated PkgConfig::RF_JANSSON)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${outbound_sources} ${source_sources})
add_library(rf_net STATIC ${sources})
target_link_libraries(rf_net PUBLIC rf_core PRIVATE rf_generated PkgConfig::RF_URING PkgConfig::RF_JANSSON
                      PkgConfig::RF_NGHTTP2 PkgConfig::RF_SSL Threads::Threads)

# libnghttp2 has this since 1.67, but distributions backport such limits.
include(CheckSymbolExists)
set(CMAKE_REQUIRED_LIBRARIES PkgConfig::RF_NGHTTP2)
check_symbol_exists(nghttp2_option_set_glitch_rate_limit nghttp2/nghttp2.h RF_HAVE_NGHTTP2_GLITCH_LIMIT)
if(RF_HAVE_NGHTTP2_GLITCH_LIMIT)
    set_property(SOURCE protocol/http2/session.c PROPERTY COMPILE_DEFINITIONS RF_HAVE_NGHTTP2_GLITCH_LIMIT)
endif()

install(FILES api/grpc/regfast.proto api/v1/openapi.json DESTINATION ${CMAKE_INSTALL_DATADIR}/regfast)
