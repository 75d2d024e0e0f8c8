/* SPDX-License-Identifier: MIT
 *
 * test_handover.c - the steps of one member's handover, against a real server. The test writes that
 * server's catalog, so it decides when and what the other members do.
 */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "client/c/member/handover/handover.h"
#include "tests/support/served_io.h"

constexpr int KEYS_COUNT = 2000;
constexpr int WEIGHT = 100;
constexpr int NONE = RF_NO_NEXT_WEIGHT;
constexpr int PATIENT_MS = 60000;
constexpr int QUIET_MS = 100;

static struct served served;
static struct regfast_client *client;
static struct regfast_watch *watch;
static struct rf_runner *runner;
static struct rf_handover *handover;

/* Members have ids of one letter. This one is "m". */
static struct {
    atomic_int state;
    atomic_int announce_code;
    atomic_int weight_code;
    atomic_int announced; /* NONE: not yet */
    atomic_int taken;
    atomic_int calls[128]; /* of `send`, by receiver */
    atomic_int receivers[KEYS_COUNT];
    atomic_int failures_left;
    atomic_int slow;   /* this receiver's transfer lasts until it is canceled */
    atomic_int result; /* of the change to the weight 0; NONE: it has not returned */
} seen;

#define EVENTUALLY(condition)                                             \
    for (uint64_t end_ms = served_now_ms() + TIMEOUT_MS; !(condition);) { \
        served_sleep_ms(1);                                               \
        if (served_now_ms() > end_ms) {                                   \
            fail_msg("never: " #condition);                               \
        }                                                                 \
    }

#define STILL(condition) (served_sleep_ms(QUIET_MS), assert_true(condition))

static void publish(const char *id, uint32_t weight, int next_weight, enum rf_member_state state)
{
    static uint64_t since_ms;
    char meta[RF_META_TEXT_SIZE];
    struct rf_member member = {.id = id,
                               .group = "cache",
                               .addr = "10.0.0.1:80",
                               .weight = weight,
                               .has_weight = true,
                               .state = state,
                               .since_ms = ++since_ms};
    assert_int_equal(rf_meta_add_next_weight(nullptr, next_weight, meta, &member.meta, nullptr), 0);
    assert_true(rf_member_table_put(served.table, &member, nullptr) >= 0);
    served_publish(&served);
}

static void put(const char *id, uint32_t weight, int next_weight)
{
    publish(id, weight, next_weight, weight > 0 ? RF_MEMBER_ALIVE : RF_MEMBER_DRAINING);
}

static void crash(const char *id)
{
    publish(id, WEIGHT, NONE, RF_MEMBER_FAILED);
}

static void report_state(void *, struct rf_lifecycle *life)
{
    if (seen.state != REGFAST_REGISTRATION_JOINING) {
        rf_lifecycle_stored(life, life->fields.weights, seen.state == REGFAST_REGISTRATION_WAITING);
    }
}

static int note_weights(void *context, const struct rf_lifecycle *life, unsigned parts,
                        struct rf_error *err)
{
    (void)context, (void)err;
    const struct rf_weights weights = life->fields.weights;
    if ((parts & RF_PUBLISH_WEIGHT) != 0) {
        seen.taken = weights.weight == RF_WEIGHT_BY_DEFAULT ? (int)life->group.default_weight
                                                            : weights.weight;
    }
    if (weights.next_weight == NONE) {
        return (parts & RF_PUBLISH_WEIGHT) != 0 ? seen.weight_code : 0;
    }
    seen.announced = weights.next_weight;
    return seen.announce_code;
}

static int send_keys(void *, const struct regfast_transfer *transfer)
{
    const int receiver = (unsigned char)transfer->id[0];
    while (receiver == seen.slow) {
        seen.calls[receiver] = 1;
        if (regfast_transfer_includes(transfer, "", 0) == -ECANCELED) {
            return -1;
        }
        served_sleep_ms(1);
    }
    const bool fails = seen.failures_left-- > 0;
    for (int key = 0; key < KEYS_COUNT && !fails; key++) {
        if (regfast_transfer_includes(transfer, &key, sizeof(key)) == 1) {
            seen.receivers[key] = receiver;
        }
    }
    seen.calls[receiver]++;
    return fails ? -1 : 0;
}

static void start(uint32_t weight, uint32_t timeout_ms)
{
    const struct regfast_register_options options = {.id = "m",
                                                     .group = "cache",
                                                     .weight = weight,
                                                     .handover_send = send_keys,
                                                     .handover_watch = watch,
                                                     .handover_timeout_ms = timeout_ms};
    const struct rf_runner_transport transport = {nullptr, report_state, note_weights};
    runner = rf_runner_new(&options);
    assert_int_equal(rf_handover_new(&options, runner, &handover, nullptr), 0);
    assert_int_equal(rf_runner_start(runner, transport, nullptr), 0);
    assert_int_equal(rf_handover_start(handover, nullptr), 0);
}

/* Starts as the first member, which the others then join without a handover. */
static void start_among(const char *others, uint32_t timeout_ms)
{
    start(WEIGHT, timeout_ms);
    EVENTUALLY(seen.taken == WEIGHT);
    put("m", WEIGHT, NONE);
    for (const char *at = others; *at != '\0'; at++) {
        put((char[]){*at, '\0'}, WEIGHT, NONE);
    }
}

static void *run_stop(void *)
{
    seen.result = rf_runner_set_weight(runner, 0, true, nullptr);
    return nullptr;
}

static pthread_t begin_stop(void)
{
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, nullptr, run_stop, nullptr), 0);
    EVENTUALLY(seen.announced == 0);
    put("m", WEIGHT, 0);
    return thread;
}

