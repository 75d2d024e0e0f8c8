/* SPDX-License-Identifier: MIT
 *
 * plan.h - decides how a write changes the keys of one member. It does no I/O.
 *
 * A "plan" has one "step" for each kind of etcd key of the member (layout.h): keep, put or delete.
 * It is computed from the "store", the registry's copy of etcd's keys, and borrows from the store
 * and from the request. The caller sends the plan to etcd as one transaction. The store may lag
 * behind etcd, so the transaction fails if a key that the plan has read differs in etcd. The caller
 * must then make a new plan.
 *
 * core/lease/rules.h has the rules and their terms, and layout.h has the keys.
 */
#pragma once

#include "core/base/map.h"
#include "net/source/etcd/store.h"

/* The new etcd leases that a plan may ask for: one for the key "ended", and one for other keys. */
enum rf_etcd_grant { RF_ETCD_GRANT_MAIN, RF_ETCD_GRANT_ENDED, RF_ETCD_GRANTS_COUNT };

/* A placeholder in a step for the id of an etcd lease that is not granted yet. */
#define RF_ETCD_NEW_LEASE(grant) (-1 - (int64_t)(grant))

struct rf_etcd_step {
    enum { RF_ETCD_UNREAD, RF_ETCD_KEEP, RF_ETCD_PUT, RF_ETCD_DELETE } action;
    const struct rf_etcd_entry *before; /* NULL: the key does not exist */
    union rf_etcd_value value;          /* the value to write, for RF_ETCD_PUT */
    int64_t lease;                      /* the key's etcd lease after the plan; 0: none */
};

/* To initialize a plan, set the first seven fields and zero the rest. */
struct rf_etcd_plan {
    const struct rf_etcd_store *store;
    const char *group, *id;
    uint64_t now_ms;    /* Unix time */
    int64_t dead_lease; /* an etcd lease that etcd has reported as ended; or 0 */
    /* The instance that is still listed although its key has expired (hold.h); or NULL. */
    const struct rf_lease *kept;
    bool has_unknown_members; /* the group has expired members that this registry has never seen */

    struct rf_etcd_step steps[RF_ETCD_KINDS_COUNT];
    int64_t renewal;                         /* an etcd lease to renew before any write; or 0 */
    uint32_t grants_s[RF_ETCD_GRANTS_COUNT]; /* the TTL of each etcd lease to request; 0: none */
    /* The etcd lease of the instance or mark that the plan removes, or 0. If etcd's database
     * is full, etcd refuses the transaction. This etcd lease is then revoked instead, which deletes
     * its keys. */
    int64_t revocable;
    /* Makes the transaction fail if any of the group's marks of the kind `marks_kind` was written
     * after the store's revision. */
    bool reads_all_marks;
    enum rf_etcd_kind marks_kind;
    uint64_t numbers[RF_ETCD_NUMBERS_MAX];                    /* storage for the votes in a step */
    struct rf_etcd_tombstone tombstones[RF_ETCD_NUMBERS_MAX]; /* the same for tombstones */

    /* The remaining fields are results of rf_etcd_plan_put. The other rf_etcd_plan_* functions do
     * not set them. */
    const struct rf_lease *known;  /* the stored registration of the request's instance, or NULL */
    bool needs_admission;          /* the plan adds a member, or changes its ring points */
    bool is_renewal;               /* the plan stores at most a new `sequence` */
    bool follows;                  /* the client has written nowhere since its last write here */
    struct rf_lease_result result; /* only `instance` and `ttl_s` are set */
};

/* Returns the member's key of this kind from the store, or NULL if there is none. The transaction
 * will fail if the key differs in etcd. */
const struct rf_etcd_entry *rf_etcd_plan_read(struct rf_etcd_plan *plan, enum rf_etcd_kind kind);

/* Plans to put a key with the etcd lease `lease`, or to delete the key if `value` is NULL. */
void rf_etcd_plan_set(struct rf_etcd_plan *plan, enum rf_etcd_kind kind,
                      const union rf_etcd_value *value, int64_t lease);

bool rf_etcd_plan_writes(const struct rf_etcd_plan *plan);

/* Stores in `ret_leases` the etcd leases that have no keys left after the plan, and so can be
 * revoked. Returns their number. An etcd lease is left out if no registry requested it
 * (rf_etcd_lease_is_ours). */
size_t rf_etcd_plan_unused_leases(const struct rf_etcd_plan *plan,
                                  int64_t ret_leases[RF_ETCD_KINDS_COUNT]);

/* Plans an RF_LEASE_PUT. `received_sequence` is as in struct rf_lease_facts.
 *
 * Errors: those of rf_lease_decide_put; -EEXIST if a service wrote the member's key
 * directly to etcd; -EEXIST if another instance is listed.
 *
 * In the last case the caller must still execute the plan, because the plan may store or renew the
 * request's instance as the standby. That case is the only error that sets
 * `plan->result.instance`. */
[[nodiscard]] int rf_etcd_plan_put(struct rf_etcd_plan *plan,
                                   const struct rf_lease_request *request,
                                   uint64_t received_sequence, struct rf_error *err);

void rf_etcd_plan_delete(struct rf_etcd_plan *plan, const struct rf_lease_request *request);

/* Plans an RF_LEASE_CLOSED: the client has closed its connection, and the member's address has
 * since refused a connection. The request's instance ends, either at once or after a grace
 * period. */
void rf_etcd_plan_refused(struct rf_etcd_plan *plan, const struct rf_lease_request *request,
                          uint64_t received_sequence);

/* Plans to end the instances and remove the tombstones of the access tokens that are keys of
 * `revoked`. The standby becomes ready if it is `passed`, which may be NULL. The plan then lists
 * the instance that ranks first, such as a standby whose member has expired. */
void rf_etcd_plan_tidy(struct rf_etcd_plan *plan, const struct rf_map *revoked,
                       const struct rf_lease *passed);

/* Plans an RF_LEASE_MARK. The plan's `id` must be the mark's subject. */
void rf_etcd_plan_mark(struct rf_etcd_plan *plan, const struct rf_lease_request *request);

/* Plans to renew the etcd lease of the key of this kind. That is not possible if the key is
 * missing, if its etcd lease has ended, or if no registry requested that lease. The plan then
 * writes the key with an empty value and a new etcd lease of `ttl_s` seconds, unless `ttl_s` is
 * 0. */
void rf_etcd_plan_keep_alive(struct rf_etcd_plan *plan, enum rf_etcd_kind kind, uint32_t ttl_s);
