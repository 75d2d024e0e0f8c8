/* SPDX-License-Identifier: MIT
 *
 * hosts.c - tracks the hosts of leased members, and schedules their probes. hosts_private.h defines
 * the terms.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/grow.h"
#include "core/lease/private.h"

enum {
    /* A host that is still silent this long after its verdict was due becomes unproven. */
    PROOF_MARGIN_S = 5,
    SUSPECT_S_MAX = 20, /* while other suspects wait for a place */
    /* An unproven host that has missed this many probes is reported, and probed less often. */
    UNPROVEN_MISSED = 5,
    UNPROVEN_INTERVAL_S = 5,
};

/* ---- the state of a host ---- */

static bool never_answers(const struct rf_host *host)
{
    return !host->is_proven && host->missed_count >= UNPROVEN_MISSED;
}

static void set_listed(struct rf_list *list, size_t *count, struct rf_list_link *link, bool is_in)
{
    *count = *count - rf_list_has(list, link) + is_in;
    rf_list_set(list, link, is_in);
}

/* How many probes a host may miss before it becomes unproven. */
static uint32_t missed_max(const struct rf_hosts *hosts, const struct rf_host *host)
{
    /* Nothing is left to decide, and the next member must not inherit the silence. */
    if (host->running_count == 0) {
        return 0;
    }
    const uint32_t seconds = host->verdict_s + PROOF_MARGIN_S;
    const bool is_crowded = hosts->suspects_count > RF_SUSPECTS_MAX;
    return rf_probes_in(is_crowded ? MIN(seconds, SUSPECT_S_MAX) : seconds);
}

static void classify(struct rf_hosts *hosts, struct rf_host *host)
{
    host->is_proven &= host->missed_count <= missed_max(hosts, host);
    set_listed(&hosts->suspects, &hosts->suspects_count, &host->suspect,
               host->is_proven && host->missed_count > 0);
    set_listed(&hosts->unproven, &hosts->unproven_count, &host->unproven,
               host->running_count > 0 && never_answers(host));
}

void rf_hosts_set_unproven(struct rf_hosts *hosts, struct rf_host *host)
{
    host->is_proven = false;
    classify(hosts, host);
}

void rf_leases_report_probe(struct rf_leases *leases, const char *name, bool is_answered)
{
    struct rf_host *host = rf_map_find(&leases->hosts.by_name, name, NULL);
    if (host == NULL) {
        return;
    }
    const uint64_t now_ns = leases->time.now_ns;
    if (is_answered) {
        host->is_proven = true;
        host->missed_count = 0;
        host->answered_ns = now_ns;
    } else {
        host->first_missed_ns = host->missed_count == 0 ? now_ns : host->first_missed_ns;
        host->last_missed_ns = now_ns;
        host->missed_count++;
    }
    classify(&leases->hosts, host);
}

static void copy_name(struct rf_host_name *to, const struct rf_host *host)
{
    (void)snprintf(to->text, sizeof(to->text), "%s", host->name);
}

void rf_leases_hosts_status(const struct rf_leases *leases, struct rf_hosts_status *ret_status)
{
    const struct rf_hosts *hosts = &leases->hosts;
    *ret_status = (struct rf_hosts_status){.port = hosts->port,
                                           .count = hosts->by_name.table.count,
                                           .unproven_count = hosts->unproven_count};
    RF_LIST_EACH(host, &hosts->unproven, struct rf_host, unproven) {
        if (ret_status->named_count == RF_HOSTS_NAMED_MAX) {
            return;
        }
        copy_name(&ret_status->named[ret_status->named_count++], host);
    }
}

/* ---- members ---- */

static void place(struct rf_probed_group *group, struct rf_probed_member *probed, size_t index)
{
    group->members[index] = probed;
    probed->index = index;
}

