/* SPDX-License-Identifier: MIT
 *
 * write_queue.h - passes writes from the workers to one control thread, without a lock.
 *
 * A worker must not block, so it submits a write and then polls until the write is done.
 */
#ifndef RF_NET_SERVICE_WRITE_QUEUE_H
#define RF_NET_SERVICE_WRITE_QUEUE_H

#include <stdatomic.h>

#include "core/base/list.h"
#include "core/value/guest.h"

/* 2 KiB each. An open connection holds one, and every leased member may have its own. */
enum { RF_PENDING_WRITES_MAX = RF_GUESTS_MAX };

enum rf_admin_op {
    RF_ADMIN_FORCE_LEAVE,
    RF_ADMIN_KEYRING_LIST,
    RF_ADMIN_KEYRING_INSTALL,
    RF_ADMIN_KEYRING_USE,
    RF_ADMIN_KEYRING_REMOVE,
};

/* "force-leave", "list", "install", "use", "remove". */
const char *rf_admin_op_name(enum rf_admin_op op);

struct rf_admin_request {
    enum rf_admin_op op;
    char argument[RF_NAME_SIZE_MAX + 1]; /* a member's name, or a key in base64; empty: none */
    bool prune;                          /* force-leave */
    long long relay_factor;              /* keyring; the control thread checks its range */
    uint32_t uid, pid;                   /* of the client, for the log */
};

struct rf_pending_write {
    /* From rf_pending_write_submit until the write is done, only the control thread may change
     * these fields. */
    union { /* each queue carries one kind */
        struct rf_guest_order order;
        struct rf_admin_request admin;
    };
    struct rf_error result; /* code 0: success */
    char *response;         /* of an admin request: JSON from malloc, freed with the write */
    uint64_t submitted_ns;
    uint64_t retry_ns;
    struct rf_list_link link;

    /* private */
    struct rf_write_queue *queue;
    struct rf_pending_write *earlier;
    atomic_int refs; /* the worker's, and the control thread's until the write is done */
};

/* Owned by the control thread, and zeroed except for the first three fields. Outlives the server.
 */
struct rf_write_queue {
    int wake_fd;           /* a non-blocking eventfd, signalled when writes are submitted */
    const char *hosts;     /* comma-separated names allowed in the Host header; may be NULL */
    const char *advertise; /* "HOST:PORT" with one more such name; may be NULL */
    _Atomic(struct rf_pending_write *) newest;
    atomic_uint pending_count;
};

/* ---- for workers ---- */

/* Returns a zeroed write, or NULL at RF_PENDING_WRITES_MAX or when out of memory. */
struct rf_pending_write *rf_pending_write_new(struct rf_write_queue *queue);

/* Queues a write that is new or done. */
void rf_pending_write_submit(struct rf_pending_write *pending, uint64_t now_ns);
bool rf_pending_write_is_done(const struct rf_pending_write *pending);

/* ---- for both sides ---- */

/* Drops the caller's reference. For the control thread this marks the write as done. NULL is
 * allowed. */
void rf_pending_write_release(struct rf_pending_write *pending);

/* When to poll again, with backoff: most writes take under a millisecond, some take a second. */
uint64_t rf_pending_write_next_poll_ns(const struct rf_pending_write *pending, uint64_t now_ns);

/* ---- for the control thread ---- */

/* Whether the client of a taken write has disconnected. */
bool rf_pending_write_is_abandoned(const struct rf_pending_write *pending);

/* Appends the submitted writes to `writes`, oldest first. Read `wake_fd` before the call. */
void rf_write_queue_take(struct rf_write_queue *queue, struct rf_list *writes);

#endif
