/* SPDX-License-Identifier: MIT
 *
 * joiner.h - joins the cluster through the seeds, and rejoins it when they or all peers are lost.
 *
 * A seed is connected while a live member is at each address through which it let us join; a
 * leaving registry does not count. Any other seed is resolved and tried again. That repopulates a
 * registry that restarted without a snapshot, and finds one that moved. Seeds are rechecked when a
 * member departs, and every 30 s. A seed behind NAT responds at an address that no member
 * advertises, so it is retried forever, at the lowest rate.
 *
 * Seeds are tried independently, so a silent one delays no other. The delay between attempts is an
 * eighth of the time since the seed was lost, from 1 to 30 s. In a large cluster the first node to
 * find a registry informs the rest, so the delays are longer: all nodes together make 50 attempts
 * per second at first, and 5 later.
 *
 * New registries wait only briefly for the members of their predecessors (swim/verify.c). So a
 * member retries a seed as soon as its node is suspect, and does not wait for a silent address
 * beyond the next attempt. While it knows no healthy registry, the delay grows only as far as the
 * cluster's rate requires.
 *
 * While the lookup of a seed's name is slow or fails, the node that was last joined through it is
 * tried. It must still have its name, because another cluster may have taken over the address.
 *
 * Until a join succeeds, previous nodes and failed members are tried too: 3 at once, then 6, 12 and
 * 16. The backoff starts only after each has been tried once.
 *
 * A seed may be a registry's client address. If it does not speak gossip, it is queried for its
 * gossip address, which is joined in the same attempt. The port and the last success decide which
 * protocol is tried first.
 *
 * Threads: the gossip thread only. Never blocks; see core/os/resolver.h.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/clock.h"
#include "core/base/error.h"
#include "core/base/log.h"
#include "core/base/random.h"
#include "core/encoding/address.h"
#include "core/os/resolver.h"
#include "gossip/base/output.h"
#include "gossip/gossip.h"
#include "gossip/node/seed_count.h"
#include "gossip/serf/serf.h"

constexpr uint64_t RF_JOIN_PAUSE_MIN_NS = RF_S;
constexpr uint64_t RF_JOIN_PAUSE_MAX_NS = 30 * RF_S; /* Serf's retry interval */
/* A node without seeds tries its previous nodes for this long, then forms a new cluster. */
constexpr uint64_t RF_JOIN_RECALL_NS = 3 * RF_S;
/* Delay per live member, which bounds the rate of attempts in the cluster. */
constexpr uint64_t RF_JOIN_SHARE_MIN_NS = 20 * RF_MS;
constexpr uint64_t RF_JOIN_SHARE_MAX_NS = 200 * RF_MS;

/* this node's addresses: advertised, bound, and found through seeds */
constexpr int RF_JOIN_OWN_MAX = 8;
/* Previous nodes tried at once, initially and at most. One success is enough, and each costs
 * both sides a full push/pull. */
constexpr int RF_JOIN_KNOWN_MIN = 3;
constexpr int RF_JOIN_KNOWN_MAX = RF_SERF_JOIN_ADDRESSES_MAX;
constexpr int RF_JOIN_HEARD_MAX = 16; /* addresses that rf_joiner_heard may contact per second */

enum rf_seed_state {
    RF_SEED_IDLE,
    RF_SEED_RESOLVING,
    RF_SEED_JOINING,
};

/* The node that was last joined through a seed's name. */
struct rf_seed_last {
    struct rf_address address; /* ip_size 0: none */
    uint8_t name[RF_GOSSIP_OWN_NAME_SIZE_MAX];
    size_t name_size;
    uint64_t next_ns; /* while the seed is resolving: time of the next attempt */
};

struct rf_seed {
    struct rf_host_port host_port;
    enum rf_seed_state state;
    uint64_t next_ns;       /* time of the next check or attempt */
    uint64_t since_ns;      /* when the seed was lost */
    bool is_failing;        /* the last attempt failed; only the first failure is a warning */
    bool has_success;       /* one of its addresses was joined in this attempt */
    bool is_own;            /* all its addresses are this node's */
    bool has_default_ports; /* given without a port: gossip and queries each use their default */
    bool is_for_clients;    /* probably a registry's client address: query it first */
    bool is_asked;          /* query it for its gossip address instead of joining it */
    bool is_other_tried;    /* both protocols were tried in this attempt */
    bool is_foreign;        /* something listens there, but may not speak gossip */
    char why[RF_ERROR_TEXT_SIZE]; /* the last failed address and its error */
    struct rf_lookup *lookup;
    uint64_t join_id;
    struct rf_address joined[RF_LOOKUP_ADDRESSES_MAX]; /* addresses that were joined */
    size_t joined_count;
    struct rf_seed_last last;
    struct rf_seed_nodes nodes;
    struct rf_lookup *name_lookup; /* resolves the name for `nodes`, while `lookup` queries it */
};

