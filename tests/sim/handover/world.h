/* SPDX-License-Identifier: MIT
 *
 * world.h - simulates exclusive members, their registries, their clients and the network.
 *
 * Each member has the library's machine and lifecycle. The scenarios, faults and oracles are those
 * of client/go/internal/exclusive. Time is simulated, and a seed determines a history.
 */
#ifndef RF_TESTS_SIM_HANDOVER_WORLD_H
#define RF_TESTS_SIM_HANDOVER_WORLD_H

#include "client/c/member/exclusive/rules/private.h"
#include "core/base/random.h"

#define HOP_NS (20 * RF_MS) /* the mean delay of a message */
#define LIMIT_NS (10 * RF_S)
#define DRAIN_NS RF_S
#define TTL_NS (3 * LIMIT_NS)
#define FOREVER_NS (3600 * RF_S)

enum {
    KEYS_COUNT = 8,
    NO_KEY = -1,
    REGISTRIES_COUNT = 3,
    MEMBERS_MAX = 320,
};

/* A table has a slot for each key's pin and for the placement, and two for each id. */
enum { PLACEMENT_SLOT = KEYS_COUNT };

static inline int lease_slot(int id)
{
    return PLACEMENT_SLOT + 1 + 2 * id;
}

static inline int drain_slot(int id)
{
    return lease_slot(id) + 1;
}

static inline uint64_t position_of(int key)
{
    return (uint64_t)key << 61 | (uint64_t)key << 32;
}

enum change {
    NO_CHANGE,
    JOIN,
    LEAVE,
    POINTS,
    RESTART,
    DRAIN,
    PIN,
    REPLACE,
    ROLLBACK,
    FAILOVER,
    ANNOUNCE,
    PLACEMENT,
    OUTAGE,
    CANARY,
    PAUSE,
    LAG,
    LINK,
    ISOLATE,
    CRASH,
    HANG,
    CUT,
    PARTITION
};

struct world;

struct scenario {
    const char *name;
    int founders;            /* 4 by default */
    enum change changes[40]; /* to draw from */
    int count;
    enum change middle; /* follows half of the others */
    uint64_t gap_ns;    /* the longest time between two changes; by default they overlap */
    void (*prepare)(struct world *); /* precedes the changes */
    uint64_t lasts_ns;               /* from the last change until all faults are repaired */

    int trouble; /* the percentage of late, repeated or broken messages, and of lost replies */
    int install_errors; /* a percentage */
    bool has_copies, has_old_members, lacks_memory;

    /* These say which oracles apply. */
    bool may_fail_requests;
    bool may_conflict;  /* a transfer may end without an outcome */
    bool has_faults;    /* members may die, or be listed as failed */
    bool loses_nothing; /* despite those faults */
    bool has_one_victim;
    uint64_t downtime_ns; /* for which a key may be unavailable; 0 is unlimited */
};

/* A member's lease, or an operator's mark. A positive weight is 1 + a bit for each key whose point
 * is disabled. */
struct record {
    uint64_t stamp;
    struct member *member;
    enum rf_listed_state state;
    bool is_joining, is_healthy;
    int32_t weight, next_weight;
    int mark; /* 0: none; for a pin, 1 + the id */
};

/* A version of a registry's records. It never changes once it is shared. */
struct table {
    int slots_count;
    const struct record *slots[];
};

/* A process with a copy of one registry's table. The copy lags, and skips versions. */
struct watcher {
    struct member *member; /* NULL for a client */
    int registry;
    const struct table *table;
    uint64_t lag_end_ns; /* until then its copy stays behind, although it seems current */
    uint64_t pause_end_ns, cut_end_ns;
    bool is_current, is_updating, is_dead;
};

/* It extends the entries of a key, which are the chain of its predecessors. */
struct write {
    struct write *previous;
    struct write *older; /* in the key's history */
    int length;
    uint64_t at_ns;
    struct member *member;
    bool is_final;  /* the key has it in the end */
    bool has_died;  /* with a member */
    bool is_hidden; /* that member was one of two holders, so nobody can report it */
    enum rf_placement placement;
};

/* What has happened to one key. */
struct history {
    struct write *first, *last;
    uint64_t reported_ns; /* by the last reset or conflict */
    uint64_t available_ns;
    bool is_split; /* it was reset for a good reason while another member had it */
};

/* The host of a machine, with a service that appends to its entries. */
struct member {
    struct world *world;
    struct watcher watcher;
    int id;
    int index;             /* in the world */
    struct rf_listed self; /* one of version 1 sees all others as of that version too */
    struct rf_machine machine;
    struct view *view;
    struct rf_lifecycle life;
    struct record record;
    const struct record *leases[REGISTRIES_COUNT];
    int32_t lasting;   /* a next weight that is never taken */
    bool is_replacing; /* it is one of two instances with its id */
    uint64_t wake_ns;

    uint64_t skew_ns; /* of its wall clock */
    bool is_broken;   /* it can install nothing */
    bool is_canary;   /* it is broken, or isolated from its start */
    bool was_failed;
    uint64_t blocked_end_ns;            /* until then its cleanups hang */
    uint64_t isolated_end_ns;           /* until then it reaches only the registries */
    uint64_t link_ends_ns[MEMBERS_MAX]; /* until then it cannot reach that member */

