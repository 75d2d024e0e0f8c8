/* SPDX-License-Identifier: MIT */
#include "tools/registry/admin/admin.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/base/alloc.h"
#include "core/base/text.h"
#include "core/os/loop.h"
#include "net/service/code.h"
#include "net/transport/unix.h"
#include "tools/registry/admin/execute.h"

struct rf_admin {
    struct rf_unix_listener listener;
    struct rf_write_queue queue;
    struct rf_list taken; /* from the queue, and not executed yet */
    struct rf_log log;
    struct rf_gossip *gossip;
    struct rf_lease_source *leases;
    struct rf_loop loop;
};

/* Removes and returns the oldest request, or NULL. */
static struct rf_pending_write *take_next(struct rf_admin *admin)
{
    rf_write_queue_take(&admin->queue, &admin->taken);
    return rf_pending_write_pop(&admin->taken);
}

static void execute(const struct rf_admin *admin, struct rf_pending_write *pending)
{
    const struct rf_admin_request *request = &pending->admin;
    struct rf_error *err = &pending->result;
    err->code = rf_admin_execute(admin->gossip, admin->leases, request, &pending->response, err);
    rf_text_clean(err->text);
    const bool is_failed = err->code < 0;
    char command[RF_QUOTE_SIZE + 32]; /* never log a key */
    if (request->op == RF_ADMIN_FORCE_LEAVE) {
        snprintf(command, sizeof(command), "force-leave member=%s", RF_QUOTED(request->argument));
    } else if (request->op == RF_ADMIN_CLUSTER_SIZE) {
        snprintf(command, sizeof(command), "cluster-size size=%u", request->size);
    } else if (request->op == RF_ADMIN_PANIC_THRESHOLD) {
        snprintf(command, sizeof(command),
                 request->percent < 0 ? "panic-threshold" : "panic-threshold percent=%d",
                 request->percent);
    } else {
        snprintf(command, sizeof(command), "keyring operation=%s", rf_admin_op_name(request->op));
    }
    rf_log(&admin->log, RF_LOG_INFO, "admin command=%s uid=%u pid=%u result=%s%s%s%s", command,
           request->uid, request->pid,
           rf_code_name(is_failed ? rf_code_of_error(err->code) : RF_CODE_OK),
           is_failed ? " error=\"" : "", is_failed ? err->text : "", is_failed ? "\"" : "");
}

static void *run(void *context)
{
    struct rf_admin *admin = context;
    while (rf_loop_continues(&admin->loop)) {
        struct rf_pending_write *pending = take_next(admin);
        if (pending != nullptr) {
            if (!rf_pending_write_is_abandoned(pending)) {
                execute(admin, pending);
            }
            rf_pending_write_complete(pending);
        } else {
            rf_loop_wait(&admin->loop, &(struct pollfd){}, 1, UINT64_MAX);
        }
    }
    return nullptr;
}

int rf_admin_new(const char *path, const struct rf_log *log, struct rf_admin **ret_admin,
                 struct rf_error *err)
{
    struct rf_admin *admin = rf_alloc(sizeof(*admin));
    admin->log = *log;
    admin->loop.may_block = true;
    int code = rf_loop_open(&admin->loop, err);
    admin->queue.wake_fd = admin->loop.wake_fd;
    if (code >= 0) {
        code = rf_unix_listener_open(path, &admin->listener, err);
    }
    if (code < 0) {
        rf_loop_close(&admin->loop);
        free(admin);
        return code;
    }
    *ret_admin = admin;
    return 0;
}

int rf_admin_listener(const struct rf_admin *admin)
{
    return admin->listener.fd;
}

struct rf_write_queue *rf_admin_queue(struct rf_admin *admin)
{
    return &admin->queue;
}

int rf_admin_start(struct rf_admin *admin, struct rf_gossip *gossip, struct rf_lease_source *leases,
                   struct rf_error *err)
{
    admin->gossip = gossip;
    admin->leases = leases;
    return rf_loop_start(&admin->loop, "admin", run, admin, err);
}

void rf_admin_free(struct rf_admin *admin)
{
    if (admin == nullptr) {
        return;
    }
    rf_unix_listener_close(&admin->listener);
    rf_loop_stop(&admin->loop);
    for (struct rf_pending_write *pending; (pending = take_next(admin)) != nullptr;) {
        (void)rf_error_set(&pending->result, -ESHUTDOWN, "this registry is shutting down");
        rf_pending_write_complete(pending);
    }
    rf_loop_close(&admin->loop);
    free(admin);
}
