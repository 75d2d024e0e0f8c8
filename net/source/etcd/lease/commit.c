/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/lease/commit.h"

#include <stdlib.h>

#include "core/base/alloc.h"

/* The parts of a transaction that are about one key. */
struct part {
    char key[RF_ETCD_KEY_SIZE];
    char *value;
    Etcd__Compare compare;
    Etcd__Operation operation;
    Etcd__PutRequest put;
    Etcd__DeleteRequest remove;
};

static Etcd__Compare compare_revision(struct rf_slice key, Etcd__Compare__Result result,
                                      int64_t mod_revision)
{
    Etcd__Compare compare = ETCD__COMPARE__INIT;
    compare.result = result;
    compare.target = ETCD__COMPARE__TARGET__MOD;
    compare.key = rf_etcd_bytes(key);
    compare.operand_case = ETCD__COMPARE__OPERAND_MOD_REVISION;
    compare.mod_revision = mod_revision;
    return compare;
}

/* Builds a condition for the transaction: none of the group's marks of one kind was written after
 * the revision that this registry's copy of the keys has reached. */
static Etcd__Compare compare_marks(const struct rf_etcd_view *view, const struct rf_etcd_plan *plan,
                                   char keys[2][RF_ETCD_KEY_SIZE])
{
    const struct rf_slice start =
        rf_etcd_key_format(view->prefix, plan->marks_kind, plan->group, "", keys[0]);
    memcpy(keys[1], start.data, start.size);
    keys[1][start.size - 1]++;
    Etcd__Compare compare = compare_revision(start, ETCD__COMPARE__RESULT__LESS,
                                             rf_etcd_store_revision(view->store) + 1);
    compare.range_end = rf_etcd_bytes(rf_slice(keys[1], start.size));
    return compare;
}

static void set_operation(struct part *part, enum rf_etcd_kind kind,
                          const struct rf_etcd_step *step,
                          const int64_t granted[RF_ETCD_GRANTS_COUNT])
{
    part->operation = (Etcd__Operation)ETCD__OPERATION__INIT;
    if (step->action == RF_ETCD_DELETE) {
        part->remove = (Etcd__DeleteRequest)ETCD__DELETE_REQUEST__INIT;
        part->remove.key = part->compare.key;
        part->operation.kind_case = ETCD__OPERATION__KIND_REMOVE;
        part->operation.remove = &part->remove;
        return;
    }
    part->value = RF_MUST(rf_etcd_value_format(kind, &step->value));
    part->put = (Etcd__PutRequest)ETCD__PUT_REQUEST__INIT;
    part->put.key = part->compare.key;
    part->put.value = rf_etcd_bytes(rf_slice_text(part->value));
    part->put.lease = step->lease;
    for (int grant = 0; grant < RF_ETCD_GRANTS_COUNT; grant++) {
        part->put.lease =
            step->lease == RF_ETCD_NEW_LEASE(grant) ? granted[grant] : part->put.lease;
    }
    part->operation.kind_case = ETCD__OPERATION__KIND_PUT;
    part->operation.put = &part->put;
}

void rf_etcd_commit(const struct rf_etcd_view *view, const struct rf_etcd_plan *plan,
                    const int64_t granted[RF_ETCD_GRANTS_COUNT], struct rf_etcd_batcher *batcher,
                    uint64_t subject, rf_etcd_callback *callback, void *context)
{
    struct part parts[RF_ETCD_KINDS_COUNT];
    Etcd__Compare *compares[RF_ETCD_KINDS_COUNT + 1];
    Etcd__Operation *operations[RF_ETCD_KINDS_COUNT];
    Etcd__TxnRequest request = ETCD__TXN_REQUEST__INIT;
    request.compare = compares;
    request.success = operations;
    for (int i = 0; i < RF_ETCD_KINDS_COUNT; i++) {
        const enum rf_etcd_kind kind = (enum rf_etcd_kind)i;
        const struct rf_etcd_step *step = &plan->steps[kind];
        struct part *part = &parts[kind];
        part->value = nullptr;
        if (step->action != RF_ETCD_UNREAD) {
            part->compare = compare_revision(
                rf_etcd_key_format(view->prefix, kind, plan->group, plan->id, part->key),
                ETCD__COMPARE__RESULT__EQUAL,
                step->before != nullptr ? step->before->mod_revision : 0);
            compares[request.n_compare++] = &part->compare;
        }
        if (step->action >= RF_ETCD_PUT) {
            set_operation(part, kind, step, granted);
            operations[request.n_success++] = &part->operation;
        }
    }
    char range[2][RF_ETCD_KEY_SIZE];
    Etcd__Compare marks;
    if (plan->reads_all_marks) {
        marks = compare_marks(view, plan, range);
        compares[request.n_compare++] = &marks;
    }
    rf_etcd_batcher_add(batcher, &request, subject, callback, context);
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        free(parts[kind].value);
    }
}
