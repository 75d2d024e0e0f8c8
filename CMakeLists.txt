# SPDX-License-Identifier: MIT
cmake_minimum_required(VERSION 3.25)
project(regfast VERSION 0.3.0 LANGUAGES C
        DESCRIPTION "Service registry: Serf gossip, consistent hashing, io_uring")

if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "Debug or Release" FORCE)
endif()
set(RF_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize= takes them: address,undefined or thread")
option(RF_FUZZ "Build the libFuzzer programs (clang only)" OFF)
option(RF_STATIC "Link registry and regfast statically; tools/release prepares the libraries" OFF)
set(RF_MIMALLOC_SOURCE "" CACHE PATH "Sources of mimalloc, to compile into the programs instead of the system's")

set(CMAKE_C_STANDARD 17)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_C_VISIBILITY_PRESET hidden)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
include(CheckPIESupported)
if(NOT RF_STATIC) # -pie would cancel -static-pie
    check_pie_supported(LANGUAGES C)
endif()
include(GNUInstallDirs)
option(BUILD_TESTING "Build the tests, which need cmocka; the presets do" OFF)
include(CTest)

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(CK REQUIRED IMPORTED_TARGET ck)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(URING REQUIRED IMPORTED_TARGET liburing)
pkg_check_modules(CRYPTO REQUIRED IMPORTED_TARGET libcrypto)
pkg_check_modules(SSL REQUIRED IMPORTED_TARGET libssl)
target_link_libraries(PkgConfig::SSL INTERFACE PkgConfig::CRYPTO) # in this order, if they are static
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(INIH REQUIRED IMPORTED_TARGET inih)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(PROTOBUF_C REQUIRED IMPORTED_TARGET libprotobuf-c)
pkg_check_modules(ZLIB REQUIRED IMPORTED_TARGET zlib)
if(BUILD_TESTING)
    pkg_check_modules(CMOCKA REQUIRED IMPORTED_TARGET cmocka)
endif()
add_library(rf_curl INTERFACE)
if(RF_STATIC)
    find_package(CURL CONFIG REQUIRED)
    target_link_libraries(rf_curl INTERFACE $<LINK_ONLY:CURL::libcurl>)
else()
    pkg_check_modules(CURL REQUIRED libcurl>=7.77) # loaded on first use: net/outbound/curl.h
    target_include_directories(rf_curl SYSTEM INTERFACE ${CURL_INCLUDE_DIRS})
    target_link_libraries(rf_curl INTERFACE ${CMAKE_DL_LIBS})
endif()
if(NOT RF_MIMALLOC_SOURCE)
    find_package(mimalloc REQUIRED) # 2 or later; asking for 2 would refuse 3
endif()
find_program(PYTHON3 python3 REQUIRED)
find_program(SCDOC scdoc REQUIRED)
find_program(PROTOC protoc REQUIRED)
find_program(PROTOC_GEN_C protoc-gen-c REQUIRED)

add_compile_definitions(_GNU_SOURCE RF_VERSION="${PROJECT_VERSION}")
add_compile_options(
    -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wold-style-definition
    -Wundef -Wvla -Wformat=2 -Wpointer-arith -Wwrite-strings -Wcast-align -Wnull-dereference
    -Wimplicit-fallthrough -Wdouble-promotion
    -g -fno-omit-frame-pointer -fno-common)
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
    add_compile_options($<$<CONFIG:Release>:-U_FORTIFY_SOURCE> $<$<CONFIG:Release>:-D_FORTIFY_SOURCE=2>)
endif()
add_link_options(-Wl,-z,relro,-z,now,-z,noexecstack)
# Assertions are never compiled out (core/base/assert.h); NDEBUG would only silence libraries' own.
set(CMAKE_C_FLAGS_RELEASE "-O2")
set(CMAKE_C_FLAGS_DEBUG "-O1 -DRF_DEBUG")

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
    target_link_libraries(${target} PUBLIC PkgConfig::PROTOBUF_C)
    target_compile_options(${target} PRIVATE -w)
endfunction()

add_subdirectory(core)
add_subdirectory(gossip)
add_subdirectory(net)
add_subdirectory(client/c client)
add_subdirectory(client/examples)
add_subdirectory(bench)
add_subdirectory(tools)

install(FILES README.md CHANGELOG.md DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT development)
install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT development)
if(BUILD_TESTING)
    add_subdirectory(tests)
endif()
