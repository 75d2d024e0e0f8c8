/* SPDX-License-Identifier: MIT */
#include "bench/local/feed.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/scope.h"
#include "core/catalog/digest.h"
#include "core/wire/wire.h"

constexpr int INSTANCE = 1;
constexpr int ID_SIZE = 24;

static const char group[] = "web";

static void describe(const struct local_feed *feed, uint32_t number, char id[ID_SIZE],
                     char addr[ID_SIZE], struct rf_member *ret_member)
{
    snprintf(id, ID_SIZE, "web-%u.example", number);
    snprintf(addr, ID_SIZE, "10.0.%u.%u:8080", number / 256, number % 256);
    *ret_member = (struct rf_member){.id = id,
                                     .group = group,
                                     .addr = addr,
                                     .weight = feed->replicas,
                                     .has_weight = true,
                                     .state = RF_MEMBER_ALIVE};
}

static int begin_page(struct local_feed *feed, bool is_snapshot, struct rf_wire_list *list)
{
    const struct rf_wire_watch_head head = {.instance = INSTANCE,
                                            .version = feed->version,
                                            .digest = rf_digest_group("v2", feed->digest),
                                            .is_snapshot = is_snapshot,
                                            .placement = RF_SLICE("v2")};
    return rf_wire_watch_reply_begin(list, feed->frame, RF_WIRE_PAGE_SIZE_MAX, 1, &head);
}

static int send_page(struct local_feed *feed, struct rf_wire_list *list, bool more,
                     struct rf_error *err)
{
    const size_t size = rf_wire_list_end(list, more);
    struct rf_wire_watch_reply page;
    int code = rf_wire_watch_reply_decode(feed->frame + RF_WIRE_HEADER_SIZE,
                                          size - RF_WIRE_HEADER_SIZE, &page, err);
    if (code < 0) {
        return code;
    }
    return rf_replica_page(feed->replica, &page, 0, err);
}

static int send_snapshot(struct local_feed *feed, struct rf_error *err)
{
    char id[ID_SIZE];
    char addr[ID_SIZE];
    struct rf_member member;
    struct rf_wire_list list;
    int code = begin_page(feed, true, &list);
    for (uint32_t i = 0; i < feed->members_count && code >= 0;) {
        describe(feed, i, id, addr, &member);
        if (rf_wire_watch_reply_add_member(&list, &member) == 0) {
            i++;
            continue;
        }
        code = send_page(feed, &list, true, err); /* the page is full */
        if (code >= 0) {
            code = begin_page(feed, false, &list);
        }
    }
    if (code < 0) {
        return code;
    }
    return send_page(feed, &list, false, err);
}

static int build(struct local_feed *feed, struct rf_error *err)
{
    RF_AUTO_FREE char (*ids)[ID_SIZE] = calloc(feed->members_count, sizeof(ids[0]));
    RF_AUTO_FREE struct rf_ring_member *members = calloc(feed->members_count, sizeof(members[0]));
    if (ids == nullptr || members == nullptr) {
        return rf_error_set(err, -ENOMEM, "%u members: out of memory", feed->members_count);
    }
    for (uint32_t i = 0; i < feed->members_count; i++) {
        char addr[ID_SIZE];
        struct rf_member member;
        describe(feed, i, ids[i], addr, &member);
        members[i] =
            (struct rf_ring_member){.id = ids[i], .replicas = rf_v2_points_count(feed->replicas)};
        feed->digest += rf_digest_member(&member);
    }
    return rf_ring_build(RF_PLACEMENT_V2, members, feed->members_count, &feed->ring, err);
}

int local_feed_init(struct local_feed *feed, uint32_t members_count, uint32_t replicas,
                    uint32_t interval_ms, struct rf_error *err)
{
    *feed = (struct local_feed){
        .members_count = members_count,
        .replicas = replicas,
        .interval_ms = interval_ms,
        .version = 1,
        .frame = malloc(RF_WIRE_PAGE_SIZE_MAX),
    };
    if (feed->frame == nullptr || rf_replica_new(group, &feed->replica, nullptr) < 0) {
        return rf_error_set(err, -ENOMEM, "%u members: out of memory", members_count);
    }
    rf_replica_connected(feed->replica, "bench");
    int code = build(feed, err);
    if (code == 0) {
        code = send_snapshot(feed, err);
    }
    return code < 0 ? code : 0;
}

void local_feed_fini(struct local_feed *feed)
{
    rf_replica_free(feed->replica);
    rf_ring_free(feed->ring);
    free(feed->frame);
}

/* Odd versions have all members, even ones lack one. */
static int send_change(struct local_feed *feed, struct rf_error *err)
{
    char id[ID_SIZE];
    char addr[ID_SIZE];
    struct rf_member member;
    struct rf_wire_list list;
    feed->version++;
    describe(feed, (uint32_t)(feed->version / 2 % feed->members_count), id, addr, &member);
    const uint64_t digest = rf_digest_member(&member);
    if (feed->version % 2 == 0) {
        member.state = RF_MEMBER_LEFT;
        feed->digest -= digest;
    } else {
        feed->digest += digest;
    }
    int code = begin_page(feed, false, &list);
    if (code == 0) {
        code = rf_wire_watch_reply_add_member(&list, &member);
    }
    if (code < 0) {
        return code;
    }
    return send_page(feed, &list, false, err);
}

static void *run(void *argument)
{
    struct local_feed *feed = argument;
    uint64_t next_ns = rf_clock_ns();
    while (!atomic_load(&feed->is_over) && feed->code >= 0) {
        const uint64_t begin_ns = rf_clock_ns();
        if (begin_ns < next_ns) {
            rf_clock_sleep(RF_MS); /* waking early is harmless */
            continue;
        }
        feed->code = send_change(feed, &feed->err);
        atomic_fetch_add(&feed->updates_ns, rf_clock_ns() - begin_ns);
        atomic_fetch_add(&feed->updates_count, 1);
        next_ns += (uint64_t)feed->interval_ms * RF_MS;
    }
    return nullptr;
}

int local_feed_start(struct local_feed *feed, struct rf_error *err)
{
    atomic_store(&feed->is_over, false);
    int code = pthread_create(&feed->thread, nullptr, run, feed);
    return code == 0 ? 0 : rf_error_set(err, -code, "cannot start a thread");
}

int local_feed_stop(struct local_feed *feed, struct rf_error *err)
{
    atomic_store(&feed->is_over, true);
    (void)pthread_join(feed->thread, nullptr); /* cannot fail */
    if (feed->code < 0) {
        return rf_error_prefix(err == nullptr ? nullptr : (*err = feed->err, err), feed->code,
                               "update");
    }
    return 0;
}
