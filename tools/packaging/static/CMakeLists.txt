# SPDX-License-Identifier: MIT
# Extra objects for static programs. These are objects, so the linker takes them before libc's malloc.
set(mimalloc ${RF_MIMALLOC_SOURCE}/src/static.c)
add_library(rf_static OBJECT isolate.c ${mimalloc})
set_source_files_properties(${mimalloc} PROPERTIES
                            INCLUDE_DIRECTORIES ${RF_MIMALLOC_SOURCE}/include
                            COMPILE_DEFINITIONS "MI_MALLOC_OVERRIDE;NDEBUG"
                            COMPILE_OPTIONS "-w;-std=gnu17;-fno-builtin-malloc;-ftls-model=initial-exec")
target_link_libraries(rf_static PUBLIC PkgConfig::CRYPTO ${CRYPTO_STATIC_LIBRARIES})
target_link_options(rf_static INTERFACE -static-pie)
