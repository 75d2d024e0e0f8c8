# SPDX-License-Identifier: MIT
# Everything but main is a library, for the tests.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
add_library(rf_registry STATIC ${sources})
target_link_libraries(rf_registry PUBLIC rf_common rf_client rf_sources PkgConfig::RF_INIH)

add_executable(registry main.c)
target_link_libraries(registry PRIVATE rf_registry)
rf_program(registry)

install(FILES ../packaging/monitoring/alerts.yml ../packaging/monitoring/dashboard.json
        DESTINATION ${CMAKE_INSTALL_DATADIR}/regfast)
install(DIRECTORY ../packaging/proxies DESTINATION ${CMAKE_INSTALL_DATADIR}/regfast)
