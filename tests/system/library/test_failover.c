/* SPDX-License-Identifier: MIT
 *
 * test_failover.c - calls of libregfast while registries come and go: those that wait, those that
 * are submitted, from several threads, and in child processes.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/c/regfast.h"
#include "tests/support/listener.h"
#include "tests/support/served_io.h"

constexpr int REGISTRIES_COUNT = 3;
constexpr int RESTARTS_COUNT = 12;
constexpr int RESTART_MS = 50;
constexpr int SUBMITTED_COUNT = 2000;
constexpr int THREADS_COUNT = 4;
constexpr int CALLS_COUNT = 300; /* of a thread */

static struct served registries[REGISTRIES_COUNT];
static struct served oracle; /* knows the same, and stays: what is right is asked of its catalog */
static char all[REGISTRIES_COUNT * 40];
static struct regfast_client *client;
static char error[REGFAST_ERROR_SIZE];

static void open_client(const struct regfast_options *options)
{
    all[0] = '\0';
    served_begin(&oracle, nullptr);
    for (int i = 0; i < REGISTRIES_COUNT; i++) {
        served_begin(&registries[i], nullptr);
        snprintf(all + strlen(all), sizeof(all) - strlen(all), "%s%s", i > 0 ? "," : "",
                 registries[i].addr);
    }
    assert_int_equal(regfast_open(all, options, &client, error, sizeof(error)), 0);
}

static void close_client(void)
{
    regfast_close(client);
    for (int i = 0; i < REGISTRIES_COUNT; i++) {
        served_stop(&registries[i]);
    }
    served_stop(&oracle);
}

static void match_is_right(const void *key, size_t key_size)
{
    struct regfast_owner owner;
    if (regfast_match(client, "web", key, key_size, &owner, error, sizeof(error)) < 0) {
        fail_msg("%s", error);
    }
    assert_string_equal(owner.id, served_owner(&oracle, "web", key, key_size));
}

/* The index of the registry that answered last. */
static int current(void)
{
    for (int i = 0; i < REGISTRIES_COUNT; i++) {
        if (strcmp(regfast_last_registry(client), registries[i].addr) == 0) {
            return i;
        }
    }
    fail_msg("'%s' is none of %s", regfast_last_registry(client), all);
    return -1;
}

/* ---- calls that wait ---- */

static void call_after_its_registry_ended_is_answered_by_another(void **)
{
    open_client(nullptr);
    for (int i = 0; i < RESTARTS_COUNT; i++) {
        match_is_right(&i, sizeof(i));
        struct served *used = &registries[current()];
        served_stop(used);
        uint64_t begin_ms = served_now_ms();
        match_is_right(&i, sizeof(i));
        assert_true(served_now_ms() - begin_ms < TIMEOUT_MS);
        served_begin(used, used->addr);
    }
    close_client();
}

struct restarts {
    pthread_t thread;
    atomic_bool is_done;
};

/* One after the other ends and comes back. */
static void *restart(void *context)
{
    struct restarts *restarts = context;
    for (int i = 0; i < RESTARTS_COUNT; i++) {
        struct served *served = &registries[i % REGISTRIES_COUNT];
        served_stop(served);
        served_sleep_ms(RESTART_MS);
        served_begin(served, served->addr);
        served_sleep_ms(RESTART_MS);
    }
    atomic_store(&restarts->is_done, true);
    return nullptr;
}

static void calls_during_rolling_restarts_are_all_answered(void **)
{
    struct restarts restarts = {.is_done = false};
    unsigned long long calls = 0;
    open_client(nullptr);
    assert_int_equal(pthread_create(&restarts.thread, nullptr, restart, &restarts), 0);
    while (!atomic_load(&restarts.is_done)) {
        struct regfast_owner owner;
        int code =
            regfast_match(client, "web", &calls, sizeof(calls), &owner, error, sizeof(error));
        if (code < 0 && code != REGFAST_ENOTFOUND) { /* one that has just started has no members */
            fail_msg("call %llu: %s", calls, error);
        }
        calls++;
    }
    assert_int_equal(pthread_join(restarts.thread, nullptr), 0);
    assert_true(calls > RESTARTS_COUNT);
    close_client();
}

