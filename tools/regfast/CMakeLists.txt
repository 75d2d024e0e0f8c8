# SPDX-License-Identifier: MIT
# The program has the same name as the library, so its target has another name.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
add_executable(regfast_program ${sources})
set_target_properties(regfast_program PROPERTIES OUTPUT_NAME regfast)
target_link_libraries(regfast_program PRIVATE rf_common rf_outbound rf_client rf_core PkgConfig::RF_JANSSON Threads::Threads)
target_compile_definitions(regfast_program PRIVATE RF_BENCH_DIR="${RF_BENCH_DIR}")
rf_program(regfast_program)

install(FILES completion/regfast.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
        RENAME regfast)
install(FILES completion/_regfast DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions)
install(FILES completion/regfast.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
