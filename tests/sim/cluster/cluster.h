/* SPDX-License-Identifier: MIT
 *
 * cluster.h - simulates clusters of real Serf state machines in one thread, on a virtual clock.
 *
 * Only sockets, clock and network are simulated. Links delay, drop, duplicate, reorder and corrupt
 * packets, and can be cut in one or both directions. Streams take time, stall, get reset, and time
 * out across a cut. Nodes can be paused, slowed, killed and restarted. Equal seeds give equal
 * traces.
 *
 * After every event the affected node's invariants are checked (check.c), and each report of a
 * registry is compared with the processes that run (processes.c). A violation aborts through
 * RF_ASSERT; rf_sim_init prints the seed.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/random.h"
#include "gossip/envelope/packet.h"
#include "gossip/serf/serf.h"

#define RF_SIM_MS UINT64_C(1000000)
#define RF_SIM_S UINT64_C(1000000000)
#define RF_SIM_MINUTE (60 * RF_SIM_S)

constexpr int RF_SIM_NODES_MAX = 65536;   /* the index is two bytes of the address */
constexpr int RF_SIM_PERCENT = 10000;     /* in ppm */
constexpr int RF_SIM_LINK_KINDS_MAX = 32; /* distinct link settings in use at once */
constexpr int RF_SIM_NAME_SIZE = 32;

/* The behavior of one direction of a link. Zeroed: instant and lossless. */
struct rf_sim_link {
    uint64_t latency_min_ns;
    uint64_t latency_max_ns; /* uniformly distributed, so packets may be reordered */
    uint64_t reorder_ns;     /* extra delay of a reordered packet */
    uint32_t reorder_ppm;
    uint32_t loss_ppm; /* streams lose segments too, which delays them */
    uint32_t duplicate_ppm;
    /* Of packets and stream messages. Requires the encrypted codec: in plaintext, any receiver
     * accepts whatever passes the UDP or TCP checksum. */
    uint32_t corrupt_ppm;
    uint32_t stall_ppm; /* of streams: silence until the deadline */
    uint32_t reset_ppm; /* of streams */
    uint32_t mtu;       /* larger packets are lost; 0: no limit */
    bool is_cut;        /* nothing passes */
    bool is_refusing;   /* likewise, but connections are refused, as by a firewall */
};

/* What a node sent. Bytes are those of UDP and TCP payloads. */
struct rf_sim_traffic {
    uint64_t packets;
    uint64_t packet_bytes;
    uint64_t streams; /* opened by it */
    uint64_t stream_bytes;
};

struct rf_sim_belief; /* private to check.c */
struct rf_sim_event;
struct rf_sim_packet;
struct rf_sim_process; /* these three are private to processes.c */
struct rf_sim_removal;
struct rf_sim_report;

struct rf_sim_node {
    struct rf_serf *serf; /* NULL: not running */
    char name[RF_SIM_NAME_SIZE];
    struct rf_address address;
    uint32_t generation; /* incremented at each start, to discard late replies */
    bool has_left;       /* RF_OUTPUT_LEFT was emitted */
    int leave_code;      /* its code */
    bool has_lost_name;  /* RF_OUTPUT_NAME_LOST was emitted */
    uint32_t joins_done; /* join results with code 0 */
    uint32_t joins_failed;
    uint64_t changes[6]; /* member outputs, by enum rf_member_change */
    struct rf_sim_traffic traffic;
    uint32_t in_loss_ppm; /* inbound loss, in addition to that of the links */
    uint32_t out_loss_ppm;
    uint64_t service_ns; /* processing time per input: a slow process */
    /* Set by the scenario while the node is paused or cut off, and until it has caught up. */
    bool is_away;
    /* Set by the scenario while the others do not know this registry at its address yet. */
    bool is_starting;

    /* private */
    uint64_t held_until_ns; /* see rf_sim_hold */
    uint64_t busy_until_ns;
    uint64_t resume_at_ns; /* paused until then; 0: not */
    uint64_t behind_ns;    /* lag of its clock */
    bool stops_clock;      /* during the pause */
    bool is_host_down;     /* see rf_sim_crash */
    struct rf_sim_packet *backlog_first;
    struct rf_sim_packet *backlog_last;
    size_t backlog_bytes;
    uint64_t tick_at_ns; /* as in the heap of ticks */
    size_t tick_index;
    struct rf_sim_belief *beliefs;
    size_t beliefs_next;      /* next entry of the round-robin check */
    uint32_t own_incarnation; /* last seen */
    uint32_t transmit_limit;  /* the highest so far */
    size_t nodes_seen;        /* likewise */
    size_t table_count;       /* after the last event; a decrease means that nodes were purged */
    bool is_registry;
    struct rf_sim_process *process; /* the latest at this address */
    struct rf_sim_report *reports;  /* of a registry, by the number in the name */
    struct rf_sim_removal *removal; /* a registry's latest */
};

