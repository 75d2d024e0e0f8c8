/* SPDX-License-Identifier: MIT
 *
 * ledger.h - what this registry keeps about each member that a registry has put into etcd: its
 * token's charge, whether that token is revoked, and the own result of its check.
 *
 * Threads: any that holds the lease source's lock. Those functions that take the store run on the
 * etcd thread.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_LEDGER_H
#define RF_TOOLS_REGISTRY_SOURCE_ETCD_LEASE_LEDGER_H

#include "core/base/list.h"
#include "tools/registry/source/etcd/lease/votes.h"
#include "tools/registry/source/lease/state/quota.h"

enum rf_etcd_queue {
    RF_ETCD_DIRTY,    /* its keys have changed */
    RF_ETCD_DUE,      /* its keys may need a change: see rf_etcd_record_plan */
    RF_ETCD_CHECKED,  /* it has a check */
    RF_ETCD_DEPARTED, /* it has no keys, and still counts against its token; oldest first */
    RF_ETCD_QUEUES_COUNT,
};

struct rf_etcd_record {
    struct rf_list_link links[RF_ETCD_QUEUES_COUNT];
    bool is_queued[RF_ETCD_QUEUES_COUNT];
    struct rf_hash_table_link by_name;
    struct rf_lease_charge charge;
    uint64_t departed_ns;
    struct rf_etcd_instance {
        char *token; /* NULL: none */
        int64_t lease;
        bool is_revoked;
    } instances[2];              /* the member, and its standby */
    struct rf_etcd_check *check; /* NULL: none */
    const char *id;
    char group[];
};

/* Zeroed except for the first two fields. */
struct rf_etcd_ledger {
    const char *registry; /* this one's name */
    struct rf_lease_accounts accounts;

    struct rf_hash_table records;
    struct rf_list queues[RF_ETCD_QUEUES_COUNT];
    size_t keys_counts[RF_ETCD_KINDS_COUNT];
    size_t leases_count;     /* members and standbys that are ours */
    uint64_t checks_version; /* rises when rf_etcd_ledger_visit_checks may have changed */
    bool has_new_checkers;
    bool is_incomplete; /* memory was short */
};

void rf_etcd_ledger_fini(struct rf_etcd_ledger *ledger);

uint64_t rf_etcd_ledger_hash(const struct rf_etcd_ledger *ledger, const char *group,
                             const char *id);

/* Returns NULL if there is none. It is valid until rf_etcd_ledger_update. */
struct rf_etcd_record *rf_etcd_ledger_find(const struct rf_etcd_ledger *ledger, const char *group,
                                           const char *id);

/* Returns the oldest record of a queue, or NULL. */
struct rf_etcd_record *rf_etcd_ledger_first(const struct rf_etcd_ledger *ledger,
                                            enum rf_etcd_queue queue);

/* Adds a record to a queue, or removes it. Does nothing if that is already so. */
void rf_etcd_ledger_queue(struct rf_etcd_ledger *ledger, struct rf_etcd_record *record,
                          enum rf_etcd_queue queue, bool is_queued);

/* Notes the change of a key. One entry may be NULL. */
void rf_etcd_ledger_note(struct rf_etcd_ledger *ledger, const struct rf_etcd_entry *before,
                         const struct rf_etcd_entry *after);

/* Applies a limited number of the noted changes. Returns whether more are left. */
bool rf_etcd_ledger_update(struct rf_etcd_ledger *ledger, const struct rf_etcd_store *store,
                           uint64_t now_ns);

/* Plans what no client asks for: a revocation, a standby's promotion, or a vote. */
void rf_etcd_record_plan(const struct rf_etcd_ledger *ledger, const struct rf_etcd_record *record,
                         struct rf_etcd_plan *plan, char output[RF_OUTPUT_SIZE_MAX + 1]);

/* Marks the leases that `is_revoked` selects, of one record or of all. Returns how many records. */
size_t rf_etcd_ledger_revoke(struct rf_etcd_ledger *ledger, struct rf_etcd_record *only,
                             bool (*is_revoked)(void *context,
                                                const struct rf_lease_request *lease),
                             void *context);

/* As rf_leases_visit_checks and rf_leases_report_check. */
void rf_etcd_ledger_visit_checks(const struct rf_etcd_ledger *ledger, rf_leases_visit_check *visit,
                                 void *context);
void rf_etcd_ledger_report(struct rf_etcd_ledger *ledger, const struct rf_lease_request *lease,
                           const struct rf_lease_check_result *result);

#endif
