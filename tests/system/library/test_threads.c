/* SPDX-License-Identifier: MIT
 *
 * test_threads.c - blocking calls of many threads on one background client. Holding the client's
 * lock keeps their calls in its queue.
 */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "client/c/connection/client.h"
#include "tests/support/listener.h"
#include "tests/support/served_io.h"

constexpr int CALLERS_COUNT = 32;
constexpr int KEY_SIZE_STEP = 100; /* so that some requests do not fit on the stack */

struct caller {
    pthread_t thread;
    char key[CALLERS_COUNT * KEY_SIZE_STEP];
    size_t key_size;
    struct regfast_owner owner;
    int code;
};

static struct served served;
static struct regfast_client *client;
static struct caller callers[CALLERS_COUNT];

static void open_client(const char *address, uint32_t timeout_ms)
{
    const struct regfast_options options = {
        .size = sizeof(options), .background = 1, .call_timeout_ms = timeout_ms};
    assert_int_equal(regfast_open(address, &options, &client, nullptr, 0), 0);
}

/* Opens the client to a port that never answers, and returns the listening socket. */
static int open_unanswered_client(uint32_t timeout_ms)
{
    char address[32];
    uint16_t port;
    const int fd = listen_on_loopback(&port);
    snprintf(address, sizeof(address), "127.0.0.1:%u", port);
    open_client(address, timeout_ms);
    return fd;
}

static void *match(void *context)
{
    struct caller *caller = context;
    caller->code =
        regfast_match(client, "web", caller->key, caller->key_size, &caller->owner, nullptr, 0);
    return nullptr;
}

static void start_callers(void)
{
    for (size_t i = 0; i < CALLERS_COUNT; i++) {
        callers[i] = (struct caller){.key_size = i * KEY_SIZE_STEP};
        assert_int_equal(pthread_create(&callers[i].thread, nullptr, match, &callers[i]), 0);
    }
}

/* Returns with the client locked, and all callers within their calls. */
static void queue_callers(void)
{
    assert_int_equal(rf_client_enter(client, UINT64_MAX, nullptr), 0);
    start_callers();
    while (atomic_load(&client->callers_count) < CALLERS_COUNT) {
        served_sleep_ms(1);
    }
}

static void expect_results(int code)
{
    for (size_t i = 0; i < CALLERS_COUNT; i++) {
        const struct caller *caller = &callers[i];
        assert_int_equal(pthread_join(caller->thread, nullptr), 0);
        assert_int_equal(caller->code, code);
        assert_string_equal(caller->owner.id,
                            code == 0 ? served_owner(&served, "web", caller->key, caller->key_size)
                                      : "");
    }
}

static void ignore_signal(int)
{
}

static void queued_calls_get_their_own_answers_despite_signals(void **)
{
    const struct sigaction action = {.sa_handler = ignore_signal};
    assert_int_equal(sigaction(SIGUSR1, &action, nullptr), 0);
    served_begin(&served, nullptr);
    open_client(served.addr, TIMEOUT_MS);
    queue_callers();
    for (size_t i = 0; i < CALLERS_COUNT; i++) {
        assert_int_equal(pthread_kill(callers[i].thread, SIGUSR1), 0);
    }
    rf_client_leave(client);
    expect_results(0);
    regfast_close(client);
    served_stop(&served);
}

static void queued_calls_time_out_while_the_client_is_locked(void **)
{
    const int fd = open_unanswered_client(20);
    assert_int_equal(rf_client_enter(client, UINT64_MAX, nullptr), 0);
    start_callers();
    expect_results(-ETIMEDOUT);
    assert_int_equal(rf_call_queue_take(&client->queue).count, 0);
    rf_client_leave(client);
    regfast_close(client);
    close(fd);
}

/* Closing races with the background thread, so it finds the calls queued in some rounds. */
static void closing_fails_queued_and_pending_calls(void **)
{
    for (int i = 0; i < 20; i++) {
        const int fd = open_unanswered_client(10 * TIMEOUT_MS);
        queue_callers();
        rf_client_leave(client);
        regfast_close(client);
        expect_results(-ESHUTDOWN);
        close(fd);
    }
}

static void *process_until(void *is_done)
{
    while (!atomic_load((atomic_bool *)is_done)) {
        (void)regfast_process(client, nullptr, 0);
        sched_yield();
    }
    return nullptr;
}

static void an_event_loop_on_the_same_client_loses_no_wakeup(void **)
{
    pthread_t thread;
    atomic_bool is_done = false;
    served_begin(&served, nullptr);
    open_client(served.addr, TIMEOUT_MS);
    assert_int_equal(pthread_create(&thread, nullptr, process_until, &is_done), 0);
    for (int i = 0; i < 20; i++) {
        start_callers();
        expect_results(0);
    }
    atomic_store(&is_done, true);
    assert_int_equal(pthread_join(thread, nullptr), 0);
    regfast_close(client);
    served_stop(&served);
}

