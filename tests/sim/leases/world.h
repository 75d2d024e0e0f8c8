/* SPDX-License-Identifier: MIT
 *
 * world.h - registries, members and a network around the real lease state machine, on a virtual
 * clock.
 *
 * A script is a list of "SECONDS VERB WHO [ARGUMENT]", separated by semicolons. Registries are the
 * digits 0 to 4. The letters a to f are leased members of the group "web", with a TTL of 9 s; a has
 * a health check. The letter g gossips. A capital letter is a member's oldest process, a small one
 * its newest. WHO may name several.
 *
 *     cut X Y, drop X Y   X and Y cannot talk; or only what X sends is lost.  heal: all can talk.
 *     narrow R            until heal, a stream to the registry stalls at its first large message
 *     kill R, leave R     a registry crashes, or shuts down cleanly.  pause R SECONDS
 *     start R, wipe R, replace R    it starts with its snapshot; without; without, under a new name
 *     resize R N          an operator sets the size
 *     new M, again M      another process of the member, at a new address; at the first one
 *     warm a SECONDS      as new, but it fails its check for that long.  freeze M SECONDS
 *     die M, delete M, drain M, hang M, reset M (a firewall resets and refuses), delay M SECONDS
 *     fill R N, empty R N   registers or deletes N members of another group
 *     state R NAME, lists R IDS, size R N, others R N, tables R N, weight R N (of a), lacks R 0|1,
 *     port R N (of a: 80, or 100 plus the number of its process), status M CODE
 *         fail the run unless true; in IDS a capital is unhealthy, and "-" is none
 *
 * The world checks the bounds of docs/internals/leases.md at every step.
 */
#pragma once

#include "core/lease/hosts.h"

constexpr int SLOTS_MAX = 5;
constexpr int MEMBERS_MAX = 6;
constexpr int GOSSIPER = SLOTS_MAX + MEMBERS_MAX; /* its host; the others are slots, then members */
constexpr int HOSTS_COUNT = GOSSIPER + 1;
constexpr int PROCESSES_MAX = 64;
constexpr int NARROW_SIZE_MAX = 1200; /* bytes of a message that passes a narrow path */
constexpr int STEP_MS = 50;
constexpr int TTL_MS = 9000;
constexpr int NEVER_MS = -1000000;

/* How a member's client behaves. */
constexpr int ROUND_ROBIN = 1; /* renews at the next registry each time */
constexpr int HELD = 2;        /* holds a connection, and sends a sequence; not with UNNUMBERED */
constexpr int UNNUMBERED = 4;  /* sends no instance */
constexpr int DEAF = 8;        /* takes 202 for success */

struct setup {
    int slots_count;
    int members_count;
    unsigned kinds[MEMBERS_MAX];
    bool has_gossiper;
    bool probes_hosts;
    int skew_ms[HOSTS_COUNT];
    const char *script; /* the run ends at its last time */
};

/* What a registry has reported of one member. */
struct entry {
    bool is_running;
    bool is_kept;
    bool is_unhealthy;
    bool is_waiting; /* for its first pass */
    uint64_t instance;
    uint32_t weight;
    char addr[24];
};

struct registry {
    struct rf_leases *leases; /* NULL: not running */
    char name[16];
    uint64_t run;
    int started_ms, wakes_ms;
    uint64_t restored[MEMBERS_MAX + 1]; /* the instances in its snapshot; 0: none */
    bool has_exchanged;
    struct check {
        uint64_t instance;
        int started_ms;
        unsigned failures;
    } checks[PROCESSES_MAX]; /* of the instances of a */
    int checks_count;
    struct rf_host_round probes;
    struct entry ring[MEMBERS_MAX + 1]; /* the last is g, from the snapshot */
    int replaced_ms;     /* when another instance of a was listed, whose check begins only then */
    size_t others_count; /* running members of the other group */
    struct rf_leases_status status;
    enum rf_cluster_state state; /* of the group */
    bool is_group_unknown;       /* lookups are unavailable, whatever the state */

    bool has_file; /* the rest survives a restart */
    struct entry saved_ring[MEMBERS_MAX + 1];
    struct rf_lease_settings saved_settings;
};

struct process {
    int member;
    char addr[24];
    uint64_t instance; /* 0: unnumbered */
    bool is_alive;
    bool is_deleting;
    uint32_t weight;
    uint64_t sequence;
    uint64_t held_run; /* of the registry that holds it; 0: none */
    int slot, tries_count, delay_ms, status;
    int born_ms, began_ms, next_ms, last_put_ms, deleted_ms;
    int ready_ms, wakes_ms; /* it fails its check until the first, and is frozen until the second */
    int drained_ms;         /* when its drain was first confirmed; 0: never */
    int confirmed_ms[8];    /* its last 200s */
};

struct world {
    const struct setup *setup;
    int now_ms;
    bool is_dropped[HOSTS_COUNT][HOSTS_COUNT]; /* from, to */
    int cut_ms[SLOTS_MAX][HOSTS_COUNT];        /* when the two last could not talk */
    int linked_ms[SLOTS_MAX][HOSTS_COUNT];     /* when they last could */
    bool is_narrow[SLOTS_MAX];
    bool is_hung[MEMBERS_MAX];
    struct registry registries[SLOTS_MAX];
    struct process processes[PROCESSES_MAX];
    int processes_count;
    int last_fault_ms;
    char failure[256]; /* the first; empty: none */
};

/* Runs the script. Returns NULL, or what went wrong, which is valid until the next call. */
const char *world_run(const struct setup *setup);

static inline bool world_is_linked(const struct world *world, int a, int b)
{
    return !world->is_dropped[a][b] && !world->is_dropped[b][a];
}

static inline bool world_is_awake(const struct world *world, int slot)
{
    return world->registries[slot].leases != nullptr &&
           world->registries[slot].wakes_ms <= world->now_ms;
}

/* Whether the service of a member answers a registry. */
static inline bool world_answers(const struct world *world, int slot, int member)
{
    bool is_alive = false;
    for (int i = 0; i < world->processes_count; i++) {
        is_alive |= world->processes[i].member == member && world->processes[i].is_alive;
    }
    return is_alive && !world->is_hung[member] && world_is_linked(world, slot, SLOTS_MAX + member);
}

/* Whether the process at an address is still warming up. */
static inline bool world_is_warming(const struct world *world, const char *addr)
{
    for (int i = 0; i < world->processes_count; i++) {
        if (world->processes[i].ready_ms > world->now_ms &&
            strcmp(world->processes[i].addr, addr) == 0) {
            return true;
        }
    }
    return false;
}
