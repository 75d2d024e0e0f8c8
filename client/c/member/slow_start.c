/* SPDX-License-Identifier: MIT */
#include "client/c/member/slow_start.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/connection/credentials.h"
#include "client/c/replica/member_list.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/thread.h"
#include "core/placement/placement.h"
#include "core/value/member.h"
#include "core/value/meta.h"

constexpr int DURATION_MS_MAX = 3600 * 1000;
constexpr int JOIN_POLL_MS = 50;
constexpr int READ_INTERVAL_MS = 1000; /* and 1 ms for each member, which bounds the traffic */
/* a member that is listed as unhealthy reads that much less often */
constexpr int FAILED_READ_FACTOR = 10;
constexpr int REGISTRIES_TEXT_SIZE = 1024;

struct rf_slow_start {
    pthread_t thread;
    struct rf_runner *runner;
    struct rf_lifecycle *life; /* the thread unlocks it only to wait, and for calls of its client */
    struct rf_error status;    /* guarded by the same lock */
    rf_find_registries *find_registries;
    void *context;
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
    char zone[RF_ZONE_SIZE]; /* empty: none */
    uint32_t weight;         /* as configured; 0: the default */
    const char *registries;  /* NULL: it gossips, with credentials only from the environment */
    struct regfast_lease_options lease;

    struct regfast_client *client;     /* NULL between two slow starts */
    struct regfast_member_list *first; /* the group before this member had keys */
    bool *is_established;              /* for each member of `first` */
    char strings[];                    /* of `registries` and `lease` */
};

/* `placement` is NULL if it is not known yet. */
static int check_placement(const char *placement, uint32_t weight, struct rf_error *err)
{
    struct rf_placement_spec spec = {};
    if (placement != nullptr && rf_placement_listed_parse(placement, &spec, err) < 0) {
        return -EINVAL;
    }
    if (rf_placement_counts_by_group(spec.placement)) {
        return rf_error_set(err, -EINVAL,
                            "slow start with placement %s: each step would move keys between the "
                            "other members; turn it off, or use another placement",
                            placement);
    }
    if (weight == 1 || (weight == 0 && !rf_placement_is_by_id(spec.placement))) {
        return rf_error_set(err, -EINVAL,
                            "slow start with weight 1: there is no lower weight to start from; "
                            "multiply the weights of all members by 10");
    }
    return 0;
}

int rf_slow_start_check(const struct regfast_register_options *options, struct rf_error *err)
{
    if (options->slow_start_ms == 0) {
        return 0;
    }
    if (options->slow_start_ms > DURATION_MS_MAX) {
        return rf_error_set(err, -EINVAL, "slow start of %u ms, allowed 0..%d",
                            options->slow_start_ms, DURATION_MS_MAX);
    }
    if (options->handover_send != nullptr) {
        return rf_error_set(err, -EINVAL,
                            "slow start with handover: a member that receives its entries does not "
                            "start cold; choose one of them");
    }
    return check_placement(options->placement, options->weight, err);
}

/* ---- the group ---- */

/* Panic mode also keeps members in the ring that cannot take more load. */
static bool serves(const struct regfast_member *member)
{
    return member->in_ring && member->health != REGFAST_UNHEALTHY;
}

static void drop_first(struct rf_slow_start *ramp)
{
    regfast_member_list_free(ramp->first);
    free(ramp->is_established);
    ramp->first = nullptr;
    ramp->is_established = nullptr;
}

/* `since_ms` alone proves no restart, because it can also change with the registry. */
static bool has_started_again(const struct rf_slow_start *ramp, const struct regfast_member *before,
                              const struct regfast_member *now)
{
    return now->weight < before->weight || (now->since_ms != before->since_ms &&
                                            now->weight <= rf_lifecycle_step_weight(ramp->life));
}

/* Notes the other owners as established. With that result it takes ownership of `list`. */
static enum rf_read_peers take_first(struct rf_slow_start *ramp, struct regfast_member_list *list)
{
    bool has_owner = false;
    for (size_t i = 0; i < list->count && !has_owner; i++) {
        has_owner = serves(list->members[i]) && strcmp(list->members[i]->id, ramp->id) != 0;
    }
    if (has_owner && check_placement(list->placement, ramp->weight, &ramp->status) < 0) {
        return RF_READ_DENIED;
    }
    drop_first(ramp);
    ramp->is_established = calloc(list->count + 1, sizeof(bool));
    if (ramp->is_established == nullptr) {
        return RF_READ_UNAVAILABLE;
    }
    ramp->first = list;
    return RF_READ_ESTABLISHED;
}

struct member_counts {
    size_t in_group;
    size_t in_zone; /* that of this member */
};

static void count_member(const struct rf_slow_start *ramp, const struct regfast_member *member,
                         struct member_counts *counts)
{
    const char *zone = rf_public_meta_zone(member->meta, member->meta_count);
    counts->in_group++;
    counts->in_zone += zone[0] != '\0' && strcmp(zone, ramp->zone) == 0;
}