static void canceled_callers_finish_their_calls(void **)
{
    const int fd = open_unanswered_client(10 * TIMEOUT_MS);
    queue_callers();
    rf_client_leave(client);
    for (size_t i = 0; i < CALLERS_COUNT; i++) {
        assert_int_equal(pthread_cancel(callers[i].thread), 0);
    }
    regfast_close(client);
    expect_results(-ESHUTDOWN);
    close(fd);
}

static void use_a_watch(void)
{
    struct regfast_watch *watch;
    struct regfast_tracker *tracker;
    struct regfast_reader *reader;
    struct regfast_moves *moves = nullptr;
    assert_int_equal(regfast_watch(client, "web", &watch, nullptr, 0), 0);
    assert_int_equal(regfast_watch_wait(watch, 0, TIMEOUT_MS, nullptr, 0), 0);
    assert_int_equal(regfast_reader_new(watch, &reader, nullptr, 0), 0);
    regfast_reader_free(reader);
    assert_int_equal(regfast_tracker_new(watch, "m", &tracker, nullptr, 0), 0);
    assert_true(regfast_tracker_next(tracker, &moves) >= 0);
    regfast_moves_free(moves);
    regfast_tracker_free(tracker);
    regfast_watch_close(watch);
}

static void use_a_client(bool has_thread)
{
    const struct regfast_options options = {
        .size = sizeof(options), .background = has_thread, .call_timeout_ms = TIMEOUT_MS};
    struct regfast_owner owner;
    struct regfast_member_list *members;
    struct regfast_completion completion;
    assert_int_equal(regfast_open(served.addr, &options, &client, nullptr, 0), 0);
    assert_int_equal(regfast_match(client, "web", "a", 1, &owner, nullptr, 0), 0);
    assert_int_equal(regfast_members(client, "web", &members, nullptr, 0), 0);
    regfast_member_list_free(members);
    assert_int_equal(regfast_submit_match(client, "web", "a", 1, &owner, nullptr, nullptr, 0), 0);
    while (regfast_next_completion(client, &completion) == 0) {
        assert_true(regfast_process(client, nullptr, 0) >= 0);
        sched_yield();
    }
    use_a_watch();
    regfast_close(client);
}

/* No registry answers, so the calls have to wait. */
static void use_a_registration(void)
{
    const struct regfast_lease_options lease = {.size = sizeof(lease)};
    const struct regfast_register_options options = {.size = sizeof(options),
                                                     .group = "web",
                                                     .id = "m",
                                                     .addr = "127.0.0.1:1",
                                                     .registries = "127.0.0.1:1",
                                                     .lease = &lease};
    struct regfast_registration *registration;
    assert_int_equal(regfast_register(&options, &registration, nullptr, 0), 0);
    assert_int_equal(regfast_registration_wait(registration, 20, nullptr, 0), -ETIMEDOUT);
    assert_int_equal(regfast_registration_state(registration), REGFAST_REGISTRATION_JOINING);
    assert_int_equal(regfast_served(registration, "a", 1, 1), 0);
    assert_int_equal(regfast_set_healthy(registration, 0, nullptr, 0), 0);
    (void)regfast_leave(registration, 20, nullptr, 0);
    regfast_registration_free(registration);
}

static void *call_while_canceled(void *ret_cancel_state)
{
    assert_int_equal(pthread_cancel(pthread_self()), 0);
    use_a_client(false);
    use_a_client(true);
    use_a_registration();
    assert_int_equal(pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, ret_cancel_state), 0);
    return nullptr;
}

static void calls_are_not_cancellation_points(void **)
{
    pthread_t thread;
    void *result;
    int cancel_state = PTHREAD_CANCEL_DISABLE;
    served_begin(&served, nullptr);
    assert_int_equal(pthread_create(&thread, nullptr, call_while_canceled, &cancel_state), 0);
    assert_int_equal(pthread_join(thread, &result), 0);
    assert_null(result);
    assert_int_equal(cancel_state, PTHREAD_CANCEL_ENABLE);
    served_stop(&served);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(queued_calls_get_their_own_answers_despite_signals),
        cmocka_unit_test(queued_calls_time_out_while_the_client_is_locked),
        cmocka_unit_test(closing_fails_queued_and_pending_calls),
        cmocka_unit_test(an_event_loop_on_the_same_client_loses_no_wakeup),
        cmocka_unit_test(calls_are_not_cancellation_points),
        cmocka_unit_test(canceled_callers_finish_their_calls),
    };
    served_choose_io(argc, argv);
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
