/* SPDX-License-Identifier: MIT */
#include "tools/registry/digest_poller.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/regfast.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/base/thread.h"

enum {
    THREADS_MAX = 12,  /* each needs up to four descriptors, which main.c reserves */
    TIMEOUT_MS = 1500, /* allows one lost SYN; polling 64 unresponsive registries takes 9 s */
};

static const char *info_text(const struct regfast_info_list *info, const char *name)
{
    for (size_t i = 0; i < info->count; i++) {
        if (info->entries[i].text != NULL && strcmp(info->entries[i].name, name) == 0) {
            return info->entries[i].text;
        }
    }
    return "";
}

static void read_info(const struct regfast_info_list *info, struct rf_survey_answer *answer)
{
    /* A wrong address may lead back to this registry, which would always appear to agree. */
    const char *node = info_text(info, "node");
    if (strcmp(node, answer->id) != 0) {
        (void)rf_error_set(&answer->error, -EINVAL, "%s leads to the registry %s; check -advertise",
                           answer->addr, RF_QUOTED(node));
    }
    answer->digest = strtoull(info_text(info, "digest"), NULL, 16);
}

static void poll_registry(struct rf_survey_answer *answer)
{
    const struct regfast_options options = {
        .size = sizeof(options), .connect_timeout_ms = TIMEOUT_MS, .call_timeout_ms = TIMEOUT_MS};
    struct rf_error *err = &answer->error;
    struct regfast_client *client;
    struct regfast_info_list *info;
    if (regfast_open(answer->addr, &options, &client, err->text, sizeof(err->text)) < 0) {
        return;
    }
    if (regfast_info(client, &info, err->text, sizeof(err->text)) == 0) {
        err->text[0] = '\0';
        read_info(info, answer);
        regfast_info_list_free(info);
    }
    regfast_close(client);
}

static void *poll_all(void *context)
{
    struct rf_digest_poller *poller = context;
    size_t index;
    while ((index = atomic_fetch_add(&poller->next_index, 1)) < poller->survey.count) {
        poll_registry(&poller->survey.answers[index]);
    }
    atomic_fetch_sub(&poller->threads_count, 1);
    return NULL;
}

static void name_registry(struct rf_survey_answer *answer, const char *id, const char *addr)
{
    (void)snprintf(answer->id, sizeof(answer->id), "%s", id);
    (void)snprintf(answer->addr, sizeof(answer->addr), "%s", addr);
}

/* Includes failed registries: they may still serve clients, from a different catalog. */
static void list_registries(struct rf_survey *survey, const struct rf_catalog *catalog,
                            const char *own_id)
{
    const struct rf_group *group =
        rf_catalog_group(catalog, RF_REGISTRY_GROUP, strlen(RF_REGISTRY_GROUP));
    *survey = (struct rf_survey){.at_ns = rf_clock_ns(), .count = 1};
    survey->answers[0].digest = catalog->digest;
    const char *own_addr = "";
    for (size_t i = 0; group != NULL && i < group->members_count; i++) {
        const struct rf_member *member = &group->members[i];
        if (strcmp(member->id, own_id) == 0) {
            own_addr = member->addr;
        } else if (member->state == RF_MEMBER_LEFT) {
            continue;
        } else if (survey->count == RF_SURVEY_REGISTRIES_MAX) {
            survey->omitted_count++;
        } else {
            struct rf_survey_answer *answer = &survey->answers[survey->count++];
            name_registry(answer, member->id, member->addr);
            (void)rf_error_set(&answer->error, -EAGAIN, "not polled: cannot start a thread");
        }
    }
    name_registry(&survey->answers[0], own_id, own_addr);
}

static void start_threads(struct rf_digest_poller *poller)
{
    atomic_store(&poller->next_index, 1);
    for (size_t i = 1; i < poller->survey.count && i <= THREADS_MAX; i++) {
        pthread_t thread;
        atomic_fetch_add(&poller->threads_count, 1);
        if (rf_thread_start(&thread, poll_all, poller) < 0) {
            atomic_fetch_sub(&poller->threads_count, 1);
            return;
        }
        (void)pthread_detach(thread); /* cannot fail for a new thread */
    }
}

void rf_digest_poller_tick(struct rf_digest_poller *poller, struct rf_status_snapshot *status,
                           struct rf_publisher *catalogs, const char *own_id)
{
    if (atomic_load(&poller->threads_count) > 0) {
        return;
    }
    if (poller->survey.count > 0) {
        rf_status_snapshot_set_survey(status, &poller->survey);
        poller->survey.count = 0;
    }
    struct rf_reader reader;
    if (rf_status_snapshot_take_demand(status) && rf_reader_init(&reader, catalogs) == 0) {
        list_registries(&poller->survey, rf_catalog_of(rf_reader_enter(&reader)), own_id);
        rf_reader_leave(&reader);
        rf_reader_fini(&reader);
        start_threads(poller);
    }
}