struct rf_sim;

/* Called for every member change at every node. Must not call inputs of the simulator. */
typedef void rf_sim_member_function(struct rf_sim *sim, size_t observer,
                                    const struct rf_output *output, void *context);

/* A scheduled action of a scenario. It may call anything. */
typedef void rf_sim_call_function(struct rf_sim *sim, void *context);

struct rf_sim {
    uint64_t seed;
    struct rf_random random;
    uint64_t now_ns;
    uint64_t start_ns;            /* of the run */
    uint64_t trace;               /* hash of everything that happened */
    uint64_t events;              /* handled */
    struct rf_sim_link network;   /* default for all links */
    struct rf_serf_config config; /* for nodes started from now on, except name, address and meta */
    size_t registries_count;      /* the names with a lower number are registries */
    uint64_t clock_error_ns;      /* maximum wall clock error, in either direction */
    bool checks_beliefs;          /* off: saves 8 bytes for each pair of nodes */
    /* No registry may miss a process that has joined longer ago than this; 0: not checked. */
    uint64_t claim_bound_ns;
    rf_sim_member_function *on_member; /* NULL: none */
    void *on_member_context;

    struct rf_sim_node *nodes;
    size_t nodes_count;
    struct rf_sim_traffic lost; /* packets that no node received */
    uint64_t corrupted;         /* corrupted packets and stream messages */
    uint64_t believed;          /* those that the codec accepted anyway */

    /* private */
    size_t nodes_capacity;
    struct rf_sim_event *heap;
    size_t heap_count;
    size_t heap_capacity;
    uint64_t events_made;
    uint32_t *ticks; /* a heap of nodes by tick_at_ns */
    size_t ticks_count;
    struct rf_sim_packet *free_packets[16]; /* by size class */
    struct rf_sim_link link_kinds[RF_SIM_LINK_KINDS_MAX];
    size_t link_kinds_count;
    uint8_t *links; /* [from * nodes_capacity + to]: 0 as `network`, else a kind + 1; NULL: none */
    bool uses_codec;
    struct rf_envelope envelope;
    struct rf_lzw_workspace *workspace;
    struct rf_packet *packet; /* scratch space for parsing packets */
};

/* Creates an empty simulation at time 1 s, with a fast, lossless network and the LAN profile. */
void rf_sim_init(struct rf_sim *sim, uint64_t seed);
void rf_sim_fini(struct rf_sim *sim);

/* Passes all traffic through the full codec: compression and CRCs, plus a label and AES-256-GCM if
 * `is_encrypted`. By default messages travel without envelopes, which is faster. Call before
 * starting nodes. */
void rf_sim_use_codec(struct rf_sim *sim, bool is_encrypted);

/* ---- nodes ---- */

/* Adds unjoined nodes "node-<index>" at 10.0.x.y:7946, with the tags group=web (registry-group for
 * registries), addr and replicas=10. */
void rf_sim_start(struct rf_sim *sim, size_t count);

/* Starts node `index`, which is not running, with incarnation 1, under the given name. */
void rf_sim_start_node(struct rf_sim *sim, size_t index, const char *name);

/* Gives all running nodes complete views and empty broadcast queues, as in a long-running cluster.
 * For clusters that would take too long to form. */
void rf_sim_acquaint(struct rf_sim *sim);

/* Likewise, for one running node only. */
void rf_sim_acquaint_one(struct rf_sim *sim, size_t index);

/* Likewise, but each node knows only the first `common_count` nodes, and random others up to
 * `known_max`. For clusters that do not fit into memory. All nodes must be running. */
void rf_sim_acquaint_some(struct rf_sim *sim, size_t common_count, size_t known_max);

/* Kills the process. Its host stays up and refuses connections. */
void rf_sim_kill(struct rf_sim *sim, size_t index);

/* Crashes the host, which is silent until the node is started again. */
void rf_sim_crash(struct rf_sim *sim, size_t index);

/* Kills the node, and restarts it under its name with incarnation 1 and no state. */
void rf_sim_restart(struct rf_sim *sim, size_t index);

