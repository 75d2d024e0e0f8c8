# SPDX-License-Identifier: MIT
# Everything except the commands, so that tests can link it.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS io/*.c load/*.c report/*.c fixture/*.c)
add_library(rf_bench STATIC ${sources} ring/baseline.c ring/microbench.c)
target_link_libraries(rf_bench PUBLIC rf_common rf_client rf_gossip rf_core PkgConfig::RF_JANSSON PkgConfig::RF_SSL Threads::Threads m
                      PRIVATE rf_net PkgConfig::RF_URING PkgConfig::RF_NGHTTP2)

# For the report: the compiler flags, including hardening and sanitizers, and whether the build is
# optimized.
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

# `regfast bench` starts this program (tools/regfast/bench.c). regfast finds it, and it finds the
# registry, by relative paths that are the same in the build tree and when installed.
set(helpers ${CMAKE_INSTALL_LIBEXECDIR}/regfast)
file(RELATIVE_PATH helpers_from_bin ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_LIBEXECDIR}/regfast)
file(RELATIVE_PATH bin_from_helpers ${CMAKE_INSTALL_FULL_LIBEXECDIR}/regfast ${CMAKE_INSTALL_FULL_BINDIR})
if(helpers_from_bin MATCHES "^\\.\\./\\.\\./")
    message(FATAL_ERROR "CMAKE_INSTALL_LIBEXECDIR is ${CMAKE_INSTALL_FULL_LIBEXECDIR}: it must be below the "
                        "parent of CMAKE_INSTALL_BINDIR, ${CMAKE_INSTALL_FULL_BINDIR}/..")
endif()
set(RF_BENCH_DIR ${helpers_from_bin} PARENT_SCOPE) # for tools/regfast

rf_protobuf(rf_etcd_generated scale/etcd.proto)

file(GLOB program_sources CONFIGURE_DEPENDS client/*.c command/*.c local/*.c scale/*.c)
add_executable(bench ${program_sources} ring/ring.c)
target_link_libraries(bench PRIVATE rf_bench rf_etcd_generated PkgConfig::RF_NGHTTP2)
target_compile_definitions(bench PRIVATE BENCH_REGISTRY="${bin_from_helpers}/registry"
                           BENCH_REGFAST="${bin_from_helpers}/regfast")
if(RF_SANITIZE)
    target_compile_definitions(bench PRIVATE BENCH_IS_SANITIZED)
endif()
# Loop alignment changes the results by 3 %, so it must not depend on unrelated code.
set_source_files_properties(ring/ring.c PROPERTIES COMPILE_OPTIONS -falign-loops=64)
set_target_properties(bench PROPERTIES
                      RUNTIME_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${helpers_from_bin})
install(TARGETS bench RUNTIME DESTINATION ${helpers} COMPONENT bench)
# compare.py builds its grpc-go server when it runs, so this build needs no Go.
foreach(script compare.py report.py grpc_peer.go)
    configure_file(scripts/${script} ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${helpers_from_bin}/${script} COPYONLY)
endforeach()
install(PROGRAMS scripts/compare.py scripts/report.py DESTINATION ${helpers} COMPONENT bench)
install(FILES scripts/grpc_peer.go DESTINATION ${helpers} COMPONENT bench)
