/* SPDX-License-Identifier: MIT
 *
 * mark.h - an operator's mark: a drain, a weight, a pin, or the end of a group's rebalancing.
 *
 * A mark belongs to names, not to a process, so it outlives the restarts of its member. It is
 * identified by its group, its kind and its "subject": see rf_mark_subject.
 */
#pragma once

#include "core/value/member.h"
#include "core/value/pins.h"

#define RF_REBALANCING_SUBJECT "off"

constexpr int RF_MARKS_MAX = 10000; /* of each kind in the cluster; bounds the size of their list */
/* then the mark of a member that is not running expires */
constexpr int RF_MARK_ABSENT_DAYS_MAX = 7;
constexpr int RF_MARK_TEXTS_SIZE = 4 * (RF_NAME_SIZE_MAX + 1);

/* The values are those of the peer protocol. */
enum rf_mark_kind : uint8_t {
    RF_MARK_DRAIN,           /* keeps a member out of the ring */
    RF_MARK_WEIGHT,          /* replaces a member's own weight, unless that is 0 */
    RF_MARK_PIN,             /* gives one key to a member */
    RF_MARK_REBALANCING_OFF, /* stops and undoes the rebalancing of a group */
};

constexpr int RF_MARK_KINDS_COUNT = RF_MARK_REBALANCING_OFF + 1;

/* "drain", "weight", "pin" and "rebalancing_off". */
extern const char *const rf_mark_kind_names[RF_MARK_KINDS_COUNT];

/* The strings are borrowed. Each has 1..RF_NAME_SIZE_MAX bytes of printable UTF-8. */
struct rf_mark {
    const char *group;
    const char *id;     /* empty if the mark is about the group; may be empty in a lifted pin */
    const char *reason; /* optional */
    uint64_t since_ms;  /* Unix time at which the mark was set */
    bool is_lifted;     /* in a list of changes: the mark is gone; in a request: lift it */
    enum rf_mark_kind kind;
    uint32_t weight;   /* of a weight mark: 1..RF_REPLICAS_MAX */
    uint64_t position; /* of a pin: see pins.h */
    const char *key;   /* of a pin, only for operators to read; NULL if it is not such a string */
};

/* Whether a request needs the id of a member. */
static inline bool rf_mark_names_member(enum rf_mark_kind kind, bool is_lifted)
{
    return kind != RF_MARK_REBALANCING_OFF && !(kind == RF_MARK_PIN && is_lifted);
}

/* What a group has at most one mark of this kind for: the member's id, the digits of a pin's
 * position, which are written to `buffer`, or RF_REBALANCING_SUBJECT. */
const char *rf_mark_subject(const struct rf_mark *mark, char buffer[RF_PIN_DIGITS + 1]);

/* The inverse: sets the field that the subject gives, by mark->kind. Returns false if `subject` is
 * not one of that kind. The mark borrows it. */
bool rf_mark_set_subject(struct rf_mark *mark, const char *subject);

/* Validates a mark from a peer, a file or etcd. */
bool rf_mark_is_valid(const struct rf_mark *mark);

/* Orders two marks of one subject by all that they say, apart from `since_ms`. */
int rf_mark_compare(const struct rf_mark *a, const struct rf_mark *b);

/* Returns the mark that results if `requested` is set at `now_ms`. `old` is the present mark of the
 * subject, or NULL. A repetition keeps its time, and its reason unless it gives one. */
struct rf_mark rf_mark_update(const struct rf_mark *old, const struct rf_mark *requested,
                              uint64_t now_ms);

/* For a deep copy, like rf_text_size and rf_text_put. */
size_t rf_mark_texts_size(const struct rf_mark *mark);
struct rf_mark rf_mark_put(char **at, const struct rf_mark *mark);
