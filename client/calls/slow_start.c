/* SPDX-License-Identifier: MIT */
#include "client/calls/slow_start.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/connection/credentials.h"
#include "client/replica/member_list.h"
#include "core/base/clock.h"
#include "core/base/thread.h"
#include "core/ring/placement.h"
#include "core/value/member.h"
#include "core/value/meta.h"

enum {
    STEPS = 10,
    DURATION_MS_MAX = 3600 * 1000,
    TICK_MS = 50,
    READ_INTERVAL_MS = 1000, /* and 1 ms for each member, which bounds the traffic */
    FIRST_READ_MS = 5000,    /* without a member list by then, the member takes its full weight */
    REGISTRIES_TEXT_SIZE = 1024,
};

struct rf_slow_start {
    pthread_t thread;
    pthread_mutex_t lock; /* the thread releases it only to wait, and to read the group */
    pthread_cond_t has_ended;
    bool is_ended;
    struct rf_error status;
    struct rf_slow_start_member member;
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
    char zone[RF_ZONE_SIZE]; /* empty: none */
    uint32_t weight;         /* as configured; 0: the default */
    uint32_t full_weight;
    bool gossips; /* then its credentials come only from the environment */
    uint64_t step_ns;

    struct regfast_client *client;
    uint64_t read_ns;                  /* when to read the group next */
    uint64_t give_up_ns;               /* 0: no read has failed yet */
    struct regfast_member_list *first; /* the group before this member had keys */
    bool *is_established;              /* for each member of `first` */
    bool is_drained;                   /* by an operator */
    bool is_skipped;                   /* the next step is the last */
    unsigned step;                     /* 1..STEPS; 0: the member has no weight yet */
    unsigned accepted_step;
    uint64_t served_ns; /* in this step */
};

/* `placement` is NULL if it is not known yet. */
static int check_placement(const char *placement, uint32_t weight, struct rf_error *err)
{
    struct rf_placement_spec spec = {0};
    if (placement != NULL && rf_placement_spec_parse(placement, &spec, err) < 0) {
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
    if (options->handover_send != NULL) {
        return rf_error_set(err, -EINVAL,
                            "slow start with handover: a member that receives its entries does not "
                            "start cold; choose one of them");
    }
    return check_placement(options->placement, options->weight, err);
}

static uint32_t weight_at(const struct rf_slow_start *ramp, unsigned step)
{
    return (ramp->full_weight * step + STEPS - 1) / STEPS;
}

/* ---- the group ---- */

/* `since_ms` alone proves no restart, because it can also change with the registry. */
static bool has_started_again(const struct rf_slow_start *ramp, const struct regfast_member *before,
                              const struct regfast_member *now)
{
    return now->weight < before->weight ||
           (now->since_ms != before->since_ms && now->weight <= weight_at(ramp, ramp->step));
}

/* Takes ownership of `list` on success. */
static int take_first(struct rf_slow_start *ramp, struct regfast_member_list *list,
                      struct rf_error *err)
{
    size_t owners_count = 0;
    size_t go_count = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (member->in_ring && strcmp(member->id, ramp->id) != 0) {
            owners_count++;
            go_count += member->weight == RF_REPLICAS_GO;
        }
    }
    if (owners_count > 0 && check_placement(list->placement, ramp->weight, err) < 0) {
        return -EINVAL;
    }
    ramp->is_established = calloc(list->count + 1, sizeof(bool));
    if (ramp->is_established == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for the list of members");
    }
    ramp->first = list;
    /* This default holds only while most members have it, so lower weights would change it. */
    if (ramp->weight == 0 && 2 * go_count > owners_count) {
        ramp->full_weight = RF_REPLICAS_GO;
        ramp->is_skipped = true;
    }
    return 0;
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
    struct member_counts newer = {0};
    for (size_t i = 0, at = 0; i < list->count; i++) { /* both lists are sorted by id */
        const struct regfast_member *member = list->members[i];
        while (at < first->count && strcmp(first->members[at]->id, member->id) < 0) {
            at++;
        }
        const struct regfast_member *before = at < first->count ? first->members[at] : NULL;
        bool is_newer = false;
        if (strcmp(member->id, ramp->id) == 0) {
            ramp->is_drained = member->reason == REGFAST_REASON_DRAINED;
        } else if (before != NULL && before->in_ring && strcmp(before->id, member->id) == 0) {
            ramp->is_established[at] = member->in_ring && !has_started_again(ramp, before, member);
            is_newer = member->in_ring && !ramp->is_established[at];
        } else {
            is_newer = member->in_ring != 0;
        }
        if (is_newer) {
            count_member(ramp, member, &newer);
        }
    }
    struct member_counts established = {0};
    for (size_t i = 0; i < first->count; i++) {
        if (ramp->is_established[i]) {
            count_member(ramp, first->members[i], &established);
        }
    }
    return established.in_group > newer.in_group &&
           (newer.in_zone == 0 || established.in_zone > newer.in_zone);
}

