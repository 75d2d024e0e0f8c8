/* SPDX-License-Identifier: MIT
 *
 * probes.h - finds out whether a member has crashed or has only lost its connection.
 *
 * A client may hold its lease through an open connection. When the client closes that connection,
 * the registry probes the member by connecting to the member's address. If all of the member's IP
 * addresses refuse the connection, the lease ends early. After any other result, the lease lasts
 * until its TTL expires.
 *
 * A dying process may close its listening socket later than its connection to the registry: much
 * later if the kernel has thousands of its sockets to close. So the registry tries five times
 * within 100 ms, and then repeats the probe with one attempt, five times in the next 2 s. A
 * repetition has no slot while it waits, and never delays the first probe of another member.
 *
 * Threads: the check thread, except for rf_probes_add.
 */
#pragma once

#include <poll.h>

#include "core/os/resolver.h"
#include "net/lease/backend.h"
#include "net/lease/shared.h"

/* the limit on concurrent probes; each has a socket or a name lookup */
constexpr int RF_PROBES_MAX = 64;
/* The maximum number of queued probes, and of queued repetitions. While a queue is full,
 * further members are not probed, so their leases last until the TTL expires. */
constexpr int RF_PROBES_WAITING_MAX = 4096;

struct rf_probe {
    struct rf_pending_write *write; /* NULL: the slot is free */
    struct rf_lookup *lookup;
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    size_t addresses_count;
    /* An attempt connects to each of `addresses` in turn. This field counts the addresses that have
     * refused in the current attempt, so it is also the index of the next address to connect to. */
    size_t refusals_count;
    size_t attempt;
    size_t attempts_count;
    uint64_t started_ns;
    int fd; /* the connecting socket; negative between attempts */
};

/* The caller zeroes this struct and sets `shared`. */
struct rf_probes {
    struct rf_lease_shared *shared;
    struct rf_list waiting; /* the writes that wait for a probe; guarded by `shared->mutex` */
    size_t waiting_count;
    /* The writes whose probe will be repeated, in order. In each, `executed_ns` is the end of its
     * last probe. */
    struct rf_list repeated;
    size_t repeated_count;
    size_t repeating_count; /* of the slots that run a repetition */
    struct rf_probe probes[RF_PROBES_MAX];
};

/* Queues a probe for the member that `write` names, and completes `write` when the probe is over.
 * `write` must be an RF_LEASE_CLOSED request, which reports that a client closed its connection.
 * Threads: any that holds the lock of struct rf_lease_shared. */
void rf_probes_add(struct rf_probes *probes, struct rf_pending_write *write);

/* Advances the probes. Puts the sockets to poll into `fds`, and returns their number. Lowers
 * *deadline_ns if a probe needs the next call before that time. */
size_t rf_probes_run(struct rf_probes *probes, struct pollfd fds[RF_PROBES_MAX],
                     uint64_t *deadline_ns);

/* Cancels all running and queued probes, and completes their writes. */
void rf_probes_fini(struct rf_probes *probes);
