/* SPDX-License-Identifier: MIT
 *
 * slice.h - an EndpointSlice of discovery.k8s.io/v1, reduced to the members that it contributes.
 */
#ifndef RF_NET_SOURCE_KUBERNETES_SLICE_H
#define RF_NET_SOURCE_KUBERNETES_SLICE_H

#include <jansson.h>

#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "core/reconcile/source.h"

#define RF_KUBERNETES_GROUP_LABEL "regfast/group"

/* What the reflectors of one source have in common. */
struct rf_kubernetes_context {
    bool is_ipv6; /* slices of the other family contribute no members */
    uint64_t seed;
    size_t size_max; /* bytes of all slices and all incomplete responses */
    size_t size;

    /* Replaces a group; see rf_mirror_put. Returns false if out of memory. */
    bool (*put)(struct rf_kubernetes_context *context, const struct rf_source_group *group);
    /* Reports something that is left out. It is repeated with each version of the object. */
    void (*skip)(struct rf_kubernetes_context *context, const char *object, const char *reason);
};

/* Adds to context->size. Errors: RF_ELIMIT, and nothing is added. */
RF_NODISCARD int rf_kubernetes_charge(struct rf_kubernetes_context *context, size_t size,
                                      struct rf_error *err);

struct rf_endpoint {
    const char *id;
    const char *addr;
    const char *meta; /* may be NULL */
    bool is_terminating;
    bool is_unhealthy;
};

/* One allocation, with its strings. */
struct rf_endpoint_slice {
    const char *key;       /* NAMESPACE/NAME */
    const char *group;     /* NULL: the object is malformed, and only `key` is valid */
    const char *service;   /* "" if it has none */
    const char *placement; /* may be NULL */
    bool has_weight;
    uint32_t weight;
    uint64_t version;
    uint64_t ports; /* a hash of its set of ports */
    bool is_other_family;
    size_t size; /* bytes */

    /* For groups.c. */
    struct rf_hash_table_link by_key;
    struct rf_list_link link;
    struct rf_kubernetes_group *owner;
    uint64_t generation;
    bool is_held;

    size_t count;
    struct rf_endpoint endpoints[];
};

/*
 * Reads an object, and reports what it skips. `namespace` is the one that was requested, or NULL.
 * *ret_slice is NULL if the object has no valid name, or is in another namespace.
 * Ownership: the caller frees *ret_slice with rf_endpoint_slice_free.
 * Errors:    -ENOMEM; RF_ELIMIT.
 */
RF_NODISCARD int rf_endpoint_slice_new(struct rf_kubernetes_context *context, const json_t *object,
                                       const char *namespace, struct rf_endpoint_slice **ret_slice,
                                       struct rf_error *err);

/* Accepts NULL. */
void rf_endpoint_slice_free(struct rf_kubernetes_context *context, struct rf_endpoint_slice *slice);

/* The field `name` of `object`, if it is a printable string of 1..255 bytes; otherwise NULL. */
const char *rf_kubernetes_text(const json_t *object, const char *name);

/* metadata.resourceVersion of `object`; 0 if that is not a decimal number. */
uint64_t rf_kubernetes_version(const json_t *object);

/* Whether `name` is valid for a namespace: an RFC 1123 label. */
bool rf_kubernetes_is_namespace(const char *name);

#endif
