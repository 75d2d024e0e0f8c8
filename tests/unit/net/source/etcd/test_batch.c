/* SPDX-License-Identifier: MIT
 *
 * test_batch.c - shared transactions. This file replaces the etcd client. A key is one byte.
 */
#include "net/source/etcd/lease/batch.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/clock.h"

constexpr int TIMEOUT_MS = 1000 * 1000;
constexpr int KEYS_COUNT = 256;
constexpr int CALLS_MAX = 16;
constexpr int PENDING = 1;
constexpr int CONFLICT = 2;

static struct rf_etcd_batcher batcher;
static uint64_t now_ns;               /* before all parts, unless a test advances it */
static int64_t revisions[KEYS_COUNT]; /* in etcd; 0: there is no such key */
static int results[KEYS_COUNT];       /* 0, PENDING, CONFLICT or an error code */
static struct call {
    Etcd__TxnRequest *request;
    rf_etcd_callback *callback;
    void *context;
} calls[CALLS_MAX];
static size_t calls_count;

struct rf_etcd_call *rf_etcd_call_start(struct rf_etcd_client *client, enum rf_etcd_method method,
                                        const ProtobufCMessage *request, uint64_t timeout_ms,
                                        rf_etcd_callback *callback, void *context)
{
    (void)client, (void)method;
    static uint8_t bytes[1536 << 10]; /* etcd's limit */
    assert_true(protobuf_c_message_get_packed_size(request) <= sizeof(bytes));
    assert_true(calls_count < CALLS_MAX && timeout_ms >= TIMEOUT_MS / 2);
    const size_t size = protobuf_c_message_pack(request, bytes);
    calls[calls_count++] =
        (struct call){etcd__txn_request__unpack(nullptr, size, bytes), callback, context};
    return nullptr;
}

static void on_result(void *result, const void *message, const struct rf_error *failure)
{
    const Etcd__TxnResponse *response = message;
    assert_int_equal(*(int *)result, PENDING);
    *(int *)result = failure != nullptr ? failure->code : response->succeeded ? 0 : CONFLICT;
}

/* Creates a key. With a `size` of 0, it only checks that there is none. */
static void add(uint8_t key, uint64_t subject, size_t size)
{
    static uint8_t value[32 << 10];
    Etcd__Compare compare = ETCD__COMPARE__INIT;
    compare.key = rf_etcd_bytes(rf_slice(&key, 1));
    compare.operand_case = ETCD__COMPARE__OPERAND_MOD_REVISION;
    Etcd__PutRequest put = ETCD__PUT_REQUEST__INIT;
    put.key = compare.key;
    put.value = rf_etcd_bytes(rf_slice(value, size));
    Etcd__Operation operation = ETCD__OPERATION__INIT;
    operation.kind_case = ETCD__OPERATION__KIND_PUT;
    operation.put = &put;
    Etcd__TxnRequest request = ETCD__TXN_REQUEST__INIT;
    request.n_compare = 1;
    request.compare = (Etcd__Compare *[]){&compare};
    request.n_success = size > 0;
    request.success = (Etcd__Operation *[]){&operation};
    results[key] = PENDING;
    rf_etcd_batcher_add(&batcher, &request, subject, on_result, &results[key]);
}

static void run(size_t expected_calls_count)
{
    assert_true(rf_etcd_batcher_run(&batcher, now_ns) >= now_ns);
    assert_int_equal(calls_count, expected_calls_count);
}

static void answer(size_t index)
{
    const Etcd__TxnRequest *request = calls[index].request;
    Etcd__TxnResponse response = {.succeeded = true};
    for (size_t i = 0; i < request->n_compare; i++) {
        response.succeeded &= revisions[request->compare[i]->key.data[0]] == 0;
    }
    for (size_t i = 0; response.succeeded && i < request->n_success; i++) {
        revisions[request->success[i]->put->key.data[0]]++;
    }
    struct read {
        Etcd__KeyValue pair, *pairs[1];
        Etcd__RangeResponse range;
        Etcd__OperationResult result;
    } reads[RF_ETCD_OPERATIONS_MAX];
    Etcd__OperationResult *list[RF_ETCD_OPERATIONS_MAX];
    response.responses = list;
    for (size_t i = 0; !response.succeeded && i < request->n_failure; i++) {
        const int64_t revision = revisions[request->failure[i]->range->key.data[0]];
        reads[i] = (struct read){
            {.mod_revision = revision},
            {&reads[i].pair},
            {.n_kvs = revision != 0, .kvs = reads[i].pairs},
            {.kind_case = ETCD__OPERATION_RESULT__KIND_RANGE, .range = &reads[i].range}};
        list[response.n_responses++] = &reads[i].result;
    }
    calls[index].callback(calls[index].context, &response, nullptr);
}

static void refuse(size_t index, int code)
{
    calls[index].callback(calls[index].context, nullptr, &(struct rf_error){code, "refused"});
}