    struct rf_keys admitted;
    const struct rf_set *delayed;
    const struct rf_set *tracked;
    struct write *entries[KEYS_COUNT];
    int requests[KEYS_COUNT], uses[KEYS_COUNT], waiting[KEYS_COUNT];
    uint64_t lacks_since_ns[KEYS_COUNT];
    uint8_t noted[RF_BITMAP_SIZE];
};

/* A later call, with its arguments. It waits while its actor is paused, and dies with it. */
struct event {
    void (*run)(struct world *world, struct event event);
    struct watcher *actor; /* may be NULL */
    struct member *member;
    void *object;
    int number;
    uint64_t time_ns;

    uint64_t at_ns, order, polled_since_ns; /* for the world */
};

struct world {
    struct scenario scenario;
    struct rf_random random;
    struct rf_heap heap;                       /* is swept only in the end */
    void (*before_event)(struct world *world); /* may be NULL */
    uint64_t now_ns, outage_end_ns, busy_until_ns;
    uint64_t repair_ns;     /* the end of the faults, and of the requests */
    uint64_t faults_end_ns; /* of those that end by themselves */
    struct event *queue;    /* a binary heap */
    size_t queue_count, queue_capacity;
    uint64_t counter;

    int ids_count;
    int ranking[KEYS_COUNT][MEMBERS_MAX]; /* of the ids */
    const struct table *tables[REGISTRIES_COUNT];
    struct watcher clients[KEYS_COUNT];
    struct member *members[MEMBERS_MAX];
    int members_count;
    size_t batch_budget;

    uint64_t transfer_ns, question_delay_ns;
    int bad_key, huge_key, busy_key;

    struct history histories[KEYS_COUNT];
    const char *error; /* the first one */
    unsigned copies_used;
};

/* Schedules a function. The further arguments initialize its event. */
#define AFTER(world, wait_ns, ...) world_after(world, wait_ns, (struct event){.run = __VA_ARGS__})

#define LIVING_EACH(each, world)                                     \
    for (struct member *each = world_living(world, 0); each != NULL; \
         each = world_living(world, each->index + 1))

/* ---- world.c ---- */

/* Zeroed memory, which lasts as long as the world. */
void *world_allocate(struct world *world, size_t size);
int world_below(struct world *world, int bound);
uint64_t world_between(struct world *world, uint64_t low_ns, uint64_t high_ns);
uint64_t world_delay(struct world *world);
uint64_t world_time_until(const struct world *world, uint64_t at_ns);
/* Returns the end of a fault that begins now. */
uint64_t world_end_of_fault(struct world *world, uint64_t duration_ns);
void world_after(struct world *world, uint64_t wait_ns, struct event event);
/* Repeats an event, with growing pauses. */
void world_poll(struct world *world, struct event event);
/* The first living member from an index, or NULL. */
struct member *world_living(const struct world *world, int index);
bool world_is_running(const struct world *world, int id);

/* Returns a copy with another record. NULL stands for the empty table. */
const struct table *world_table_with(struct world *world, const struct table *table, int slot,
                                     const struct record *record);
struct member *world_owner(const struct world *world, const struct table *table, int key,
                           bool is_next);
/* Writes to one registry, which passes the record on. A writer, if any, gets a reply. */
void world_store(struct world *world, int slot, struct record record, struct member *writer);
void world_mark(struct world *world, int slot, int mark);
void world_watch(struct world *world, struct watcher *watcher);
void world_notify(struct world *world, struct watcher *watcher);
void world_disconnect(struct world *world, struct watcher *watcher);

/* Runs the history of a world that has only its scenario, and frees its memory. */
void world_simulate(struct world *world, uint64_t seed);

/* ---- member.c ---- */

struct member *member_start(struct world *world, int id);
/* It gets the address of `predecessor`, or a new one for NULL. */
struct member *member_start_as(struct world *world, int id, enum rf_handover_version version,
                               const struct member *predecessor);
void member_fini(struct member *member);
void member_observe(struct member *member);
void member_step(struct member *member);
void member_write(struct member *member);
bool member_holds(const struct member *member, int key);
/* Takes a while, and writes at its end. */
void member_serve(struct member *member, int key, uint64_t duration_ns);

/* ---- faults.c ---- */

void world_happen(struct world *world, enum change change);
void member_leave(struct member *member);
void member_crash(struct member *member, uint64_t noticed_after_ns);
/* Cuts it off from the registries. */
void member_cut_off(struct member *member, uint64_t duration_ns);
void member_cut_link(struct member *from, const struct member *to, uint64_t duration_ns);
/* Lists it as failed from one time until another, both counted from now. */
void member_expire(struct member *member, uint64_t from_ns, uint64_t until_ns);
void member_repair(struct member *member);

/* ---- network.c ---- */

void network_send(void *context, struct rf_outgoing *message);
void network_abort(void *context, struct rf_outgoing *message);

/* ---- oracle.c ---- */

void oracle_check(struct world *world, bool is_right, const char *error);
/* The holder of a key, or NULL unless there is exactly one. */
struct member *oracle_holder(const struct world *world, int key);
/* It follows a step in which the member has begun to hold a key. */
void oracle_check_reset(struct member *member, int key);
/* Notes the writes that end with a member. Returns whether no other member has some of them. */
bool oracle_note_death(struct member *member);
void oracle_watch_availability(struct world *world, struct event event);
bool oracle_is_settled(const struct world *world);
void oracle_judge(struct world *world);

#endif
