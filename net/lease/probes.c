/* SPDX-License-Identifier: MIT
 *
 * A probe connects to a member whose client has closed its connection to the registry, to find out
 * whether the member has crashed (probes.h). Each probe belongs to the "write" that reported the
 * closed connection.
 */
#include "net/lease/probes.h"

#include <errno.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/os/connect.h"
#include "core/os/file.h"

constexpr int TIMEOUT_MS = 1000; /* for a whole probe, including its name lookup */
constexpr int REPETITIONS_COUNT = 5;
constexpr int REPETITION_PAUSE_MS = 400;
constexpr int REPEATING_MAX = RF_PROBES_MAX / 4;

static const unsigned attempts_ms[] = {0, 2, 10, 30, 80};

constexpr int ATTEMPTS_COUNT = RF_COUNTOF(attempts_ms);

void rf_probes_add(struct rf_probes *probes, struct rf_pending_write *write)
{
    if (probes->waiting_count == RF_PROBES_WAITING_MAX) {
        rf_pending_write_complete(write);
        return;
    }
    rf_list_append(&probes->waiting, &write->link);
    probes->waiting_count++;
}

/* Frees the slot. `may_repeat` means that the probe has shown nothing so far. */
static void end(struct rf_probes *probes, struct rf_probe *probe, bool may_repeat)
{
    struct rf_pending_write *write = probe->write;
    rf_close(&probe->fd);
    rf_lookup_free(probe->lookup);
    probe->write = nullptr;
    probes->repeating_count -= write->repetitions_count > 0;
    if (!may_repeat || write->repetitions_count == REPETITIONS_COUNT ||
        probes->repeated_count == RF_PROBES_WAITING_MAX) {
        rf_pending_write_complete(write);
        return;
    }
    write->repetitions_count++;
    write->executed_ns = rf_clock_ns();
    rf_list_append(&probes->repeated, &write->link);
    probes->repeated_count++;
}

/* When the next repetition may begin; UINT64_MAX: none waits, or their slots are taken. */
static uint64_t repetition_ns(const struct rf_probes *probes)
{
    const struct rf_pending_write *write =
        RF_LIST_FIRST(&probes->repeated, struct rf_pending_write, link);
    if (write == nullptr || probes->repeating_count == REPEATING_MAX) {
        return UINT64_MAX;
    }
    return write->executed_ns + REPETITION_PAUSE_MS * RF_MS;
}

static struct rf_pending_write *take_waiting(struct rf_probes *probes)
{
    struct rf_pending_write *write = rf_pending_write_pop(&probes->waiting);
    probes->waiting_count -= write != nullptr;
    return write;
}

/* Starts the oldest queued probe in the free slot `probe`. Returns false if none is due. */
static bool begin(struct rf_probes *probes, struct rf_probe *probe)
{
    (void)rf_lease_lock(probes->shared);
    *probe = (struct rf_probe){.write = take_waiting(probes),
                               .attempts_count = ATTEMPTS_COUNT,
                               .fd = -1,
                               .started_ns = rf_clock_ns()};
    rf_lease_unlock(probes->shared);
    if (probe->write == nullptr && repetition_ns(probes) <= probe->started_ns) {
        probe->write = rf_pending_write_pop(&probes->repeated);
        probe->attempts_count = 1;
        probes->repeated_count--;
        probes->repeating_count++;
    }
    if (probe->write == nullptr) {
        return false;
    }
    struct rf_host_port target;
    if (rf_host_port_parse(probe->write->request.lease.member.addr, 0, &target, nullptr) < 0 ||
        rf_lookup_start(&target, probes->shared->loops[RF_THREAD_CHECKS].wake_fd, &probe->lookup,
                        nullptr) < 0) {
        end(probes, probe, false);
    }
    return true;
}

/* Starts connecting to the member's next IP address, or polls the connection in progress. Returns 0
 * if connected, -EINPROGRESS, or the connection's error. */
static int try_connect(struct rf_probe *probe)
{
    if (probe->fd < 0) {
        probe->fd = rf_connect_start(&probe->addresses[probe->refusals_count], nullptr);
    }
    return probe->fd < 0 ? probe->fd : rf_connect_result(probe->fd);
}

