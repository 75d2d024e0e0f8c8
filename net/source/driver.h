/* SPDX-License-Identifier: MIT
 *
 * driver.h - how the registry opens, starts and ends an external source.
 *
 * Each row of RF_EXTERNAL_SOURCES (core/value/source.h) has a driver, which its directory defines.
 * Threads: the registry's main thread calls all functions.
 */
#pragma once

#include "core/base/log.h"
#include "core/reconcile/source.h"

/* The pointers and the descriptor stay valid until the source is freed. */
struct rf_driver_config {
    const void *options;  /* of the type that the source defines; NULL if it has none */
    const char *registry; /* this registry's name */
    struct rf_placement_spec placement; /* this registry's default */
    struct rf_lease_source *leases;     /* not started yet, for a source that stores leases */
    int data_dir_fd;                    /* -1: none */
    struct rf_log log;
};

/* An open source. */
struct rf_external {
    void *state;              /* the driver's own */
    struct rf_source *source; /* for rf_reconciler_thread_start */
};

/* The first three functions are required. */
struct rf_driver {
    /* The most descriptors that a source with these options opens. 0: the source is off. */
    unsigned (*count_fds)(const void *options);

    /* Restores the saved groups, before the registry serves clients. The caller frees the state,
     * if that is set, also after an error. */
    int (*open)(const struct rf_driver_config *config, struct rf_external *ret,
                struct rf_error *err);

    /* Called after the reconciler thread has stopped, and the lease source is freed. */
    void (*free)(void *state);

    /* For a source that executes writes: `start` is called after the reconciler thread has started,
     * and `stop` while the server still runs. */
    int (*start)(void *state, struct rf_error *err);
    void (*stop)(void *state);

    /* Whether the first attempt to read the server has been published, or has failed. A registry
     * that takes over clients waits briefly for that. */
    bool (*is_settled)(void *state);
};

#define RF_DECLARE_DRIVER(value, name, ...) extern const struct rf_driver rf_##name##_driver;
RF_EXTERNAL_SOURCES(RF_DECLARE_DRIVER)
