/* SPDX-License-Identifier: MIT */
#include "tools/registry/guest/checks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "gossip/io/resolver.h"
#include "tools/common/check/check.h"

enum {
    LIST_INTERVAL_MS = 500,
    LOOKUP_INTERVAL_MS = 5000, /* while a check fails: the name may have another address now */
};

struct rf_checked {
    struct rf_check check;
    struct rf_check_target target;
    struct rf_lookup *lookup; /* NULL: none is under way */
    uint64_t lookup_at_ns;
    bool is_resolved; /* `check` has begun */
    bool is_listed;
    char id[];
};

static bool is_open(const struct rf_checked *guest)
{
    return rf_check_pollfd(&guest->check).fd >= 0;
}

static void hang_up(struct rf_checks *checks, struct rf_checked *guest)
{
    checks->open_count -= is_open(guest);
    rf_check_fini(&guest->check);
}

static void end_lookup(struct rf_checks *checks, struct rf_checked *guest)
{
    checks->lookups_count -= guest->lookup != NULL;
    rf_lookup_free(guest->lookup);
    guest->lookup = NULL;
}

static void guest_free(struct rf_checks *checks, struct rf_checked *guest)
{
    hang_up(checks, guest);
    end_lookup(checks, guest);
    free(guest);
}

/* ---- which guests are checked ---- */

/* Tags may come from any node, so they are judged as a PUT is. */
static bool read_target(const struct rf_gossip_member *member, struct rf_check_target *ret_target)
{
    const char *addr = rf_gossip_member_tag(member, "addr");
    struct rf_host_port service;
    return addr != NULL && rf_host_port_parse(addr, 0, &service, NULL) == 0 &&
           rf_check_target_parse_untrusted(rf_gossip_member_tag(member, RF_GUEST_CHECK_TAG),
                                           &service, ret_target, NULL) == 0;
}

static bool is_same_target(const struct rf_check_target *a, const struct rf_check_target *b)
{
    return a->kind == b->kind && a->address.port == b->address.port &&
           strcmp(a->address.host, b->address.host) == 0 && strcmp(a->path, b->path) == 0;
}

static int compare_id(const void *id, const void *place)
{
    return strcmp(id, (*(struct rf_checked *const *)place)->id);
}

static int compare_places(const void *a, const void *b)
{
    return compare_id((*(struct rf_checked *const *)a)->id, b);
}

/* Without room or memory, the guest is added with a later list. */
static void add(struct rf_checks *checks, const char *id, const struct rf_check_target *target,
                bool is_unhealthy)
{
    const size_t id_size = strlen(id) + 1;
    struct rf_checked *guest =
        checks->count < RF_GUESTS_HOSTED_MAX ? calloc(1, sizeof(*guest) + id_size) : NULL;
    if (guest != NULL) {
        memcpy(guest->id, id, id_size);
        guest->target = *target;
        guest->check.health.is_unhealthy = is_unhealthy;
        guest->is_listed = true;
        checks->list[checks->count++] = guest;
    }
}

static void take_member(struct rf_checks *checks, size_t sorted_count,
                        const struct rf_gossip_member *member)
{
    struct rf_check_target target;
    if (!read_target(member, &target)) {
        return;
    }
    const bool is_unhealthy = rf_gossip_member_tag(member, RF_CHECK_TAG) != NULL;
    struct rf_checked **place =
        bsearch(member->name, checks->list, sorted_count, sizeof(void *), compare_id);
    if (place == NULL || !is_same_target(&(*place)->target, &target)) {
        add(checks, member->name, &target, is_unhealthy);
        return;
    }
    (*place)->is_listed = true;
    if ((*place)->check.health.is_unhealthy != is_unhealthy) {
        (void)rf_gossip_leased_set_unhealthy(checks->gossip, member->name,
                                             !is_unhealthy); /* or next time */
    }
}

static void take_list(struct rf_checks *checks)
{
    struct rf_gossip_members *members = NULL;
    if (rf_gossip_leased_to_check(checks->gossip, &members) < 0) {
        return; /* it is tried again */
    }
    const size_t sorted_count = checks->count;
    for (size_t i = 0; i < members->count; i++) {
        take_member(checks, sorted_count, &members->items[i]);
    }
    rf_gossip_members_free(members);
    size_t count = 0;
    for (size_t i = 0; i < checks->count; i++) {
        struct rf_checked *guest = checks->list[i];
        if (guest->is_listed) {
            guest->is_listed = false;
            checks->list[count++] = guest;
        } else {
            guest_free(checks, guest);
        }
    }
    checks->count = count;
    qsort(checks->list, count, sizeof(void *), compare_places);
}

/* ---- host names ---- */

static bool wants_lookup(const struct rf_checks *checks, const struct rf_checked *guest,
                         uint64_t now_ns)
{
    if (guest->lookup != NULL || now_ns < guest->lookup_at_ns ||
        (guest->is_resolved && guest->check.reason[0] == '\0')) {
        return false;
    }
    return checks->lookups_count < RF_CHECKS_LOOKUPS_MAX ||
           rf_host_is_ip(guest->target.address.host);
}

