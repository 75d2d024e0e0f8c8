# SPDX-License-Identifier: MIT
file(GLOB_RECURSE sources CONFIGURE_DEPENDS replica/*.c connection/*.c member/*.c calls/*.c)
add_library(rf_client_objects OBJECT ${sources})
target_link_libraries(rf_client_objects PRIVATE rf_core rf_gossip PkgConfig::RF_SSL)
# Its lookups are leaf functions in which every instruction counts.
set_source_files_properties(replica/local.c PROPERTIES COMPILE_OPTIONS -momit-leaf-frame-pointer)

# For users: libregfast.so and libregfast.a, which contain core and gossip and export only regfast.h.
add_library(regfast SHARED $<TARGET_OBJECTS:rf_client_objects>)
# In the wheel of a release, OpenSSL is static, so libssl must come before the libcrypto that core brings.
target_link_libraries(regfast PRIVATE PkgConfig::RF_SSL rf_gossip rf_core Threads::Threads)
target_link_options(regfast PRIVATE
                    -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/regfast.map -Wl,-z,defs)
# The thread of a DNS lookup can outlive its client, so dlclose must not unmap the code.
set(no_unload -Wl,-z,nodelete)
target_link_options(regfast PRIVATE ${no_unload})
if(RF_SANITIZE)
    # The sanitizers' runtime is in the program, not in its libraries.
    target_link_options(regfast PRIVATE -Wl,-z,undefs)
endif()
# Until 1.0, each minor release may change the structs, and so has a soname of its own.
file(STRINGS regfast.map abi REGEX "^REGFAST_")
string(REGEX MATCH "[0-9.]+" abi "${abi}")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS regfast.map)
if(abi VERSION_LESS 1 AND abi VERSION_LESS ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
    message(FATAL_ERROR "Version ${PROJECT_VERSION} needs a newer soname than libregfast.so.${abi}. "
                        "Change the version in client/c/regfast.map.")
endif()
set_target_properties(regfast PROPERTIES SOVERSION ${abi}
                      LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/regfast.map)

# An archive has no version script. All objects are combined into one, whose hidden symbols are then
# made local, so that they cannot clash with those of the application. That needs machine code: ld -r
# and objcopy would leave the intermediate code of link-time optimization as it is.
foreach(part rf_client_objects rf_gossip rf_core)
    set_target_properties(${part} PROPERTIES INTERPROCEDURAL_OPTIMIZATION OFF)
    target_compile_options(${part} PRIVATE -fno-lto)
endforeach()
set(combined_object ${CMAKE_CURRENT_BINARY_DIR}/regfast${CMAKE_C_OUTPUT_EXTENSION})
add_custom_command(
    OUTPUT ${combined_object}
    COMMAND ${CMAKE_LINKER} -r -o ${combined_object} $<TARGET_OBJECTS:rf_client_objects>
            $<TARGET_FILE:rf_gossip> $<TARGET_FILE:rf_core>
    COMMAND ${CMAKE_OBJCOPY} --localize-hidden ${combined_object}
    DEPENDS rf_client_objects $<TARGET_OBJECTS:rf_client_objects> rf_gossip rf_core
    COMMAND_EXPAND_LISTS VERBATIM)
add_library(regfast_static STATIC ${combined_object})
set_target_properties(regfast_static PROPERTIES OUTPUT_NAME regfast LINKER_LANGUAGE C)
# The dependencies of the archive.
set(static_needs ${RF_CK_STATIC_LDFLAGS} ${RF_XXHASH_STATIC_LDFLAGS} ${RF_SSL_STATIC_LDFLAGS} ${RF_CRYPTO_STATIC_LDFLAGS}
    ${RF_ZLIB_STATIC_LDFLAGS} -lm -pthread ${no_unload})
list(REMOVE_DUPLICATES static_needs)
foreach(directory ${CMAKE_C_IMPLICIT_LINK_DIRECTORIES}) # searched by default
    list(REMOVE_ITEM static_needs -L${directory})
endforeach()
target_link_libraries(regfast_static INTERFACE ${static_needs})

# Copy the public headers, so that users cannot include the private ones beside them.
file(GLOB headers RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS regfast.h regfast/*.h)
foreach(header ${headers})
    configure_file(${header} include/${header} COPYONLY)
endforeach()
foreach(library regfast regfast_static)
    target_include_directories(${library} INTERFACE
                               $<BUILD_INTERFACE:${CMAKE_CURRENT_BINARY_DIR}/include>)
    add_library(Regfast::${library} ALIAS ${library})
endforeach()

if(NOT PROJECT_IS_TOP_LEVEL) # The parent's installed programs need only the shared library.
    install(TARGETS regfast LIBRARY NAMELINK_SKIP)
    return()
endif()

# For our own programs, which link core themselves.
add_library(rf_client STATIC $<TARGET_OBJECTS:rf_client_objects>)
target_link_libraries(rf_client PUBLIC rf_core PRIVATE rf_gossip PkgConfig::RF_SSL)

# Rewrites the baseline that tests/system/library/test_abi.py compares with. abidw recognizes public
# headers by their base name, so a header that defines an opaque struct must have another one.
add_custom_target(abi_baseline
    COMMAND abidw --no-architecture --no-corpus-path --no-comp-dir-path --no-elf-needed --no-show-locs
            --short-locs --type-id-style hash --exported-interfaces-only --drop-undefined-syms
            --drop-private-types --headers-dir ${CMAKE_CURRENT_BINARY_DIR}/include
            --out-file ${CMAKE_CURRENT_SOURCE_DIR}/regfast.abi $<TARGET_FILE:regfast> VERBATIM)

# The prefix is relative to the .pc file, so that an installation is relocatable. Appending an absolute
# directory replaces the prefix.
cmake_path(APPEND pc_dir ${CMAKE_INSTALL_PREFIX}/ ${CMAKE_INSTALL_LIBDIR} pkgconfig)
file(RELATIVE_PATH pc_to_prefix ${pc_dir} ${CMAKE_INSTALL_PREFIX}/)
cmake_path(APPEND pc_libdir [[${prefix}]] ${CMAKE_INSTALL_LIBDIR})
cmake_path(APPEND pc_includedir [[${prefix}]] ${CMAKE_INSTALL_INCLUDEDIR})
list(JOIN static_needs " " pc_libs_private)
configure_file(regfast.pc.in regfast.pc @ONLY)
install(TARGETS regfast regfast_static EXPORT Regfast
        LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT library
        NAMELINK_COMPONENT development
        ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT development
        INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(DIRECTORY regfast DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT development)
install(FILES regfast.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT development)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/regfast.pc
        DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT development)

# find_package(Regfast): the targets depend on no other package, so the export file is sufficient.
include(CMakePackageConfigHelpers)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/Regfast)
install(EXPORT Regfast FILE RegfastConfig.cmake NAMESPACE Regfast:: DESTINATION ${package_dir}
        COMPONENT development)
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/RegfastConfigVersion.cmake
                                 COMPATIBILITY SameMajorVersion)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/RegfastConfigVersion.cmake DESTINATION ${package_dir}
        COMPONENT development)