static int set_up(void **)
{
    batcher = (struct rf_etcd_batcher){.timeout_ms = TIMEOUT_MS,
                                       .operations_max = RF_ETCD_OPERATIONS_MAX};
    now_ns = rf_clock_ns();
    memset(revisions, 0, sizeof(revisions));
    return 0;
}

static int tear_down(void **)
{
    rf_etcd_batcher_fini(&batcher);
    while (calls_count > 0) {
        etcd__txn_request__free_unpacked(calls[--calls_count].request, nullptr);
    }
    return 0;
}

static void test_a_conflict_fails_only_its_own_part(void **)
{
    for (uint8_t key = 0; key < 10; key++) {
        revisions[key] = key % 3 == 1 ? 7 : 0;
        add(key, key, 1);
    }
    run(1);
    answer(0);
    run(2);
    answer(1);
    for (int key = 0; key < 10; key++) {
        assert_int_equal(results[key], key % 3 == 1 ? CONFLICT : 0);
        assert_int_equal(revisions[key], key % 3 == 1 ? 7 : 1);
    }
}

static void test_new_conflicts_do_not_fail_a_repeated_part(void **)
{
    revisions[1] = revisions[2] = 7;
    add(0, 0, 1);
    add(1, 1, 1);
    run(1);
    add(2, 2, 1);
    answer(0);
    (void)rf_etcd_batcher_run(&batcher, now_ns);
    answer(1);
    assert_int_equal(results[0], 0);
}

static void test_batches_shrink_to_the_limit_of_etcd(void **)
{
    for (uint8_t key = 0; key < 20; key++) {
        add(key, key, 1);
    }
    run(1);
    calls[0].callback(calls[0].context, nullptr,
                      &(struct rf_error){-EINVAL, "too many operations in txn request"});
    now_ns = rf_clock_ns() + 100 * RF_MS;
    run(3);
    answer(1);
    answer(2);
    assert_memory_equal(results, (int[20]){}, 20 * sizeof(int));
    for (uint8_t key = 20; key < 40; key++) {
        add(key, key, 1);
    }
    (void)rf_etcd_batcher_run(&batcher, now_ns);
    assert_int_equal(calls[3].request->n_compare, 10);
}

static void test_a_batch_has_limits_and_one_part_of_a_subject(void **)
{
    for (uint8_t key = 0; key < 130; key++) {
        add(key, key, 1);
    }
    add(130, 129, 1);
    run(2);
    assert_int_equal(calls[0].request->n_compare, RF_ETCD_OPERATIONS_MAX);
    assert_int_equal(calls[1].request->n_compare, 2);
    for (uint8_t key = 131; key < 200; key++) {
        add(key, key, 32 << 10);
    }
    run(RF_ETCD_BATCH_CALLS_MAX);
}

static void test_after_a_refusal_each_part_goes_alone(void **)
{
    add(0, 0, 1);
    add(1, 1, 1);
    run(1);
    refuse(0, RF_ENOTFOUND);
    run(3);
    refuse(1, RF_ENOTFOUND);
    answer(2);
    assert_int_equal(results[0], RF_ENOTFOUND);
    assert_int_equal(results[1], 0);
}

static void test_a_put_that_may_have_taken_effect_is_not_repeated(void **)
{
    add(0, 0, 1);
    add(1, 1, 1);
    run(1);
    refuse(0, -ETIMEDOUT);
    add(2, 2, 1);
    add(3, 3, 0);
    run(2);
    refuse(1, -ENOSPC);
    run(3);
    answer(2);
    assert_memory_equal(results, ((int[]){-ETIMEDOUT, -ETIMEDOUT, -ENOSPC, 0}), 4 * sizeof(int));
}

static void test_a_call_that_hangs_delays_other_parts_only_briefly(void **)
{
    for (size_t key = 0; key <= RF_ETCD_BATCH_CALLS_MAX; key++) {
        now_ns = 0;
        add((uint8_t)key, key, 1);
        run(key > 0 ? key : 1);
        now_ns = rf_clock_ns() + 100 * RF_MS;
        run(key < RF_ETCD_BATCH_CALLS_MAX ? key + 1U : key);
    }
    now_ns = rf_etcd_batcher_run(&batcher, now_ns);
    run(RF_ETCD_BATCH_CALLS_MAX);
    assert_int_equal(results[RF_ETCD_BATCH_CALLS_MAX], -ETIMEDOUT);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_a_conflict_fails_only_its_own_part),
        TEST(test_new_conflicts_do_not_fail_a_repeated_part),
        TEST(test_batches_shrink_to_the_limit_of_etcd),
        TEST(test_a_batch_has_limits_and_one_part_of_a_subject),
        TEST(test_after_a_refusal_each_part_goes_alone),
        TEST(test_a_put_that_may_have_taken_effect_is_not_repeated),
        TEST(test_a_call_that_hangs_delays_other_parts_only_briefly),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
