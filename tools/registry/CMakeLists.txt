# SPDX-License-Identifier: MIT
# Everything but main is a library, for the tests.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
add_library(rf_registry STATIC ${sources})
target_link_libraries(rf_registry PUBLIC rf_common rf_client rf_net rf_gossip rf_core PkgConfig::INIH PkgConfig::JANSSON Threads::Threads)

add_executable(registry main.c)
target_link_libraries(registry PRIVATE rf_registry)
rf_program(registry)
