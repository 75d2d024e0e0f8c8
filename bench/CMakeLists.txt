# SPDX-License-Identifier: MIT
# All but the programs' own files, so that tests can link it.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS io/*.c load/*.c report/*.c scene/*.c)
add_library(rf_bench STATIC ${sources} ring/baseline.c ring/quick.c)
target_link_libraries(rf_bench PUBLIC rf_client rf_gossip rf_core PkgConfig::JANSSON Threads::Threads m
                      PRIVATE PkgConfig::URING PkgConfig::NGHTTP2)

# What a report says of the build: how it was compiled, hardening and sanitizers included, and whether
# its speeds mean something.
string(TOUPPER "${CMAKE_BUILD_TYPE}" build_type)
get_directory_property(options COMPILE_OPTIONS)
list(FILTER options INCLUDE REGEX "^-[fmO]")
list(JOIN options " " options)
set(flags "${CMAKE_BUILD_TYPE} ${CMAKE_C_FLAGS} ${CMAKE_C_FLAGS_${build_type}} ${options}")
string(REGEX REPLACE " +" " " flags "${flags}")
set(is_optimized true)
if(RF_SANITIZE OR NOT build_type STREQUAL "RELEASE")
    set(is_optimized false)
endif()
set_source_files_properties(report/environment.c PROPERTIES COMPILE_DEFINITIONS
                            "BENCH_FLAGS=\"${flags}\";BENCH_IS_OPTIMIZED=${is_optimized}")

# `regfast bench` starts these programs (tools/regfast/bench.c). It finds them from its own folder, and they
# find the registry from theirs: in the build tree as where they are installed.
set(helpers ${CMAKE_INSTALL_LIBEXECDIR}/regfast)
file(RELATIVE_PATH helpers_from_bin ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_LIBEXECDIR}/regfast)
file(RELATIVE_PATH bin_from_helpers ${CMAKE_INSTALL_FULL_LIBEXECDIR}/regfast ${CMAKE_INSTALL_FULL_BINDIR})
if(helpers_from_bin MATCHES "^\\.\\./\\.\\./")
    message(FATAL_ERROR "CMAKE_INSTALL_LIBEXECDIR is ${CMAKE_INSTALL_FULL_LIBEXECDIR}: it must be below the "
                        "folder that CMAKE_INSTALL_BINDIR is in, ${CMAKE_INSTALL_FULL_BINDIR}/..")
endif()
set(RF_BENCH_FOLDER ${helpers_from_bin} PARENT_SCOPE) # for tools/regfast
function(install_helper target)
    set(folder ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${helpers_from_bin})
    set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${folder}
                          LIBRARY_OUTPUT_DIRECTORY ${folder} INSTALL_RPATH "$ORIGIN")
    install(TARGETS ${target} RUNTIME DESTINATION ${helpers} COMPONENT bench
            LIBRARY DESTINATION ${helpers} COMPONENT bench)
endfunction()

file(GLOB command_sources CONFIGURE_DEPENDS command/*.c)
add_executable(bench ${command_sources})
target_link_libraries(bench PRIVATE rf_bench)
target_compile_definitions(bench PRIVATE BENCH_REGISTRY="${bin_from_helpers}/registry")
install_helper(bench)
# compare builds its grpc-go server when it runs, so this build needs no Go.
configure_file(scene/grpc_peer.go ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${helpers_from_bin}/grpc_peer.go COPYONLY)
install(FILES scene/grpc_peer.go DESTINATION ${helpers} COMPONENT bench)

add_executable(bench-ring ring/main.c)
target_link_libraries(bench-ring PRIVATE rf_bench)
# Where a loop begins in a cache line is worth 3 %: unrelated code shall not decide that.
target_compile_options(bench-ring PRIVATE -falign-loops=64)
install_helper(bench-ring)

# libregfast, with what hands in the pages that a registry would send: so the calls are those of a
# shared library, as its users have it.
add_library(regfast_driven SHARED $<TARGET_OBJECTS:rf_client_objects> local/driver.c)
target_link_libraries(regfast_driven PRIVATE rf_gossip rf_core Threads::Threads)
target_link_options(regfast_driven PRIVATE
                    -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/local/driver.map)
set_target_properties(regfast_driven PROPERTIES
                      LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/local/driver.map)
install_helper(regfast_driven)
add_executable(bench-local local/main.c local/feed.c local/count.c)
target_link_libraries(bench-local PRIVATE regfast_driven rf_bench)
if(RF_SANITIZE)
    target_compile_definitions(bench-local PRIVATE BENCH_IS_SANITIZED=1)
else()
    target_compile_definitions(bench-local PRIVATE BENCH_IS_SANITIZED=0)
endif()
install_helper(bench-local)

if(BUILD_TESTING)
    foreach(room ring local report)
        add_test(NAME bench.${room}
                 COMMAND ${CMAKE_COMMAND} -DREGFAST=$<TARGET_FILE:regfast_program>
                         -DPICTURE=${CMAKE_CURRENT_BINARY_DIR}/report_test.svg
                         -P ${CMAKE_CURRENT_SOURCE_DIR}/${room}/test.cmake)
        set_tests_properties(bench.${room} PROPERTIES TIMEOUT 900 LABELS "bench;realtime")
    endforeach()
endif()