static void clients_begin_with_any_registry_or_in_order(void **)
{
    constexpr int CLIENTS_COUNT = 64;
    unsigned begun[REGISTRIES_COUNT] = {};
    const struct regfast_options options = {.size = sizeof(options), .in_order = 1};
    open_client(&options);
    for (int i = 0; i < CLIENTS_COUNT; i++) {
        match_is_right("k", 1);
        assert_int_equal(current(), 0);
        regfast_close(client);
        assert_int_equal(regfast_open(all, &options, &client, error, sizeof(error)), 0);
    }
    for (int i = 0; i < CLIENTS_COUNT; i++) {
        regfast_close(client);
        assert_int_equal(regfast_open(all, nullptr, &client, error, sizeof(error)), 0);
        match_is_right("k", 1);
        begun[current()]++;
    }
    for (int i = 0; i < REGISTRIES_COUNT; i++) {
        assert_true(begun[i] > 0); /* once in 10^11 runs it is not */
    }
    close_client();
}

/* Of the two addresses that the name may have, nobody may listen on one. */
static void registries_are_found_by_name_and_those_without_address_are_passed_over(void **)
{
    char by_name[80];
    const struct regfast_options options = {.size = sizeof(options), .in_order = 1};
    open_client(nullptr);
    regfast_close(client);
    struct served local;
    served_begin(&local, "127.0.0.1:0");
    snprintf(by_name, sizeof(by_name), "localhost%s", strchr(local.addr, ':'));
    assert_int_equal(regfast_open(by_name, &options, &client, error, sizeof(error)), 0);
    match_is_right("k", 1);
    assert_string_equal(regfast_last_registry(client), by_name);
    regfast_close(client);
    served_stop(&local);
    snprintf(by_name, sizeof(by_name), "nowhere.invalid:1,%s", registries[0].addr);
    assert_int_equal(regfast_open(by_name, &options, &client, error, sizeof(error)), 0);
    match_is_right("k", 1);
    close_client();
    struct regfast_owner owner;
    assert_int_equal(regfast_open("nowhere.invalid:1", nullptr, &client, error, sizeof(error)), 0);
    assert_true(regfast_match(client, "web", "k", 1, &owner, error, sizeof(error)) < 0);
    assert_memory_equal(error, "nowhere.invalid:1: ", 19);
    regfast_close(client);
}

static void options_that_are_too_short_or_nonsense_are_refused(void **)
{
    struct regfast_options options = {.size = sizeof(options), .background = 77};
    assert_int_equal(regfast_open("h:1", &options, &client, error, sizeof(error)), -EINVAL);
    assert_string_equal(error, "option background 77: allowed 0, 1");
    options.background = 0;
    for (options.size = 0; options.size < sizeof(options); options.size++) {
        assert_int_equal(regfast_open("h:1", &options, &client, error, sizeof(error)), -EINVAL);
        assert_non_null(strstr(error, "was `size` set?"));
    }
}

/* ---- submitted ---- */

static struct regfast_owner owners[SUBMITTED_COUNT];
static bool has_update[SUBMITTED_COUNT];

static void submit_all(void)
{
    memset(has_update, 0, sizeof(has_update));
    for (int i = 0; i < SUBMITTED_COUNT; i++) {
        assert_int_equal(regfast_submit_match(client, "web", &i, sizeof(i), &owners[i],
                                              &has_update[i], error, sizeof(error)),
                         0);
    }
}

/* Drives the client from an event loop until that many are done, each once and rightly. */
static void take(int count)
{
    uint64_t end_ms = served_now_ms() + TIMEOUT_MS;
    while (count > 0) {
        struct regfast_completion done;
        struct pollfd entry = {.fd = regfast_fd(client), .events = POLLIN};
        assert_true(served_now_ms() < end_ms);
        assert_true(poll(&entry, 1, regfast_timeout_ms(client)) >= 0);
        int waiting = regfast_process(client, error, sizeof(error));
        assert_true(waiting >= 0);
        for (int i = 0; i < waiting; i++) {
            assert_int_equal(regfast_next_completion(client, &done), 1);
            if (done.code < 0) {
                fail_msg("%s", done.error);
            }
            assert_string_equal(done.error, "");
            int index = (int)((bool *)done.user - has_update);
            assert_false(has_update[index]);
            has_update[index] = true;
            assert_string_equal(owners[index].id,
                                served_owner(&oracle, "web", &index, sizeof(index)));
            count--;
        }
    }
    struct regfast_completion none;
    assert_int_equal(regfast_next_completion(client, &none), 0);
}

