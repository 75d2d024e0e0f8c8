/* SPDX-License-Identifier: MIT
 *
 * claims.h - tracks which source owns each group, and which other sources have members for it.
 *
 * An external source (etcd or Kubernetes) is the only source of a group that it owns. Gossip,
 * leases and imports count as one source, RF_CLAIM_NONE, which owns all other groups. If several
 * sources report a group, the one with the best "standing" owns it, and among those the one with
 * the highest precedence (core/value/source.h). The members of the others are "displaced": they are
 * left out of the catalog. Only their names are stored, because their sources can report them
 * again.
 */
#pragma once

#include "core/base/error.h"
#include "core/base/map.h"
#include "core/catalog/member_table.h"
#include "core/value/source.h"

/* The owner of a group that no external source owns. Although the value is RF_MEMBER_GOSSIP, the
 * group can have gossiping, leased and imported members. */
#define RF_CLAIM_NONE RF_MEMBER_GOSSIP

/* The owner under which the members of `source` are listed. */
static inline enum rf_member_source rf_claim_of(enum rf_member_source source)
{
    return rf_source_kinds[source].precedence > 0 ? source : RF_CLAIM_NONE;
}

/* How well a member can serve its group. A source has the standing of its best member. */
enum rf_standing {
    RF_STANDING_ABSENT,
    RF_STANDING_DEPARTED,  /* it has left or failed */
    RF_STANDING_NO_KEYS,   /* it is draining or drained, or has never passed its check */
    RF_STANDING_UNHEALTHY, /* it has keys only in panic mode */
    /* It has keys. A source that reserves a group without any members has this standing too. */
    RF_STANDING_HEALTHY,
};

constexpr int RF_STANDINGS_COUNT = RF_STANDING_HEALTHY + 1;

/* `is_drained` says that the member has a drain mark, which has not been applied to `member`. */
enum rf_standing rf_standing_of(const struct rf_member *member, bool is_drained);

/* All zero: no claims. */
struct rf_claims {
    struct rf_map owners;    /* for each group that an external source owns, that source */
    struct rf_map displaced; /* the name, source and standing of each displaced member */
    struct rf_map rivals;    /* for each group, the sources that have displaced members */
};

void rf_claims_fini(struct rf_claims *claims);

enum rf_member_source rf_claims_owner(const struct rf_claims *claims, const char *group);

/* If out of memory, it returns false and changes nothing. */
[[nodiscard]] bool rf_claims_set_owner(struct rf_claims *claims, const char *group,
                                       enum rf_member_source owner);

/* Whether `rival`, with this standing, takes the group from its owner, whose members are in
 * `table`. */
bool rf_claims_outranks(const struct rf_claims *claims, const struct rf_member_table *table,
                        const char *group, enum rf_member_source rival, enum rf_standing standing);

/* Calls `visit` for each source whose displaced members outrank the owner of their group.
 * Cost: O(groups with displaced members). */
void rf_claims_visit_winners(struct rf_claims *claims, const struct rf_member_table *table,
                             void (*visit)(void *context, enum rf_member_source winner),
                             void *context);

/* Checks whether `source` may add members to the group.
 * Errors: -EEXIST if the group belongs to a source with a higher precedence. */
[[nodiscard]] int rf_claims_admit(const struct rf_claims *claims, const char *group,
                                  enum rf_member_source source, struct rf_error *err);

/* Checks whether etcd may store the first lease of a group, which takes the group as soon as it has
 * keys. An exclusive member may take it from an import, and any member from its own process.
 * Errors: -EEXIST if it would displace a healthy member of gossip or an import. */
[[nodiscard]] int rf_claims_admit_first(const struct rf_claims *claims,
                                        const struct rf_member_table *table,
                                        const struct rf_member *lease, struct rf_error *err);

/* Records or updates a displaced member. `index` is the position of its source in the reconciler's
 * array of sources. A healthy member with an empty id stands for the reservation of an empty group.
 * A duplicate (imports.h) is no conflict, so rf_claims_describe skips it.
 * Returns false if out of memory. */
[[nodiscard]] bool rf_claims_displace(struct rf_claims *claims, uint8_t index,
                                      const struct rf_member *member, bool is_drained,
                                      bool is_duplicate);

/* Applies one of the registries' own marks to the displaced members with its name. */
void rf_claims_note_mark(struct rf_claims *claims, const struct rf_mark *mark);

/* Forgets the displaced member `id` in `group`, of the source with this `index`. If `id` is NULL,
 * forgets all of that source's displaced members in `group`, or in all groups if `group` is NULL
 * too. Returns whether any member was forgotten. */
bool rf_claims_forget(struct rf_claims *claims, uint8_t index, const char *group, const char *id);

/* Counts the displaced members in the groups that `source` owns, or has lost to gossip and leases.
 * Writes the count, and one of the members as an example, to `status`. Cost: O(displaced
 * members). */
void rf_claims_describe(struct rf_claims *claims, enum rf_member_source source,
                        struct rf_external_status *status);
