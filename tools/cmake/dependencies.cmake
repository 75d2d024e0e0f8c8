# SPDX-License-Identifier: MIT
# Finds what the build needs. If anything is missing, one error names all of its packages.
set(missing_packages)

# rf_need_library(NAME MODULE PACKAGE): defines the target PkgConfig::RF_NAME for a module of pkg-config.
# The results are cached, so without the prefix they could replace those of a parent project.
macro(rf_need_library name module package)
    pkg_check_modules(RF_${name} IMPORTED_TARGET ${module})
    if(NOT RF_${name}_FOUND)
        list(APPEND missing_packages ${package})
    endif()
endmacro()

# rf_need_program(VARIABLE PROGRAM PACKAGE): sets the variable to the program's path.
macro(rf_need_program variable program package)
    find_program(${variable} ${program})
    if(NOT ${variable})
        list(APPEND missing_packages ${package})
    endif()
endmacro()

find_package(Threads REQUIRED)
find_package(PkgConfig)
if(NOT PKG_CONFIG_FOUND)
    list(APPEND missing_packages pkgconf)
endif()
rf_need_library(CK ck libck-dev)
rf_need_library(CRYPTO libcrypto libssl-dev)
rf_need_library(SSL libssl libssl-dev)
rf_need_library(XXHASH libxxhash libxxhash-dev)
rf_need_library(ZLIB zlib zlib1g-dev)

if(PROJECT_IS_TOP_LEVEL)
    rf_need_library(INIH inih libinih-dev)
    rf_need_library(JANSSON jansson libjansson-dev)
    rf_need_library(NGHTTP2 libnghttp2 libnghttp2-dev)
    rf_need_library(PROTOBUF_C libprotobuf-c libprotobuf-c-dev)
    rf_need_library(URING liburing liburing-dev)
    rf_need_program(PROTOC protoc protobuf-compiler)
    rf_need_program(PROTOC_GEN_C protoc-gen-c protobuf-c-compiler)
    rf_require_python()
    rf_need_program(SCDOC scdoc scdoc)

    add_library(rf_curl INTERFACE)
    if(RF_STATIC)
        find_package(CURL CONFIG REQUIRED)
        target_link_libraries(rf_curl INTERFACE $<LINK_ONLY:CURL::libcurl>)
    else() # The programs load libcurl on first use: see net/outbound/curl.h.
        # Before 7.87, libcurl raises SIGPIPE when a server resets a TLS connection.
        rf_need_library(CURL libcurl>=7.87 libcurl4-openssl-dev)
        target_include_directories(rf_curl SYSTEM INTERFACE ${RF_CURL_INCLUDE_DIRS})
        target_link_libraries(rf_curl INTERFACE ${CMAKE_DL_LIBS})
    endif()
    if(NOT RF_MIMALLOC_SOURCE)
        find_package(mimalloc QUIET) # Versions 2 and 3 work, but asking for 2 would refuse 3.
        if(NOT mimalloc_FOUND)
            list(APPEND missing_packages libmimalloc-dev)
        endif()
    endif()
    if(BUILD_TESTING)
        rf_need_library(CMOCKA cmocka libcmocka-dev)
    endif()
endif()

if(missing_packages)
    list(REMOVE_DUPLICATES missing_packages)
    list(JOIN missing_packages " " names)
    message(FATAL_ERROR "regfast needs packages that are missing or too old. On Debian or Ubuntu, run:\n"
                        "  sudo apt install ${names}\n"
                        "${PROJECT_SOURCE_DIR}/tools/common.sh has their names for dnf and pacman.")
endif()
target_link_libraries(PkgConfig::RF_SSL INTERFACE PkgConfig::RF_CRYPTO) # Static libraries need this order.