/* A member that `list` lacks counts as it did before: a restarted registry may not know it yet. */
static bool are_most_established(struct rf_slow_start *ramp, const struct regfast_member_list *list)
{
    const struct regfast_member_list *first = ramp->first;
    struct member_counts newer = {};
    for (size_t i = 0, at = 0; i < list->count; i++) { /* both lists are sorted by id */
        const struct regfast_member *member = list->members[i];
        while (at < first->count && strcmp(first->members[at]->id, member->id) < 0) {
            at++;
        }
        const struct regfast_member *before = at < first->count ? first->members[at] : nullptr;
        bool is_newer = false;
        if (strcmp(member->id, ramp->id) == 0) {
            continue;
        }
        if (before != nullptr && serves(before) && strcmp(before->id, member->id) == 0) {
            ramp->is_established[at] = serves(member) && !has_started_again(ramp, before, member);
            is_newer = serves(member) && !ramp->is_established[at];
        } else {
            is_newer = serves(member);
        }
        if (is_newer) {
            count_member(ramp, member, &newer);
        }
    }
    struct member_counts established = {};
    for (size_t i = 0; i < first->count; i++) {
        if (ramp->is_established[i]) {
            count_member(ramp, first->members[i], &established);
        }
    }
    if (established.in_zone + newer.in_zone > 0) {
        return established.in_zone > newer.in_zone;
    }
    return established.in_group > newer.in_group;
}

static int open_client(struct rf_slow_start *ramp, const char *registries, struct rf_error *err)
{
    const struct regfast_lease_options *lease = &ramp->lease;
    const struct regfast_options options = {
        .size = sizeof(options),
        .background = 1, /* which makes TLS safe while another thread forks */
        .no_discovery = (uint32_t)lease->no_discovery,
        .ca_file = lease->ca_file,
        .server_name = lease->server_name,
        .token_file = lease->token_file,
        .token = lease->token,
    };
    return regfast_open(registries, &options, &ramp->client, err->text, sizeof(err->text));
}

static int list_members(struct rf_slow_start *ramp, struct regfast_member_list **ret_list,
                        struct rf_error *err)
{
    char found[REGISTRIES_TEXT_SIZE] = "";
    int code = 0;
    if (ramp->client == nullptr && ramp->registries == nullptr) {
        code = ramp->find_registries(ramp->context, found, sizeof(found));
    }
    rf_runner_unlock(ramp->runner);
    if (code == 0 && ramp->client == nullptr) {
        code = open_client(ramp, ramp->registries != nullptr ? ramp->registries : found, err);
    }
    if (code == 0) {
        code = regfast_members(ramp->client, ramp->group, ret_list, err->text, sizeof(err->text));
    }
    (void)rf_runner_lock(ramp->runner);
    return code;
}

static enum rf_read_peers classify_error(struct rf_slow_start *ramp, int code, const char *text)
{
    if (code == -EINVAL || rf_is_refusal(code)) {
        (void)rf_error_set(
            &ramp->status, code, "slow start must read the group%s: %s",
            ramp->registries == nullptr ? " with REGFAST_CA and REGFAST_TOKEN_FILE" : "", text);
        return RF_READ_DENIED;
    }
    return code == REGFAST_ENOTFOUND || code == -EPERM ? RF_READ_NOT_FOUND : RF_READ_UNAVAILABLE;
}

static enum rf_read_peers classify(struct rf_slow_start *ramp, struct regfast_member_list *list)
{
    if (ramp->first == nullptr || ramp->life->health.is_unhealthy) {
        const enum rf_read_peers peers = take_first(ramp, list);
        if (peers != RF_READ_ESTABLISHED) {
            return peers;
        }
    }
    return are_most_established(ramp, list) ? RF_READ_ESTABLISHED : RF_READ_NEW;
}

/* Returns the milliseconds until the next read. */
static uint64_t read_group(struct rf_slow_start *ramp)
{
    struct regfast_member_list *list = nullptr;
    struct rf_error err = {};
    const int code = list_members(ramp, &list, &err);
    if (code == -EAGAIN && ramp->client == nullptr) {
        return JOIN_POLL_MS;
    }
    struct rf_lifecycle_read read = {.peers = code == 0 ? classify(ramp, list)
                                                        : classify_error(ramp, code, err.text)};
    const size_t count = code == 0 ? list->count : 0;
    read.members_count = count;
    read.default_weight = code == 0 ? rf_public_default_weight(list) : 0;
    bool is_failing = false;
    for (size_t i = 0; i < count; i++) {
        const struct regfast_member *member = list->members[i];
        if (strcmp(member->id, ramp->id) == 0) {
            is_failing = member->health == REGFAST_UNHEALTHY && ramp->life->health.is_unhealthy;
            read.is_drained = member->reason == REGFAST_REASON_DRAINED;
            read.is_kept = is_failing && member->in_ring;
        }
    }
    if (list != ramp->first) {
        regfast_member_list_free(list);
    }
    rf_lifecycle_set_read(ramp->life, read);
    rf_runner_step(ramp->runner);
    return (READ_INTERVAL_MS + count) * (is_failing ? FAILED_READ_FACTOR : 1);
}

