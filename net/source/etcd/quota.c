/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/quota.h"

#include "core/base/clock.h"
#include "net/source/etcd/layout.h"

constexpr int PROBE_INTERVAL_MS = 2000;
constexpr int PROBE_TIMEOUT_MS = 5000;

bool rf_etcd_quota_is_full(const struct rf_etcd_quota *quota)
{
    return rf_etcd_client_quota_refusals(quota->client) > quota->cleared_count;
}

static void on_probed(void *context, const void *, const struct rf_error *failure)
{
    struct rf_etcd_quota *quota = context;
    quota->probe_ns = rf_clock_ns() + PROBE_INTERVAL_MS * RF_MS;
    /* A user that may not write would otherwise report a full database forever. */
    if (failure == nullptr || failure->code == RF_EDENIED) {
        quota->cleared_count = quota->probed_count;
    }
}

static void start_probe(struct rf_etcd_quota *quota)
{
    char buffer[RF_ETCD_KEY_SIZE];
    Etcd__PutRequest put = ETCD__PUT_REQUEST__INIT;
    put.key = rf_etcd_bytes(rf_etcd_key_format(quota->prefix, RF_ETCD_SEAL, "probe", "", buffer));
    Etcd__Operation operation = ETCD__OPERATION__INIT;
    operation.kind_case = ETCD__OPERATION__KIND_PUT;
    operation.put = &put;
    Etcd__TxnRequest request = ETCD__TXN_REQUEST__INIT; /* without comparisons, it succeeds */
    request.n_failure = 1;
    request.failure = (Etcd__Operation *[]){&operation};
    quota->probed_count = rf_etcd_client_quota_refusals(quota->client);
    quota->probe_ns = UINT64_MAX;
    (void)rf_etcd_call_start(quota->client, RF_ETCD_TXN, &request.base, PROBE_TIMEOUT_MS, on_probed,
                             quota);
}

uint64_t rf_etcd_quota_run(struct rf_etcd_quota *quota, uint64_t now_ns)
{
    if (!rf_etcd_quota_is_full(quota)) {
        return UINT64_MAX;
    }
    if (now_ns >= quota->probe_ns) {
        start_probe(quota);
    }
    return quota->probe_ns;
}
