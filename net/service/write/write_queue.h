/* SPDX-License-Identifier: MIT
 *
 * write_queue.h - passes writes from the workers to one consumer thread, and back.
 *
 * A write belongs to one thread at a time. Its worker submits it to the queue. The consumer takes
 * it, executes it and completes it, which puts it into the worker's inbox and wakes the worker.
 *
 * One queue carries lease writes: PUTs, DELETEs, and an operator's "marks" such as a drain. Another
 * carries admin requests. write.h says what it means to stage a write, and to hold a lease.
 *
 * The reconciler thread consumes lease writes in rf_lease_writes_execute, and
 * tools/registry/admin/admin.c consumes admin requests. A worker empties its inbox in
 * rf_writes_collect.
 */
#pragma once

#include <stdatomic.h>

#include "core/base/list.h"
#include "core/catalog/catalog.h"
#include "core/encoding/address.h"
#include "core/security/tokens.h"
#include "core/value/lease.h"
#include "core/value/renewals.h"

/* Memory of all writes of a queue, and of the held leases, which usually take 0.3 KiB each. */
constexpr int RF_PENDING_WRITES_SIZE_MAX = 256 << 20;
/* The writes of held leases may exceed RF_PENDING_WRITES_SIZE_MAX by this many bytes. */
constexpr int RF_RENEWALS_RESERVE_SIZE = 32 << 20;
/* A lease write that has waited longer, as in a paused process, is not executed before its
 * worker has checked again that the client is still connected. */
constexpr int RF_WRITE_RECHECK_MS = 500;

enum rf_admin_op {
    RF_ADMIN_FORCE_LEAVE,
    RF_ADMIN_CLUSTER_SIZE,
    RF_ADMIN_PANIC_THRESHOLD,
    RF_ADMIN_KEYRING_LIST,
    RF_ADMIN_KEYRING_INSTALL,
    RF_ADMIN_KEYRING_USE,
    RF_ADMIN_KEYRING_REMOVE,
};

/* "force-leave", "cluster-size", "panic-threshold", "list", "install", "use", "remove". */
const char *rf_admin_op_name(enum rf_admin_op op);

struct rf_admin_request {
    enum rf_admin_op op;
    char argument[RF_NAME_SIZE_MAX + 1]; /* a member's name, a key or a fingerprint; empty: none */
    bool prune; /* force-leave: remove the member at once, without a tombstone */
    bool force; /* keyring: proceed although members have failed, or have no keyring file */

    /* keyring: how many other nodes relay each response. The consumer checks the range. */
    long long relay_factor;

    uint32_t size;     /* cluster-size: the new number of registries; 0 only reads it */
    int percent;       /* panic-threshold: the new value, 0..100; -1 only reads it */
    uint32_t uid, pid; /* the client's process, for the log */
};

enum rf_write_phase {
    RF_WRITE_STAGED,    /* waits in its worker until the connection has been checked */
    RF_WRITE_SUBMITTED, /* belongs to the queue, the consumer or the inbox */
    RF_WRITE_DONE,      /* has its result */
};

struct rf_client_state;

/* The part of a write that only its worker uses. */
struct rf_write_origin {
    struct rf_client_state *client_state; /* identifies the connection; NULL: the caller has gone */
    bool *is_woken;                       /* set when the write is done; may be NULL */
    enum rf_write_phase phase;

    /* The caller ended the write after its client had closed the connection. If the write stores a
     * held lease, RF_LEASE_CLOSED follows when it returns. */
    bool is_client_closed;

    /* If input was still unprocessed when the worker first checked the write, `input_end` is the
     * socket's count of received bytes then, modulo 2^32. The write stays staged until the protocol
     * has got that far, because this input may cancel it. */
    bool has_input_end;
    uint32_t input_end;

    uint32_t timeout_ms; /* the client's deadline, from the arrival of its request; 0: none */
    uint64_t staged_ns;  /* when it was first staged; RF_WRITE_TIMEOUT_MS counts from here */
};

struct rf_pending_write {
    union {                              /* each queue carries one kind */
        struct rf_lease_request request; /* validated; the write owns the strings */
        struct rf_admin_request admin;
    };

    /* Who sent a lease write. The consumer looks the hash up in its own copy of the tokens file. */
    struct rf_address client;
    bool has_token;
    uint8_t token_hash[RF_TOKEN_HASH_SIZE];

    /* The outcome, which the consumer sets. A submission clears `result` and `lease_result`. */
    struct rf_error result; /* code 0: success */
    struct rf_lease_result lease_result;

    /* If a PUT that is not held found its member running at the same address with another weight,
     * the instance that was listed; otherwise 0. The reply warns if the PUT has replaced it. */
    uint64_t reweighted_instance;

