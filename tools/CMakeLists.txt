# SPDX-License-Identifier: MIT
# Installed programs are linked with mimalloc, unless a sanitizer provides malloc.
function(rf_program name)
    if(RF_STATIC)
        target_link_libraries(${name} PRIVATE rf_static)
    endif()
    if(NOT RF_SANITIZE)
        target_link_libraries(${name} PRIVATE mimalloc)
    endif()
    install(TARGETS ${name} RUNTIME)
endfunction()

add_subdirectory(packaging/static)
add_subdirectory(common)
add_subdirectory(regfast)
add_subdirectory(registry)
add_subdirectory(man)
