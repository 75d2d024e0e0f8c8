/* SPDX-License-Identifier: MIT
 *
 * sample_writes.h - stands in for the worker and the consumer of lease writes.
 */
#pragma once

#include <errno.h>

#include "core/base/assert.h"
#include "core/lease/request.h"
#include "net/service/write/write.h"

/* The first letter of the id decides: x is deleted, s superseded, u unconfirmed, and r is deleted
 * from its second sequence number on. */
static inline void sample_execute(struct rf_pending_write *pending)
{
    const struct rf_lease_request *request = &pending->request;
    const char kind = request->lease.member.id[0];
    RF_ASSERT(rf_lease_request_check(request, nullptr) == 0);
    if (kind == 'x' || (kind == 'r' && request->sequence > 1)) {
        (void)rf_error_set(&pending->result, -EIDRM, "deleted");
        return;
    }
    if (kind == 's') {
        (void)rf_error_set(&pending->result, -EEXIST, "standby");
    }
    pending->lease_result = (struct rf_lease_result){
        request->lease.member.instance == 0 ? 7 : request->lease.member.instance,
        request->lease.member.ttl_s, kind != 'u', .is_changed = true};
}

/* Executes all staged writes. `wake` is called for each that is done. */
static inline void sample_run_writes(const struct rf_service_context *context,
                                     void (*wake)(void *, struct rf_client_state *),
                                     void *wake_context)
{
    struct rf_writes *writes = context->writes;
    struct rf_write_queue *queue = context->info->writes;
    while (writes->staged.first != nullptr || atomic_load(&queue->newest) != nullptr) {
        struct rf_pending_write *pending;
        while ((pending = RF_LIST_FIRST(&writes->staged, struct rf_pending_write, link)) !=
               nullptr) {
            rf_writes_submit(writes, pending);
        }
        struct rf_list taken = {};
        rf_write_queue_take(queue, &taken);
        while ((pending = RF_LIST_FIRST(&taken, struct rf_pending_write, link)) != nullptr) {
            rf_list_remove(&taken, &pending->link);
            sample_execute(pending);
            rf_pending_write_complete(pending);
        }
        rf_writes_collect(writes, wake, wake_context);
    }
}