static int end_stop(pthread_t thread)
{
    EVENTUALLY(seen.result != NONE);
    assert_int_equal(pthread_join(thread, nullptr), 0);
    return seen.result;
}

static void find_owners(char ret_owners[KEYS_COUNT])
{
    for (int key = 0; key < KEYS_COUNT; key++) {
        ret_owners[key] = served_owner(&served, "cache", &key, sizeof(key))[0];
    }
}

/* Each key that has left this member was sent to its new owner, and no other key was sent. */
static void assert_moved_keys_were_sent(const char before[KEYS_COUNT])
{
    char after[KEYS_COUNT];
    find_owners(after);
    for (int key = 0; key < KEYS_COUNT; key++) {
        assert_int_equal(seen.receivers[key],
                         before[key] == 'm' && after[key] != 'm' ? after[key] : 0);
    }
}

static int set_up(void **)
{
    memset(&seen, 0, sizeof(seen));
    seen.state = REGFAST_REGISTRATION_JOINED;
    seen.announced = seen.taken = seen.result = NONE;
    served_begin(&served, nullptr);
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    assert_int_equal(regfast_open(served.addr, &options, &client, nullptr, 0), 0);
    assert_int_equal(regfast_watch(client, "cache", &watch, nullptr, 0), 0);
    return regfast_watch_wait(watch, 0, TIMEOUT_MS, nullptr, 0);
}

static int tear_down(void **)
{
    rf_handover_free(handover);
    handover = nullptr;
    if (runner != nullptr) {
        rf_runner_close(runner);
        rf_runner_free(runner);
        runner = nullptr;
    }
    regfast_close(client);
    served_stop(&served);
    return 0;
}

static void await_ring_of(uint64_t count)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    EVENTUALLY(regfast_watch_status(watch, &status) == 0 && status.in_ring_count == count);
}

static void begin_join(uint32_t timeout_ms)
{
    put("a", WEIGHT, NONE);
    put("b", WEIGHT, NONE);
    await_ring_of(2);
    start(WEIGHT, timeout_ms);
    EVENTUALLY(seen.announced == WEIGHT);
    put("m", 0, WEIGHT);
}

/* ---- tests ---- */

static void first_member_takes_the_default_weight_once_it_is_ready(void **)
{
    seen.state = REGFAST_REGISTRATION_JOINING;
    start(0, 1);
    STILL(seen.taken == NONE);
    seen.state = REGFAST_REGISTRATION_JOINED;
    EVENTUALLY(seen.taken == RF_REPLICAS_DEFAULT);
    assert_int_equal(seen.announced, NONE);
}