static void submitted_requests_are_each_answered_once(void **)
{
    open_client(nullptr);
    submit_all();
    take(SUBMITTED_COUNT);
    match_is_right("k", 1);
    close_client();
}

static void submitted_requests_go_elsewhere_when_their_registry_ends(void **)
{
    open_client(nullptr);
    match_is_right("k", 1);
    struct served *used = &registries[current()];
    submit_all();
    assert_true(regfast_process(client, error, sizeof(error)) >= 0); /* sent, not all answered */
    served_stop(used);
    take(SUBMITTED_COUNT);
    served_begin(used, used->addr);
    close_client();
}

/* As regfast_match_many, which then returns 0 whether there is a registry or not. */
static void submitted_without_keys_is_done_at_once(void **)
{
    struct regfast_completion done;
    assert_int_equal(regfast_open("127.0.0.1:1", nullptr, &client, error, sizeof(error)), 0);
    assert_int_equal(regfast_match_many(client, "web", nullptr, 0, owners, error, sizeof(error)),
                     0);
    assert_int_equal(
        regfast_submit_match_many(client, "web", nullptr, 0, nullptr, owners, error, sizeof(error)),
        0);
    assert_int_equal(regfast_timeout_ms(client), 0);
    assert_int_equal(regfast_process(client, error, sizeof(error)), 1);
    assert_int_equal(regfast_next_completion(client, &done), 1);
    assert_ptr_equal(done.user, owners);
    assert_int_equal(done.code, 0);
    assert_string_equal(done.error, "");
    assert_int_equal(regfast_next_completion(client, &done), 0);
    regfast_close(client);
}

static void submitted_requests_mix_with_calls_that_wait(void **)
{
    constexpr int KEYS_COUNT = 3;
    struct regfast_owner many[KEYS_COUNT];
    const struct regfast_key keys[KEYS_COUNT] = {{"a", 1}, {"b", 1}, {nullptr, 0}};
    struct regfast_completion done;
    open_client(nullptr);
    assert_int_equal(regfast_submit_match_many(client, "web", keys, KEYS_COUNT, many, many, error,
                                               sizeof(error)),
                     0);
    assert_int_equal(
        regfast_submit_match(client, "nowhere", "k", 1, &owners[0], owners, error, sizeof(error)),
        0);
    match_is_right("k", 1); /* answered in order, so the others are too */
    assert_int_equal(regfast_timeout_ms(client), 0);
    assert_int_equal(regfast_process(client, error, sizeof(error)), 2);
    assert_int_equal(regfast_next_completion(client, &done), 1);
    assert_ptr_equal(done.user, many);
    assert_int_equal(done.code, 0);
    for (int i = 0; i < KEYS_COUNT; i++) {
        assert_string_equal(many[i].id, served_owner(&oracle, "web", keys[i].data, keys[i].size));
    }
    assert_int_equal(regfast_next_completion(client, &done), 1);
    assert_ptr_equal(done.user, owners);
    assert_int_equal(done.code, REGFAST_ENOTFOUND);
    char expected[64];
    int size = snprintf(expected, sizeof(expected),
                        "group 'nowhere': %.*s:", (int)strcspn(registries[0].addr, ":"),
                        registries[0].addr);
    assert_memory_equal(done.error, expected, (size_t)size);
    close_client();
}

static void submitted_requests_are_bounded_and_may_be_abandoned(void **)
{
    static const char key[60 * 1000];
    int count = 0;
    open_client(nullptr);
    while (regfast_submit_match(client, "web", &count, sizeof(count), &owners[0], nullptr, error,
                                sizeof(error)) == 0) {
        count++;
    }
    assert_int_equal(count, REGFAST_SUBMITTED_MAX);
    assert_int_equal(
        regfast_submit_match(client, "web", "k", 1, &owners[0], nullptr, error, sizeof(error)),
        REGFAST_EQUEUEFULL);
    assert_non_null(strstr(error, "4096 requests"));
    regfast_close(client);
    assert_int_equal(regfast_open(all, nullptr, &client, error, sizeof(error)), 0);
    for (count = 0; regfast_submit_match(client, "web", key, sizeof(key), &owners[0], nullptr,
                                         error, sizeof(error)) == 0;) {
        count++;
    }
    assert_int_equal(count, 16 * 1024 * 1024 / (sizeof(key) + 16));
    close_client();
}

