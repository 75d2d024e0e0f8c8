# SPDX-License-Identifier: MIT
# A user's project: the same program in C and C++, with the shared library and with the static one.
cmake_minimum_required(VERSION 4.4)
project(consumer LANGUAGES C CXX)
set(VERSION_WANTED 0.1 CACHE STRING "Of libregfast")
find_package(Regfast ${VERSION_WANTED} REQUIRED)

configure_file(../uses.c uses.cpp COPYONLY)
foreach(kind shared static)
    add_executable(c_${kind} ../uses.c own_names.c)
    set_target_properties(c_${kind} PROPERTIES C_STANDARD 99)
    add_executable(cxx_${kind} ${CMAKE_CURRENT_BINARY_DIR}/uses.cpp)
    set_target_properties(cxx_${kind} PROPERTIES CXX_STANDARD 17 CXX_EXTENSIONS OFF)
endforeach()
foreach(language c cxx)
    target_link_libraries(${language}_shared PRIVATE Regfast::regfast)
    target_link_libraries(${language}_static PRIVATE Regfast::regfast_static)
endforeach()
