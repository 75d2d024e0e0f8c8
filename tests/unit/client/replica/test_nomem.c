/* SPDX-License-Identifier: MIT
 *
 * Whatever allocation fails: what is published stays, and the next connection mends it.
 */
#include "client/c/replica/replica.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "client/c/replica/private.h"
#include "core/catalog/digest.h"
#include "tests/support/failing_alloc.h"

constexpr int INSTANCE = 5;
constexpr int MEMBERS = 60;

/* What a registry knows: members 0..count-1 but for one, all of the same weight. */
struct oracle {
    int count;
    int without; /* -1: nobody */
    uint64_t version;
};

static struct rf_replica *replica;
static struct regfast_reader *reader;

static void describe(int number, char id[16], struct rf_member *ret_member)
{
    snprintf(id, 16, "m%d", number);
    *ret_member = (struct rf_member){
        .id = id, .group = "web", .addr = "h:1", .weight = 5, .has_weight = true};
}

/* The snapshot, in two pages. */
static int transmit(const struct oracle *oracle)
{
    uint64_t digest = 0;
    int code = 0;
    char id[16];
    struct rf_member member;
    for (int i = 0; i < oracle->count; i++) {
        describe(i, id, &member);
        digest += i == oracle->without ? 0 : rf_digest_member(&member);
    }
    for (int part = 0; part < 2 && code == 0; part++) {
        static uint8_t frame[RF_WIRE_PAGE_SIZE_MAX];
        struct rf_wire_list list;
        struct rf_wire_watch_reply page;
        const struct rf_wire_watch_head head = {.instance = INSTANCE,
                                                .version = oracle->version,
                                                .digest = rf_digest_group("v2", digest),
                                                .is_snapshot = part == 0,
                                                .placement = RF_SLICE("v2")};
        assert_int_equal(rf_wire_watch_reply_begin(&list, frame, sizeof(frame), 1, &head), 0);
        for (int i = part; i < oracle->count; i += 2) {
            describe(i, id, &member);
            const struct rf_member entry = {.id = id, .addr = member.addr, .weight = 5};
            if (i != oracle->without) {
                assert_int_equal(rf_wire_watch_reply_add_member(&list, &entry), 0);
            }
        }
        size_t size = rf_wire_list_end(&list, part == 0);
        assert_int_equal(rf_wire_watch_reply_decode(frame + RF_WIRE_HEADER_SIZE,
                                                    size - RF_WIRE_HEADER_SIZE, &page, nullptr),
                         0);
        code = rf_replica_page(replica, &page, 1, nullptr);
    }
    return code;
}

static void assert_published(const struct oracle *oracle)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    rf_replica_status(replica, 1, 1, &status);
    assert_int_equal(status.version, oracle == nullptr ? 0 : oracle->version);
    struct regfast_owner owner;
    int code = regfast_local_match(reader, "k", 1, &owner);
    if (oracle == nullptr) {
        assert_int_equal(code, REGFAST_ENOTREADY);
    } else {
        assert_int_equal(code, 0);
        assert_int_equal(owner.version, oracle->version);
        assert_int_equal(status.in_ring_count, oracle->count - (oracle->without >= 0));
    }
}

/* Resends until it succeeds, on a new connection each time. */
static void send_again(const struct oracle *before, const struct oracle *oracle)
{
    for (int tries = 0;; tries++) {
        rf_replica_connected(replica, "r");
        int code = transmit(oracle);
        if (code == 1) {
            return;
        }
        assert_int_equal(code, -ENOMEM);
        assert_int_equal(tries, 0);
        assert_published(before);
        rf_replica_disconnected(replica);
    }
}

static void run_scenario(void)
{
    const struct oracle first = {MEMBERS / 2, -1, 1};
    const struct oracle second = {MEMBERS, 3, 2}; /* one goes, many come */
    const struct oracle third = {MEMBERS, 3, 3};  /* the same, of another version */
    struct regfast_member_list *list = nullptr;
    struct regfast_choice choice;
    int code = rf_replica_new("web", &replica, nullptr);
    if (code < 0) {
        assert_int_equal(code, -ENOMEM);
        assert_int_equal(rf_replica_new("web", &replica, nullptr), 0);
    }
    code = rf_replica_reader_new(replica, &reader);
    if (code < 0) {
        assert_int_equal(code, -ENOMEM);
        assert_int_equal(rf_replica_reader_new(replica, &reader), 0);
    }
    send_again(nullptr, &first);
    assert_published(&first);
    const struct regfast_match_options options = {.size = sizeof(options), .spread = 1};
    code = regfast_local_match_with(reader, "k", 1, &options, &choice);
    assert_true(code == 0 || code == -ENOMEM);
    assert_true(code == 0 || regfast_local_match_with(reader, "k", 1, &options, &choice) == 0);
    atomic_store(&replica->scans_count, UINT32_MAX);
    rf_replica_tidy(replica, 1);
    while (rf_replica_is_building(replica)) {
        rf_replica_build(replica, 1);
    }
    assert_true(rf_replica_view(replica)->has_table || failing_alloc_in == 0);
    assert_published(&first);
    send_again(&first, &second);
    assert_published(&second);
    send_again(&second, &third);
    assert_published(&third);
    code = rf_replica_members(replica, &list, nullptr);
    if (code < 0) {
        assert_int_equal(code, -ENOMEM);
        assert_int_equal(rf_replica_members(replica, &list, nullptr), 0);
    }
    assert_int_equal(list->count, MEMBERS - 1);
    regfast_member_list_free(list);
    regfast_reader_free(reader);
    rf_replica_free(replica);
}

static void any_allocation_may_fail_and_what_is_published_stays(void **)
{
    size_t count = 0;
    bool has_failed = true;
    while (has_failed) {
        failing_alloc_in = ++count;
        run_scenario();
        has_failed = failing_alloc_in == 0;
    }
    failing_alloc_in = 0;
    print_message("%zu allocations failed in turn\n", count - 1);
    assert_true(count > 150);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_allocation_may_fail_and_what_is_published_stays),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
