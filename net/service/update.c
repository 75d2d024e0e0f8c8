/* SPDX-License-Identifier: MIT */
#include "net/service/update.h"

struct rf_result rf_service_find_watched(const struct rf_catalog *catalog, struct rf_slice name)
{
    static const struct rf_group empty;
    const struct rf_result found = rf_service_find(catalog, name, RF_NEED_MEMBERS);
    return found.code == RF_CODE_NOT_FOUND
               ? (struct rf_result){.state = found.state, .group = &empty}
               : found;
}

bool rf_service_next_update(const struct rf_service_context *context, const struct rf_result *found,
                            struct rf_update_cursor *cursor, struct rf_update *ret_update)
{
    const struct rf_group *group = found->group;
    const struct rf_version known = cursor->version;
    const struct rf_version version = {context->info->instance, group->version};
    if (cursor->has_sent && cursor->state == found->state && rf_version_is(known, version)) {
        return false;
    }
    const bool has_base =
        known.instance == version.instance && rf_group_has_delta_since(group, known.number);
    *ret_update = (struct rf_update){
        .group = group, .base = has_base ? known.number : 0, .state = found->state};
    (void)rf_version_format(version, ret_update->version);
    *cursor = (struct rf_update_cursor){version, true, found->state};
    rf_counter_add(&context->counters->watch_pages, 1);
    return true;
}
