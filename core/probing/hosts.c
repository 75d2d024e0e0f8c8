/* SPDX-License-Identifier: MIT */
#include "core/probing/hosts.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/grow.h"

/* A host that is still silent this long after its verdict was due becomes unproven. */
constexpr int PROOF_MARGIN_S = 5;
constexpr int SUSPECT_S_MAX = 20; /* while other suspects wait for a place */
/* An unproven host that has missed this many probes is reported, and probed less often. */
constexpr int UNPROVEN_MISSED = 5;
constexpr int UNPROVEN_INTERVAL_S = 5;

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

void rf_hosts_report_probe(struct rf_hosts *hosts, const char *name, bool is_answered,
                           uint64_t now_ns)
{
    struct rf_host *host = rf_map_find(&hosts->by_name, name, nullptr);
    if (host == nullptr) {
        return;
    }
    if (is_answered) {
        host->is_proven = true;
        host->missed_count = 0;
        host->answered_ns = now_ns;
    } else {
        host->first_missed_ns = host->missed_count == 0 ? now_ns : host->first_missed_ns;
        host->last_missed_ns = now_ns;
        host->missed_count++;
    }
    classify(hosts, host);
}

static void copy_name(struct rf_host_name *to, const struct rf_host *host)
{
    snprintf(to->text, sizeof(to->text), "%s", host->name);
}

void rf_hosts_get_status(const struct rf_hosts *hosts, struct rf_hosts_status *ret_status)
{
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
static void insert_shuffled(struct rf_probed_group *group, struct rf_probed_member *probed,
                            const char *id)
{
    const size_t last = group->count++;
    const size_t index = rf_map_hash(last, id, nullptr) % group->count;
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

struct rf_probed_member *rf_hosts_add_member(struct rf_hosts *hosts, struct rf_probed_group *group,
                                             const char *id, const char *name)
{
    if (!RF_GROW(group->members, group->count, group->capacity)) {
        return nullptr;
    }
    struct rf_probed_member *probed = malloc(sizeof(*probed));
    if (probed == nullptr) {
        return nullptr;
    }
    struct rf_host *host =
        rf_map_get(&hosts->by_name, offsetof(struct rf_host, name), name, nullptr);
    if (host == nullptr) {
        free(probed);
        return nullptr;
    }
    if (host->members.first == nullptr) {
        queue(hosts, host);
    }
    *probed = (struct rf_probed_member){.host = host};
    rf_list_append(&host->members, &probed->at_host);
    rf_list_append(&hosts->members, &probed->link);
    hosts->members_count++;
    insert_shuffled(group, probed, id);
    return probed;
}

void rf_hosts_set_running(struct rf_hosts *hosts, struct rf_probed_member *probed, bool is_running)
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

void rf_hosts_remove_member(struct rf_hosts *hosts, struct rf_probed_group *group,
                            struct rf_probed_member *probed)
{
    rf_hosts_set_running(hosts, probed, false);
    place(group, group->members[--group->count], probed->index);
    rf_list_remove(&hosts->members, &probed->link);
    hosts->members_count--;

    struct rf_host *host = probed->host;
    rf_list_remove(&host->members, &probed->at_host);
    if (host->members.first == nullptr) {
        rf_list_remove(&hosts->routine, &host->routine);
        rf_list_set(&hosts->requested, &host->requested, false);
        rf_map_delete(&hosts->by_name, host);
    }
    free(probed);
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
    while (round->count < probes_max && hosts->requested.first != nullptr) {
        choose(hosts, RF_CONTAINER(hosts->requested.first, struct rf_host, requested), round);
    }
}

/* Each host has a turn once a second, or less often if there are too many. */
static void choose_routine(struct rf_hosts *hosts, size_t probes_max, struct rf_host_round *round)
{
    for (size_t i = 0; i < RF_HOSTS_ROUTINE_MAX && round->count < probes_max; i++) {
        struct rf_host *host = RF_LIST_FIRST(&hosts->routine, struct rf_host, routine);
        if (host == nullptr || hosts->round < host->queued_round + RF_HOSTS_ROUNDS_PER_S) {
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
