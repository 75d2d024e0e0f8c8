/* SPDX-License-Identifier: MIT
 *
 * registry.h - the components of a registry, and how they are started and connected.
 */
#pragma once

#include "core/security/tls_files.h"
#include "gossip/gossip.h"
#include "net/reconcile/thread.h"
#include "net/server/dns/server.h"
#include "net/server/server.h"
#include "net/source/driver.h"
#include "net/source/gossip.h"
#include "net/source/lease/source.h"
#include "tools/common/async_log.h"
#include "tools/registry/admin/admin.h"
#include "tools/registry/certificate.h"
#include "tools/registry/config.h"
#include "tools/registry/health.h"
#include "tools/registry/placement.h"
#include "tools/registry/process_metrics.h"
#include "tools/registry/systemd/store.h"
#include "tools/registry/systemd/watchdog.h"

struct rf_registry {
    struct rf_dns_counters dns_counters;
    struct rf_process_metrics process_metrics;
    int argc;
    char **argv;
    struct rf_registry_config config; /* as read at the start */
    _Atomic(enum rf_log_level) log_level;
    struct rf_notify notify;
    struct rf_watchdog watchdog;
    struct rf_health_monitor health;
    struct rf_stored listeners;
    struct rf_stored dns_stored;    /* TCP, UDP */
    struct rf_async_log *async_log; /* standard error */
    struct rf_log log;              /* writes to `async_log` */
    uint32_t connections_max;       /* lowered to fit RLIMIT_NOFILE */
    struct rf_reconciler_thread *reconciler;
    struct rf_security *security; /* as last loaded */
    struct rf_tls_files tls_files;
    bool has_sighup_failed; /* the last one */
    struct rf_certificate_warnings certificate_warnings;
    struct rf_server *server;
    struct rf_dns_sockets dns_sockets; /* with -dns: open until the process ends */
    struct rf_dns_server *dns;
    struct rf_gossip *gossip;
    struct rf_registry_placement placement;
    struct rf_gossip_source gossip_source;
    struct rf_lease_writes *writes; /* belongs to `reconciler` */
    struct rf_lease_source *leases;
    struct rf_external externals[RF_MEMBER_SOURCES_COUNT]; /* zeroed if the source is off */
    struct rf_data_dir data_dir;                           /* open only with -data-dir */
    struct rf_admin *admin;                                /* NULL without an admin socket */
    char advertised[RF_REGISTRY_ADDRESS_SIZE];             /* the client address */
    /* The advertised gossip address, double-buffered because the workers read it concurrently. */
    char gossip_addresses[2][RF_ADDRESS_TEXT_SIZE];
    unsigned gossip_address_index;
};

/*
 * The server starts before gossip, because its bound port goes into the gossip tags. Gossip starts
 * after the steps that may fail, so that a failed start does not join the cluster.
 */
int rf_registry_start(struct rf_registry *registry, struct rf_error *err);

/* Answers clients, after a short wait for the members. */
int rf_registry_begin_serving(struct rf_registry *registry, struct rf_error *err);

/*
 * The connection limit that leaves descriptors for gossip, the admin socket and files. Under a low
 * RLIMIT_NOFILE, clients get half of what is available.
 */
uint32_t rf_registry_limit_connections(const struct rf_registry_config *config);

/* Updates the gossip address that INFO reports, because the host's address may have changed. */
void rf_registry_follow_address(struct rf_registry *registry,
                                const struct rf_gossip_status *status);

/* Updates the metric of the files that rf_saved_file_keep has kept. It blocks on the disk. */
void rf_registry_count_kept_files(struct rf_registry *registry);

/* Frees the components in reverse dependency order, also after a failed start. */
void rf_registry_fini(struct rf_registry *registry);