/* Pauses the process. Packets wait in its socket buffer (2 MiB, then they are lost), streams in the
 * kernel, and timers fire when it resumes. Overlapping pauses end with the later one. With
 * `stops_clock` its clock stops too, as a virtual machine's may. */
void rf_sim_pause(struct rf_sim *sim, size_t index, uint64_t duration_ns, bool stops_clock);
bool rf_sim_is_paused(const struct rf_sim *sim, size_t index);

/* Delays all its incoming and outgoing traffic while its timers keep running. This is how
 * "Lifeguard", DSN-W 2018, makes members slow. */
void rf_sim_hold(struct rf_sim *sim, size_t index, uint64_t duration_ns);

void rf_sim_join(struct rf_sim *sim, size_t index, size_t seed_index);

/* Joins through up to `count_max` (at most RF_SERF_JOIN_ADDRESSES_MAX) previous nodes and failed
 * members. Returns their number. */
size_t rf_sim_rejoin(struct rf_sim *sim, size_t index, size_t count_max);
void rf_sim_leave(struct rf_sim *sim, size_t index);
void rf_sim_set_meta(struct rf_sim *sim, size_t index, const char *role);

/* Injects a message into a node, as a packet from an unknown peer. */
void rf_sim_inject(struct rf_sim *sim, size_t index, const uint8_t *data, size_t size);

/* ---- links ---- */

/* Sets one direction of a link; NULL restores the default. */
void rf_sim_set_link(struct rf_sim *sim, size_t from, size_t to, const struct rf_sim_link *link);

/* Cuts or restores one direction of a link. */
void rf_sim_cut(struct rf_sim *sim, size_t from, size_t to, bool is_cut);

/* Cuts or restores the links from nodes [0, split) to the others, and the reverse if `both`. */
void rf_sim_partition(struct rf_sim *sim, size_t split, bool both, bool is_cut);

/* Makes all links fast and lossless, and no node slow. Pauses continue. */
void rf_sim_heal(struct rf_sim *sim);

/* ---- time ---- */

void rf_sim_run(struct rf_sim *sim, uint64_t duration_ns);

/* Runs until `is_done`, which is polled every 50 ms. Returns false after `limit_ns`. */
bool rf_sim_run_until(struct rf_sim *sim, bool (*is_done)(const struct rf_sim *sim),
                      uint64_t limit_ns);

/* Schedules `function`, at the current time or later. */
void rf_sim_at(struct rf_sim *sim, uint64_t at_ns, rf_sim_call_function *function, void *context);

/* ---- views ---- */

/* The status of `subject` at `observer`; RF_SERF_NONE if it is unknown there. */
enum rf_serf_status rf_sim_status(const struct rf_sim *sim, size_t observer, size_t subject);

/* Counts the running nodes, other than `subject`, that see it in that status. */
size_t rf_sim_seen_as(const struct rf_sim *sim, size_t subject, enum rf_serf_status status);

/* Returns the index of "node-<index>", or RF_SIM_NODES_MAX. */
size_t rf_sim_index(const struct rf_sim *sim, const char *name, size_t name_size);

/* Counts the pairs (a, b) where a is running and is wrong about whether, or where, b is alive. */
size_t rf_sim_disagreements(const struct rf_sim *sim);
bool rf_sim_is_converged(const struct rf_sim *sim); /* no disagreement */
/* The agreement that gossip alone achieves. It misses a node with probability e^-(transmit limit):
 * 2 % in the smallest clusters, 0.03 % from 10 nodes on. Push/pulls repair that. */
bool rf_sim_is_nearly_converged(const struct rf_sim *sim);

/* The digest that a registry at that node would show of its catalog (core/catalog/digest.h). */
uint64_t rf_sim_digest(const struct rf_sim *sim, size_t index);

/* Asserts every node's invariants, and that equal ring members give equal digests. Returns the
 * number of distinct digests among running nodes. O(nodes^2). */
size_t rf_sim_checkpoint(const struct rf_sim *sim);

/* ---- statistics ---- */

struct rf_sim_traffic rf_sim_traffic(const struct rf_sim *sim); /* of all nodes */
size_t rf_sim_running(const struct rf_sim *sim);

/* A counter summed over the nodes that run: RF_SIM_SUM(sim, swim.refutations). */
#define RF_SIM_SUM(sim, field) rf_sim_sum(sim, offsetof(struct rf_serf_stats, field))
uint64_t rf_sim_sum(const struct rf_sim *sim, size_t stats_offset);

/* Number and usable size of live allocations, in programs linked with rf_sim. */
int64_t rf_sim_blocks_held(void);
int64_t rf_sim_bytes_held(void);
