# SPDX-License-Identifier: MIT
file(GLOB_RECURSE sources CONFIGURE_DEPENDS replica/*.c connection/*.c calls/*.c)
add_library(rf_client_objects OBJECT ${sources})
target_link_libraries(rf_client_objects PRIVATE rf_core rf_gossip)
# Its lookups are leaves, and an instruction less is time.
set_source_files_properties(replica/local.c PROPERTIES COMPILE_OPTIONS -momit-leaf-frame-pointer)

# For our own programs, which use core too and so have it once.
add_library(rf_client STATIC $<TARGET_OBJECTS:rf_client_objects>)
target_link_libraries(rf_client PUBLIC rf_core PRIVATE rf_gossip)

# For everybody else's: libregfast.so and libregfast.a with all that they need of ours inside, and
# nothing to be seen but regfast.h.
#
# The number in the soname goes up when a program built before would break.
add_library(regfast SHARED $<TARGET_OBJECTS:rf_client_objects>)
target_link_libraries(regfast PRIVATE rf_gossip rf_core Threads::Threads)
target_link_options(regfast PRIVATE
                    -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/regfast.map -Wl,-z,defs)
if(RF_SANITIZE)
    # The sanitizers' runtime is in the program, not in its libraries.
    target_link_options(regfast PRIVATE -Wl,-z,undefs)
endif()
set_target_properties(regfast PROPERTIES VERSION ${PROJECT_VERSION} SOVERSION 0
                      LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/regfast.map)

# An archive has no version script: its one object is linked from all of ours, and what is hidden
# then becomes local, so that a program's own rf_ names, or other libraries', do not meet ours.
set(combined_object ${CMAKE_CURRENT_BINARY_DIR}/regfast${CMAKE_C_OUTPUT_EXTENSION})
add_custom_command(
    OUTPUT ${combined_object}
    COMMAND ${CMAKE_LINKER} -r -o ${combined_object} $<TARGET_OBJECTS:rf_client_objects>
            $<TARGET_FILE:rf_gossip> $<TARGET_FILE:rf_core>
    COMMAND ${CMAKE_OBJCOPY} --localize-hidden ${combined_object}
    DEPENDS $<TARGET_OBJECTS:rf_client_objects> rf_gossip rf_core
    COMMAND_EXPAND_LISTS VERBATIM)
add_library(regfast_static STATIC ${combined_object})
set_target_properties(regfast_static PROPERTIES OUTPUT_NAME regfast LINKER_LANGUAGE C)
# What the archive wants beside it; the shared library names its own.
set(static_needs ${CK_STATIC_LDFLAGS} ${XXHASH_STATIC_LDFLAGS} ${CRYPTO_STATIC_LDFLAGS} ${ZLIB_STATIC_LDFLAGS} -lm -pthread)
list(REMOVE_DUPLICATES static_needs)
foreach(folder ${CMAKE_C_IMPLICIT_LINK_DIRECTORIES}) # this machine's, and searched anyway
    list(REMOVE_ITEM static_needs -L${folder})
endforeach()
target_link_libraries(regfast_static INTERFACE ${static_needs})

# The header alone, as it is when installed: the private ones beside it are nobody's business.
configure_file(regfast.h include/regfast.h COPYONLY)
foreach(library regfast regfast_static)
    target_include_directories(${library} INTERFACE
                               $<BUILD_INTERFACE:${CMAKE_CURRENT_BINARY_DIR}/include>)
endforeach()

# Rewrites the baseline that tests/system/library/test_abi.py compares with.
add_custom_target(abi_baseline
    COMMAND abidw --no-architecture --no-corpus-path --no-comp-dir-path --no-elf-needed --no-show-locs
            --short-locs --type-id-style hash --exported-interfaces-only --drop-undefined-syms
            --drop-private-types --headers-dir ${CMAKE_CURRENT_BINARY_DIR}/include
            --out-file ${CMAKE_CURRENT_SOURCE_DIR}/regfast.abi $<TARGET_FILE:regfast> VERBATIM)

# The prefix is told from where the file is found, so that a tree can be installed and moved anywhere.
file(RELATIVE_PATH pc_to_prefix /prefix/${CMAKE_INSTALL_LIBDIR}/pkgconfig /prefix)
list(JOIN static_needs " " pc_libs_private)
configure_file(regfast.pc.in regfast.pc @ONLY)
install(TARGETS regfast regfast_static EXPORT Regfast
        LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT library
        NAMELINK_COMPONENT development
        ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT development
        INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES regfast.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT development)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/regfast.pc
        DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT development)

# find_package(Regfast): the targets need nothing of other packages, so they are the whole of it.
include(CMakePackageConfigHelpers)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/Regfast)
install(EXPORT Regfast FILE RegfastConfig.cmake NAMESPACE Regfast:: DESTINATION ${package_dir}
        COMPONENT development)
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/RegfastConfigVersion.cmake
                                 COMPATIBILITY SameMajorVersion)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/RegfastConfigVersion.cmake DESTINATION ${package_dir}
        COMPONENT development)

add_subdirectory(examples)
