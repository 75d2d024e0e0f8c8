/* SPDX-License-Identifier: MIT
 *
 * rig.h - a reflector on a virtual clock, and a record of what it reports.
 */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "core/base/clock.h"
#include "net/source/kubernetes/groups.h"
#include "net/source/kubernetes/reflector.h"

#define DATA RF_REFLECTOR_DATA
#define PROBE RF_REFLECTOR_PROBE

/* JSON with single quotes. */
#define PORT(name, number) "{'name':'" name "','protocol':'TCP','port':" #number "}"
#define HTTP PORT("http", 80)
#define POD_WITH(name, conditions) \
    "{'addresses':['10.0.0.1'],'targetRef':{'name':'" name "'},'conditions':{" conditions "}}"
#define POD(name) POD_WITH(name, "")
#define SLICE_OF(name, version, labels, family, ports, endpoints)                  \
    "{'metadata':{'namespace':'ns','name':'" name "','resourceVersion':'" #version \
    "','labels':{" labels "}},'addressType':'" family "','ports':[" ports          \
    "],'endpoints':[" endpoints "]}"
#define WEB "'regfast/group':'web'"
#define SLICE(name, version, endpoints) SLICE_OF(name, version, WEB, "IPv4", HTTP, endpoints)
#define EVENT(type, object) "{'type':'" type "','object':" object "}\n"
#define PAGE(version, more, items)                                                  \
    "{'kind':'EndpointSliceList','metadata':{'resourceVersion':'" #version "'" more \
    "},'items':[" items "]}"

struct rig_group {
    struct rf_map_key key;
    struct rf_group_state state;
};

static struct rig {
    struct rf_kubernetes_context context;
    struct rf_reflector *reflector;
    uint64_t now_ns;
    struct rf_reflector_request request;
    void (*on_put)(const struct rf_group_state *group);
    struct rf_map groups;
    size_t reported_count; /* the members and removed ids of the last put */
    unsigned puts_count;
    unsigned failing_puts;
    char web[512];   /* the group web.ns: "ID[:STATE][:unready][*WEIGHT] ...", or "-" */
    char first[512]; /* its first member: "ADDR PLACEMENT META" */
    unsigned skips_count;
    char skipped[512];
} rig;

static bool rig_put(struct rf_kubernetes_context *, const struct rf_source_group *report)
{
    if (rig.failing_puts > 0) {
        rig.failing_puts--;
        return false;
    }
    struct rig_group *known = rf_map_get(&rig.groups, sizeof(*known), report->name, nullptr);
    if (known == nullptr || !rf_group_state_apply(&known->state, report, RF_MEMBER_KUBERNETES)) {
        return false;
    }
    const struct rf_group_state *group = &known->state;
    rig.puts_count++;
    rig.reported_count = report->count + report->removed_count;
    if (rig.on_put != nullptr) {
        rig.on_put(group);
    }
    if (strcmp(report->name, "web.ns") != 0) {
        return true;
    }
    char *at = stpcpy(rig.web, group->is_claimed ? "" : "-");
    for (size_t i = 0; i < rf_tree_count(group->members); i++) {
        const struct rf_member *member = rf_tree_at(group->members, i);
        char weight[16];
        snprintf(weight, sizeof(weight), "%u", member->weight);
        at += sprintf(at, "%s%s%s%s%s%s%s", i > 0 ? " " : "", member->id,
                      member->state == RF_MEMBER_DRAINING ? ":draining" : "",
                      member->state == RF_MEMBER_LEAVING ? ":leaving" : "",
                      member->is_unhealthy ? ":unready" : "", member->has_weight ? "*" : "",
                      member->has_weight ? weight : "");
    }
    if (rf_tree_count(group->members) > 0) {
        const struct rf_member *first = rf_tree_at(group->members, 0);
        snprintf(rig.first, sizeof(rig.first), "%s %s %s", first->addr,
                 first->placement != nullptr ? first->placement : "-",
                 first->meta != nullptr ? first->meta : "-");
    }
    return true;
}

