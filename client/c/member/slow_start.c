/* SPDX-License-Identifier: MIT */
#include "client/c/member/slow_start.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/connection/credentials.h"
#include "client/c/replica/member_list.h"
#include "core/base/clock.h"
#include "core/base/thread.h"
#include "core/placement/placement.h"
#include "core/value/member.h"
#include "core/value/meta.h"

enum {
    STEPS = 10,
    DURATION_MS_MAX = 3600 * 1000,
    TICK_MS = 50,
    READ_INTERVAL_MS = 1000, /* and 1 ms for each member, which bounds the traffic */
    FIRST_READ_MS = 5000,    /* without a member list by then, the member takes its full weight */
    FAILED_READ_FACTOR = 10, /* a member that is listed as unhealthy reads that much less often */
    REGISTRIES_TEXT_SIZE = 1024,
};

struct rf_slow_start {
    pthread_t thread;
    pthread_mutex_t lock; /* the thread releases it only to wait, and for calls of its client */
    pthread_cond_t has_changed;
    bool is_ended;
    struct rf_error status;
    struct rf_slow_start_member member;
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
    char zone[RF_ZONE_SIZE]; /* empty: none */
    uint32_t weight;         /* as configured; 0: the default */
    uint32_t full_weight;
    const char *registries; /* NULL: it gossips, with credentials only from the environment */
    struct regfast_lease_options lease;
    uint64_t step_ns;

    struct regfast_client *client;     /* NULL between two slow starts */
    uint64_t read_ns;                  /* when to read the group next */
    uint64_t give_up_ns;               /* 0: no read has failed yet */
    struct regfast_member_list *first; /* the group before this member had keys */
    bool *is_established;              /* for each member of `first` */
    bool needs_first; /* `first` is missing, or from before the last failed check */
    bool is_failing;  /* the member's check */
    bool is_spared;   /* as last read while it was failing, its recovery needs no slow start */
    bool is_drained;  /* by an operator */
    bool is_skipped;  /* the next step is the last */
    unsigned step;    /* 1..STEPS; 0: the member has no weight yet */
    unsigned accepted_step;
    uint64_t served_ns; /* in this step */
    char strings[];     /* of `registries` and `lease` */
};

