# SPDX-License-Identifier: MIT
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
add_library(rf_gossip STATIC ${sources})
target_link_libraries(rf_gossip PUBLIC rf_core PRIVATE PkgConfig::RF_CRYPTO Threads::Threads m)