static const struct rf_group_state *rig_find(struct rf_kubernetes_context *, const char *group)
{
    const struct rig_group *known = rf_map_find(&rig.groups, group, nullptr);
    return known != nullptr ? &known->state : nullptr;
}

static void rig_skip(struct rf_kubernetes_context *, const char *object, const char *reason)
{
    if (reason == nullptr) {
        return;
    }
    rig.skips_count++;
    snprintf(rig.skipped, sizeof(rig.skipped), "%s: %s", object, reason);
}

static inline void rig_fini(void)
{
    rf_reflector_free(rig.reflector);
    RF_MAP_EACH(group, &rig.groups, struct rig_group) {
        rf_group_state_release(&group->state);
    }
    rf_map_fini(&rig.groups);
    assert_int_equal(rig.context.size, 0);
}

static inline void pass_ms(uint64_t ms)
{
    rig.now_ns += ms * RF_MS;
    (void)rf_reflector_tick(rig.reflector, rig.now_ns);
}

/* Follows the reflector's deadlines until the channel has a request. Returns its query. */
static inline const char *begin(enum rf_reflector_channel channel)
{
    for (int i = 0; !rf_reflector_begin(rig.reflector, channel, rig.now_ns, &rig.request); i++) {
        assert_true(i < 20000);
        const uint64_t next_ns = rf_reflector_tick(rig.reflector, rig.now_ns);
        assert_true(next_ns != UINT64_MAX);
        rig.now_ns = next_ns > rig.now_ns ? next_ns : rig.now_ns + RF_MS;
    }
    return strchr(rig.request.path, '&') + 1;
}

/* In pieces, which end anywhere in a line. */
static inline void receive(enum rf_reflector_channel channel, const char *text)
{
    while (*text != '\0') {
        char piece[61];
        size_t size = 0;
        for (; size < sizeof(piece) && *text != '\0'; text++) {
            piece[size++] = *text == '\'' ? '"' : *text;
        }
        rf_reflector_receive(rig.reflector, channel, rf_slice(piece, size), rig.now_ns);
    }
}

static inline void end(enum rf_reflector_channel channel, int status, const char *error)
{
    rf_reflector_end(rig.reflector, channel, status, error, rig.now_ns);
}

static inline void answer(enum rf_reflector_channel channel, const char *page)
{
    assert_memory_equal(begin(channel), "limit=", strlen("limit="));
    receive(channel, page);
    end(channel, 200, nullptr);
}

/* Lists no Services and no custom slices, and leaves their watches open. */
static inline void watch_the_other_kinds(void)
{
    answer(RF_REFLECTOR_SERVICES,
           "{'kind':'ServiceList','metadata':{'resourceVersion':'1'},'items':[]}");
    answer(RF_REFLECTOR_CUSTOM, PAGE(1, "", ""));
    (void)begin(RF_REFLECTOR_SERVICES);
    (void)begin(RF_REFLECTOR_CUSTOM);
}

static inline void rig_init(const char *namespace)
{
    rig = (struct rig){
        .context = {.size_max = 64 << 20, .put = rig_put, .find = rig_find, .skip = rig_skip},
        .now_ns = RF_S,
        .web = "-"};
    rig.reflector = rf_reflector_new(&rig.context, namespace);
    assert_non_null(rig.reflector);
    watch_the_other_kinds();
}

static inline void list_and_watch(const char *page)
{
    answer(DATA, page);
    assert_memory_equal(begin(DATA), "watch=", strlen("watch="));
}

static inline struct rf_reflector_status status(void)
{
    return rf_reflector_status(rig.reflector);
}

static inline void assert_has(const char *text, const char *part)
{
    if (text == nullptr || strstr(text, part) == nullptr) {
        fail_msg("'%s' lacks '%s'", text != nullptr ? text : "(none)", part);
    }
}