static void successor_takes_its_weight_in_advance_only_if_there_is_no_other_owner(void **)
{
    seen.state = REGFAST_REGISTRATION_WAITING;
    put("m", WEIGHT, NONE);
    put("a", WEIGHT, NONE);
    await_ring_of(2);
    start(WEIGHT, 1);
    STILL(seen.taken == NONE && seen.announced == NONE);
    crash("a");
    EVENTUALLY(seen.taken == WEIGHT);
}

static void joiner_waits_for_each_sender(void **)
{
    begin_join(PATIENT_MS);
    rf_handover_received(handover, "a");
    rf_handover_received(handover, "a");
    rf_handover_received(handover, "unknown");
    STILL(seen.taken == NONE);
    rf_handover_received(handover, "b");
    EVENTUALLY(seen.taken == WEIGHT);
}

static void joiner_does_not_wait_for_senders_that_have_crashed(void **)
{
    begin_join(PATIENT_MS);
    crash("a");
    STILL(seen.taken == NONE);
    crash("b");
    EVENTUALLY(seen.taken == WEIGHT);
}

static void joiner_stops_waiting_at_its_time_limit_even_without_a_registry(void **)
{
    begin_join(300);
    served_stop(&served);
    EVENTUALLY(seen.taken == WEIGHT);
    served_begin(&served, nullptr);
}

static void joiner_that_may_not_announce_takes_its_weight(void **)
{
    seen.announce_code = -EPERM;
    begin_join(PATIENT_MS);
    EVENTUALLY(seen.taken == WEIGHT);
}

static void owner_sends_a_joiner_exactly_its_keys_and_repeats_only_a_failure(void **)
{
    char before[KEYS_COUNT];
    start_among("a", PATIENT_MS);
    find_owners(before);
    seen.failures_left = 1;
    put("j", 0, WEIGHT);
    EVENTUALLY(seen.calls['j'] == 2);
    put("x", 0, NONE);
    STILL(seen.calls['j'] == 2 && seen.calls['a'] == 0);
    put("j", WEIGHT, NONE);
    assert_moved_keys_were_sent(before);
}

static void owner_sends_again_to_a_joiner_that_has_restarted(void **)
{
    start_among("", PATIENT_MS);
    put("j", 0, WEIGHT);
    EVENTUALLY(seen.calls['j'] == 1);
    crash("j");
    put("j", 0, WEIGHT);
    EVENTUALLY(seen.calls['j'] == 2);
}

static void stop_sends_every_key_also_if_a_receiver_crashes_during_its_transfer(void **)
{
    char before[KEYS_COUNT];
    start_among("abc", PATIENT_MS);
    seen.slow = 'b';
    const pthread_t thread = begin_stop();
    EVENTUALLY(seen.calls['b'] == 1);
    crash("b");
    find_owners(before);
    assert_int_equal(end_stop(thread), 0);
    put("m", 0, NONE);
    assert_moved_keys_were_sent(before);
}

static void receiver_that_hangs_leaves_time_for_the_others(void **)
{
    start_among("abc", 4000);
    seen.slow = 'b';
    assert_int_equal(end_stop(begin_stop()), 1);
    assert_true(seen.calls['a'] == 1 && seen.calls['c'] == 1);
}

static void last_owner_stays_until_the_joiner_has_its_weight(void **)
{
    start_among("", PATIENT_MS);
    put("j", 0, WEIGHT);
    const pthread_t thread = begin_stop();
    EVENTUALLY(seen.calls['j'] > 0);
    STILL(seen.result == NONE);
    put("j", WEIGHT, NONE);
    assert_int_equal(end_stop(thread), 0);
}

static void *run_leave(void *)
{
    seen.result = rf_runner_leave(runner, PATIENT_MS);
    return nullptr;
}

static void member_that_leaves_accepts_no_weight(void **)
{
    start_among("", 1);
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, nullptr, run_leave, nullptr), 0);
    EVENTUALLY(seen.taken == 0);
    assert_int_equal(rf_runner_set_weight(runner, WEIGHT, false, nullptr), -ESHUTDOWN);
    assert_int_equal(rf_runner_set_next_weight(runner, WEIGHT, nullptr), -ESHUTDOWN);
    assert_int_equal(seen.taken, 0);
    rf_runner_close(runner);
    assert_int_equal(end_stop(thread), 0);
}

