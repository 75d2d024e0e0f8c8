# SPDX-License-Identifier: MIT
# The target `wheel` writes the Python package to wheel/, with a library that needs only glibc.
find_library(WHEEL_CK libck.a HINTS ${CK_LIBDIR})
find_library(WHEEL_XXHASH libxxhash.a HINTS ${XXHASH_LIBDIR})
find_library(WHEEL_CRYPTO libcrypto.a HINTS ${CRYPTO_LIBDIR})
if(RF_SANITIZE OR NOT (WHEEL_CK AND WHEEL_XXHASH AND WHEEL_CRYPTO))
    message(STATUS "No target wheel: it needs libck.a, libxxhash.a, libcrypto.a, and no sanitizer")
    return()
endif()

set(folder ${PROJECT_BINARY_DIR}/wheel)
set(exports ${PROJECT_SOURCE_DIR}/client/regfast.map)
add_library(regfast_wheel_library SHARED $<TARGET_OBJECTS:rf_client_objects>)
# As files, since the targets would bring the shared forms of the three libraries.
target_link_libraries(regfast_wheel_library PRIVATE $<TARGET_FILE:rf_gossip> $<TARGET_FILE:rf_core>
                      ${WHEEL_CK} ${WHEEL_XXHASH} ${WHEEL_CRYPTO} Threads::Threads m)
add_dependencies(regfast_wheel_library rf_gossip rf_core)
target_link_options(regfast_wheel_library PRIVATE -s -Wl,--version-script=${exports} -Wl,-z,defs)
set_target_properties(regfast_wheel_library PROPERTIES OUTPUT_NAME regfast SOVERSION 0
                      LIBRARY_OUTPUT_DIRECTORY ${folder} LINK_DEPENDS ${exports}
                      SKIP_BUILD_RPATH ON EXCLUDE_FROM_ALL $<NOT:$<BOOL:${BUILD_TESTING}>>)
add_custom_target(wheel ${CMAKE_CURRENT_SOURCE_DIR}/wheel $<TARGET_FILE:regfast_wheel_library>
                  ${folder} ${CMAKE_SYSROOT} VERBATIM)
