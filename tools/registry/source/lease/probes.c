/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/probes.h"

#include <errno.h>
#include <unistd.h>

#include "core/base/clock.h"

enum { TIMEOUT_MS = 1000 }; /* for a name lookup, and for the last answer from a distant host */

static const unsigned attempts_ms[] = {0, 2, 10, 30, 80};

enum { ATTEMPTS_COUNT = sizeof(attempts_ms) / sizeof(attempts_ms[0]) };

void rf_probes_add(struct rf_probes *probes, struct rf_pending_write *write)
{
    if (probes->waiting_count == RF_PROBES_WAITING_MAX) {
        rf_pending_write_complete(write);
        return;
    }
    write->deadline_ns = rf_lease_time_now().now_ns; /* a later renewal voids the result */
    rf_list_append(&probes->waiting, &write->link);
    probes->waiting_count++;
}

static void hang_up(struct rf_probe *probe)
{
    if (probe->fd >= 0) {
        (void)close(probe->fd);
        probe->fd = -1;
    }
}

static void end(struct rf_probe *probe)
{
    hang_up(probe);
    rf_lookup_free(probe->lookup);
    rf_pending_write_complete(probe->write);
    probe->write = NULL;
}

static struct rf_pending_write *take_waiting(struct rf_probes *probes)
{
    struct rf_pending_write *write = RF_LIST_FIRST(&probes->waiting, struct rf_pending_write, link);
    if (write != NULL) {
        rf_list_remove(&probes->waiting, &write->link);
        probes->waiting_count--;
    }
    return write;
}

/* Returns false if no write is waiting. */
static bool begin(struct rf_probes *probes, struct rf_probe *probe)
{
    (void)rf_lease_lock(probes->shared);
    *probe =
        (struct rf_probe){.write = take_waiting(probes), .fd = -1, .started_ns = rf_clock_ns()};
    rf_lease_unlock(probes->shared);
    if (probe->write == NULL) {
        return false;
    }
    struct rf_host_port target;
    if (rf_host_port_parse(probe->write->lease.addr, 0, &target, NULL) < 0 ||
        rf_lookup_start(&target, probes->shared->wake_fds[RF_THREAD_CHECKS], &probe->lookup, NULL) <
            0) {
        end(probe);
    }
    return true;
}

/* Starts or continues a connection. Returns 0, -EINPROGRESS or its error. */
static int try_connect(struct rf_probe *probe)
{
    struct sockaddr_storage address;
    const socklen_t size =
        rf_address_to_sockaddr(&probe->addresses[probe->refusals_count], &address);
    if (probe->fd < 0) {
        probe->fd = socket(address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    }
    if (probe->fd >= 0 && connect(probe->fd, (const struct sockaddr *)&address, size) == 0) {
        return 0;
    }
    return errno == EALREADY ? -EINPROGRESS : -errno;
}

static uint64_t attempt_ns(const struct rf_probe *probe)
{
    return probe->started_ns + attempts_ms[probe->attempt] * RF_MS;
}

static void report_refusal(struct rf_lease_shared *shared, const struct rf_pending_write *write)
{
    struct rf_leases *leases = rf_lease_lock(shared);
    if (shared->backend != NULL) {
        shared->backend->submit(
            shared->backend,
            &(struct rf_lease_order){.lease = write->lease, .closed_ns = write->deadline_ns});
    } else {
        rf_leases_refused(leases, &write->lease, write->deadline_ns);
    }
    rf_lease_unlock(shared);
    rf_lease_wake(shared, RF_THREAD_STREAMS); /* it wakes the reconciler */
}

/* Returns false when the probe is over. */
static bool step(struct rf_lease_shared *shared, struct rf_probe *probe, uint64_t now_ns)
{
    if (probe->addresses_count == 0) {
        const int count = rf_lookup_take(probe->lookup, probe->addresses, NULL);
        if (count < 0) {
            return count == -EINPROGRESS;
        }
        for (int i = 0; i < count; i++) {
            if (!probe->write->lease.allows_local && rf_address_is_local(&probe->addresses[i])) {
                return false; /* the lease lasts until its TTL ends */
            }
        }
        probe->addresses_count = (size_t)count;
    }
    while (probe->attempt < ATTEMPTS_COUNT && attempt_ns(probe) <= now_ns) {
        const int code = try_connect(probe);
        if (code == -EINPROGRESS) {
            return true;
        }
        hang_up(probe);
        if (code != -ECONNREFUSED) {
            probe->refusals_count = 0;
            probe->attempt++;
        } else if (++probe->refusals_count == probe->addresses_count) {
            report_refusal(shared, probe->write);
            return false;
        }
    }
    return probe->attempt < ATTEMPTS_COUNT;
}

size_t rf_probes_run(struct rf_probes *probes, struct pollfd fds[RF_PROBES_MAX],
                     uint64_t *deadline_ns)
{
    size_t count = 0;
    bool has_waiting = true;
    for (size_t i = 0; i < RF_PROBES_MAX; i++) {
        struct rf_probe *probe = &probes->probes[i];
        if (probe->write == NULL && has_waiting) {
            has_waiting = begin(probes, probe);
        }
        if (probe->write == NULL) {
            continue;
        }
        const uint64_t now_ns = rf_clock_ns();
        uint64_t next_ns = probe->started_ns + TIMEOUT_MS * RF_MS;
        if (!step(probes->shared, probe, now_ns) || now_ns >= next_ns) {
            end(probe);
            next_ns = now_ns; /* for a write that waits for this slot */
        } else if (probe->fd >= 0) {
            fds[count++] = (struct pollfd){.fd = probe->fd, .events = POLLOUT};
        } else if (probe->addresses_count > 0) {
            next_ns = attempt_ns(probe);
        }
        *deadline_ns = rf_earlier(*deadline_ns, next_ns);
    }
    return count;
}

void rf_probes_fini(struct rf_probes *probes)
{
    for (size_t i = 0; i < RF_PROBES_MAX; i++) {
        if (probes->probes[i].write != NULL) {
            end(&probes->probes[i]);
        }
    }
    for (struct rf_pending_write *write; (write = take_waiting(probes)) != NULL;) {
        rf_pending_write_complete(write);
    }
}
