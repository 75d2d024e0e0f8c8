/* SPDX-License-Identifier: MIT
 *
 * bounds.h - the oracle: how long each wrong thing may be true.
 *
 * There are two exceptions. If nearly all members stop renewing, the registries keep them listed,
 * and mark the group as stale. KEPT, STALE and NOT_CURRENT do not apply during such a hold, which
 * HOLDING limits instead. And a registry without a majority stays stale for a leased group unless
 * at least half of the members that have written to it keep renewing there.
 */
#pragma once

#include "tests/sim/leases/world.h"

enum bound {
    MISSING,      /* a current registry lacks an instance that got 200 between 3 s and a TTL ago */
    PARTIAL,      /* the first to be current after an outage lacks a member that kept trying */
    REVIVED,      /* a current registry lists a numbered instance whose DELETE got 200 */
    LOCKED_OUT,   /* a live instance that sent no DELETE got 410 */
    DEAD_LISTED,  /* since the member's last PUT, on a registry that is not stale */
    KEPT,         /* a member without a lease, while a majority is heard */
    HOLDING,      /* a hold goes on, although a member of the group renews in time */
    DISAGREE,     /* views or sizes differ, although all registries can talk */
    STALE,        /* although it reaches everything, and has a live member or no ring */
    NOT_CURRENT,  /* although all registries run and can talk */
    HUNG_HEALTHY, /* since the last fault of a registry */
    UNHEALTHY,    /* although most registries reach the member */
    OLD_FIELDS,   /* a write with a lower sequence overrides a confirmed drain */
    BOUNDS_COUNT,
};

struct oracle {
    int since_ms[BOUNDS_COUNT][SLOTS_MAX]; /* 0: not true */
    uint64_t runs[SLOTS_MAX];              /* at the last check */
    int last_cut_ms;
    int none_current_ms;
    bool has_expired[PROCESSES_MAX]; /* as last seen at a registry that had ended its wait */
};

/* The longest time for which each was true, in all runs so far. */
extern int worst_ms[BOUNDS_COUNT];
extern const char *const bound_names[BOUNDS_COUNT];

/* Call it after each step. Sets world->failure if a bound is exceeded. */
void oracle_check(struct oracle *oracle, struct world *world);

/* Call it when a registry has ended a member because its host was silent. */
void oracle_check_verdict(struct world *world, int slot, int member);

extern int verdicts_count; /* in all runs */
