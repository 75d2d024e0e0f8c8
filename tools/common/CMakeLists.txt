# SPDX-License-Identifier: MIT
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
add_library(rf_common STATIC ${sources})
target_link_libraries(rf_common PUBLIC rf_core)
