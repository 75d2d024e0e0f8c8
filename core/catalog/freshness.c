/* SPDX-License-Identifier: MIT */
#include "core/catalog/freshness.h"

const char *rf_cluster_state_name(enum rf_cluster_state cluster_state)
{
    static const char *const names[] = {"current", "alone", "stale", "unavailable"};
    return names[cluster_state];
}

bool rf_is_in_namespace(struct rf_slice group, const char *namespace)
{
    if (namespace == nullptr) {
        return true;
    }
    const size_t size = strlen(namespace);
    return group.size > size && group.data[group.size - size - 1] == '.' &&
           memcmp(group.data + group.size - size, namespace, size) == 0;
}

bool rf_freshness_is_away(const struct rf_freshness *freshness, enum rf_member_source source,
                          struct rf_slice group)
{
    if (freshness->namespaces[source] == nullptr || group.size == 0) {
        return freshness->external_states[source] != RF_CLUSTER_CURRENT;
    }
    for (uint64_t bits = freshness->stale_namespaces[source]; bits != 0; bits &= bits - 1) {
        if (rf_is_in_namespace(group, freshness->namespaces[source][__builtin_ctzll(bits)])) {
            return true;
        }
    }
    return false;
}
