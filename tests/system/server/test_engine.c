/* SPDX-License-Identifier: MIT
 *
 * An engine without a worker, so that the test decides what happens between two waits.
 */
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/support/listener.h"
#include "tests/support/test_server.h"
#include "tests/support/time_limit.h"

constexpr int BACKLOG_MAX = 1000 * 1000;
constexpr int TIMEOUT_MS = 10 * 1000;

enum peer { PEER_STAYS, PEER_SENDS, PEER_CLOSES, PEER_RESETS, PEERS_COUNT };

static const uint8_t backlog[BACKLOG_MAX];
static struct rf_engine *engine;
static struct rf_engine_socket connection;

static int start_engine(void **)
{
    if (test_io == RF_IO_EPOLL) {
        return rf_engine_epoll_new(-1, &engine, nullptr);
    }
    unsigned features = 0;
    assert_int_equal(rf_engine_uring_probe(test_features_off, &features, nullptr), 0);
    return rf_engine_uring_new(-1, features, RF_ENGINE_BUFFERS_COUNT, &engine, nullptr);
}

static int end_engine(void **)
{
    rf_engine_free(engine);
    return 0;
}

static bool has_input_ended, is_closed; /* as the events of `connection` say */

static bool pauses_briefly; /* after each receive, as a worker may do */

static void run_round(uint64_t timeout_ns)
{
    struct rf_event event;
    assert_true(rf_engine_wait(engine, timeout_ns) >= 0);
    while (rf_engine_next(engine, &event)) {
        has_input_ended |= event.kind == RF_EVENT_RECEIVED && event.result <= 0;
        is_closed |= event.kind == RF_EVENT_CLOSED;
        if (event.kind == RF_EVENT_RECEIVED && event.result > 0 && pauses_briefly) {
            rf_engine_receive_pause(engine, &connection);
            rf_engine_receive_resume(engine, &connection);
        }
    }
}

static bool run_until(const bool *condition)
{
    for (uint64_t end_ms = test_now_ms() + TIMEOUT_MS; !*condition && test_now_ms() < end_ms;) {
        run_round(100 * RF_MS);
    }
    return *condition;
}

/* Opens `connection`, and leaves up to `size` bytes unread in it. Returns the peer's socket. */
static int open_with_backlog(size_t size, bool wants_bulk)
{
    uint16_t port;
    int listener = listen_on_loopback(&port);
    const int room = 4 * BACKLOG_MAX;
    if (setsockopt(listener, SOL_SOCKET, SO_RCVBUFFORCE, &room, sizeof(room)) < 0) { /* not root */
        assert_int_equal(setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &room, sizeof(room)), 0);
    }
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int peer_fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(peer_fd, (struct sockaddr *)&address, sizeof(address)), 0);
    int fd = accept4(listener, nullptr, nullptr, test_io == RF_IO_EPOLL ? SOCK_NONBLOCK : 0);
    assert_true(fd >= 0);
    close(listener);
    connection = (struct rf_engine_socket){.wants_bulk = wants_bulk};
    has_input_ended = is_closed = false;
    rf_engine_open(engine, &connection, fd);
    for (int i = 0; i < 12; i++) { /* after these, each socket has a multishot receive */
        test_send(peer_fd, backlog, 1);
        run_round(100 * RF_MS);
    }
    assert_true(send(peer_fd, backlog, size, MSG_DONTWAIT) > 0);
    return peer_fd;
}

static void close_peer(int peer_fd, enum peer peer)
{
    const struct linger linger = {.l_onoff = peer == PEER_RESETS};
    assert_int_equal(setsockopt(peer_fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger)), 0);
    close(peer_fd);
}

static bool close_ends(size_t size, enum peer peer, bool is_paused)
{
    int peer_fd = open_with_backlog(size, true);
    if (is_paused) {
        rf_engine_receive_pause(engine, &connection);
    }
    rf_engine_close(engine, &connection);
    if (peer == PEER_CLOSES || peer == PEER_RESETS) {
        close_peer(peer_fd, peer);
        return run_until(&is_closed);
    }
    if (peer == PEER_SENDS) {
        (void)!send(peer_fd, backlog, 1, MSG_DONTWAIT | MSG_NOSIGNAL); /* it may be reset already */
    }
    (void)run_until(&is_closed);
    close(peer_fd);
    return is_closed;
}

static void closed_socket_ends_whatever_is_unread_and_whatever_its_peer_does(void **)
{
    for (size_t size = 1; size <= BACKLOG_MAX; size *= 10) {
        for (enum peer peer = 0; peer < PEERS_COUNT; peer++) {
            if (!close_ends(size, peer, false) || !close_ends(size, peer, true)) {
                fail_msg("no RF_EVENT_CLOSED: %zu bytes unread, peer %d", size, (int)peer);
            }
        }
    }
}

