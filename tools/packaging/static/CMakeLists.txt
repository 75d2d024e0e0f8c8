# SPDX-License-Identifier: MIT
# What tools/release links into the programs.
if(RF_MIMALLOC_SOURCE)
    # An object, so the linker takes it before libc's malloc. It is visible, so shared libraries use it too.
    add_library(mimalloc OBJECT ${RF_MIMALLOC_SOURCE}/src/static.c)
    # Debian 12's version uses ATOMIC_VAR_INIT, which C23 has removed.
    set_target_properties(mimalloc PROPERTIES C_VISIBILITY_PRESET default C_STANDARD 17 C_EXTENSIONS ON)
    target_include_directories(mimalloc PRIVATE ${RF_MIMALLOC_SOURCE}/include)
    target_compile_definitions(mimalloc PRIVATE MI_MALLOC_OVERRIDE NDEBUG)
    target_compile_options(mimalloc PRIVATE -w -fno-builtin-malloc -ftls-model=initial-exec)
endif()
if(RF_STATIC)
    add_library(rf_static OBJECT isolate.c)
    target_link_libraries(rf_static PUBLIC PkgConfig::RF_CRYPTO ${RF_CRYPTO_STATIC_LIBRARIES})
    target_link_options(rf_static INTERFACE -static-pie)
endif()
