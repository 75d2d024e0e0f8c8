/* SPDX-License-Identifier: MIT
 *
 * source.h - members from the EndpointSlices of Kubernetes.
 *
 * One thread sends the requests of a reflector for each namespace, and reports to a mirror. The
 * source is as fresh as its least fresh namespace, but each one is updated independently.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_KUBERNETES_SOURCE_H
#define RF_TOOLS_REGISTRY_SOURCE_KUBERNETES_SOURCE_H

#include "core/base/log.h"
#include "tools/registry/source/kubernetes/options.h"
#include "tools/registry/source/source.h"

struct rf_kubernetes_source;

/*
 * Restores the saved groups, and starts the thread. Borrows `options` and `data_dir_fd` (-1: none).
 * Ownership: the caller frees *ret_source with rf_kubernetes_source_free.
 * Errors:    those of rf_curl_load and rf_mirror_new.
 */
RF_NODISCARD int rf_kubernetes_source_start(const struct rf_kubernetes_options *options,
                                            int data_dir_fd, const struct rf_log *log,
                                            struct rf_kubernetes_source **ret_source,
                                            struct rf_error *err);

/* Call it after the reconciler thread has stopped. Does not wait for the server. Accepts NULL. */
void rf_kubernetes_source_free(struct rf_kubernetes_source *source);

/* For rf_reconciler_thread_start. */
struct rf_source *rf_kubernetes_source_interface(struct rf_kubernetes_source *source);

/* When the thread last ran (rf_clock_ns), for the watchdog. UINT64_MAX if `source` is NULL. */
uint64_t rf_kubernetes_source_moved_ns(const struct rf_kubernetes_source *source);

/* The most descriptors that a source with these options opens; 0 if it is off. */
unsigned rf_kubernetes_source_fds(const struct rf_kubernetes_options *options);

#endif
