# SPDX-License-Identifier: MIT
# Only the registry needs the lease rules, host probing and the reconciler, so libregfast does not link protobuf-c.
file(GLOB rules_sources CONFIGURE_DEPENDS lease/*.c probing/*.c reconcile/*.c)
list(FILTER rules_sources EXCLUDE REGEX "/request\\.c$") # clients validate their requests too
if(PROJECT_IS_TOP_LEVEL)
    rf_protobuf(rf_rules_generated lease/peer.proto)
    add_library(rf_rules STATIC ${rules_sources})
    target_link_libraries(rf_rules PUBLIC rf_core rf_rules_generated)
endif()

file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${rules_sources})
add_library(rf_core STATIC ${sources})
target_link_libraries(rf_core PUBLIC PkgConfig::RF_CK PkgConfig::RF_XXHASH PkgConfig::RF_CRYPTO PkgConfig::RF_ZLIB
                      Threads::Threads m)