/* ---- the thread ---- */

/* After a change of the member's health, a read is due at once. */
static void read_while_needed(struct rf_slow_start *ramp)
{
    const struct rf_lifecycle *life = ramp->life;
    while (rf_lifecycle_needs_reads(life)) {
        const bool was_unhealthy = life->health.is_unhealthy;
        const uint64_t pause_ms = read_group(ramp);
        const uint64_t end_ns = rf_clock_ns() + pause_ms * RF_MS;
        while (rf_lifecycle_needs_reads(life) && life->health.is_unhealthy == was_unhealthy &&
               rf_clock_ns() < end_ns) {
            rf_runner_wait(ramp->runner, end_ns);
        }
    }
}

static void *run(void *context)
{
    struct rf_slow_start *ramp = context;
    (void)pthread_setname_np(pthread_self(), "rf-slow-start"); /* cosmetic */
    for (bool has_left = false; !has_left;) {
        ramp->life = rf_runner_lock(ramp->runner);
        while (ramp->client == nullptr && !rf_lifecycle_needs_reads(ramp->life) &&
               ramp->life->phase != RF_PHASE_LEFT) {
            rf_runner_wait(ramp->runner, UINT64_MAX);
        }
        read_while_needed(ramp);
        has_left = ramp->life->phase == RF_PHASE_LEFT;
        rf_runner_unlock(ramp->runner);
        drop_first(ramp);
        regfast_close(ramp->client);
        ramp->client = nullptr;
    }
    return nullptr;
}

static void destroy(struct rf_slow_start *ramp)
{
    if (ramp->lease.token != nullptr) {
        explicit_bzero((char *)ramp->lease.token, strlen(ramp->lease.token));
    }
    free(ramp);
}

/* Copies what a later client needs to `to`, which may be NULL. Returns the strings' size. */
static size_t copy_access(const struct regfast_register_options *options, struct rf_slow_start *to)
{
    if (options->lease == nullptr) {
        return 0;
    }
    struct regfast_lease_options lease = *options->lease;
    const char *registries = options->registries;
    const char **texts[] = {&registries, &lease.ca_file, &lease.server_name, &lease.token_file,
                            &lease.token};
    size_t size = 0;
    for (size_t i = 0; i < RF_COUNTOF(texts); i++) {
        const char *text = *texts[i];
        if (text != nullptr && to != nullptr) {
            *texts[i] = strcpy(to->strings + size, text);
        }
        size += text != nullptr ? strlen(text) + 1 : 0;
    }
    if (to != nullptr) {
        to->registries = registries;
        to->lease = lease;
    }
    return size;
}

int rf_slow_start_new(const struct regfast_register_options *options, struct rf_runner *runner,
                      rf_find_registries *find_registries, void *context,
                      struct rf_slow_start **ret_ramp, struct rf_error *err)
{
    struct rf_slow_start *ramp = malloc(sizeof(*ramp) + copy_access(options, nullptr));
    if (ramp == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    *ramp = (struct rf_slow_start){
        .runner = runner,
        .status = {-ETIMEDOUT, "not registered yet: slow start waits for the list of members"},
        .find_registries = find_registries,
        .context = context,
        .weight = options->weight,
    };
    (void)copy_access(options, ramp);
    snprintf(ramp->group, sizeof(ramp->group), "%s", options->group);
    snprintf(ramp->id, sizeof(ramp->id), "%s", options->id);
    snprintf(ramp->zone, sizeof(ramp->zone), "%s",
             rf_public_meta_zone(options->meta, options->meta_count));
    int code = ramp->registries != nullptr ? open_client(ramp, ramp->registries, err) : 0;
    if (code >= 0) {
        code = rf_thread_start(&ramp->thread, run, ramp);
    }
    if (code < 0) {
        regfast_close(ramp->client);
        destroy(ramp);
        return code;
    }
    *ret_ramp = ramp;
    return 0;
}

int rf_slow_start_status(struct rf_slow_start *ramp, struct rf_error *err)
{
    if (ramp == nullptr) {
        return 0;
    }
    const bool is_reading = rf_runner_lock(ramp->runner)->phase == RF_PHASE_READING;
    const int code = is_reading ? rf_error_set(err, ramp->status.code, "%s", ramp->status.text) : 0;
    rf_runner_unlock(ramp->runner);
    return code;
}

void rf_slow_start_free(struct rf_slow_start *ramp)
{
    if (ramp != nullptr) {
        (void)pthread_join(ramp->thread, nullptr);
        destroy(ramp);
    }
}
