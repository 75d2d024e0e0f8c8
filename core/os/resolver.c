/* SPDX-License-Identifier: MIT */
#include "core/os/resolver.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <resolv.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/thread.h"
#include "core/os/file.h"

/* Shared by the requester and the resolving thread; the last one frees it. `is_done` publishes the
 * fields below it. */
struct rf_lookup {
    struct rf_host_port host_port;
    rf_resolve *resolve;
    int event_fd; /* a duplicate, so that the number cannot be reused; or -1. The thread closes it.
                   */
    atomic_int refs;
    atomic_bool is_done;
    int result; /* count, or a negative code */
    struct rf_error err;
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
};

static void lookup_unref(struct rf_lookup *lookup)
{
    if (atomic_fetch_sub_explicit(&lookup->refs, 1, memory_order_acq_rel) == 1) {
        free(lookup);
    }
}

static bool parse_literal(const struct rf_host_port *host_port, struct rf_address *ret_address)
{
    struct rf_address address = {.port = host_port->port};
    if (inet_pton(AF_INET, host_port->host, address.ip) == 1) {
        address.ip_size = 4;
    } else if (inet_pton(AF_INET6, host_port->host, address.ip) == 1) {
        address.ip_size = 16;
    } else {
        return false;
    }
    *ret_address = address;
    return true;
}

static void wake(int event_fd)
{
    if (event_fd >= 0) {
        (void)eventfd_write(event_fd, 1); /* fails only if already readable */
    }
}

/*
 * In a forked child, glibc can give a new thread the resolver state of one of the parent's threads.
 * Both processes would then read replies from one socket. res_init would close that descriptor,
 * whose number the child may have reused.
 */
static void reset_resolver_state(void)
{
    memset(&_res, 0, sizeof(_res));
}

static void *run(void *context)
{
    struct rf_lookup *lookup = context;
    reset_resolver_state();
    lookup->result = lookup->resolve(&lookup->host_port, lookup->addresses, RF_LOOKUP_ADDRESSES_MAX,
                                     &lookup->err);
    atomic_store_explicit(&lookup->is_done, true, memory_order_release);
    wake(lookup->event_fd);
    rf_close(&lookup->event_fd);
    lookup_unref(lookup);
    return nullptr;
}

static int thread_start(struct rf_lookup *lookup)
{
    pthread_t thread;
    int code = rf_thread_start(&thread, run, lookup);
    if (code == 0) {
        (void)pthread_detach(thread); /* cannot fail for a new thread */
    }
    return code;
}

/* Returns NULL if out of memory. */
static struct rf_lookup *lookup_new(const struct rf_host_port *host_port, struct rf_error *err)
{
    struct rf_lookup *lookup = calloc(1, sizeof(*lookup));
    if (lookup == nullptr) {
        (void)rf_error_set(err, -ENOMEM, "lookup of %s", host_port->host);
        return nullptr;
    }
    lookup->host_port = *host_port;
    lookup->event_fd = -1;
    atomic_init(&lookup->refs, 1);
    return lookup;
}

int rf_lookup_start_by(rf_resolve *resolve, const struct rf_host_port *host_port, int event_fd,
                       struct rf_lookup **ret_lookup, struct rf_error *err)
{
    struct rf_lookup *lookup = lookup_new(host_port, err);
    if (lookup == nullptr) {
        return -ENOMEM;
    }
    lookup->resolve = resolve;
    lookup->event_fd = event_fd < 0 ? -1 : fcntl(event_fd, F_DUPFD_CLOEXEC, 0);
    if (event_fd >= 0 && lookup->event_fd < 0) {
        int code = -errno;
        lookup_unref(lookup);
        return rf_error_set(err, code, "lookup of %s: no descriptor: %s", host_port->host,
                            rf_strerror(code));
    }
    atomic_store_explicit(&lookup->refs, 2, memory_order_relaxed);
    int code = thread_start(lookup);
    if (code < 0) {
        atomic_store_explicit(&lookup->refs, 1, memory_order_relaxed);
        rf_close(&lookup->event_fd);
        lookup_unref(lookup);
        return rf_error_set(err, code, "lookup of %s: no thread: %s", host_port->host,
                            rf_strerror(code));
    }
    *ret_lookup = lookup;
    return 0;
}

int rf_lookup_start(const struct rf_host_port *host_port, int event_fd,
                    struct rf_lookup **ret_lookup, struct rf_error *err)
{
    struct rf_address literal;
    if (!parse_literal(host_port, &literal)) {
        return rf_lookup_start_by(rf_host_port_resolve, host_port, event_fd, ret_lookup, err);
    }
    struct rf_lookup *lookup = lookup_new(host_port, err);
    if (lookup == nullptr) {
        return -ENOMEM;
    }
    lookup->addresses[0] = literal;
    lookup->result = 1;
    atomic_init(&lookup->is_done, true);
    wake(event_fd);
    *ret_lookup = lookup;
    return 0;
}

int rf_lookup_take(struct rf_lookup *lookup, struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX],
                   struct rf_error *err)
{
    if (!atomic_load_explicit(&lookup->is_done, memory_order_acquire)) {
        return -EINPROGRESS;
    }
    if (lookup->result < 0) {
        return rf_error_set(err, lookup->result, "%s", lookup->err.text);
    }
    RF_ASSERT(lookup->result <= RF_LOOKUP_ADDRESSES_MAX);
    memcpy(addresses, lookup->addresses, (size_t)lookup->result * sizeof(addresses[0]));
    return lookup->result;
}

void rf_lookup_free(struct rf_lookup *lookup)
{
    if (lookup != nullptr) {
        lookup_unref(lookup);
    }
}
