/* SPDX-License-Identifier: MIT
 *
 * test_write.c - writes whose connection or worker goes while the consumer has them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/value/record.h"
#include "net/service/write/held.h"
#include "tests/support/sample_writes.h"

static struct rf_write_queue queue = {.wake_fd = -1};
static const struct rf_info_source info = {.writes = &queue};
static struct rf_buffer_pool pool = {.size_max = 8 << 20};
static struct rf_server_counters counters;
static struct rf_writes writes;
static struct rf_client_state client_state;
static struct rf_service_context context;
static int wake_fd;
static int wakes_count;

static void count_wake(void *, struct rf_client_state *woken)
{
    assert_ptr_equal(woken, &client_state);
    wakes_count++;
}

static int set_up(void **)
{
    wake_fd = eventfd(0, EFD_NONBLOCK);
    writes = (struct rf_writes){.inbox = rf_write_inbox_new(wake_fd)};
    client_state = (struct rf_client_state){};
    wakes_count = 0;
    context = (struct rf_service_context){
        .info = &info, .counters = &counters, .writes = &writes, .pool = &pool, .now_ns = RF_S};
    return 0;
}

static int tear_down(void **)
{
    if (writes.inbox != nullptr) {
        rf_write_inbox_close(writes.inbox);
    }
    assert_int_equal(close(wake_fd), 0);
    assert_int_equal(atomic_load(&queue.pending_size), 0);
    return 0;
}

/* A submitted PUT, which no delay of this test sends back for a recheck. */
static struct rf_pending_write *submit_held(uint64_t sequence)
{
    const struct rf_lease_request request = {.lease.member.group = "web",
                                             .lease.member.id = "a",
                                             .lease.member.addr = "h:1",
                                             .lease.member.ttl_s = 3,
                                             .lease.member.instance = 7,
                                             .sequence = sequence,
                                             .is_held = true};
    const struct rf_write_caller caller = {.client_state = &client_state};
    struct rf_pending_write *pending = nullptr;
    assert_int_equal(rf_service_start_lease(&context, &caller, &request, &pending, nullptr), 0);
    rf_writes_submit(&writes, pending);
    pending->recheck_ns = 0;
    return pending;
}

static struct rf_pending_write *take(void)
{
    struct rf_list taken = {};
    rf_write_queue_take(&queue, &taken);
    assert_ptr_equal(taken.first, taken.last);
    struct rf_pending_write *pending = RF_LIST_FIRST(&taken, struct rf_pending_write, link);
    if (pending != nullptr) {
        rf_list_remove(&taken, &pending->link);
    }
    return pending;
}

static void a_write_may_complete_after_its_worker_has_ended(void **)
{
    struct rf_pending_write *pending = submit_held(1);
    rf_service_end_write(&writes, pending);
    rf_write_inbox_close(writes.inbox);
    writes.inbox = nullptr;
    assert_ptr_equal(take(), pending);
    assert_true(rf_pending_write_is_abandoned(pending));
    rf_pending_write_complete(pending);
    eventfd_t count;
    assert_int_equal(eventfd_read(wake_fd, &count), -1);
}

static void a_close_during_the_put_follows_it_with_its_instance(void **)
{
    struct rf_pending_write *pending = submit_held(1);
    assert_ptr_equal(take(), pending);
    sample_execute(pending);
    client_state.is_closed_by_client = true;
    rf_service_end_write(&writes, pending);
    rf_pending_write_complete(pending);
    rf_writes_collect(&writes, count_wake, nullptr);
    assert_ptr_equal(take(), pending);
    assert_true(pending->request.op == RF_LEASE_CLOSED &&
                pending->request.lease.member.instance == 7);
    assert_false(rf_pending_write_is_abandoned(pending));
    rf_pending_write_complete(pending);
    assert_int_equal(wakes_count, 0);
}

static void answer(struct rf_pending_write *pending, enum rf_code code)
{
    const struct rf_write_step step = rf_service_step_lease(&context, pending);
    assert_true(step.is_ended);
    assert_int_equal(step.code, code);
    rf_service_end_write(&writes, pending);
}

static void a_stopping_registry_does_not_report_a_close(void **)
{
    struct rf_pending_write *pending = submit_held(1);
    sample_run_writes(&context, count_wake, nullptr);
    answer(pending, RF_CODE_OK);
    client_state.is_closed_by_client = true;
    rf_writes_end_held(&client_state, true);
    assert_null(take());
}