/* `placement` is NULL if it is not known yet. */
static int check_placement(const char *placement, uint32_t weight, struct rf_error *err)
{
    struct rf_placement_spec spec = {0};
    if (placement != NULL && rf_placement_listed_parse(placement, &spec, err) < 0) {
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

/* Panic mode also keeps members in the ring that cannot take more load. */
static bool serves(const struct regfast_member *member)
{
    return member->in_ring && member->health != REGFAST_UNHEALTHY;
}

static void drop_first(struct rf_slow_start *ramp)
{
    regfast_member_list_free(ramp->first);
    free(ramp->is_established);
    ramp->first = NULL;
    ramp->is_established = NULL;
    ramp->needs_first = true;
}

/* `since_ms` alone proves no restart, because it can also change with the registry. */
static bool has_started_again(const struct rf_slow_start *ramp, const struct regfast_member *before,
                              const struct regfast_member *now)
{
    return now->weight < before->weight ||
           (now->since_ms != before->since_ms && now->weight <= weight_at(ramp, ramp->step));
}

/* Takes ownership of `list` on success. Returns 1 if the member may hold back, otherwise 0. */
static int take_first(struct rf_slow_start *ramp, struct regfast_member_list *list,
                      struct rf_error *err)
{
    size_t owners_count = 0;
    size_t go_count = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (serves(member) && strcmp(member->id, ramp->id) != 0) {
            owners_count++;
            go_count += member->weight == RF_REPLICAS_GO;
        }
    }
    if (owners_count > 0 && check_placement(list->placement, ramp->weight, err) < 0) {
        return -EINVAL;
    }
    bool *is_established = calloc(list->count + 1, sizeof(bool));
    if (is_established == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for the list of members");
    }
    drop_first(ramp);
    ramp->first = list;
    ramp->is_established = is_established;
    ramp->needs_first = false;
    /* This default holds only while most members have it, so lower weights would change it. */
    if (ramp->weight == 0 && 2 * go_count > owners_count) {
        ramp->full_weight = ramp->step == 0 ? RF_REPLICAS_GO : ramp->full_weight;
        return 0;
    }
    return 1;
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
        } else if (before != NULL && serves(before) && strcmp(before->id, member->id) == 0) {
            ramp->is_established[at] = serves(member) && !has_started_again(ramp, before, member);
            is_newer = serves(member) && !ramp->is_established[at];
        } else {
            is_newer = serves(member);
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

static int connect_client(struct rf_slow_start *ramp, struct rf_error *err)
{
    if (ramp->registries != NULL) {
        return open_client(ramp, ramp->registries, err);
    }
    char registries[REGISTRIES_TEXT_SIZE];
    const int code =
        ramp->member.find_registries(ramp->member.context, registries, sizeof(registries));
    return code < 0 ? code : open_client(ramp, registries, err);
}

static int list_members(struct rf_slow_start *ramp, struct regfast_member_list **ret_list,
                        struct rf_error *err)
{
    int code = ramp->client == NULL ? connect_client(ramp, err) : 0;
    if (code < 0) {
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
    if (ramp->step > 0 && (code == -EINVAL || rf_is_refusal(code))) {
        ramp->is_skipped = true; /* after a recovery, the member is in the ring already */
    } else if (code == -EINVAL) {
        (void)rf_error_set(&ramp->status, code, "%s", text);
    } else if (rf_is_refusal(code)) {
        (void)rf_error_set(
            &ramp->status, code, "slow start must read the group%s: %s",
            ramp->registries == NULL ? " with REGFAST_CA and REGFAST_TOKEN_FILE" : "", text);
    } else if (code == -EAGAIN && ramp->client == NULL) {
        ramp->read_ns = now_ns;
    } else {
        ramp->give_up_ns =
            ramp->give_up_ns != 0 ? ramp->give_up_ns : now_ns + FIRST_READ_MS * RF_MS;
        ramp->is_skipped =
            code == REGFAST_ENOTFOUND || code == -EPERM || now_ns >= ramp->give_up_ns;
    }
}

/* Returns this member if `list` shows it as unhealthy, otherwise NULL. */
static const struct regfast_member *find_failing(const struct rf_slow_start *ramp,
                                                 const struct regfast_member_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (member->health == REGFAST_UNHEALTHY && strcmp(member->id, ramp->id) == 0) {
            return member;
        }
    }
    return NULL;
}

/* While its check fails, a member reads ahead, to know its weight when the check passes. */
static void read_group(struct rf_slow_start *ramp)
{
    struct regfast_member_list *list = NULL;
    struct rf_error err = {0};
    int code = list_members(ramp, &list, &err);
    const struct regfast_member *failing =
        code == 0 && ramp->is_failing ? find_failing(ramp, list) : NULL;
    const uint64_t pause_ms = READ_INTERVAL_MS + (code == 0 ? list->count : 0);
    ramp->read_ns = rf_clock_ns() + pause_ms * (failing != NULL ? FAILED_READ_FACTOR : 1) * RF_MS;
    ramp->is_drained = false;
    if (code == 0) {
        code = ramp->needs_first || ramp->is_failing ? take_first(ramp, list, &err) : 1;
    }
    const bool holds_back = code == 1 && are_most_established(ramp, list);
    if (ramp->is_failing && ramp->step > 0) {
        /* A member that panic mode keeps in the ring stays warm. */
        ramp->is_spared = !holds_back || (failing != NULL && failing->in_ring);
    } else if (code >= 0) {
        ramp->is_skipped |= !holds_back;
    } else if (ramp->needs_first) {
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
    const int code = ramp->member.set_weight(ramp->member.context, weight, 100 * step / STEPS);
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
        /* The limit keeps a process that was paused from taking several steps at once. */
        ramp->served_ns += ramp->is_drained ? 0 : rf_earlier(elapsed_ns, ramp->step_ns);
        if (ramp->step < STEPS && ramp->served_ns >= ramp->step_ns) {
            ramp->served_ns -= ramp->step_ns;
            take_step(ramp, ramp->step + 1);
        }
    } else if (ramp->accepted_step > 0 && member->is_refused(member->context)) {
        take_step(ramp, ramp->accepted_step); /* or the lease would expire */
    }
}

static bool is_idle(const struct rf_slow_start *ramp)
{
    return ramp->is_ended || (ramp->accepted_step == STEPS && !ramp->is_failing);
}

static void run_until_idle(struct rf_slow_start *ramp)
{
    for (uint64_t last_ns = rf_clock_ns(); !is_idle(ramp);) {
        const uint64_t now_ns = rf_clock_ns();
        if (now_ns >= ramp->read_ns && (ramp->step < STEPS || ramp->is_failing)) {
            read_group(ramp);
        }
        if (!ramp->is_ended) {
            advance(ramp, now_ns - last_ns);
            last_ns = now_ns;
            const struct timespec end = rf_clock_timespec(rf_clock_ns() + TICK_MS * RF_MS);
            (void)pthread_cond_timedwait(&ramp->has_changed, &ramp->lock, &end);
        }
    }
}

static void *run(void *context)
{
    struct rf_slow_start *ramp = context;
    (void)pthread_setname_np(pthread_self(), "rf-slow-start"); /* cosmetic */
    (void)pthread_mutex_lock(&ramp->lock);
    do {
        run_until_idle(ramp);
        drop_first(ramp);
        (void)pthread_mutex_unlock(&ramp->lock);
        regfast_close(ramp->client);
        (void)pthread_mutex_lock(&ramp->lock);
        ramp->client = NULL;
        while (is_idle(ramp) && !ramp->is_ended) {
            (void)pthread_cond_wait(&ramp->has_changed, &ramp->lock);
        }
    } while (!ramp->is_ended);
    (void)pthread_mutex_unlock(&ramp->lock);
    return NULL;
}

static void destroy(struct rf_slow_start *ramp)
{
    (void)pthread_cond_destroy(&ramp->has_changed);
    (void)pthread_mutex_destroy(&ramp->lock);
    if (ramp->lease.token != NULL) {
        explicit_bzero((char *)ramp->lease.token, strlen(ramp->lease.token));
    }
    free(ramp);
}

/* Copies what a later client needs to `to`, which may be NULL. Returns the strings' size. */
static size_t copy_access(const struct regfast_register_options *options, struct rf_slow_start *to)
{
    if (options->lease == NULL) {
        return 0;
    }
    struct regfast_lease_options lease = *options->lease;
    const char *registries = options->registries;
    const char **texts[] = {&registries, &lease.ca_file, &lease.server_name, &lease.token_file,
                            &lease.token};
    size_t size = 0;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        const char *text = *texts[i];
        if (text != NULL && to != NULL) {
            *texts[i] = strcpy(to->strings + size, text);
        }
        size += text != NULL ? strlen(text) + 1 : 0;
    }
    if (to != NULL) {
        to->registries = registries;
        to->lease = lease;
    }
    return size;
}

int rf_slow_start_new(const struct regfast_register_options *options,
                      struct rf_slow_start_member member, struct rf_slow_start **ret_ramp,
                      struct rf_error *err)
{
    struct rf_slow_start *ramp = malloc(sizeof(*ramp) + copy_access(options, NULL));
    if (ramp == NULL) {
        return rf_error_set(err, -ENOMEM, "no memory for a registration");
    }
    *ramp = (struct rf_slow_start){
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .status = {-ETIMEDOUT, "not registered yet: slow start waits for the list of members"},
        .member = member,
        .needs_first = true,
        .is_failing = options->starts_unhealthy != 0,
        .weight = options->weight,
        .full_weight = options->weight != 0 ? options->weight : RF_REPLICAS_DEFAULT,
        .step_ns = options->slow_start_ms * RF_MS / (STEPS - 1),
    };
    rf_cond_init(&ramp->has_changed);
    (void)copy_access(options, ramp);
    (void)snprintf(ramp->group, sizeof(ramp->group), "%s", options->group);
    (void)snprintf(ramp->id, sizeof(ramp->id), "%s", options->id);
    (void)snprintf(ramp->zone, sizeof(ramp->zone), "%s",
                   rf_public_meta_zone(options->meta, options->meta_count));
    int code = ramp->registries != NULL ? open_client(ramp, ramp->registries, err) : 0;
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

static void start_again(struct rf_slow_start *ramp)
{
    ramp->is_skipped = false;
    ramp->accepted_step = 0;
    ramp->served_ns = 0;
    ramp->give_up_ns = 0;
    take_step(ramp, 1);
}

void rf_slow_start_set_health(struct rf_slow_start *ramp, bool is_healthy)
{
    if (ramp == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&ramp->lock);
    const bool has_go_default = ramp->weight == 0 && ramp->full_weight == RF_REPLICAS_GO;
    if (ramp->is_failing == is_healthy && !ramp->is_ended) {
        if (is_healthy && ramp->step > 0 && !ramp->is_spared && !has_go_default) {
            start_again(ramp);
        }
        ramp->is_failing = !is_healthy;
        ramp->needs_first |= !is_healthy;
        ramp->is_spared = false;
        ramp->read_ns = 0;
        (void)pthread_cond_signal(&ramp->has_changed);
    }
    (void)pthread_mutex_unlock(&ramp->lock);
}

void rf_slow_start_end(struct rf_slow_start *ramp, bool takes_full)
{
    if (ramp != NULL) {
        (void)pthread_mutex_lock(&ramp->lock);
        if (takes_full && !ramp->is_ended && ramp->step < STEPS) {
            take_step(ramp, STEPS);
        }
        ramp->is_ended = true;
        (void)pthread_cond_signal(&ramp->has_changed);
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