/* Beside a Go registry, that error makes the member leave first and wait afterwards. */
static void rejected_weights_are_undone_so_that_a_drain_is_rejected_too(void **)
{
    start_among("a", PATIENT_MS);
    assert_int_equal(rf_runner_set_weight(runner, WEIGHT, false, nullptr), 0);
    seen.announce_code = seen.weight_code = -EPERM;
    assert_int_equal(rf_runner_set_weight(runner, 0, false, nullptr), -EPERM);
    assert_int_equal(rf_runner_set_weight(runner, 0, true, nullptr), -EPERM);
    assert_int_equal(rf_runner_leave(runner, PATIENT_MS), -EPERM);
}

static void members_that_all_stop_wait_for_nothing(void **)
{
    start_among("a", PATIENT_MS);
    put("a", WEIGHT, 0);
    assert_int_equal(end_stop(begin_stop()), 0);
    assert_int_equal(seen.calls['a'], 0);
}

static void next_owner_is_the_owner_after_the_change(void **)
{
    struct regfast_reader *reader;
    struct regfast_owner owner;
    char predicted[KEYS_COUNT];
    char after[KEYS_COUNT];
    assert_int_equal(regfast_reader_new(watch, &reader, nullptr, 0), 0);
    put("a", WEIGHT, 0);
    await_ring_of(1);
    assert_int_equal(regfast_local_next_owner(reader, "k", 1, &owner), REGFAST_ENOTFOUND);
    put("j", 0, 2 * WEIGHT);
    put("b", WEIGHT, NONE);
    await_ring_of(2);
    for (int key = 0; key < KEYS_COUNT; key++) {
        assert_int_equal(regfast_local_next_owner(reader, &key, sizeof(key), &owner), 0);
        predicted[key] = owner.id[0];
    }
    put("a", 0, NONE);
    put("j", 2 * WEIGHT, NONE);
    find_owners(after);
    assert_memory_equal(predicted, after, KEYS_COUNT);
    assert_int_equal(regfast_local_next_owner(reader, nullptr, 1, &owner), -EINVAL);
    regfast_reader_free(reader);
}

static void assert_refused(struct regfast_register_options options, const char *text)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_registration *registration;
    options.size = sizeof(options);
    options.id = "m";
    options.addr = options.registries = "127.0.0.1:1";
    assert_int_equal(regfast_register(&options, &registration, error, sizeof(error)), -EINVAL);
    assert_non_null(strstr(error, text));
}

static void wrong_options_are_named(void **)
{
    struct regfast_client *other;
    struct regfast_register_options options = {.group = "web", .handover_send = send_keys};
    assert_refused(options, "handover_watch is NULL");
    options.handover_watch = watch;
    assert_refused(options, "follows the group 'cache', expected 'web'");
    assert_int_equal(regfast_open(served.addr, nullptr, &other, nullptr, 0), 0);
    assert_int_equal(regfast_watch(other, "web", &options.handover_watch, nullptr, 0), 0);
    assert_refused(options, "with the option background");
    options.handover_send = nullptr;
    assert_refused(options, "handover_send is NULL");
    regfast_close(other);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(int argc, char **argv)
{
    served_choose_io(argc, argv);
    const struct CMUnitTest tests[] = {
        TEST(first_member_takes_the_default_weight_once_it_is_ready),
        TEST(successor_takes_its_weight_in_advance_only_if_there_is_no_other_owner),
        TEST(joiner_waits_for_each_sender),
        TEST(joiner_does_not_wait_for_senders_that_have_crashed),
        TEST(joiner_stops_waiting_at_its_time_limit_even_without_a_registry),
        TEST(joiner_that_may_not_announce_takes_its_weight),
        TEST(owner_sends_a_joiner_exactly_its_keys_and_repeats_only_a_failure),
        TEST(owner_sends_again_to_a_joiner_that_has_restarted),
        TEST(stop_sends_every_key_also_if_a_receiver_crashes_during_its_transfer),
        TEST(receiver_that_hangs_leaves_time_for_the_others),
        TEST(last_owner_stays_until_the_joiner_has_its_weight),
        TEST(member_that_leaves_accepts_no_weight),
        TEST(rejected_weights_are_undone_so_that_a_drain_is_rejected_too),
        TEST(members_that_all_stop_wait_for_nothing),
        TEST(next_owner_is_the_owner_after_the_change),
        TEST(wrong_options_are_named),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
