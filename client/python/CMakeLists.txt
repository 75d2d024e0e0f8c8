# SPDX-License-Identifier: MIT
# pip runs this file through scikit-build-core. It builds libregfast into the Python package.
cmake_minimum_required(VERSION 4.4)
project(regfast_python LANGUAGES C)
set(RF_BUNDLED_LICENCES "" CACHE STRING "The licence files of the libraries that are linked statically")

cmake_path(SET top NORMALIZE ${PROJECT_SOURCE_DIR}/../..)
if(NOT EXISTS ${top}/client/c/regfast.h)
    message(FATAL_ERROR "${top} does not have the sources of libregfast. "
                        "Run `pip install ./client/python` in a complete clone of regfast.")
endif()
add_subdirectory(${top} regfast EXCLUDE_FROM_ALL)

set_target_properties(regfast PROPERTIES EXCLUDE_FROM_ALL OFF INSTALL_RPATH_USE_LINK_PATH ON)
install(TARGETS regfast LIBRARY DESTINATION regfast NAMELINK_SKIP)
install(FILES ${top}/LICENSE ${RF_BUNDLED_LICENCES} DESTINATION ${SKBUILD_METADATA_DIR}/licenses)