static void submitted_requests_that_nobody_answers_say_why(void **)
{
    struct regfast_completion done;
    assert_int_equal(regfast_open("127.0.0.1:1", nullptr, &client, error, sizeof(error)), 0);
    assert_int_equal(
        regfast_submit_match(client, "web", "k", 1, &owners[0], nullptr, error, sizeof(error)), 0);
    while (regfast_process(client, error, sizeof(error)) == 0) {
        struct pollfd entry = {.fd = regfast_fd(client), .events = POLLIN};
        assert_true(poll(&entry, 1, regfast_timeout_ms(client)) >= 0);
    }
    assert_int_equal(regfast_next_completion(client, &done), 1);
    assert_int_equal(done.code, REGFAST_EUNAVAILABLE);
    assert_string_equal(done.error, "127.0.0.1:1: cannot connect: Connection refused");
    regfast_close(client);
}

static void submitting_misused_says_so(void **)
{
    static const struct regfast_key large[] = {{all, 60 * 1000}, {all, 60 * 1000}};
    struct regfast_completion done;
    struct regfast_key keys[1025] = {{nullptr, 0}};
    assert_int_equal(regfast_open("127.0.0.1:1", nullptr, &client, error, sizeof(error)), 0);
    assert_int_equal(
        regfast_submit_match(nullptr, "web", "k", 1, owners, nullptr, error, sizeof(error)),
        -EINVAL);
    assert_int_equal(regfast_submit_match(client, nullptr, "k", 1, owners, nullptr, nullptr, 0),
                     -EINVAL);
    assert_int_equal(regfast_submit_match(client, "web", nullptr, 1, owners, nullptr, nullptr, 0),
                     -EINVAL);
    assert_int_equal(regfast_submit_match(client, "web", "k", 1, nullptr, nullptr, nullptr, 0),
                     -EINVAL);
    assert_int_equal(
        regfast_submit_match_many(client, "web", keys, 1, nullptr, nullptr, nullptr, 0), -EINVAL);
    assert_int_equal(
        regfast_submit_match_many(client, "web", keys, 1025, owners, nullptr, error, sizeof(error)),
        REGFAST_ELIMIT);
    assert_string_equal(error, "1025 keys: the first 1024 of them fill a request");
    assert_int_equal(
        regfast_submit_match_many(client, "web", large, 2, owners, nullptr, error, sizeof(error)),
        REGFAST_ELIMIT);
    assert_int_equal(regfast_next_completion(nullptr, &done), -EINVAL);
    assert_int_equal(regfast_next_completion(client, nullptr), -EINVAL);
    assert_int_equal(regfast_next_completion(client, &done), 0);
    assert_int_equal(regfast_fd(nullptr), -EINVAL);
    assert_int_equal(regfast_timeout_ms(nullptr), -1);
    assert_int_equal(regfast_timeout_ms(client), -1);
    assert_int_equal(regfast_process(nullptr, error, sizeof(error)), -EINVAL);
    assert_string_equal(error, "the client is NULL");
    regfast_close(client);
}

/* ---- threads ---- */

static void *call_often(void *context)
{
    char text[REGFAST_ERROR_SIZE];
    for (int i = 0; i < CALLS_COUNT; i++) {
        struct regfast_owner owner;
        int code = regfast_match(client, "web", &i, sizeof(i), &owner, text, sizeof(text));
        if (code < 0) {
            fprintf(stderr, "%s\n", text);
            return context;
        }
    }
    return nullptr;
}

