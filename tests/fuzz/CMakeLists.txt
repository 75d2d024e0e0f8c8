# SPDX-License-Identifier: MIT
# A fuzz target is fuzz_<thing>.c with LLVMFuzzerTestOneInput. In every build it becomes
# replay_<thing>, a test that feeds it each file of corpus/<thing>/; with RF_FUZZ also the libFuzzer
# program fuzz_<thing>, which a test runs from the same inputs, for as many seconds as the environment
# says (tools/test: 30; else 5). A longer hunt: tests/soak/fuzz.
#
# The targets of the gossip codec start from the recorded messages, which are kept once, as
# hexadecimal text: the replay program reads it, and unpacks it for libFuzzer.
set(vectors_dir ${CMAKE_CURRENT_SOURCE_DIR}/../vectors/serf)
set(packet_inputs ${vectors_dir})
set(stream_inputs ${vectors_dir})
set(lzw_inputs ${vectors_dir})
set(serf_message_inputs ${vectors_dir})

# libFuzzer sees new branches because the code counts them, and that makes it two to three times slower.
# So the fuzzers have a library of their own, of the directories that they reach, and no other test counts.
if(RF_FUZZ)
    add_custom_target(fuzzers)
    foreach(directory core gossip net client tools/common tests/support)
        file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${directory}/*.c)
        list(APPEND counting_sources ${sources})
    endforeach()
    list(FILTER counting_sources EXCLUDE REGEX "/net/(outbound|peer|source|store)/")
    list(APPEND counting_sources ${PROJECT_SOURCE_DIR}/net/peer/frame.c ${PROJECT_SOURCE_DIR}/net/source/group.c)
    foreach(name slice groups reflector)
        list(APPEND counting_sources ${PROJECT_SOURCE_DIR}/net/source/kubernetes/${name}.c)
    endforeach()
    foreach(name frames formats hold layout options seals store)
        list(APPEND counting_sources ${PROJECT_SOURCE_DIR}/net/source/etcd/${name}.c)
    endforeach()
    list(FILTER counting_sources EXCLUDE REGEX
         "/(gossip/node|net/engine|net/server|client/examples)/|/failed\\.c$")
    add_library(rf_counting STATIC ${counting_sources})
    set_target_properties(rf_counting PROPERTIES EXPORT_COMPILE_COMMANDS OFF) # clang-tidy reads each source once
    target_compile_options(rf_counting PUBLIC -fsanitize=fuzzer-no-link)
    target_compile_definitions(rf_counting PRIVATE RF_TESTS_DIR="${PROJECT_SOURCE_DIR}/tests")
    target_link_libraries(rf_counting PUBLIC PkgConfig::RF_CK PkgConfig::RF_XXHASH PkgConfig::RF_SSL PkgConfig::RF_CRYPTO PkgConfig::RF_ZLIB
                          PkgConfig::RF_URING PkgConfig::RF_JANSSON PkgConfig::RF_NGHTTP2 rf_generated
                          rf_rules_generated rf_sources_generated Threads::Threads m resolv)
endif()

add_library(rf_replay STATIC replay_main.c)
target_link_libraries(rf_replay PUBLIC rf_test_support rf_registry rf_client rf_net rf_gossip rf_core
                      Threads::Threads m)

file(GLOB fuzz_sources CONFIGURE_DEPENDS fuzz_*.c)

# The differential fuzzer needs llhttp: the library, or the generated source of Debian's node-llhttp.
pkg_check_modules(LLHTTP QUIET IMPORTED_TARGET libllhttp)
find_path(LLHTTP_SOURCE_DIR llhttp.c PATHS /usr/share/llhttp)
find_path(LLHTTP_HEADER_DIR llhttp.h PATHS /usr/share/include/llhttp)
if(LLHTTP_FOUND)
    set(http_llhttp_libraries PkgConfig::LLHTTP)
elseif(LLHTTP_SOURCE_DIR AND LLHTTP_HEADER_DIR)
    add_library(rf_llhttp STATIC ${LLHTTP_SOURCE_DIR}/api.c ${LLHTTP_SOURCE_DIR}/http.c ${LLHTTP_SOURCE_DIR}/llhttp.c)
    set_target_properties(rf_llhttp PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
    target_include_directories(rf_llhttp SYSTEM PUBLIC ${LLHTTP_HEADER_DIR})
    # Only our code is under test, but llhttp's branches guide the fuzzer.
    target_compile_options(rf_llhttp PRIVATE -w -fno-sanitize=undefined $<$<BOOL:${RF_FUZZ}>:-fsanitize=fuzzer-no-link>)
    set(http_llhttp_libraries rf_llhttp)
else()
    message(STATUS "No fuzzer http_llhttp: it needs llhttp (libllhttp-dev or node-llhttp)")
    list(FILTER fuzz_sources EXCLUDE REGEX "_llhttp\\.c$")
endif()

foreach(source ${fuzz_sources})
    get_filename_component(name ${source} NAME_WE)
    string(REGEX REPLACE "^fuzz_" "" thing ${name})
    set(inputs ${${thing}_inputs})
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${thing})
        list(APPEND inputs ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${thing})
    endif()

    add_executable(replay_${thing} ${source})
    target_link_libraries(replay_${thing} PRIVATE rf_replay ${${thing}_libraries})
    set(programs replay_${thing})
    add_test(NAME fuzz.replay_${thing} COMMAND replay_${thing} ${inputs})
    set_tests_properties(fuzz.replay_${thing} PROPERTIES TIMEOUT 900 LABELS corpus)

    if(RF_FUZZ)
        add_executable(${name} ${source})
        target_link_libraries(${name} PRIVATE rf_counting ${${thing}_libraries})
        target_link_options(${name} PRIVATE -fsanitize=fuzzer)
        add_dependencies(fuzzers ${name})
        list(APPEND programs ${name})
        set(corpus ${CMAKE_CURRENT_BINARY_DIR}/corpus/${thing})
        file(MAKE_DIRECTORY ${corpus})
        add_test(NAME fuzz.corpus_${thing} COMMAND replay_${thing} --write ${corpus} ${inputs})
        set_tests_properties(fuzz.corpus_${thing} PROPERTIES FIXTURES_SETUP corpus_${thing}
                             TIMEOUT 900 LABELS fuzz)
        add_test(NAME fuzz.run_${thing}
                 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run $<TARGET_FILE:${name}>
                         ${CMAKE_CURRENT_BINARY_DIR}/ ${corpus})
        set_tests_properties(fuzz.run_${thing} PROPERTIES FIXTURES_REQUIRED corpus_${thing}
                             TIMEOUT 6000 LABELS fuzz)
    endif()

    set_target_properties(${programs} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
endforeach()
