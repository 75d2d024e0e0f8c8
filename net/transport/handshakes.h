/* SPDX-License-Identifier: MIT
 *
 * handshakes.h - decides when a worker's TLS handshakes run, and which ones it gives up.
 *
 * Answering a ClientHello costs as much as hundreds of lookups, so it waits in a queue, in which
 * prefixes take turns. The handshake then has one of a limited number of slots until it is
 * complete.
 *
 * Threads: one.
 */
#pragma once

#include "net/transport/prefixes.h"

constexpr int RF_HANDSHAKE_SLOTS = 1024;           /* of all workers together */
constexpr int RF_HANDSHAKE_WORKER_SLOTS_MIN = 128; /* of each, however many there are */
constexpr int RF_HANDSHAKE_TIMEOUT_MS = 5000;      /* to get a slot, and again to complete */
/* For this long, only a prefix with fewer slots can take a handshake's slot. Otherwise, in a
 * burst of distant clients, each would lose its slot before it could answer. */
constexpr int RF_HANDSHAKE_GRACE_MS = 1000;

/* Embedded in a connection. Zeroed: not in progress. The caller may read the fields. */
struct rf_handshake {
    struct rf_prefix *prefix; /* NULL: not in progress */
    uint64_t since_ns;
    struct rf_list_link in_stage; /* `waiting` or `begun` */
    struct rf_list_link in_queue; /* of its prefix */
    bool is_begun;
    bool is_queued;
};

/* Zero it, and set `slots_count`. The other fields are private. */
struct rf_handshakes {
    unsigned slots_count;
    unsigned begun_count;
    struct rf_list waiting; /* without a slot, oldest first */
    struct rf_list begun;   /* with a slot, oldest first */
    struct rf_list turns;   /* prefixes with queued handshakes */
    uint64_t retry_ns;      /* when to look for a slot again, while all are taken */
};

/* Starts the deadline of a handshake. `prefix` must live until rf_handshakes_remove. */
void rf_handshakes_add(struct rf_handshakes *handshakes, struct rf_handshake *handshake,
                       struct rf_prefix *prefix, uint64_t now_ns);

/* Ends a handshake that is in progress. */
void rf_handshakes_remove(struct rf_handshakes *handshakes, struct rf_handshake *handshake);

/* Queues a handshake that has input, unless it is queued already. */
void rf_handshakes_enqueue(struct rf_handshakes *handshakes, struct rf_handshake *handshake);

/*
 * Takes the next handshake from the queue, and gives it a slot. NULL: none can run now. If it took
 * the slot of another, that one is removed and returned in *ret_dropped, which is otherwise NULL.
 * Cost: O(slots) if all are taken.
 */
struct rf_handshake *rf_handshakes_next(struct rf_handshakes *handshakes, uint64_t now_ns,
                                        struct rf_handshake **ret_dropped);

/* A handshake that has timed out, which the caller removes. NULL: there is none. */
struct rf_handshake *rf_handshakes_expired(const struct rf_handshakes *handshakes, uint64_t now_ns);

/* When one of the two functions above has something to return. UINT64_MAX: never. */
uint64_t rf_handshakes_deadline_ns(const struct rf_handshakes *handshakes);