static void client_with_a_thread_is_called_from_several(void **)
{
    pthread_t threads[THREADS_COUNT];
    struct regfast_watch *watch;
    struct regfast_watch_status status = {.size = sizeof(status)};
    const struct regfast_options options = {
        .size = sizeof(options), .background = 1, .call_timeout_ms = TIMEOUT_MS};
    open_client(&options);
    assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
    for (int i = 0; i < THREADS_COUNT; i++) {
        assert_int_equal(pthread_create(&threads[i], nullptr, call_often, client), 0);
    }
    uint64_t updates = 0;
    for (int i = 0; i < 5; i++) {
        assert_int_equal(regfast_watch_wait(watch, updates, TIMEOUT_MS, error, sizeof(error)), 0);
        assert_int_equal(regfast_watch_status(watch, &status), 0);
        updates = status.updates;
        for (int j = 0; j < REGISTRIES_COUNT; j++) {
            served_put(&registries[j], "web", "web-9", i % 2 == 0 ? "a:1" : "b:1", 1,
                       RF_MEMBER_ALIVE);
            served_publish(&registries[j]);
        }
    }
    for (int i = 0; i < THREADS_COUNT; i++) {
        void *failed = client;
        assert_int_equal(pthread_join(threads[i], &failed), 0);
        assert_null(failed);
    }
    close_client();
}

static void client_with_a_thread_completes_what_was_submitted(void **)
{
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    open_client(&options);
    submit_all();
    take(SUBMITTED_COUNT);
    close_client();
}

static struct regfast_watch *unchanged;

static void *wait_for_reply(void *result)
{
    struct regfast_owner owner;
    *(int *)result = regfast_match(client, "web", "k", 1, &owner, nullptr, 0);
    return nullptr;
}

static void *wait_for_update(void *result)
{
    *(int *)result = regfast_watch_wait(unchanged, 0, TIMEOUT_MS, nullptr, 0);
    return nullptr;
}

