# SPDX-License-Identifier: MIT
# The target `wheel` writes the Python package to wheel/, with a library that needs only glibc.
if(RF_SANITIZE)
    return() # Python has no sanitizer runtime
endif()
set(archives)
foreach(name ck xxhash ssl crypto z zstd) # libcrypto may need the last two
    find_library(WHEEL_${name} lib${name}.a)
    if(NOT WHEEL_${name})
        message(STATUS "No target wheel: it needs lib${name}.a")
        return()
    endif()
    list(APPEND archives ${WHEEL_${name}})
endforeach()

set(directory ${PROJECT_BINARY_DIR}/wheel)
set(exports ${PROJECT_SOURCE_DIR}/client/c/regfast.map)
add_library(regfast_wheel_library SHARED $<TARGET_OBJECTS:rf_client_objects>)
# As files, since the targets would bring the shared forms of the libraries.
target_link_libraries(regfast_wheel_library PRIVATE $<TARGET_FILE:rf_gossip> $<TARGET_FILE:rf_core>
                      ${archives} Threads::Threads m)
add_dependencies(regfast_wheel_library rf_gossip rf_core)
target_link_options(regfast_wheel_library PRIVATE -s -Wl,--version-script=${exports} -Wl,-z,defs)
set_target_properties(regfast_wheel_library PROPERTIES OUTPUT_NAME regfast SOVERSION 0
                      LIBRARY_OUTPUT_DIRECTORY ${directory} LINK_DEPENDS ${exports}
                      SKIP_BUILD_RPATH ON EXCLUDE_FROM_ALL $<NOT:$<BOOL:${BUILD_TESTING}>>)
add_custom_target(wheel ${PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/wheel $<TARGET_FILE:regfast_wheel_library>
                  ${directory} ${CMAKE_SYSROOT} VERBATIM)