static uint64_t attempt_ns(const struct rf_probe *probe)
{
    return probe->started_ns + attempts_ms[probe->attempt] * RF_MS;
}

static void report_refusal(struct rf_lease_shared *shared, const struct rf_pending_write *write)
{
    struct rf_lease_backend *backend = rf_lease_backend(shared);
    (void)rf_lease_lock(shared);
    (void)backend->submit(backend, &(struct rf_lease_order){.request = write->request});
    rf_lease_unlock(shared);
    /* Wake the peer thread. If the lease has changed, that thread sends the change to the peers and
     * wakes the reconciler. */
    rf_lease_wake(shared, RF_THREAD_STREAMS);
}

enum progress { RUNNING, NOT_REFUSED, FINISHED };

/* Advances the probe without blocking. */
static enum progress step(struct rf_lease_shared *shared, struct rf_probe *probe, uint64_t now_ns)
{
    if (probe->addresses_count == 0) {
        const int count = rf_lookup_take(probe->lookup, probe->addresses, nullptr);
        if (count < 0) {
            return count == -EINPROGRESS ? RUNNING : FINISHED;
        }
        for (int i = 0; i < count; i++) {
            if (!probe->write->request.lease.allows_local &&
                rf_address_is_local(&probe->addresses[i])) {
                /* This lease does not allow connections to loopback or link-local addresses. Skip
                 * the probe, and let the lease expire by its TTL. */
                return FINISHED;
            }
        }
        probe->addresses_count = (size_t)count;
    }
    while (probe->attempt < probe->attempts_count && attempt_ns(probe) <= now_ns) {
        const int code = try_connect(probe);
        if (code == -EINPROGRESS) {
            return RUNNING;
        }
        rf_close(&probe->fd);
        if (code != -ECONNREFUSED) {
            probe->refusals_count = 0;
            probe->attempt++;
        } else if (++probe->refusals_count == probe->addresses_count) {
            report_refusal(shared, probe->write);
            return FINISHED;
        }
    }
    return probe->attempt < probe->attempts_count ? RUNNING : NOT_REFUSED;
}

size_t rf_probes_run(struct rf_probes *probes, struct pollfd fds[RF_PROBES_MAX],
                     uint64_t *deadline_ns)
{
    size_t count = 0;
    bool has_waiting = true;
    for (size_t i = 0; i < RF_PROBES_MAX; i++) {
        struct rf_probe *probe = &probes->probes[i];
        while (probe->write == nullptr && has_waiting) {
            has_waiting = begin(probes, probe);
        }
        if (probe->write == nullptr) {
            continue;
        }
        const uint64_t now_ns = rf_clock_ns();
        uint64_t next_ns = probe->started_ns + TIMEOUT_MS * RF_MS;
        const enum progress progress = step(probes->shared, probe, now_ns);
        if (progress != RUNNING || now_ns >= next_ns) {
            /* A timeout is repeated too: a listener that nobody serves drops SYNs once it is full.
             */
            end(probes, probe, progress != FINISHED);
            /* Make the caller call rf_probes_run again at once, because a queued probe may be
             * waiting for this slot. */
            next_ns = now_ns;
        } else if (probe->fd >= 0) {
            fds[count++] = (struct pollfd){.fd = probe->fd, .events = POLLOUT};
        } else if (probe->addresses_count > 0) {
            next_ns = attempt_ns(probe);
        }
        *deadline_ns = rf_earlier(*deadline_ns, next_ns);
    }
    if (!has_waiting) { /* otherwise all slots are taken, and the end of a probe comes first */
        *deadline_ns = rf_earlier(*deadline_ns, repetition_ns(probes));
    }
    return count;
}

void rf_probes_fini(struct rf_probes *probes)
{
    for (size_t i = 0; i < RF_PROBES_MAX; i++) {
        if (probes->probes[i].write != nullptr) {
            end(probes, &probes->probes[i], false);
        }
    }
    for (struct rf_pending_write *write; (write = take_waiting(probes)) != nullptr;) {
        rf_pending_write_complete(write);
    }
    for (struct rf_pending_write *write;
         (write = rf_pending_write_pop(&probes->repeated)) != nullptr;) {
        rf_pending_write_complete(write);
    }
}
