# SPDX-License-Identifier: MIT
# The parsers of other programs' files: a fuzzer links them too.
file(GLOB import_sources CONFIGURE_DEPENDS import/*.c)
list(FILTER import_sources EXCLUDE REGEX "/import\\.c$")
add_library(rf_import STATIC ${import_sources})
target_link_libraries(rf_import PUBLIC rf_common rf_core PkgConfig::YAML)

# The program has the same name as the library, so its target has another name.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${import_sources})
add_executable(regfast_program ${sources})
set_target_properties(regfast_program PROPERTIES OUTPUT_NAME regfast)
target_link_libraries(regfast_program PRIVATE rf_import rf_client rf_core PkgConfig::JANSSON Threads::Threads)
target_compile_definitions(regfast_program PRIVATE RF_BENCH_DIR="${RF_BENCH_DIR}")
rf_program(regfast_program)

install(FILES completion/regfast.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
        RENAME regfast)
install(FILES completion/_regfast DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions)
install(FILES completion/regfast.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
