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

bool rf_update_is_due(const struct rf_service_context *context, const struct rf_result *found,
                      const struct rf_update_cursor *cursor)
{
    const struct rf_version version = {context->info->instance, found->group->version};
    return !cursor->has_sent || cursor->state != found->state ||
           !rf_version_is(cursor->version, version);
}

uint64_t rf_update_base(const struct rf_service_context *context, const struct rf_group *group,
                        struct rf_version known)
{
    const bool has_delta =
        known.instance == context->info->instance && rf_group_has_delta_since(group, known.number);
    return has_delta ? known.number : 0;
}