static void end_of_a_peer_is_seen_behind_any_backlog(void **)
{
    for (size_t size = 1; size <= BACKLOG_MAX; size *= 10) {
        for (enum peer peer = PEER_CLOSES; peer <= PEER_RESETS; peer++) {
            close_peer(open_with_backlog(size, false), peer);
            if (!run_until(&has_input_ended)) {
                fail_msg("no end of input: %zu bytes unread, peer %d", size, (int)peer);
            }
            rf_engine_close(engine, &connection);
            assert_true(run_until(&is_closed));
        }
    }
}

static void end_of_a_peer_is_seen_after_pauses(void **state)
{
    pauses_briefly = true;
    end_of_a_peer_is_seen_behind_any_backlog(state);
    pauses_briefly = false;
}

constexpr int SIGNALS_COUNT = 2000;
static atomic_int handled_count;

/* Sends a byte or wakes the engine as soon as the previous event is handled, and thus at about the
 * time when the engine falls asleep. */
static void *signal_engine(void *context)
{
    const int *peer_fd = context;
    for (int i = 0; i < SIGNALS_COUNT; i++) {
        while (atomic_load(&handled_count) < i) {
            (void)usleep(1);
        }
        if (i % 2 == 0) {
            test_send(*peer_fd, backlog, 1);
        } else {
            rf_engine_wake(engine);
        }
    }
    return nullptr;
}

static void each_event_ends_a_sleep(void **)
{
    int pair[2];
    const int type = SOCK_STREAM | (test_io == RF_IO_EPOLL ? SOCK_NONBLOCK : 0);
    assert_int_equal(socketpair(AF_UNIX, type, 0, pair), 0);
    connection = (struct rf_engine_socket){};
    is_closed = false;
    rf_engine_open(engine, &connection, pair[0]);
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, nullptr, signal_engine, &pair[1]), 0);
    while (atomic_load(&handled_count) < SIGNALS_COUNT) {
        const uint64_t start_ms = test_now_ms();
        assert_true(rf_engine_wait(engine, TEST_TIMEOUT_MS * RF_MS) >= 0);
        assert_true(test_now_ms() - start_ms < TEST_TIMEOUT_MS);
        struct rf_event event;
        while (rf_engine_next(engine, &event)) {
            atomic_fetch_add(&handled_count, 1);
        }
    }
    assert_int_equal(pthread_join(thread, nullptr), 0);
    rf_engine_close(engine, &connection);
    assert_true(run_until(&is_closed));
    close(pair[1]);
}

static bool is_running(pid_t process)
{
    char path[32];
    snprintf(path, sizeof(path), "/proc/%d/stat", process);
    FILE *file = fopen(path, "re");
    assert_non_null(file);
    char state = 0;
    assert_int_equal(fscanf(file, "%*d (%*[^)]) %c", &state), 1);
    (void)fclose(file);
    return state == 'R' || state == 'D';
}

static void timeout_counts_the_time_for_which_the_process_is_stopped(void **state)
{
    constexpr int SLEEP_MS = 3000;
    int started[2];
    assert_int_equal(pipe(started), 0);
    const pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        _exit(start_engine(state) < 0 || write(started[1], "", 1) != 1 ||
              rf_engine_wait(engine, SLEEP_MS * RF_MS) < 0);
    }
    close(started[1]);
    char byte;
    assert_int_equal(read(started[0], &byte, 1), 1);
    close(started[0]);
    while (is_running(child)) {
        test_sleep_ms(1);
    }
    assert_int_equal(kill(child, SIGSTOP), 0);
    test_sleep_ms(SLEEP_MS);
    assert_int_equal(kill(child, SIGCONT), 0);
    const uint64_t start_ms = test_now_ms();
    int status;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_in_time(test_now_ms() - start_ms < SLEEP_MS - 500);
}

int main(int argc, char **argv)
{
    test_choose_engine(argc, argv);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            closed_socket_ends_whatever_is_unread_and_whatever_its_peer_does, start_engine,
            end_engine),
        cmocka_unit_test_setup_teardown(end_of_a_peer_is_seen_behind_any_backlog, start_engine,
                                        end_engine),
        cmocka_unit_test_setup_teardown(end_of_a_peer_is_seen_after_pauses, start_engine,
                                        end_engine),
        cmocka_unit_test_setup_teardown(each_event_ends_a_sleep, start_engine, end_engine),
        cmocka_unit_test(timeout_counts_the_time_for_which_the_process_is_stopped),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
