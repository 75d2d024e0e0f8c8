/* SPDX-License-Identifier: MIT
 *
 * plan.h - decides how a write changes the keys of one member. It does no I/O.
 *
 * A plan is made from the registry's copy of the keys, which may lag. It is carried out as one
 * transaction that compares the revisions of all keys that it has read, and is made again if one
 * has changed. A plan borrows from the store and from the request.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_PLAN_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_PLAN_H

#include "tools/registry/source/etcd/store.h"

/* The leases that a plan may ask for. */
enum rf_etcd_grant { RF_ETCD_GRANT_MAIN, RF_ETCD_GRANT_ENDED, RF_ETCD_GRANTS_COUNT };

/* Stands for such a lease in a step. */
#define RF_ETCD_NEW_LEASE(grant) (-1 - (int64_t)(grant))

/* A registry chooses the ids of its leases, and begins them with "rf". It revokes no others. */
#define RF_ETCD_LEASE_ID(random) ((int64_t)(UINT64_C(0x7266) << 48 | (uint64_t)(random) >> 16))

static inline bool rf_etcd_lease_is_ours(int64_t lease)
{
    return (uint64_t)lease >> 48 == (uint64_t)RF_ETCD_LEASE_ID(0) >> 48;
}

/* Whether a registry has written this member or standby. Accepts NULL. */
static inline bool rf_etcd_entry_is_ours(const struct rf_etcd_entry *entry)
{
    return entry != NULL && entry->value != NULL && entry->value->fields.instance != 0 &&
           rf_etcd_lease_is_ours(entry->lease);
}

struct rf_etcd_step {
    enum { RF_ETCD_UNREAD, RF_ETCD_KEEP, RF_ETCD_PUT, RF_ETCD_DELETE } action;
    const struct rf_etcd_entry *before; /* NULL: the key does not exist */
    struct rf_etcd_value value;         /* of RF_ETCD_PUT */
    int64_t lease;                      /* that the key has afterwards; 0: none */
};

/* Zeroed except for the first five fields. */
struct rf_etcd_plan {
    const struct rf_etcd_store *store;
    const char *group, *id;
    uint64_t now_ms;    /* Unix time */
    int64_t dead_lease; /* etcd has said that this one has ended; or 0 */

    struct rf_etcd_step steps[RF_ETCD_KINDS_COUNT];
    int64_t renewal;                         /* a lease to renew first; or 0 */
    uint32_t grants_s[RF_ETCD_GRANTS_COUNT]; /* the TTLs of new leases; or 0 */
    int64_t revocable;    /* without room for a transaction, revoking this lease comes closest */
    bool reads_all_marks; /* it is void if another member of the group is drained meanwhile */
    uint64_t numbers[RF_ETCD_NUMBERS_MAX]; /* for a step's value */

    /* Of a PUT or RENEW. */
    const struct rf_lease_request *known; /* the stored lease of its instance; or NULL */
    bool needs_admission;                 /* it adds a member, or changes its points */
    struct rf_lease_result result;        /* `instance` and `ttl_s` */
};

/* Returns a key of the plan's member, or NULL, and makes the plan depend on it. */
const struct rf_etcd_entry *rf_etcd_plan_read(struct rf_etcd_plan *plan, enum rf_etcd_kind kind);

/* Puts a key, or deletes it if `value` is NULL. */
void rf_etcd_plan_set(struct rf_etcd_plan *plan, enum rf_etcd_kind kind,
                      const struct rf_etcd_value *value, int64_t lease);

bool rf_etcd_plan_writes(const struct rf_etcd_plan *plan);

/* Fills in the leases of ours that no key has after the plan. Returns their number. */
size_t rf_etcd_plan_unused_leases(const struct rf_etcd_plan *plan,
                                  int64_t ret_leases[RF_ETCD_KINDS_COUNT]);

/* RF_LEASE_PUT or RF_LEASE_RENEW. With an error the plan is still to be carried out if
 * `result.instance` is set. Errors: -EEXIST, -EIDRM. */
RF_NODISCARD int rf_etcd_plan_put(struct rf_etcd_plan *plan, const struct rf_lease_request *request,
                                  struct rf_error *err);

void rf_etcd_plan_delete(struct rf_etcd_plan *plan, const struct rf_lease_request *request);

/* The client has closed its held connection, and the member's address has refused one. */
void rf_etcd_plan_refused(struct rf_etcd_plan *plan, const struct rf_lease_request *request);

/* Ends the member, the standby or both, and promotes a standby whose member has gone. */
void rf_etcd_plan_tidy(struct rf_etcd_plan *plan, bool is_member_revoked, bool is_standby_revoked);

/* RF_LEASE_DRAIN or RF_LEASE_UNDRAIN. */
void rf_etcd_plan_drain(struct rf_etcd_plan *plan, const struct rf_lease_request *request);

/* Renews the lease of a key. With a TTL above 0, it puts the key if that has none. */
void rf_etcd_plan_keep_alive(struct rf_etcd_plan *plan, enum rf_etcd_kind kind, uint32_t ttl_s);

#endif
