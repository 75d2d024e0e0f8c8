/* SPDX-License-Identifier: MIT
 *
 * table.h - a record for each member that a registry has put into etcd. The record holds the
 * member's share of the access tokens' quotas, pending revocations, and what only this registry
 * knows: its check results, and the last `sequence` that it has received.
 *
 * Records are updated from the "store", this registry's copy of the etcd keys. A record covers both
 * the member's listed instance and its "standby", which takes over when the listed instance ends
 * (layout.h).
 *
 * Threads: the caller must hold the lease source's lock. Functions that take the store run only on
 * the etcd thread.
 */
#pragma once

#include "core/base/list.h"
#include "core/lease/quota.h"
#include "net/source/etcd/lease/votes.h"

enum rf_etcd_queue {
    RF_ETCD_DIRTY,   /* the member's etcd keys have changed since the record was updated */
    RF_ETCD_DUE,     /* the member's etcd keys may need a write: see rf_etcd_record_plan */
    RF_ETCD_CHECKED, /* the member has a health check */
    /* The member's last instance has ended less than RF_LEASES_DEPARTED_S ago, so it counts against
     * its token's limit on recently departed members. The oldest record is first. */
    RF_ETCD_DEPARTED,
    RF_ETCD_QUEUES_COUNT,
};

struct rf_etcd_record {
    struct rf_map_key key;
    struct rf_list_link links[RF_ETCD_QUEUES_COUNT];
    struct rf_lease_charge *charges;
    uint64_t departed_ns;
    struct rf_etcd_instance {
        const struct rf_etcd_entry *entry; /* retained; NULL if there is no such instance */
        uint64_t received_sequence;
        struct rf_etcd_check *check;   /* NULL if the instance is not checked */
    } instances[2];                    /* [0] is the listed instance, and [1] is the standby */
    const struct rf_etcd_entry *ended; /* retained; NULL if the member has no tombstone */
    const struct rf_etcd_entry *kept;  /* retained; see rf_etcd_table_keep */
    struct rf_map revoked; /* the names of revoked tokens that these keys still contain */
    const char *group;
    char id[];
};

/* To initialize the table, set the first field and zero the rest. */
struct rf_etcd_table {
    const char *registry; /* this registry's name */

    struct rf_lease_accounts accounts;
    struct rf_map records;
    struct rf_map defaults; /* the default placement in the seal of each group that has members */
    struct rf_list queues[RF_ETCD_QUEUES_COUNT];
    size_t keys_counts[RF_ETCD_KINDS_COUNT];
    size_t leases_count;     /* the number of members and standbys that registries have written */
    uint64_t checks_version; /* rises when the list of checks may have changed */
    bool has_new_checkers;
    bool is_incomplete; /* a record is missing because memory was short */
};

void rf_etcd_table_fini(struct rf_etcd_table *table);

/* Returns a member's record, or NULL. The next rf_etcd_table_update may free the record. */
struct rf_etcd_record *rf_etcd_table_find(const struct rf_etcd_table *table, const char *group,
                                          const char *id);

/* Returns the instance that has the group, id and number of `lease`, or NULL. */
struct rf_etcd_instance *rf_etcd_table_instance(const struct rf_etcd_table *table,
                                                const struct rf_lease *lease);

/* Returns the vote of the group's members that name no placement, or NULL if that is this
 * registry's default. It is valid until the next rf_etcd_table_note. */
const char *rf_etcd_table_default_placement(const struct rf_etcd_table *table, const char *group);

/* Returns the oldest record of a queue, or NULL. */
struct rf_etcd_record *rf_etcd_table_first(const struct rf_etcd_table *table,
                                           enum rf_etcd_queue queue);

/* Adds a record to a queue if `is_queued`, or else removes it. Repeating a call has no effect. */
void rf_etcd_table_queue(struct rf_etcd_table *table, struct rf_etcd_record *record,
                         enum rf_etcd_queue queue, bool is_queued);

/* Notes that an etcd key has changed. `before` is NULL for a new key, and `after` is NULL for a
 * deleted key. */
void rf_etcd_table_note(struct rf_etcd_table *table, const struct rf_etcd_entry *before,
                        const struct rf_etcd_entry *after);

/* Notes whether the member of an expired key is still listed (hold.h), so that a revocation of its
 * access token reaches it. */
void rf_etcd_table_keep(struct rf_etcd_table *table, const struct rf_etcd_entry *entry,
                        bool is_kept);

/* Updates a limited number of records from the changes passed to rf_etcd_table_note. Returns true
 * if more work may be left. */
bool rf_etcd_table_update(struct rf_etcd_table *table, const struct rf_etcd_store *store,
                          uint64_t now_ns);

/* Adds to `plan` (plan.h) the writes that no client asks for. These end an instance whose access
 * token is revoked, replace an ended member with its standby, or store this registry's check
 * result. `output` is storage for the check's output, and must outlive the plan. */
void rf_etcd_record_plan(const struct rf_etcd_table *table, const struct rf_etcd_record *record,
                         struct rf_etcd_plan *plan, char output[RF_OUTPUT_SIZE_MAX + 1]);

/* Calls `is_revoked` for each instance and tombstone that has an access token, and queues its
 * removal if the result is true. Returns whether the member loses an instance. */
bool rf_etcd_record_revoke(struct rf_etcd_table *table, struct rf_etcd_record *record,
                           rf_leases_is_revoked *is_revoked, void *context);

/* Does that for a slice of all records. The cursor and the result are as for rf_leases_revoke. */
size_t rf_etcd_table_revoke(struct rf_etcd_table *table, size_t *cursor,
                            rf_leases_is_revoked *is_revoked, void *context);

/* rf_etcd_table_visit_checks calls `visit` for each health check that this registry must run.
 * rf_etcd_table_report records the result of one check. Their contracts are those of
 * rf_leases_visit_checks and rf_leases_report_check in core/lease/leases.h. */
void rf_etcd_table_visit_checks(const struct rf_etcd_table *table, rf_leases_visit_check *visit,
                                void *context);
void rf_etcd_table_report(struct rf_etcd_table *table, const struct rf_lease *lease,
                          const struct rf_lease_check_result *result);
