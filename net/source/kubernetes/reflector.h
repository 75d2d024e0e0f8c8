/* SPDX-License-Identifier: MIT
 *
 * reflector.h - follows the Services and EndpointSlices of one namespace, or of all. It has no I/O
 * and no clock.
 *
 * For each kind of object (slice.h) it lists, and then watches from the list's version. After a
 * clean end it resumes the watch; after any error it backs off and lists again. A list takes effect
 * only once it is complete.
 *
 * A silent watch may be idle or dead, and bookmarks come only while something changes. So the
 * freshness is measured on a further channel, by a list of one item that has to reach etcd.
 */
#pragma once

#include "net/source/kubernetes/slice.h"

constexpr int RF_REFLECTOR_PROBE_INTERVAL_MS = 10 * 1000;
/* bytes; the API server stores objects of up to 3 MiB */
constexpr int RF_REFLECTOR_EVENT_SIZE_MAX = 4 << 20;
constexpr int RF_REFLECTOR_PAGE_SIZE_MAX = 16 << 20; /* bytes */
constexpr int RF_REFLECTOR_PATH_SIZE = 8192;

/* Each has at most one request at a time. */
enum rf_reflector_channel {
    RF_REFLECTOR_DATA = RF_KUBERNETES_SLICES,
    RF_REFLECTOR_SERVICES = RF_KUBERNETES_SERVICES,
    RF_REFLECTOR_CUSTOM = RF_KUBERNETES_CUSTOM_SLICES,
    RF_REFLECTOR_PROBE,
};
constexpr int RF_REFLECTOR_CHANNELS_COUNT = RF_REFLECTOR_PROBE + 1;

/* A GET request. */
struct rf_reflector_request {
    char path[RF_REFLECTOR_PATH_SIZE]; /* with the query */
    uint32_t timeout_ms;               /* for the entire response */
};

struct rf_reflector_status {
    bool has_listed;
    uint64_t confirmed_ns; /* when the groups were last known to be current */
    uint64_t version;      /* the last resourceVersion that it has applied */
    const char *failure;   /* with the remedy, or NULL; valid until the reflector's next call */
};

struct rf_reflector;

/* Borrows both arguments. `namespace` NULL means all. Returns NULL if out of memory. */
struct rf_reflector *rf_reflector_new(struct rf_kubernetes_context *context, const char *namespace);

/* Accepts NULL. */
void rf_reflector_free(struct rf_reflector *reflector);

/* Returns true if a request is due. The caller sends it, and then must call rf_reflector_end. */
bool rf_reflector_begin(struct rf_reflector *reflector, enum rf_reflector_channel channel,
                        uint64_t now_ns, struct rf_reflector_request *ret_request);

/* Takes the next bytes of the body of a response with status 200. */
void rf_reflector_receive(struct rf_reflector *reflector, enum rf_reflector_channel channel,
                          struct rf_slice bytes, uint64_t now_ns);

/* Whether the running request has become useless. The caller then ends it without waiting. */
bool rf_reflector_is_cancelled(const struct rf_reflector *reflector,
                               enum rf_reflector_channel channel);

/* `status` is that of the response, or 0. `error` is NULL if the response was complete. */
void rf_reflector_end(struct rf_reflector *reflector, enum rf_reflector_channel channel, int status,
                      const char *error, uint64_t now_ns);

/* Ends holds. Returns the latest time for the next call of this and of rf_reflector_begin. */
uint64_t rf_reflector_tick(struct rf_reflector *reflector, uint64_t now_ns);

struct rf_reflector_status rf_reflector_status(const struct rf_reflector *reflector);
