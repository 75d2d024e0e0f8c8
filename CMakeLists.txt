# SPDX-License-Identifier: MIT
# As a subproject, for example with FetchContent, this builds only libregfast.
include(tools/cmake/toolchain.cmake)
rf_require_version(CMake ${CMAKE_VERSION} 4.4)
cmake_minimum_required(VERSION 4.4)
set(parent_version "${CMAKE_PROJECT_VERSION}")
project(regfast VERSION 0.7.0 LANGUAGES C
        DESCRIPTION "Service registry: Serf gossip, consistent hashing, io_uring")

if(NOT CMAKE_SYSTEM_NAME STREQUAL Linux)
    message(FATAL_ERROR "regfast needs Linux, but this is ${CMAKE_SYSTEM_NAME}. "
                        "docs/install.md shows how to run it in containers.")
endif()
try_compile(has_glibc SOURCE_FROM_CONTENT glibc.c "#include <features.h>\nint main(void) { return !__GLIBC__; }\n" NO_CACHE)
if(NOT has_glibc)
    message(FATAL_ERROR "regfast needs glibc, but ${CMAKE_C_COMPILER} does not use it. "
                        "docs/install.md lists what works on Alpine and other systems with musl.")
endif()
rf_require_compiler() # after that check, because a newer compiler is no remedy for musl
set(RF_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize= takes them: address,undefined or thread")
option(RF_FUZZ "Build the libFuzzer programs (clang only)" OFF)
option(RF_STATIC "Link registry and regfast statically; tools/release prepares the libraries" OFF)
set(RF_MIMALLOC_SOURCE "" CACHE PATH "Sources of mimalloc, to compile into the programs instead of the system's")

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_C_VISIBILITY_PRESET hidden)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
if(PROJECT_IS_TOP_LEVEL)
    if(NOT CMAKE_BUILD_TYPE)
        set(CMAKE_BUILD_TYPE Release CACHE STRING "Debug or Release" FORCE)
    endif()
    set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
    set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
    include(CheckPIESupported)
    if(NOT RF_STATIC) # -pie would cancel -static-pie
        check_pie_supported(LANGUAGES C)
    endif()
    include(GNUInstallDirs)
    option(BUILD_TESTING "Build the tests, which need cmocka; the presets do" OFF)
    include(CTest)
elseif(NOT parent_version) # project() has given our version to the parent, which has none.
    foreach(part "" _MAJOR _MINOR _PATCH _TWEAK)
        unset(CMAKE_PROJECT_VERSION${part} CACHE)
    endforeach()
endif()
include(tools/cmake/dependencies.cmake)

add_compile_definitions(_GNU_SOURCE RF_VERSION="${PROJECT_VERSION}")
add_compile_options(
    -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wold-style-definition
    -Wundef -Wvla -Wformat=2 -Wpointer-arith -Wwrite-strings -Wcast-align -Wnull-dereference
    -Wimplicit-fallthrough -Wdouble-promotion
    -g -fno-omit-frame-pointer -fno-common)
# Otherwise a designated initializer leaves the rest of a union unset.
add_compile_options($<$<C_COMPILER_ID:GNU>:-fzero-init-padding-bits=unions>)
# Error and log texts are cut at their buffer on purpose (core/base/error.h).
add_compile_options($<$<C_COMPILER_ID:GNU>:-Wno-format-truncation>)
# At -O2 gcc loses sight of what rf_error_set returns (core/base/error.h) across static functions, and then
# takes what a failed call leaves alone for unset; clang's analyzer, which sees it, stays on.
add_compile_options($<$<C_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
if(RF_SANITIZE)
    # -g1: reports name lines, and gcc takes a fifth less time.
    add_compile_options(-fsanitize=${RF_SANITIZE} -fno-sanitize-recover=all -g1)
    add_link_options(-fsanitize=${RF_SANITIZE})
    # Static runtimes, as clang has them. With gcc's two shared ones a program starts more slowly,
    # and reports of undefined behaviour ignore log_path (tools/test-count.sh).
    add_link_options("$<$<C_COMPILER_ID:GNU>:-static-libasan;-static-libubsan>")
else()
    # _FORTIFY_SOURCE hides calls from the sanitizers, so it is for the other builds.
    add_compile_options(-fstack-protector-strong -fstack-clash-protection)
    if(CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
        add_compile_options(-fcf-protection)
    elseif(CMAKE_SYSTEM_PROCESSOR STREQUAL aarch64)
        add_compile_options(-mbranch-protection=standard)
    endif()
    add_compile_options($<$<CONFIG:Release>:-U_FORTIFY_SOURCE> $<$<CONFIG:Release>:-D_FORTIFY_SOURCE=3>)
endif()
add_link_options(-Wl,-z,relro,-z,now,-z,noexecstack)
# Assertions are never compiled out (core/base/assert.h); NDEBUG would only silence libraries' own.
set(CMAKE_C_FLAGS_RELEASE "-O2")
set(CMAKE_C_FLAGS_DEBUG "-O1 -DRF_DEBUG")
add_compile_options($<$<CONFIG:>:-O2>) # A parent project may have no build type.

include_directories(${PROJECT_SOURCE_DIR})

# rf_protobuf(TARGET FILE...): a static library of the C code that protobuf-c generates from the files.
# They may import peer.proto.
function(rf_protobuf target)
    set(generated ${CMAKE_CURRENT_BINARY_DIR}/${target})
    file(MAKE_DIRECTORY ${generated})
    add_library(${target} STATIC)
    foreach(path ${ARGN})
        cmake_path(GET path PARENT_PATH directory)
        cmake_path(GET path STEM name)
        add_custom_command(OUTPUT ${generated}/${name}.pb-c.c ${generated}/${name}.pb-c.h DEPENDS ${path}
            COMMAND ${PROTOC} -I${CMAKE_CURRENT_SOURCE_DIR}/${directory} -I${PROJECT_SOURCE_DIR}/core/lease
                    --plugin=protoc-gen-c=${PROTOC_GEN_C} --c_out=${generated} ${name}.proto)
        target_sources(${target} PRIVATE ${generated}/${name}.pb-c.c)
    endforeach()
    target_include_directories(${target} SYSTEM PUBLIC ${generated})
    target_link_libraries(${target} PUBLIC PkgConfig::RF_PROTOBUF_C)
    target_compile_options(${target} PRIVATE -w)
endfunction()

add_subdirectory(core)
add_subdirectory(gossip)
add_subdirectory(client/c client)
if(NOT PROJECT_IS_TOP_LEVEL)
    return()
endif()
add_subdirectory(net)
add_subdirectory(client/examples)
add_subdirectory(bench)
add_subdirectory(tools)

install(FILES README.md CHANGELOG.md DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT development)
install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT development)
# The README's section on the design links to these sources.
foreach(source core/catalog/catalog.h core/sync/publish.h gossip/gossip.h net/protocol/binary/lookups.c
               net/reconcile/thread.c net/server/worker.c net/service/write/write_queue.h)
    cmake_path(GET source PARENT_PATH directory)
    install(FILES ${source} DESTINATION ${CMAKE_INSTALL_DOCDIR}/${directory} COMPONENT development)
endforeach()
if(BUILD_TESTING)
    add_subdirectory(tests)
else()
    enable_testing()
    set_property(DIRECTORY PROPERTY TEST_INCLUDE_FILES ${PROJECT_SOURCE_DIR}/tools/cmake/no_tests.cmake)
endif()