static void resolve(struct rf_checks *checks, struct rf_checked *guest, uint64_t now_ns)
{
    if (wants_lookup(checks, guest, now_ns)) {
        guest->lookup_at_ns = now_ns + LOOKUP_INTERVAL_MS * RF_MS;
        checks->lookups_count +=
            rf_lookup_start(&guest->target.address, checks->wake_fd, &guest->lookup, NULL) == 0;
    }
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    const int count =
        guest->lookup == NULL ? -EINPROGRESS : rf_lookup_take(guest->lookup, addresses, NULL);
    if (count == -EINPROGRESS) {
        return;
    }
    end_lookup(checks, guest);
    guest->lookup_at_ns = rf_host_is_ip(guest->target.address.host)
                              ? UINT64_MAX
                              : now_ns + LOOKUP_INTERVAL_MS * RF_MS;
    if (count > 0 || !guest->is_resolved) { /* a name server that fails takes no address away */
        const struct rf_health health = guest->check.health;
        hang_up(checks, guest);
        rf_check_init(&guest->check, &guest->target, addresses, count > 0 ? (size_t)count : 0,
                      RF_CHECK_INTERVAL_MS * RF_MS, rf_check_deadline_ns(&guest->check));
        guest->check.health = health;
        guest->is_resolved = true;
    }
}

/* ---- checking ---- */

static void step(struct rf_checks *checks, struct rf_checked *guest)
{
    checks->open_count -= is_open(guest);
    const bool is_changed = rf_check_step(&guest->check, rf_clock_ns());
    checks->open_count += is_open(guest);
    if (!is_changed) {
        return;
    }
    const bool is_unhealthy = guest->check.health.is_unhealthy;
    (void)rf_gossip_leased_set_unhealthy(checks->gossip, guest->id,
                                         is_unhealthy); /* see take_member */
    if (is_unhealthy) {
        rf_log(&checks->log, RF_LOG_WARN, "check_failed id=%s reason=\"%s\"", RF_QUOTED(guest->id),
               guest->check.reason);
    } else {
        rf_log(&checks->log, RF_LOG_INFO, "check_passed id=%s", RF_QUOTED(guest->id));
    }
}

static bool is_due(const struct rf_checked *guest, uint64_t now_ns)
{
    return guest->is_resolved && rf_check_deadline_ns(&guest->check) <= now_ns;
}

/* A service that hangs would keep its connection for ever. If none is free, it misses a try. */
static void step_due(struct rf_checks *checks, uint64_t now_ns)
{
    const bool is_full = checks->open_count == RF_CHECKS_OPEN_MAX;
    for (size_t i = 0; i < checks->count; i++) {
        struct rf_checked *guest = checks->list[i];
        resolve(checks, guest, now_ns);
        if (is_open(guest) && is_due(guest, now_ns)) {
            step(checks, guest);
            if (is_full) {
                hang_up(checks, guest);
            }
        }
    }
    for (size_t i = 0; i < checks->count && checks->open_count < RF_CHECKS_OPEN_MAX; i++) {
        struct rf_checked *guest = checks->list[checks->turn++ % checks->count];
        if (is_due(guest, now_ns)) {
            step(checks, guest);
        }
    }
}

static void step_ready(struct rf_checks *checks, uint64_t deadline_ns)
{
    struct pollfd fds[RF_CHECKS_OPEN_MAX + 1];
    struct rf_checked *guests[RF_CHECKS_OPEN_MAX];
    size_t count = 0;
    for (size_t i = 0; i < checks->count; i++) {
        struct rf_checked *guest = checks->list[i];
        if (is_open(guest)) {
            RF_ASSERT(count < RF_CHECKS_OPEN_MAX);
            guests[count] = guest;
            fds[count++] = rf_check_pollfd(&guest->check);
        }
        if (is_open(guest) || (guest->is_resolved && checks->open_count < RF_CHECKS_OPEN_MAX)) {
            deadline_ns = rf_earlier(deadline_ns, rf_check_deadline_ns(&guest->check));
        }
    }
    fds[count] = (struct pollfd){.fd = checks->wake_fd, .events = POLLIN};
    const uint64_t now_ns = rf_clock_ns();
    const int ready =
        poll(fds, count + 1, deadline_ns > now_ns ? (int)((deadline_ns - now_ns) / RF_MS) + 1 : 0);
    for (size_t i = 0; i < count && ready > 0; i++) {
        if (fds[i].revents != 0) {
            step(checks, guests[i]);
        }
    }
}

void rf_checks_run(struct rf_checks *checks, uint64_t deadline_ns)
{
    const uint64_t now_ns = rf_clock_ns();
    if (checks->list_at_ns <= now_ns) {
        checks->list_at_ns = now_ns + LIST_INTERVAL_MS * RF_MS;
        take_list(checks);
    }
    step_due(checks, now_ns);
    step_ready(checks, rf_earlier(deadline_ns, checks->list_at_ns));
}

void rf_checks_fini(struct rf_checks *checks)
{
    for (size_t i = 0; i < checks->count; i++) {
        guest_free(checks, checks->list[i]);
    }
}