/* One step of the Fisher-Yates shuffle. It hashes the id, so that simulations are repeatable. */
static void insert_shuffled(struct rf_probed_group *group, struct rf_probed_member *probed)
{
    const size_t last = group->count++;
    const size_t index = rf_map_hash(last, probed->member->id, NULL) % group->count;
    if (index != last) {
        place(group, group->members[index], last);
    }
    place(group, probed, index);
}

static void queue(struct rf_hosts *hosts, struct rf_host *host)
{
    host->queued_round = hosts->round;
    rf_list_append(&hosts->routine, &host->routine);
}

/* Returns false if out of memory. */
static bool add_member(struct rf_hosts *hosts, struct rf_lease_member *member, const char *name)
{
    struct rf_probed_group *group = &member->group->probed;
    if (!RF_GROW(group->members, group->count, group->capacity)) {
        return false;
    }
    struct rf_probed_member *probed = malloc(sizeof(*probed));
    if (probed == NULL) {
        return false;
    }
    struct rf_host *host = rf_map_get(&hosts->by_name, offsetof(struct rf_host, name), name, NULL);
    if (host == NULL) {
        free(probed);
        return false;
    }
    if (host->members.first == NULL) {
        queue(hosts, host);
    }
    *probed = (struct rf_probed_member){.member = member, .host = host};
    rf_list_append(&host->members, &probed->at_host);
    rf_list_append(&hosts->members, &probed->link);
    hosts->members_count++;
    insert_shuffled(group, probed);
    member->probed = probed;
    return true;
}

static void set_running(struct rf_hosts *hosts, struct rf_probed_member *probed, bool is_running)
{
    struct rf_host *host = probed->host;
    if (is_running && host->running_count == 0) {
        host->missed_count = 0; /* the host is probably back, and must not be reported meanwhile */
    }
    host->running_count -= probed->is_running;
    host->running_count += is_running;
    probed->is_running = is_running;
    if (!is_running) {
        probed->instance = 0; /* its absence is no interval between renewals */
    }
    classify(hosts, host);
}

void rf_hosts_remove_member(struct rf_hosts *hosts, struct rf_lease_member *member)
{
    struct rf_probed_member *probed = member->probed;
    if (probed == NULL) {
        return;
    }
    set_running(hosts, probed, false);
    struct rf_probed_group *group = &member->group->probed;
    place(group, group->members[--group->count], probed->index);
    rf_list_remove(&hosts->members, &probed->link);
    hosts->members_count--;

    struct rf_host *host = probed->host;
    rf_list_remove(&host->members, &probed->at_host);
    if (host->members.first == NULL) {
        rf_list_remove(&hosts->routine, &host->routine);
        rf_list_set(&hosts->requested, &host->requested, false);
        rf_map_delete(&hosts->by_name, host);
    }
    free(probed);
    member->probed = NULL;
}

static bool may_probe(const struct rf_hosts *hosts, const struct rf_lease_member *member,
                      struct rf_host_port *ret_service)
{
    if (hosts->port == 0 || member->listed == NULL || member->state == RF_MEMBER_LEFT) {
        return false;
    }
    const struct rf_lease *lease = member->listed->value.lease;
    if (lease->member.ttl_s == 0 ||
        rf_host_port_parse(lease->member.addr, 0, ret_service, NULL) < 0) {
        return false;
    }
    /* The service's own port is silent during a pause too, once its accept queue is full. */
    return ret_service->port != hosts->port &&
           (lease->allows_local || !rf_host_is_local_ip(ret_service->host));
}

static uint32_t timeout_of(const struct rf_lease *lease)
{
    const uint32_t timeout_s = rf_host_timeout_s(lease->member.meta);
    /* A client without a sequence could not override the tombstone when its host returns. */
    if (timeout_s == 0 || lease->sequence == 0) {
        return 0;
    }
    const uint32_t total_s = timeout_s + lease->close_grace_s;
    return total_s < lease->member.ttl_s ? total_s : 0;
}

