# SPDX-License-Identifier: MIT
# Only this example needs hiredis, and it is left out without it.
pkg_check_modules(RF_HIREDIS IMPORTED_TARGET hiredis)
if(RF_HIREDIS_FOUND)
    add_executable(example_shard shard.c)
    target_link_libraries(example_shard PRIVATE regfast PkgConfig::RF_HIREDIS Threads::Threads)
    set_target_properties(example_shard PROPERTIES OUTPUT_NAME shard
                          RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/examples)
endif()
install(FILES shard.c shard.lua shard.py DESTINATION ${CMAKE_INSTALL_DOCDIR}/client/examples/shard
        COMPONENT development)
