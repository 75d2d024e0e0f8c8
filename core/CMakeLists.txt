# SPDX-License-Identifier: MIT
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
add_library(rf_core STATIC ${sources})
target_link_libraries(rf_core PUBLIC PkgConfig::CK PkgConfig::XXHASH PkgConfig::CRYPTO PkgConfig::ZLIB)
