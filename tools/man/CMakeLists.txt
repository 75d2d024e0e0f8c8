# SPDX-License-Identifier: MIT
# Manual pages: section 1 is written in scdoc, section 3 is made from regfast.h by a Python program.
file(GLOB pages CONFIGURE_DEPENDS *.scd)
foreach(page ${pages})
    get_filename_component(name ${page} NAME_WLE)
    set(output ${CMAKE_CURRENT_BINARY_DIR}/${name})
    add_custom_command(OUTPUT ${output}
                       COMMAND sh -c "\"$1\" <\"$2\" >\"$3\"" sh ${SCDOC} ${page} ${output}
                       DEPENDS ${page} VERBATIM)
    list(APPEND outputs ${output})
    install(FILES ${output} DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
endforeach()
add_custom_target(man ALL DEPENDS ${outputs})

set(api ${PROJECT_SOURCE_DIR}/tools/api)
set(header ${PROJECT_SOURCE_DIR}/client/c/regfast.h)
set(directory ${CMAKE_CURRENT_BINARY_DIR}/man3)
file(GLOB parts CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/client/c/regfast/*.h)
file(GLOB examples CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/client/examples/*.c)
add_custom_command(OUTPUT ${directory}.stamp
                   COMMAND ${CMAKE_COMMAND} -E rm -rf ${directory}
                   COMMAND ${CMAKE_COMMAND} -E make_directory ${directory}
                   COMMAND ${PYTHON3} ${api}/pages ${PROJECT_VERSION} ${header}
                           ${PROJECT_SOURCE_DIR}/client/examples ${directory}
                   COMMAND ${CMAKE_COMMAND} -E touch ${directory}.stamp
                   DEPENDS ${api}/pages ${api}/header.py ${header} ${parts} ${examples} VERBATIM)
add_custom_target(man3 ALL DEPENDS ${directory}.stamp)
install(DIRECTORY ${directory}/ DESTINATION ${CMAKE_INSTALL_MANDIR}/man3 COMPONENT development)
