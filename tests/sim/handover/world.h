/* SPDX-License-Identifier: MIT
 *
 * world.h - exclusive members on a virtual clock, with lagging watches and unreliable messages.
 *
 * Three registries copy each write after random delays. A watch follows one of them, lags, and
 * coalesces. Each key has a client that keeps writing to it. The members run the real rules and the
 * real gate, on real rings with a few points each.
 */
#ifndef RF_TESTS_SIM_HANDOVER_WORLD_H
#define RF_TESTS_SIM_HANDOVER_WORLD_H

#include "client/c/member/exclusive/gate.h"
#include "client/c/member/exclusive/holding.h"
#include "client/c/member/lifecycle/lifecycle.h"
#include "core/base/random.h"

enum {
    IDS_COUNT = 10,
    KEYS_COUNT = 24,
    REGISTRIES_COUNT = 3,
    MEMBERS_MAX = 64,
    TICK_MS = 5,
    DELAY_MS = 20, /* of a message, on average */
    LIMIT_MS = 10000,
    DRAIN_MS = 1000,
    TTL_MS = 30000,
};

struct member;

/* What a member has published. The status is empty before its first write. */
struct lease {
    struct rf_weights weights;
    char status[RF_HANDOVER_STATUS_SIZE];
};

/* What a registry knows of an id. Of two versions of a part, the greater stamp wins. */
struct listing {
    struct {
        uint64_t stamp;
        struct member *member; /* NULL: none */
        enum rf_member_state state;
        struct lease lease;
    } record;
    struct {
        uint64_t stamp;
        bool is_drained;
        uint32_t weight; /* 0: the member's own */
    } mark;
};

struct table {
    struct listing listings[IDS_COUNT];
    enum rf_placement placement;
    uint64_t version;
};

struct snapshot {
    struct table table;
    struct rf_holding_view view;
    struct rf_member members[IDS_COUNT];
    const struct rf_member *pointers[IDS_COUNT];
    char metas[IDS_COUNT][64];
};

struct watch {
    int registry;
    struct snapshot *snapshot;
    struct table pending; /* on its way, if `pending_ms` is not 0 */
    uint64_t pending_ms;
    uint64_t cut_ms; /* until when no registry is reachable */
    bool is_current;
};

/* The state of a key has all writes since `reset_at`, if nothing was lost. */
struct entry {
    bool is_present;
    uint32_t reset_at; /* the number of the key's acknowledged writes when it was reset */
    uint32_t writes_count;
};

struct member {
    struct world *world;
    int id;
    bool is_alive;
    bool must_restart;
    uint64_t paused_ms; /* until when */
    uint64_t wake_ms;
    uint64_t silent_ms; /* since when no registry has heard from it, or 0 */
    bool has_expired;
    struct watch watch;
    struct rf_holding holding;
    struct rf_lifecycle life;
    struct lease written;
    struct rf_gate gate;
    sem_t on_release;
    struct entry entries[KEYS_COUNT];
    int requests_counts[KEYS_COUNT];
};

struct client {
    struct watch *watch;
    uint64_t due_ms;
    uint64_t started_ms; /* of the present request, or 0 */
    struct member *server;
    struct regfast_permit *permit;
};

struct world {
    /* Set these, and zero the rest. */
    struct rf_random random;
    unsigned trouble_percent; /* of messages that are lost, late or cut off */
    bool has_faults;          /* so that keys may be reset, and requests may fail */
    bool has_first_copies;
    void (*before_rules)(struct world *world); /* may be NULL, like the next */
    void (*after_rules)(struct world *world);

    uint64_t now_ms;
    uint64_t outage_ms; /* until when the registries are away */
    uint64_t quiet_ms;  /* from when the clients stop; 0: never */
    uint64_t stamp;
    struct table tables[REGISTRIES_COUNT];
    struct rf_list writes;
    struct rf_list messages;
    struct member *members[MEMBERS_MAX];
    size_t members_count;
    struct watch watches[2];
    struct client clients[KEYS_COUNT];
    uint32_t acknowledged[KEYS_COUNT];
    bool is_unknowable[KEYS_COUNT]; /* one of two members that held it has lost its entry */
    const char *failure;            /* the first */
    unsigned transfers_count;
    unsigned partial_transfers_count; /* after a first copy */
};

uint64_t world_below(struct world *world, uint64_t bound);

void world_run(struct world *world, uint64_t duration_ms);

/* Returns NULL if there have been too many. */
struct member *world_start(struct world *world, int id);
void world_start_clients(struct world *world);
void world_crash(struct world *world, struct member *member);
void world_mark(struct world *world, int id, bool is_drained, uint32_t weight);
void world_set_placement(struct world *world, enum rf_placement placement);

/* Checks that each key is with its owner, with its writes, and frees everything. Returns the first
 * failure, or NULL. */
const char *world_end(struct world *world);

#endif