void rf_hosts_update_member(struct rf_leases *leases, struct rf_lease_member *member)
{
    struct rf_hosts *hosts = &leases->hosts;
    struct rf_host_port service;
    if (!may_probe(hosts, member, &service)) {
        rf_hosts_remove_member(hosts, member);
        return;
    }
    if (member->probed != NULL && strcmp(member->probed->host->name, service.host) != 0) {
        rf_hosts_remove_member(hosts, member);
    }
    if (member->probed == NULL && !add_member(hosts, member, service.host)) {
        return;
    }
    struct rf_probed_member *probed = member->probed;
    const struct rf_lease *lease = member->listed->value.lease;
    probed->timeout_s = timeout_of(lease);
    /* A renewal is overdue after half of the TTL at the latest. */
    const uint32_t verdict_s = MAX(probed->timeout_s, lease->member.ttl_s / 2);
    probed->host->verdict_s = MAX(probed->host->verdict_s, verdict_s);
    set_running(hosts, probed, rf_lease_member_is_running(member));
}

/* ---- the schedule ---- */

static bool is_due(const struct rf_hosts *hosts, const struct rf_host *host, unsigned rounds)
{
    return hosts->round >= host->probed_round + rounds;
}

void rf_hosts_request_probe(struct rf_hosts *hosts, struct rf_host *host)
{
    if (host->is_proven && is_due(hosts, host, RF_HOSTS_ROUNDS_PER_S)) {
        rf_list_set(&hosts->requested, &host->requested, true);
    }
}

static void choose(struct rf_hosts *hosts, struct rf_host *host, struct rf_host_round *round)
{
    host->probed_round = hosts->round;
    rf_list_set(&hosts->requested, &host->requested, false);
    rf_list_remove(&hosts->routine, &host->routine);
    queue(hosts, host);
    copy_name(&round->hosts[round->count++], host);
}

static void choose_urgent(struct rf_hosts *hosts, size_t probes_max, struct rf_host_round *round)
{
    size_t suspects_count = 0;
    RF_LIST_EACH(host, &hosts->suspects, struct rf_host, suspect) {
        if (round->count == probes_max || suspects_count++ == RF_SUSPECTS_MAX) {
            break;
        }
        if (is_due(hosts, host, RF_HOSTS_ROUNDS_PER_S / RF_SUSPECT_PROBES_PER_S)) {
            choose(hosts, host, round);
        }
    }
    while (round->count < probes_max && hosts->requested.first != NULL) {
        choose(hosts, RF_CONTAINER(hosts->requested.first, struct rf_host, requested), round);
    }
}

/* Each host has a turn once a second, or less often if there are too many. */
static void choose_routine(struct rf_hosts *hosts, size_t probes_max, struct rf_host_round *round)
{
    for (size_t i = 0; i < RF_HOSTS_ROUTINE_MAX && round->count < probes_max; i++) {
        struct rf_host *host = RF_LIST_FIRST(&hosts->routine, struct rf_host, routine);
        if (host == NULL || hosts->round < host->queued_round + RF_HOSTS_ROUNDS_PER_S) {
            return;
        }
        if (never_answers(host) &&
            !is_due(hosts, host, UNPROVEN_INTERVAL_S * RF_HOSTS_ROUNDS_PER_S)) {
            rf_list_remove(&hosts->routine, &host->routine);
            queue(hosts, host);
        } else {
            choose(hosts, host, round);
        }
    }
}

void rf_hosts_choose_probes(struct rf_hosts *hosts, size_t probes_max,
                            struct rf_host_round *ret_round)
{
    ret_round->count = 0;
    /* Suspects must not take all sockets, because a verdict also needs the answers of others. */
    choose_urgent(hosts, MIN(probes_max, RF_HOSTS_PROBES_MAX) / 2, ret_round);
    choose_routine(hosts, probes_max, ret_round);
}