/* The registry is one that never replies. */
static void calls_of_other_threads_end_when_the_client_is_closed(void **)
{
    const struct regfast_options options = {
        .size = sizeof(options), .background = 1, .call_timeout_ms = TIMEOUT_MS};
    pthread_t threads[THREADS_COUNT];
    int results[THREADS_COUNT] = {};
    uint16_t port;
    int listener = listen_on_loopback(&port);
    snprintf(all, sizeof(all), "127.0.0.1:%u", port);
    assert_int_equal(regfast_open(all, &options, &client, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch(client, "web", &unchanged, error, sizeof(error)), 0);
    for (int i = 0; i < THREADS_COUNT; i++) {
        assert_int_equal(pthread_create(&threads[i], nullptr,
                                        i % 2 == 0 ? wait_for_reply : wait_for_update, &results[i]),
                         0);
    }
    served_sleep_ms(200); /* they wait */
    uint64_t begin_ms = served_now_ms();
    regfast_close(client);
    assert_true(served_now_ms() - begin_ms < TIMEOUT_MS / 2);
    for (int i = 0; i < THREADS_COUNT; i++) {
        assert_int_equal(pthread_join(threads[i], nullptr), 0);
        assert_int_equal(results[i], -ESHUTDOWN);
    }
    (void)close(listener);
}

/* ---- child processes ---- */

/* Runs `body` in a child; its result is the child's. */
static int in_child(int (*body)(void))
{
    int status = -1;
    pid_t child = fork();
    if (child == 0) {
        _exit(body());
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return status;
}

static struct regfast_watch *inherited;

static int use_in_child(void)
{
    struct regfast_owner owner;
    struct regfast_watch_status status = {.size = sizeof(status)};
    int code = regfast_fd(client) == REGFAST_EFORKED ? 0 : -1; /* it has none yet */
    if (code == 0) {
        code = regfast_match(client, "web", "k", 1, &owner, nullptr, 0);
    }
    struct pollfd entry = {.fd = regfast_fd(client), .events = POLLIN};
    for (int i = 0; i < SUBMITTED_COUNT && code == 0; i++) {
        code = regfast_submit_match(client, "web", &i, sizeof(i), &owners[i], nullptr, nullptr, 0);
    }
    for (int left = SUBMITTED_COUNT; left > 0 && code >= 0;) {
        struct regfast_completion done;
        (void)poll(&entry, 1, regfast_timeout_ms(client));
        code = regfast_process(client, nullptr, 0);
        while (code >= 0 && regfast_next_completion(client, &done) == 1) {
            code = done.code;
            left--;
        }
    }
    if (code == 0) {
        code = regfast_watch_status(inherited, &status) == REGFAST_EFORKED ? 0 : -1;
    }
    regfast_watch_close(inherited);
    regfast_close(client);
    return code < 0 ? 1 : 0;
}

static int close_in_child(void)
{
    regfast_watch_close(inherited);
    regfast_close(client);
    return 0;
}

static int close_unused_in_child(void)
{
    regfast_close(client);
    return 0;
}

static void client_goes_on_in_parent_and_child(void **)
{
    struct regfast_watch_status status = {.size = sizeof(status)};
    open_client(nullptr);
    assert_int_equal(regfast_watch(client, "web", &inherited, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch_wait(inherited, 0, TIMEOUT_MS, error, sizeof(error)), 0);
    assert_int_equal(in_child(use_in_child), 0);
    assert_int_equal(in_child(close_in_child), 0);
    assert_int_equal(in_child(close_unused_in_child), 0);
    match_is_right("k", 1);
    served_put(&registries[current()], "web", "web-9", "a:1", 1, RF_MEMBER_ALIVE);
    served_publish(&registries[current()]);
    assert_int_equal(regfast_watch_wait(inherited, 1, TIMEOUT_MS, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch_status(inherited, &status), 0);
    assert_int_equal(status.updates, 2); /* on the same connection: nothing was resent */
    close_client();
}

/* Closes all descriptors and opens files of its own, as a daemon does. Uses the client, and closes
 * it. Then each number must still mean the same file, with nothing in it. */
static int keep_own_files(int (*use)(void))
{
    constexpr int FIRST = 3;
    constexpr int FILES_COUNT = 64;
    struct stat before[FILES_COUNT];
    for (int fd = FIRST; fd < 1024; fd++) {
        (void)close(fd);
    }
    for (int i = 0; i < FILES_COUNT; i++) {
        if (memfd_create("own", 0) != FIRST + i || fstat(FIRST + i, &before[i]) < 0) {
            return 2;
        }
    }
    int code = use();
    for (int i = 0; i < FILES_COUNT; i++) {
        struct stat after;
        if (fstat(FIRST + i, &after) < 0 || after.st_ino != before[i].st_ino ||
            after.st_size != 0) {
            return 3;
        }
    }
    return code;
}

static int use_in_daemon(void)
{
    return keep_own_files(use_in_child);
}

static int close_in_daemon(void)
{
    return keep_own_files(close_in_child);
}

static void client_leaves_the_files_of_a_daemon_alone(void **)
{
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    const struct regfast_options *const both[] = {nullptr, &options};
    for (int i = 0; i < 2; i++) {
        open_client(both[i]);
        assert_int_equal(regfast_watch(client, "web", &inherited, error, sizeof(error)), 0);
        assert_int_equal(regfast_watch_wait(inherited, 0, TIMEOUT_MS, error, sizeof(error)), 0);
        if (both[i] == nullptr) { /* a child cannot use one that has a thread */
            assert_int_equal(in_child(use_in_daemon), 0);
        }
        assert_int_equal(in_child(close_in_daemon), 0);
        match_is_right("k", 1);
        close_client();
    }
}

/* A child that does nothing with the client, until the pipe's other end is closed. */
static pid_t start_idle_child(const int ends[2], int listener, int accepted)
{
    pid_t child = fork();
    if (child == 0) {
        char unused;
        (void)close(ends[1]);
        (void)close(listener);
        (void)close(accepted);
        _exit((int)read(ends[0], &unused, 1));
    }
    return child;
}

static void end_idle_child(pid_t child, const int ends[2])
{
    (void)close(ends[0]);
    (void)close(ends[1]);
    assert_int_equal(waitpid(child, nullptr, 0), child);
}

/* Opens the client on a registry of the test's own, with one request sent. Returns its end of the
 * connection; *ret_listener listens still. */
static int open_client_of_test(struct regfast_owner *owner, int *ret_listener)
{
    uint16_t port;
    int listener = listen_on_loopback(&port);
    snprintf(all, sizeof(all), "127.0.0.1:%u", port);
    assert_int_equal(regfast_open(all, nullptr, &client, error, sizeof(error)), 0);
    assert_int_equal(regfast_submit_match(client, "web", "k", 1, owner, nullptr, nullptr, 0), 0);
    assert_int_equal(regfast_process(client, error, sizeof(error)), 0);
    int accepted = accept(listener, nullptr, nullptr);
    assert_true(accepted >= 0);
    *ret_listener = listener;
    return accepted;
}

static void client_is_quiet_about_a_connection_that_only_a_child_has_still(void **)
{
    struct regfast_owner owner;
    struct regfast_completion done;
    int listener;
    int accepted = open_client_of_test(&owner, &listener);
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    pid_t child = start_idle_child(ends, listener, accepted);
    (void)close(listener);
    (void)close(accepted);
    struct pollfd entry = {.fd = regfast_fd(client), .events = POLLIN};
    while (regfast_next_completion(client, &done) == 0) {
        (void)poll(&entry, 1, regfast_timeout_ms(client));
        assert_true(regfast_process(client, error, sizeof(error)) >= 0);
    }
    assert_int_equal(done.code, REGFAST_EUNAVAILABLE);
    assert_int_equal(regfast_timeout_ms(client), -1);
    assert_int_equal(poll(&entry, 1, 0), 0);
    regfast_close(client);
    end_idle_child(child, ends);
}

static void registry_notices_the_end_of_a_connection_that_a_child_has_still(void **)
{
    struct regfast_owner owner;
    int listener;
    int accepted = open_client_of_test(&owner, &listener);
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    pid_t child = start_idle_child(ends, listener, accepted);
    regfast_close(client);
    char bytes[64];
    ssize_t size = 1;
    while (size > 0) { /* what was asked, and then the end */
        struct pollfd entry = {.fd = accepted, .events = POLLIN};
        assert_int_equal(poll(&entry, 1, TIMEOUT_MS), 1);
        size = read(accepted, bytes, sizeof(bytes));
    }
    assert_int_equal(size, 0);
    (void)close(listener);
    (void)close(accepted);
    end_idle_child(child, ends);
}

static int refuse_in_child(void)
{
    struct regfast_owner owner;
    struct regfast_watch *none;
    int code = regfast_match(client, "web", "k", 1, &owner, error, sizeof(error));
    bool is_refused = code == REGFAST_EFORKED &&
                      strstr(error, "cannot be used in a child process") != nullptr &&
                      regfast_watch(client, "web", &none, nullptr, 0) == REGFAST_EFORKED &&
                      regfast_process(client, nullptr, 0) == REGFAST_EFORKED;
    regfast_watch_close(inherited);
    regfast_close(client);
    return is_refused ? 0 : 1;
}

static void client_with_a_thread_stays_with_its_process(void **)
{
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    open_client(&options);
    assert_int_equal(regfast_watch(client, "web", &inherited, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch_wait(inherited, 0, TIMEOUT_MS, error, sizeof(error)), 0);
    assert_int_equal(in_child(refuse_in_child), 0);
    match_is_right("k", 1);
    close_client();
}

int main(int argc, char **argv)
{
    served_choose_io(argc, argv);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(call_after_its_registry_ended_is_answered_by_another),
        cmocka_unit_test(calls_during_rolling_restarts_are_all_answered),
        cmocka_unit_test(clients_begin_with_any_registry_or_in_order),
        cmocka_unit_test(registries_are_found_by_name_and_those_without_address_are_passed_over),
        cmocka_unit_test(options_that_are_too_short_or_nonsense_are_refused),
        cmocka_unit_test(submitted_requests_are_each_answered_once),
        cmocka_unit_test(submitted_requests_go_elsewhere_when_their_registry_ends),
        cmocka_unit_test(submitted_requests_mix_with_calls_that_wait),
        cmocka_unit_test(submitted_without_keys_is_done_at_once),
        cmocka_unit_test(submitted_requests_are_bounded_and_may_be_abandoned),
        cmocka_unit_test(submitted_requests_that_nobody_answers_say_why),
        cmocka_unit_test(submitting_misused_says_so),
        cmocka_unit_test(client_with_a_thread_is_called_from_several),
        cmocka_unit_test(client_with_a_thread_completes_what_was_submitted),
        cmocka_unit_test(calls_of_other_threads_end_when_the_client_is_closed),
        cmocka_unit_test(client_goes_on_in_parent_and_child),
        cmocka_unit_test(client_leaves_the_files_of_a_daemon_alone),
        cmocka_unit_test(client_is_quiet_about_a_connection_that_only_a_child_has_still),
        cmocka_unit_test(registry_notices_the_end_of_a_connection_that_a_child_has_still),
        cmocka_unit_test(client_with_a_thread_stays_with_its_process),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
