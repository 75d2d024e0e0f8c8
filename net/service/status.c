/* SPDX-License-Identifier: MIT */
#include "net/service/status.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/alloc.h"
#include "core/base/scope.h"

struct rf_status_snapshot {
    struct rf_history *history;
    struct rf_hot_keys *hot_keys;
    pthread_mutex_t lock; /* held only to copy one of the next four */
    struct rf_registry_digests digests;
    struct rf_externals externals;
    struct rf_hosts_status hosts;
    struct rf_quota_refusal refusal;
};

struct rf_status_snapshot *rf_status_snapshot_new(void)
{
    struct rf_status_snapshot *status = rf_alloc(sizeof(*status));
    status->history = rf_history_new();
    status->hot_keys = rf_hot_keys_new();
    pthread_mutex_init(&status->lock, nullptr); /* cannot fail without attributes */
    return status;
}

void rf_status_snapshot_free(struct rf_status_snapshot *status)
{
    if (status != nullptr) {
        rf_history_free(status->history);
        rf_hot_keys_free(status->hot_keys);
        pthread_mutex_destroy(&status->lock);
        free(status);
    }
}

struct rf_history *rf_status_snapshot_history(struct rf_status_snapshot *status)
{
    return status != nullptr ? status->history : nullptr;
}

struct rf_hot_keys *rf_status_snapshot_hot_keys(struct rf_status_snapshot *status)
{
    return status != nullptr ? status->hot_keys : nullptr;
}

static void copy(struct rf_status_snapshot *status, void *to, const void *from, size_t size)
{
    RF_LOCK(&status->lock);
    memcpy(to, from, size);
}

void rf_status_snapshot_set_digests(struct rf_status_snapshot *status,
                                    const struct rf_registry_digests *digests)
{
    copy(status, &status->digests, digests, sizeof(*digests));
}

void rf_status_snapshot_set_externals(struct rf_status_snapshot *status,
                                      const struct rf_externals *externals)
{
    copy(status, &status->externals, externals, sizeof(*externals));
}

void rf_status_snapshot_set_hosts(struct rf_status_snapshot *status,
                                  const struct rf_hosts_status *hosts)
{
    copy(status, &status->hosts, hosts, sizeof(*hosts));
}

void rf_status_snapshot_set_refusal(struct rf_status_snapshot *status,
                                    const struct rf_quota_refusal *refusal)
{
    copy(status, &status->refusal, refusal, sizeof(*refusal));
}

void rf_status_snapshot_read_digests(struct rf_status_snapshot *status,
                                     struct rf_registry_digests *ret_digests)
{
    *ret_digests = (struct rf_registry_digests){};
    if (status != nullptr) {
        copy(status, ret_digests, &status->digests, sizeof(*ret_digests));
    }
}

void rf_status_snapshot_read_externals(struct rf_status_snapshot *status,
                                       struct rf_externals *ret_externals)
{
    *ret_externals = (struct rf_externals){};
    if (status != nullptr) {
        copy(status, ret_externals, &status->externals, sizeof(*ret_externals));
    }
}

void rf_status_snapshot_read_hosts(struct rf_status_snapshot *status,
                                   struct rf_hosts_status *ret_hosts)
{
    *ret_hosts = (struct rf_hosts_status){};
    if (status != nullptr) {
        copy(status, ret_hosts, &status->hosts, sizeof(*ret_hosts));
    }
}

void rf_status_snapshot_read_refusal(struct rf_status_snapshot *status,
                                     struct rf_quota_refusal *ret_refusal)
{
    *ret_refusal = (struct rf_quota_refusal){};
    if (status != nullptr) {
        copy(status, ret_refusal, &status->refusal, sizeof(*ret_refusal));
    }
}