static void a_close_carries_the_greatest_number_that_was_executed(void **)
{
    struct rf_pending_write *puts[4];
    for (size_t i = 0; i < 4; i++) {
        puts[i] = submit_held(i + 1);
    }
    sample_run_writes(&context, count_wake, nullptr);
    puts[3]->result.code = -ECANCELED;
    answer(puts[0], RF_CODE_OK);
    answer(puts[2], RF_CODE_OK);
    answer(puts[1], RF_CODE_OK);
    answer(puts[3], RF_CODE_CANCELLED);
    client_state.is_closed_by_client = true;
    rf_writes_end_held(&client_state, false);
    struct rf_pending_write *closed = take();
    assert_true(closed->request.op == RF_LEASE_CLOSED && closed->request.sequence == 3);
    rf_pending_write_complete(closed);
}

static void an_unconfirmed_renewal_ends_the_hold(void **)
{
    struct rf_pending_write *first = submit_held(1);
    struct rf_pending_write *second = submit_held(2);
    sample_run_writes(&context, count_wake, nullptr);
    second->lease_result.is_confirmed = false;
    answer(first, RF_CODE_OK);
    answer(second, RF_CODE_UNCONFIRMED);
    assert_null(client_state.held_leases);
}

static void at_the_memory_limit_held_leases_are_renewed_and_refusals_noted(void **)
{
    struct rf_pending_write *first = submit_held(1);
    sample_run_writes(&context, count_wake, nullptr);
    answer(first, RF_CODE_OK);
    atomic_fetch_add(&queue.pending_size, RF_PENDING_WRITES_SIZE_MAX);
    struct rf_pending_write *second = submit_held(2);
    sample_run_writes(&context, count_wake, nullptr);
    answer(second, RF_CODE_OK);

    const struct rf_lease_request other = {
        .lease.member = {.group = "web", .id = "b", .addr = "h:1", .ttl_s = 3}};
    const struct rf_write_caller caller = {.client_state = &client_state};
    assert_int_equal(rf_renewals_refused_ns(&queue.renewals, &other.lease.member), 0);
    assert_int_equal(rf_service_start_lease(&context, &caller, &other, &second, nullptr), -ENOMEM);
    assert_int_not_equal(rf_renewals_refused_ns(&queue.renewals, &other.lease.member), 0);
    assert_int_equal(rf_counter_get(&counters.writes_refused), 1);
    atomic_fetch_sub(&queue.pending_size, RF_PENDING_WRITES_SIZE_MAX);

    const struct rf_member *held = &client_state.held_leases->lease->member;
    assert_int_equal(rf_renewals_refused_ns(&queue.renewals, held), 0);
    rf_writes_extend_held(&client_state);
    assert_int_not_equal(rf_renewals_refused_ns(&queue.renewals, held), 0);
    rf_writes_end_held(&client_state, false);
}

static void a_held_lease_shares_only_a_stored_record_that_equals_its_request(void **)
{
    for (uint32_t grace_s = 0; grace_s < 2; grace_s++) {
        struct rf_pending_write *put = submit_held(1 + grace_s);
        sample_run_writes(&context, count_wake, nullptr);
        struct rf_lease lease = put->request.lease;
        lease.member.weight = RF_REPLICAS_DEFAULT;
        lease.member.since_ms = 1;
        lease.close_grace_s = grace_s;
        const void *stored = put->stored =
            (const struct rf_lease *)rf_record_new_of(rf_lease_fields, &lease, sizeof(lease));
        struct rf_lease_request request = {
            .lease.member = {.group = "web", .id = "a", .addr = "h:1", .ttl_s = 3, .instance = 7},
            .is_held = true};
        answer(put, RF_CODE_OK);
        assert_int_equal(client_state.held_leases->lease == stored, grace_s == 0);
        assert_true(rf_held_lease_is_renewal(client_state.held_leases, nullptr, &request));
        request.lease.member.has_weight = true;
        assert_false(rf_held_lease_is_renewal(client_state.held_leases, nullptr, &request));
    }
    rf_writes_end_held(&client_state, false);
}

static void an_old_write_returns_once_for_a_recheck(void **)
{
    struct rf_pending_write *pending = submit_held(1);
    pending->recheck_ns = 1;
    assert_null(take());
    rf_writes_collect(&writes, count_wake, nullptr);
    assert_true(wakes_count == 0 && writes.staged.first == &pending->link);
    rf_writes_submit(&writes, pending);
    assert_int_equal(pending->recheck_ns, 0);
    sample_run_writes(&context, count_wake, nullptr);
    assert_int_equal(wakes_count, 1);
    rf_service_end_write(&writes, pending);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_write_may_complete_after_its_worker_has_ended, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_close_during_the_put_follows_it_with_its_instance, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_stopping_registry_does_not_report_a_close, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_close_carries_the_greatest_number_that_was_executed,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_unconfirmed_renewal_ends_the_hold, set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            at_the_memory_limit_held_leases_are_renewed_and_refusals_noted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            a_held_lease_shares_only_a_stored_record_that_equals_its_request, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_old_write_returns_once_for_a_recheck, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
