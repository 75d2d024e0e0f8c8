/* SPDX-License-Identifier: MIT
 *
 * joiner.h - keeps trying the seeds until each has let us join, all of them again whenever we are
 * alone, and with them members that we knew before a restart, or that have failed.
 *
 * A seed is in order as long as a living member is at each address that has let us join. (A
 * registry that leaves still answers for a while, but that does not count.) A seed that is not in
 * order is tried again, and its name resolved anew: we tell a registry that comes back without its
 * memory who there is, and find one that has moved. This is looked at when a member goes, and every
 * 30 s. A seed may answer at an address that no member announces, as behind NAT: it is never in
 * order, and is called for ever, but seldom.
 *
 * Each seed is tried for itself, so a silent one delays no other. The pause between two tries is an
 * eighth of the time since the seed went, 1 to 30 s. So a registry that was away for a short time
 * is found soon after its return, and one that is away for long costs little. In a large cluster
 * all nodes may look for the same registry, and the first one that finds it tells the others. So
 * the pauses are longer there: all nodes together try 50 times a second at first, and 5 times
 * later.
 *
 * While nobody has let us join, some of the members that we knew are called too: 3, then 6, 12, 16.
 * The pauses grow only when each was called once.
 *
 * A seed may be the address that a registry has for clients. What answers there decides: if it is
 * not gossip, it is asked for its gossip address, which is then joined, all in the same try. The
 * port, and what worked before, say which of the two is tried first.
 *
 * Threads: the gossip thread's. Never blocks: names are resolved by resolver.h.
 */
#ifndef RF_GOSSIP_NODE_JOINER_H
#define RF_GOSSIP_NODE_JOINER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/base/random.h"
#include "core/value/address.h"
#include "gossip/base/output.h"
#include "gossip/gossip.h"
#include "gossip/io/resolver.h"
#include "gossip/serf/serf.h"

#define RF_JOIN_PAUSE_MIN_NS UINT64_C(1000000000)
#define RF_JOIN_PAUSE_MAX_NS UINT64_C(30000000000) /* serf's retry interval */
/* A node without seeds looks this long for the members that it knew. Then it is a new cluster. */
#define RF_JOIN_RECALL_NS UINT64_C(3000000000)
/* For each living member, so that all together try no more often than once in that time. */
#define RF_JOIN_SHARE_MIN_NS UINT64_C(20000000)
#define RF_JOIN_SHARE_MAX_NS UINT64_C(200000000)

enum {
    RF_JOIN_OWN_MAX = 8, /* addresses of this node: advertised, bound, and what names lead to */
    /* Of those we knew, called at once the first time, and at most: one that is up is enough, and
     * each costs both sides a whole state. */
    RF_JOIN_KNOWN_MIN = 3,
    RF_JOIN_KNOWN_MAX = RF_SERF_JOIN_ADDRESSES_MAX,
};

enum rf_seed_state {
    RF_SEED_IDLE,
    RF_SEED_RESOLVING,
    RF_SEED_JOINING,
};

struct rf_seed {
    struct rf_host_port host_port;
    enum rf_seed_state state;
    uint64_t next_ns;    /* while idle: when it is looked at again */
    uint64_t since_ns;   /* since when it is looked for */
    bool is_failing;     /* it failed the last time: was logged, is not again */
    bool has_success;    /* one of its addresses has let us join, in this try */
    bool is_own;         /* all its addresses are this node's */
    bool is_for_clients; /* it is probably a registry's address for clients, and is asked first */
    bool is_asked; /* asked for its gossip address, which is then joined; else joined itself */
    bool is_other_tried; /* in this try joining has followed asking, or the other way round */
    bool is_foreign;     /* something listens there, but may speak something else than gossip */
    char why[RF_ERROR_TEXT_SIZE]; /* the last address that did not let us join, and the reason */
    struct rf_lookup *lookup;
    uint64_t join_id;
    struct rf_address joined[RF_LOOKUP_ADDRESSES_MAX]; /* those that have let us join */
    size_t joined_count;
};

/* Those we knew: contacts and failed members of the machine. */
struct rf_joiner_known {
    bool is_joining; /* results are waited for */
    bool is_failing; /* as of a seed */
    bool has_success;
    bool is_exhausted; /* each was tried once */
    size_t count_max;  /* of the next try */
    uint64_t next_ns;  /* of the next try; UINT64_MAX: there is nobody to join, and never was */
    uint64_t since_ns; /* since when they are looked for */
    uint64_t join_id;
};

struct rf_joiner {
    struct rf_seed *seeds; /* owned */
    size_t seeds_count;
    rf_resolve *find_gossip; /* gossip.h; set before rf_joiner_begin, or NULL */
    struct rf_joiner_known known;
    struct rf_serf *serf;                   /* borrowed */
    int wake_fd;                            /* written to when a name was resolved */
    struct rf_address own[RF_JOIN_OWN_MAX]; /* not to be joined */
    size_t own_count;
    const struct rf_log *log; /* borrowed */
    struct rf_gossip_counters *counters;
    struct rf_random random;
    struct rf_address first;        /* where the first seed is, once it is known */
    uint64_t now_ns;                /* of the input that is handled */
    bool is_settled;                /* somebody has let us join, and we were not alone since */
    bool has_joined;                /* as RF_GOSSIP_EVENT_JOINED says; stays */
    uint64_t recall_end_ns;         /* see RF_JOIN_RECALL_NS */
    uint64_t tries_count;           /* of seeds and of those we knew */
    char error[RF_ERROR_TEXT_SIZE]; /* the last failure; empty: none, or we have joined since */
};

/* Copies the seeds. Errors: -EINVAL names the seed; RF_ELIMIT; -ENOMEM. Ends by fini in any case.
 */
RF_NODISCARD int rf_joiner_init(struct rf_joiner *joiner, const char *const *seeds,
                                size_t seeds_count, struct rf_error *err);
void rf_joiner_fini(struct rf_joiner *joiner);

/* Sets what was not known at init, and makes the first tries due if there is anybody to try. */
void rf_joiner_begin(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_address *advertised,
                     const struct rf_address *bound, int wake_fd, const struct rf_log *log,
                     struct rf_gossip_counters *counters, struct rf_serf *serf, uint64_t seed);

/* Does what is due: takes resolved names, joins. After each wake and deadline. */
void rf_joiner_tick(struct rf_joiner *joiner, uint64_t now_ns);

/* An RF_OUTPUT_JOIN_RESULT came. */
void rf_joiner_result(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_output *output);

/* A member at that address has failed or left, or was forgotten: seeds that it may have been are
 * looked for soon. */
void rf_joiner_gone(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_address *address);

/* Results, and who has gone, may have been lost for want of memory: gives up what still waits for a
 * result, and looks which seeds are not there. */
void rf_joiner_lost(struct rf_joiner *joiner, uint64_t now_ns);

uint64_t rf_joiner_deadline_ns(const struct rf_joiner *joiner); /* UINT64_MAX: none */

#endif
