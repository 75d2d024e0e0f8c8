/* SPDX-License-Identifier: MIT */
#include "tools/registry/admin/admin.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "net/service/code.h"
#include "net/transport/unix.h"
#include "tools/registry/admin/execute.h"

struct rf_admin {
    struct rf_unix_listener listener;
    struct rf_write_queue queue;
    struct rf_list taken; /* from the queue, and not executed yet */
    struct rf_log log;
    struct rf_gossip *gossip; /* NULL: the thread is not running */
    struct rf_lease_source *leases;
    pthread_t thread;
    atomic_bool is_stopping;
};

/* Removes and returns the oldest request, or NULL. */
static struct rf_pending_write *take_next(struct rf_admin *admin)
{
    rf_write_queue_take(&admin->queue, &admin->taken);
    struct rf_pending_write *pending = RF_LIST_FIRST(&admin->taken, struct rf_pending_write, link);
    if (pending != NULL) {
        rf_list_remove(&admin->taken, &pending->link);
    }
    return pending;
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
        (void)snprintf(command, sizeof(command), "force-leave member=%s",
                       RF_QUOTED(request->argument));
    } else if (request->op == RF_ADMIN_CLUSTER_SIZE) {
        (void)snprintf(command, sizeof(command), "cluster-size size=%u", request->size);
    } else if (request->op == RF_ADMIN_PANIC_THRESHOLD) {
        (void)snprintf(command, sizeof(command),
                       request->percent < 0 ? "panic-threshold" : "panic-threshold percent=%d",
                       request->percent);
    } else {
        (void)snprintf(command, sizeof(command), "keyring operation=%s",
                       rf_admin_op_name(request->op));
    }
    rf_log(&admin->log, RF_LOG_INFO, "admin command=%s uid=%u pid=%u result=%s%s%s%s", command,
           request->uid, request->pid,
           rf_code_name(is_failed ? rf_code_of_error(err->code) : RF_CODE_OK),
           is_failed ? " error=\"" : "", is_failed ? err->text : "", is_failed ? "\"" : "");
}

static void *run(void *context)
{
    struct rf_admin *admin = context;
    while (!atomic_load(&admin->is_stopping)) {
        struct rf_pending_write *pending = take_next(admin);
        if (pending != NULL) {
            if (!rf_pending_write_is_abandoned(pending)) {
                execute(admin, pending);
            }
            rf_pending_write_complete(pending);
        } else { /* after a failure of either call the loop just runs again */
            eventfd_t count;
            (void)poll(&(struct pollfd){.fd = admin->queue.wake_fd, .events = POLLIN}, 1, -1);
            (void)eventfd_read(admin->queue.wake_fd, &count);
        }
    }
    return NULL;
}

int rf_admin_new(const char *path, const struct rf_log *log, struct rf_admin **ret_admin,
                 struct rf_error *err)
{
    struct rf_admin *admin = calloc(1, sizeof(*admin));
    if (admin == NULL) {
        return rf_error_set(err, -ENOMEM, "admin socket: out of memory");
    }
    admin->log = *log;
    admin->queue.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    const int code = admin->queue.wake_fd < 0
                         ? rf_error_set(err, -errno, "admin socket: eventfd: %s", strerror(errno))
                         : rf_unix_listener_open(path, &admin->listener, err);
    if (code < 0) {
        if (admin->queue.wake_fd >= 0) {
            (void)close(admin->queue.wake_fd);
        }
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
    const int code = pthread_create(&admin->thread, NULL, run, admin);
    if (code != 0) {
        admin->gossip = NULL;
        return rf_error_set(err, -code, "admin thread: %s", strerror(code));
    }
    (void)pthread_setname_np(admin->thread, "rf-admin"); /* cosmetic */
    return 0;
}

void rf_admin_free(struct rf_admin *admin)
{
    if (admin == NULL) {
        return;
    }
    rf_unix_listener_close(&admin->listener);
    if (admin->gossip != NULL) {
        atomic_store(&admin->is_stopping, true);
        (void)eventfd_write(admin->queue.wake_fd, 1); /* fails only if it is already signalled */
        const int code = pthread_join(admin->thread, NULL);
        RF_ASSERT(code == 0);
    }
    for (struct rf_pending_write *pending; (pending = take_next(admin)) != NULL;) {
        (void)rf_error_set(&pending->result, -ESHUTDOWN, "this registry is shutting down");
        rf_pending_write_complete(pending);
    }
    (void)close(admin->queue.wake_fd);
    free(admin);
}
