# SPDX-License-Identifier: MIT
set(generated ${CMAKE_CURRENT_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${generated})
add_library(rf_peer_generated STATIC)
foreach(path source/etcd/etcd source/lease/peer store/groups store/history)
    cmake_path(GET path PARENT_PATH directory)
    cmake_path(GET path FILENAME name)
    add_custom_command(OUTPUT ${generated}/${name}.pb-c.c ${generated}/${name}.pb-c.h DEPENDS ${path}.proto
        COMMAND ${PROTOC} -I${CMAKE_CURRENT_SOURCE_DIR}/${directory} --plugin=protoc-gen-c=${PROTOC_GEN_C}
                --c_out=${generated} ${name}.proto)
    target_sources(rf_peer_generated PRIVATE ${generated}/${name}.pb-c.c)
endforeach()
target_include_directories(rf_peer_generated SYSTEM PUBLIC ${generated})
target_link_libraries(rf_peer_generated PUBLIC PkgConfig::PROTOBUF_C)
target_compile_options(rf_peer_generated PRIVATE -w)

# Everything but main is a library, for the tests.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
add_library(rf_registry STATIC ${sources})
target_link_libraries(rf_registry PUBLIC rf_common rf_client rf_net rf_gossip rf_core rf_peer_generated
                      PkgConfig::INIH PkgConfig::JANSSON Threads::Threads)

add_executable(registry main.c)
target_link_libraries(registry PRIVATE rf_registry)
rf_program(registry)

install(FILES ../packaging/monitoring/alerts.yml ../packaging/monitoring/dashboard.json
        DESTINATION ${CMAKE_INSTALL_DATADIR}/regfast)
install(DIRECTORY ../packaging/proxies DESTINATION ${CMAKE_INSTALL_DATADIR}/regfast)
