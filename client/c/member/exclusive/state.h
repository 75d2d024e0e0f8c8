/* SPDX-License-Identifier: MIT
 *
 * state.h - the state of one exclusive member, which the modules of the rules share.
 *
 * The rules are those of docs/reference/exclusive-handover.md. They have no socket, thread or
 * clock: their inputs are calls, and their outputs are `struct rf_holding_effects`.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_STATE_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_STATE_H

#include "client/c/member/exclusive/message.h"
#include "client/c/member/exclusive/segments.h"
#include "core/base/clock.h"
#include "core/base/list.h"
#include "core/ring/ring.h"
#include "core/value/meta.h"

/* One version of the copy of the group. It borrows everything. */
struct rf_holding_view {
    const struct rf_member **members; /* sorted by id */
    size_t members_count;
    const struct rf_ring *ring;      /* NULL: empty, or neither v2 nor crc32 */
    const struct rf_ring *next_ring; /* NULL also if nothing is announced */
    uint32_t default_weight;
    bool is_guess; /* it is empty because the registry does not know the group yet */
};

/* No effect may call the rules. Keys and tickets are valid during the call. */
struct rf_holding_effects {
    void *context;
    /* From now on, requests for `keys` are admitted. Returns false if it admits none instead. */
    bool (*admit)(void *context, const struct regfast_keys *keys);
    /* From now on, other requests for `keys` wait. */
    void (*delay)(void *context, const struct regfast_keys *keys);
    /* Whether an admitted request for one of the keys has not finished, and if so its position. */
    bool (*find_request)(void *context, const struct regfast_keys *keys, uint64_t *ret_position);
    /* Clears the bitmap of finished requests. */
    void (*forget_changes)(void *context);
    void (*drop)(void *context, const struct regfast_keys *keys);
    void (*reset)(void *context, const struct regfast_keys *keys, enum rf_reset_reason reason);
    /* Starts to send a message, and adds the bitmap if it names a copy. rf_give_replied must follow
     * unless it is canceled. Returns false if it cannot start. */
    bool (*send)(void *context, uint64_t attempt, const struct rf_ticket *ticket, const char *addr,
                 uint64_t deadline_ns);
    /* From now on that message must not get its end mark. */
    void (*cancel)(void *context, uint64_t attempt);
    /* The selected keys have gone. `failure` says why no transfer of them got an `ok`, or is NULL.
     */
    void (*report)(void *context, const char *member, const char *failure);
};

enum rf_giving {
    RF_GIVING_NOTHING,
    RF_GIVING_OFFER,
    RF_GIVING_STOPPING,
    RF_GIVING_TRANSFER,
    RF_GIVING_COPY
};

/* Another process that this member has dealt with. A deadline of 0 is not set. */
struct rf_counterpart {
    struct rf_list_link link;
    struct rf_process process;
    char addr[RF_NAME_SIZE_MAX + 1];
    bool is_exclusive;
    uint64_t seen_ns; /* when it was last listed as running, or sent a message */

    struct {
        enum rf_giving phase;
        uint64_t number;      /* of the offer or the copy */
        uint64_t attempt;     /* of the message that is under way, or 0 */
        uint64_t deadline_ns; /* of the phase */
        uint64_t stopped_ns;  /* since when it waits for requests, without a pause */
        uint64_t retry_ns;
        unsigned failures_count;
        struct rf_range *ranges; /* of the transfer's ticket */
        size_t ranges_count;
        uint64_t copy; /* the number of the first copy that it has confirmed */
        uint64_t copy_deadline_ns;
        bool uses_copy; /* in the next attempt of the transfer */
        bool has_keys_to_offer;
        bool has_keys_to_copy;
    } out;

    struct {
        uint64_t offer; /* the number of the last one */
        bool is_installed;
        uint64_t offer_deadline_ns;
        uint64_t arrival; /* names the message that is arriving, or 0 */
        enum rf_message_kind kind;
        uint64_t arrival_deadline_ns;
        uint64_t copy; /* the number of the last first copy */
        uint64_t copy_deadline_ns;
    } in;
};

struct rf_holding {
    /* Set these, and zero the rest, before rf_holding_init. */
    char group[RF_NAME_SIZE_MAX + 1];
    struct rf_process self;
    uint64_t limit_ns;
    struct rf_holding_effects effects;

    bool has_left;
    bool has_lost_keys; /* by leaving */

    struct rf_segments segments;
    struct rf_list counterparts;
    enum rf_placement placement;
    bool has_placement;
    uint64_t serial;     /* the last number of a message, an attempt or an arrival */
    uint64_t now_ns;     /* of the present call */
    uint64_t stepped_ns; /* of the last step */
    uint64_t wake_ns;    /* of the next one */

    const struct rf_holding_view *view; /* NULL: there is no copy yet */
    bool is_current;
    bool is_outdated; /* the owners in the segments must be found again */

    bool is_founded;    /* the group is, so the member may take its weight */
    bool has_guessed;   /* it has registered without a copy */
    uint64_t listed_ns; /* since when it may found the group */
};

#define RF_COUNTERPARTS_EACH(other, holding) \
    RF_LIST_EACH(other, &(holding)->counterparts, struct rf_counterpart, link)

/* Whether a deadline has passed. If it is set and has not, the next step comes no later. */
bool rf_holding_is_due(struct rf_holding *holding, uint64_t deadline_ns);

/* Returns NULL if the view is NULL or lacks the id, or lists another instance under it. */
const struct rf_member *rf_holding_listed(const struct rf_holding_view *view,
                                          const struct rf_process *process);
const struct rf_member *rf_holding_member(const struct rf_holding_view *view, const char *id);

/* Whether the watch lists the process as left or failed. */
bool rf_holding_has_ended(const struct rf_holding *holding, const struct rf_counterpart *other);

/* Finds or adds a record. Returns NULL if out of memory, or if there are too many. */
struct rf_counterpart *rf_holding_counterpart(struct rf_holding *holding, const char *id,
                                              uint64_t instance);

/* These three concern the selected segments. rf_holding_drop makes them empty. */
struct regfast_keys rf_holding_selected(struct rf_holding *holding);
bool rf_holding_is_busy(struct rf_holding *holding);
void rf_holding_drop(struct rf_holding *holding);

/* Changes the state of a segment, and with it what depends on that. */
void rf_holding_set(struct rf_holding *holding, struct rf_segment *segment,
                    enum rf_segment_state state, struct rf_counterpart *other);

#endif
