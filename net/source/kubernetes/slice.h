/* SPDX-License-Identifier: MIT
 *
 * slice.h - an EndpointSlice of discovery.k8s.io/v1, reduced to the members that it contributes.
 * A Service is kept in the same form, as a slice without endpoints.
 */
#pragma once

#include <jansson.h>

#include "core/base/hash_table.h"
#include "core/base/list.h"
#include "net/source/group.h"

#define RF_KUBERNETES_GROUP_LABEL "regfast/group"
#define RF_KUBERNETES_SERVICE_LABEL "kubernetes.io/service-name"
#define RF_KUBERNETES_SERVICE_KEY "Service %s/%s"
#define RF_KUBERNETES_NO_PORT                                                                  \
    "its pods lack the port: set the Service's label regfast/port to the name of a port that " \
    "they have"

/* The sets of objects that are listed and watched. */
enum rf_kubernetes_kind {
    RF_KUBERNETES_SLICES,   /* the EndpointSlices with RF_KUBERNETES_GROUP_LABEL */
    RF_KUBERNETES_SERVICES, /* the Services with that label */
    /* The other EndpointSlices that are written by hand, or mirrored from Endpoints. Kubernetes
     * does not copy the labels of their Service to them. */
    RF_KUBERNETES_CUSTOM_SLICES,
    RF_KUBERNETES_KINDS_COUNT,
};

/* What the reflectors of one source have in common. */
struct rf_kubernetes_context {
    bool is_ipv6; /* slices of the other family contribute no members */
    uint64_t seed;
    size_t size_max; /* bytes of all slices and all incomplete responses */
    size_t size;

    /* Changes a group; see rf_mirror_put. Returns false if out of memory. */
    bool (*put)(struct rf_kubernetes_context *context, const struct rf_source_group *group);
    /* Returns a group as it was last put, also before a restart, or NULL; see rf_mirror_find. */
    const struct rf_group_state *(*find)(struct rf_kubernetes_context *context, const char *group);
    /* Reports why something is left out, or with NULL that nothing is. Reports may be repeated. */
    void (*skip)(struct rf_kubernetes_context *context, const char *object, const char *reason);
};

/* Adds to context->size. Errors: RF_ELIMIT, and nothing is added. */
[[nodiscard]] int rf_kubernetes_charge(struct rf_kubernetes_context *context, size_t size,
                                       struct rf_error *err);

struct rf_endpoint {
    const char *id;
    const char *addr;
    const char *meta; /* may be NULL */
    bool is_terminating;
    bool is_serving;

    /* For groups.c. */
    struct rf_kubernetes_pod *pod; /* NULL unless `link` is in its list */
    struct rf_list_link link;
    const struct rf_endpoint_slice *slice;
};

/* One allocation, with its strings. */
struct rf_endpoint_slice {
    enum rf_kubernetes_kind kind;
    const char *key;       /* "NAMESPACE/NAME", or "Service NAMESPACE/NAME" */
    const char *group;     /* "": the object is malformed, or belongs to no group */
    const char *problem;   /* why it is ignored, wholly or in part; may be NULL */
    const char *why_empty; /* static: why it has no members */
    const char *labels;    /* those of a Service, as JSON */
    const char *service;   /* "" if it has none */
    const char *placement; /* may be NULL */
    bool keeps_unready;
    bool has_weight;
    uint32_t weight;
    uint64_t version;
    /* A hash of a slice's set of ports. For a Service, a hash of the name of its only port, or 0.
     */
    uint64_t ports;
    /* As `ports` of a Service, if a slice's port is used just because it has no other; or 0. */
    uint64_t assumed_port;
    bool is_other_family;
    bool needs_service; /* the controller of Kubernetes has copied its labels from its Service */
    bool has_several_ports, is_external_name; /* only for a Service */
    size_t size;                              /* bytes */

    /* For groups.c. */
    struct rf_hash_table_link by_key;
    struct rf_list_link link;
    struct rf_list_link in_services; /* only while its group's slices are judged */
    struct rf_kubernetes_group *owner;
    uint64_t generation;
    bool is_indexed; /* its endpoints have been added to their pods */
    bool is_held;
    bool is_outdated;     /* its newer version is malformed */
    const char *why_void; /* static: why its Service makes its endpoints no members; or NULL */

    size_t count;
    struct rf_endpoint endpoints[];
};

/*
 * Reads an object. `namespace` is the one that was requested, or NULL. `service` is the labelled
 * Service of a custom slice, or NULL.
 * *ret_slice is NULL if the object has no valid name, or is in another namespace.
 * Ownership: the caller frees *ret_slice with rf_endpoint_slice_free.
 * Errors:    -ENOMEM; RF_ELIMIT.
 */
[[nodiscard]] int rf_endpoint_slice_new(struct rf_kubernetes_context *context,
                                        enum rf_kubernetes_kind kind, const json_t *object,
                                        const struct rf_endpoint_slice *service,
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