static int open_client(struct rf_slow_start *ramp, const char *registries,
                       const struct regfast_lease_options *lease, struct rf_error *err)
{
    const struct regfast_options options = {
        .size = sizeof(options),
        .background = 1, /* which makes TLS safe while another thread forks */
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
    int code;
    char registries[REGISTRIES_TEXT_SIZE];
    if (ramp->client == NULL &&
        ((code = ramp->member.find_registries(ramp->member.context, registries,
                                              sizeof(registries))) < 0 ||
         (code = open_client(ramp, registries, &(struct regfast_lease_options){0}, err)) < 0)) {
        return code;
    }
    (void)pthread_mutex_unlock(&ramp->lock);
    code = regfast_members(ramp->client, ramp->group, ret_list, err->text, sizeof(err->text));
    (void)pthread_mutex_lock(&ramp->lock);
    return code;
}

/* An error in the configuration keeps the member out. An outage only costs the slow start. */
static void on_first_read_failed(struct rf_slow_start *ramp, int code, const char *text)
{
    const uint64_t now_ns = rf_clock_ns();
    if (code == -EINVAL) {
        (void)rf_error_set(&ramp->status, code, "%s", text);
    } else if (rf_is_refusal(code)) {
        (void)rf_error_set(&ramp->status, code, "slow start must read the group%s: %s",
                           ramp->gossips ? " with REGFAST_CA and REGFAST_TOKEN_FILE" : "", text);
    } else if (code == -EAGAIN && ramp->client == NULL) {
        ramp->read_ns = now_ns;
    } else {
        ramp->give_up_ns =
            ramp->give_up_ns != 0 ? ramp->give_up_ns : now_ns + FIRST_READ_MS * RF_MS;
        ramp->is_skipped =
            code == REGFAST_ENOTFOUND || code == -EPERM || now_ns >= ramp->give_up_ns;
    }
}

static void read_group(struct rf_slow_start *ramp)
{
    struct regfast_member_list *list = NULL;
    struct rf_error err = {0};
    int code = list_members(ramp, &list, &err);
    ramp->read_ns = rf_clock_ns() + (READ_INTERVAL_MS + (code == 0 ? list->count : 0)) * RF_MS;
    ramp->is_drained = false;
    if (code == 0 && ramp->first == NULL) {
        code = take_first(ramp, list, &err);
    }
    if (code == 0) {
        ramp->is_skipped |= !are_most_established(ramp, list);
    } else if (ramp->first == NULL) {
        on_first_read_failed(ramp, code, err.text);
    }
    if (list != ramp->first) {
        regfast_member_list_free(list);
    }
}

/* ---- the steps ---- */

static void take_step(struct rf_slow_start *ramp, unsigned step)
{
    const uint32_t weight = weight_at(ramp, step);
    const int code = ramp->member.set_weight(ramp->member.context, weight, step == STEPS);
    if (code == 0 || (code == -EPERM && step == STEPS)) {
        ramp->step = step;
        ramp->status.code = 0;
    }
    ramp->is_skipped = code == -EPERM;
}

static void advance(struct rf_slow_start *ramp, uint64_t elapsed_ns)
{
    const struct rf_slow_start_member *member = &ramp->member;
    if (ramp->is_skipped && ramp->step < STEPS) {
        take_step(ramp, STEPS);
    } else if (ramp->step == 0) {
        if (ramp->first != NULL) {
            take_step(ramp, 1);
        }
    } else if (member->is_ready(member->context)) {
        ramp->accepted_step = ramp->step;
        ramp->is_ended = ramp->step == STEPS;
        /* The limit keeps a process that was paused from taking several steps at once. */
        ramp->served_ns += ramp->is_drained ? 0 : rf_earlier(elapsed_ns, ramp->step_ns);
        if (!ramp->is_ended && ramp->served_ns >= ramp->step_ns) {
            ramp->served_ns -= ramp->step_ns;
            take_step(ramp, ramp->step + 1);
        }
    } else if (ramp->accepted_step > 0 && member->is_refused(member->context)) {
        take_step(ramp, ramp->accepted_step); /* or the lease would expire */
    }
}

static void *run(void *context)
{
    struct rf_slow_start *ramp = context;
    (void)pthread_setname_np(pthread_self(), "rf-slow-start"); /* cosmetic */
    (void)pthread_mutex_lock(&ramp->lock);
    for (uint64_t last_ns = rf_clock_ns(); !ramp->is_ended;) {
        const uint64_t now_ns = rf_clock_ns();
        if (now_ns >= ramp->read_ns && ramp->step < STEPS) {
            read_group(ramp);
        }
        if (!ramp->is_ended) {
            advance(ramp, now_ns - last_ns);
            last_ns = now_ns;
            const struct timespec end = rf_clock_timespec(rf_clock_ns() + TICK_MS * RF_MS);
            (void)pthread_cond_timedwait(&ramp->has_ended, &ramp->lock, &end);
        }
    }
    (void)pthread_mutex_unlock(&ramp->lock);
    regfast_close(ramp->client);
    regfast_member_list_free(ramp->first);
    free(ramp->is_established);
    return NULL;
}

static void destroy(struct rf_slow_start *ramp)
{
    (void)pthread_cond_destroy(&ramp->has_ended);
    (void)pthread_mutex_destroy(&ramp->lock);
    free(ramp);
}

int rf_slow_start_new(const struct regfast_register_options *options,
                      struct rf_slow_start_member member, struct rf_slow_start **ret_ramp,
                      struct rf_error *err)
{
    struct rf_slow_start *ramp = malloc(sizeof(*ramp));
    if (ramp == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    *ramp = (struct rf_slow_start){
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .status = {-ETIMEDOUT, "not registered yet: slow start waits for the list of members"},
        .member = member,
        .gossips = options->lease == NULL,
        .weight = options->weight,
        .full_weight = options->weight != 0 ? options->weight : RF_REPLICAS_DEFAULT,
        .step_ns = options->slow_start_ms * RF_MS / (STEPS - 1),
    };
    rf_cond_init(&ramp->has_ended);
    (void)snprintf(ramp->group, sizeof(ramp->group), "%s", options->group);
    (void)snprintf(ramp->id, sizeof(ramp->id), "%s", options->id);
    (void)snprintf(ramp->zone, sizeof(ramp->zone), "%s",
                   rf_public_meta_zone(options->meta, options->meta_count));
    int code =
        options->lease != NULL ? open_client(ramp, options->registries, options->lease, err) : 0;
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
    if (ramp == NULL) {
        return 0;
    }
    (void)pthread_mutex_lock(&ramp->lock);
    const struct rf_error status = ramp->is_ended ? (struct rf_error){0} : ramp->status;
    (void)pthread_mutex_unlock(&ramp->lock);
    return status.code == 0 ? 0 : rf_error_set(err, status.code, "%s", status.text);
}

void rf_slow_start_end(struct rf_slow_start *ramp, bool takes_full)
{
    if (ramp != NULL) {
        (void)pthread_mutex_lock(&ramp->lock);
        if (takes_full && !ramp->is_ended) {
            take_step(ramp, STEPS);
        }
        ramp->is_ended = true;
        (void)pthread_cond_signal(&ramp->has_ended);
        (void)pthread_mutex_unlock(&ramp->lock);
    }
}

void rf_slow_start_free(struct rf_slow_start *ramp)
{
    if (ramp != NULL) {
        rf_slow_start_end(ramp, false);
        (void)pthread_join(ramp->thread, NULL);
        destroy(ramp);
    }
}