    /* Set for a held PUT. Both may be NULL, and are released with the write. */
    struct rf_delegation *delegation; /* lets the worker answer renewals (core/value/renewals.h) */
    const struct rf_lease *stored;    /* the lease table's record (core/value/record.h) */

    char *response; /* the reply to an admin request: JSON from malloc, freed with the write */

    /* For the consumer's own use, until it completes the write. */
    union {
        uint64_t version;           /* the lease table's version that the peers must acknowledge */
        uint64_t repetitions_count; /* how often the probe after RF_LEASE_CLOSED was repeated */
    };
    uint64_t marks_version; /* for a mark: the version of the marks that must be saved on disk */
    uint64_t executed_ns;   /* when the wait for the peers, or for the next probe, began */
    bool is_renewal;        /* for a PUT: its member was listed when it was executed */
    struct rf_ring_wait ring_wait; /* the wait until lookups show the change (rf_catalog_shows) */
    struct rf_list_link link;      /* in a list of the thread that has the write */

    /* Private. */
    struct rf_write_origin origin;
    struct rf_write_queue *queue;
    struct rf_write_inbox *inbox; /* where the write returns; NULL: nobody waits for the result */
    struct rf_pending_write *earlier; /* the link in the lock-free stack of a queue or inbox */

    /* If the consumer takes the write after this time (rf_clock_ns), it returns with
     * `needs_recheck`. 0: never. See RF_WRITE_RECHECK_MS. */
    uint64_t recheck_ns;

    uint32_t size;      /* bytes of this allocation, which count in the queue's `pending_size` */
    bool is_lease;      /* The union has `request`, not `admin`. */
    bool needs_recheck; /* The write has returned without being executed, and is staged again. */
    atomic_bool is_abandoned; /* see rf_pending_write_abandon */
    char strings[];           /* storage for the strings of `request` */
};

/* Owned by the consumer, and zeroed except for the first three fields. It outlives the server, and
 * all its writes must be completed before it is freed. */
struct rf_write_queue {
    int wake_fd;        /* a non-blocking eventfd, signalled when writes are submitted */
    bool allows_local;  /* Even a remote client's lease gets rf_lease.allows_local. */
    bool is_admin_only; /* leases are not allowed, and marks only on the admin socket */
    _Atomic(struct rf_pending_write *) newest; /* a lock-free stack of the submitted writes */
    atomic_size_t pending_size;                /* bytes of all its writes and held leases */
    struct rf_renewals renewals; /* what workers and the lease table share about renewals */
};

/* ---- for the consumer ---- */

/* Appends the submitted writes to `writes`, oldest first. Read `wake_fd` before the call. */
void rf_write_queue_take(struct rf_write_queue *queue, struct rf_list *writes);

/* Whether the client of a taken write has gone, so that it should be completed without being
 * executed. Never true for RF_LEASE_CLOSED. */
bool rf_pending_write_is_abandoned(const struct rf_pending_write *pending);

/* Ends the consumer's use of a write, which must not be in a list, and wakes its worker. Writes
 * that are completed together cause one wake-up. The worker or connection may have gone. */
void rf_pending_write_complete(struct rf_pending_write *pending);

/* ---- for workers ---- */

/* `wake_fd` is an eventfd, borrowed until rf_write_inbox_close. */
struct rf_write_inbox *rf_write_inbox_new(int wake_fd);

/* Appends the writes that have returned to `writes`, oldest first. */
void rf_write_inbox_take(struct rf_write_inbox *inbox, struct rf_list *writes);

/* All writes must have been abandoned. The inbox is freed when the last one is completed. */
void rf_write_inbox_close(struct rf_write_inbox *inbox);

/* Returns a write with a copy of `request`, or a zeroed admin request if that is NULL. Returns NULL
 * if out of memory, or at the limit on the memory of writes, which is higher for a renewal. */
struct rf_pending_write *rf_pending_write_new(struct rf_write_queue *queue,
                                              const struct rf_lease_request *request,
                                              bool is_renewal);
void rf_pending_write_free(struct rf_pending_write *pending);

/* Passes the write to the consumer. It returns through `inbox`; if that is NULL, it is freed on
 * completion. */
void rf_pending_write_submit(struct rf_pending_write *pending, struct rf_write_inbox *inbox);

/* Tells the consumer that nobody waits for a submitted write. It still returns. */
void rf_pending_write_abandon(struct rf_pending_write *pending);

/* Removes the first write of a list and returns it, or returns NULL. */
static inline struct rf_pending_write *rf_pending_write_pop(struct rf_list *list)
{
    return RF_LIST_POP(list, struct rf_pending_write, link);
}