/* Attempts through previous nodes and failed members. */
struct rf_joiner_known {
    bool is_joining; /* results are pending */
    bool is_failing; /* as in struct rf_seed */
    bool has_success;
    bool is_exhausted; /* each was tried once */
    size_t count_max;  /* addresses in the next attempt */
    uint64_t next_ns;  /* next attempt; UINT64_MAX: there never was a node to join */
    uint64_t since_ns; /* start of the backoff */
    uint64_t join_id;
};

/* An attempt of rf_joiner_heard. */
struct rf_joiner_heard {
    struct rf_address address;
    uint64_t until_ns; /* no further attempt at that address before then */
};

struct rf_joiner {
    struct rf_seed *seeds; /* owned */
    size_t seeds_count;
    bool stays_on_host;
    rf_resolve *find_gossip; /* see gossip.h; optional, set before rf_joiner_begin */
    struct rf_joiner_known known;
    struct rf_serf *serf;                   /* borrowed */
    int wake_fd;                            /* signaled when a name is resolved */
    struct rf_address own[RF_JOIN_OWN_MAX]; /* never joined */
    size_t own_count;
    const struct rf_log *log; /* borrowed */
    struct rf_gossip_counters *counters;
    struct rf_random random;
    struct rf_address first; /* address of the first seed, once known */
    uint64_t now_ns;         /* time of the current input */
    bool is_settled;         /* a join succeeded, and we have not been alone since */
    bool has_registry;       /* this node is a registry, or knew a healthy one at the last tick */
    bool has_joined;         /* see RF_GOSSIP_EVENT_JOINED; never reset */
    uint64_t recall_end_ns;  /* see RF_JOIN_RECALL_NS */
    uint64_t tries_count;    /* through seeds and previous nodes */
    char error[RF_ERROR_TEXT_SIZE]; /* last failure; cleared by a successful join */
    struct rf_joiner_heard heard[RF_JOIN_HEARD_MAX];
    const char *own_name;      /* borrowed; NULL: registries are not counted */
    uint32_t registries_count; /* see seed_registries_count in gossip.h */
};

/*
 * Copies the seeds. Call rf_joiner_fini afterwards, even on failure.
 * Errors: -EINVAL, the text names the seed; RF_ELIMIT; -ENOMEM.
 */
[[nodiscard]] int rf_joiner_init(struct rf_joiner *joiner, const char *const *seeds,
                                 size_t seeds_count, struct rf_error *err);
void rf_joiner_fini(struct rf_joiner *joiner);

/* Completes the initialization, and schedules the first attempts. */
void rf_joiner_begin(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_address *advertised,
                     const struct rf_address *bound, int wake_fd, const struct rf_log *log,
                     struct rf_gossip_counters *counters, struct rf_serf *serf, uint64_t seed);

/* Starts to maintain `registries_count`. Call after rf_joiner_begin. */
void rf_joiner_count_registries(struct rf_joiner *joiner, const char *own_name);

/* A member is new or has changed. Updates `registries_count`. */
void rf_joiner_member(struct rf_joiner *joiner, const struct rf_serf_member_view *member);

/* See rf_gossip_silent_seeds. */
size_t rf_joiner_silent_seeds(const struct rf_joiner *joiner,
                              struct rf_address ret_addresses[RF_GOSSIP_SILENT_SEEDS_MAX]);

/* See rf_gossip_reconnect. */
void rf_joiner_heard(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_address *address);

/* Collects resolved names and starts due attempts. Call after each wakeup and deadline. */
void rf_joiner_tick(struct rf_joiner *joiner, uint64_t now_ns);

/* Handles an RF_OUTPUT_JOIN_RESULT. */
void rf_joiner_result(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_output *output);

/* The member at `address` failed, left or was reaped. Schedules a retry of the seeds that match
 * it. */
void rf_joiner_gone(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_address *address);

/* The member at `address` has become suspect. Schedules the same retry, but sooner. */
void rf_joiner_suspected(struct rf_joiner *joiner, uint64_t now_ns,
                         const struct rf_address *address);

/* Outputs were lost. Abandons the attempts that wait for a result, and rechecks all seeds. */
void rf_joiner_lost(struct rf_joiner *joiner, uint64_t now_ns);

uint64_t rf_joiner_deadline_ns(const struct rf_joiner *joiner); /* UINT64_MAX: none */

/*
 * For a registry that advertises a loopback address: refuses seeds on other hosts from now on. It
 * waits up to a second for their names. Errors: -EXDEV a seed is already known to be on another
 * host.
 */
[[nodiscard]] int rf_joiner_stay_on_host(struct rf_joiner *joiner, struct rf_error *err);
