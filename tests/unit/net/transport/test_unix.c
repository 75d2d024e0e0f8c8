/* SPDX-License-Identifier: MIT
 *
 * test_unix.c - what happens to the file of a listening Unix socket.
 */
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "net/transport/unix.h"

static char directory[] = "/tmp/test_unix.XXXXXX";
static char socket_path[64];

static struct rf_unix_listener start(void)
{
    struct rf_unix_listener listener;
    assert_int_equal(rf_unix_listener_open(socket_path, &listener, nullptr), 0);
    return listener;
}

/* The path leads to this listener, which sees who has connected. */
static void assert_serves(const struct rf_unix_listener *listener)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof(address.sun_path), "%s", socket_path);
    const int client = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(connect(client, (struct sockaddr *)&address, sizeof(address)), 0);
    const int accepted = accept(listener->fd, nullptr, nullptr);
    assert_int_equal(rf_unix_peer(accepted).pid, getpid());
    assert_int_equal(rf_unix_peer(accepted).uid, getuid());
    close(accepted);
    close(client);
}

static void socket_is_its_owners_and_goes_with_it(void **)
{
    mode_t before = umask(0);
    struct rf_unix_listener first = start();
    umask(before);
    struct stat status;
    assert_int_equal(lstat(socket_path, &status), 0);
    assert_true(S_ISSOCK(status.st_mode));
    assert_int_equal(status.st_mode & 07777, 0600);
    rf_unix_listener_close(&first);
    assert_int_equal(rmdir(directory), 0); /* neither socket nor lock is in it */
    assert_int_equal(mkdir(directory, 0700), 0);
}

static void socket_that_is_served_is_refused(void **)
{
    struct rf_unix_listener first = start();
    struct rf_unix_listener second;
    struct rf_error err = {};
    assert_int_equal(rf_unix_listener_open(socket_path, &second, &err), -EADDRINUSE);
    assert_non_null(strstr(err.text, "another process serves it"));
    assert_serves(&first);
    rf_unix_listener_close(&first);
}

static void socket_of_another_program_is_left_alone(void **)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof(address.sun_path), "%s", socket_path);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(listen(fd, 1), 0);
    struct rf_unix_listener second;
    struct rf_error err = {};
    assert_int_equal(rf_unix_listener_open(socket_path, &second, &err), -EADDRINUSE);
    close(fd);
    assert_int_equal(unlink(socket_path), 0);
}

static void socket_of_a_killed_process_is_replaced(void **)
{
    int ready[2];
    assert_int_equal(pipe(ready), 0);
    pid_t child = fork();
    if (child == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* also if the test ends early */
        struct rf_unix_listener killed;
        char byte = rf_unix_listener_open(socket_path, &killed, nullptr) == 0 ? 'y' : 'n';
        (void)!write(ready[1], &byte, 1);
        pause();
        _exit(1);
    }
    char byte = 'n';
    assert_int_equal(read(ready[0], &byte, 1), 1);
    assert_int_equal(byte, 'y');
    assert_int_equal(kill(child, SIGKILL), 0);
    assert_int_equal(waitpid(child, nullptr, 0), child);
    close(ready[0]);
    close(ready[1]);
    assert_int_equal(access(socket_path, F_OK), 0);
    struct rf_unix_listener first = start();
    assert_serves(&first);
    rf_unix_listener_close(&first);
}

static void socket_never_replaces_what_is_no_socket(void **)
{
    FILE *file = fopen(socket_path, "w");
    assert_non_null(file);
    fclose(file);
    struct rf_unix_listener listener;
    struct rf_error err = {};
    assert_int_equal(rf_unix_listener_open(socket_path, &listener, &err), -EEXIST);
    assert_non_null(strstr(err.text, "not a socket"));
    assert_int_equal(unlink(socket_path), 0);
}

static void socket_that_was_replaced_is_not_removed(void **)
{
    struct rf_unix_listener first = start();
    assert_int_equal(unlink(socket_path), 0);
    FILE *file = fopen(socket_path, "w");
    assert_non_null(file);
    fclose(file);
    rf_unix_listener_close(&first);
    assert_int_equal(unlink(socket_path), 0);
}

static void socket_names_the_limit_of_a_path(void **)
{
    char path[RF_UNIX_PATH_SIZE_MAX + 2];
    memset(path, 'a', sizeof(path) - 1);
    path[sizeof(path) - 1] = '\0';
    struct rf_unix_listener listener;
    struct rf_error err = {};
    assert_int_equal(rf_unix_listener_open(path, &listener, &err), -ENAMETOOLONG);
    assert_non_null(strstr(err.text, "path of 108 bytes, allowed are 107"));
    assert_int_equal(rf_unix_listener_open("", &listener, &err), -EINVAL);
    assert_int_equal(rf_unix_listener_open("/nonexistent/a.sock", &listener, &err), -ENOENT);
    assert_non_null(strstr(err.text, "/nonexistent/a.sock"));
}

/* Many at once, of which exactly one may win: the file is there already, left by a killed one. */
static void *open_one(void *context)
{
    struct rf_unix_listener *listener = context;
    if (rf_unix_listener_open(socket_path, listener, nullptr) < 0) {
        listener->fd = -1;
    }
    return nullptr;
}

static void socket_goes_to_one_of_many_that_start_at_once(void **)
{
    constexpr int ROUNDS = 50;
    constexpr int THREADS = 4;
    for (int round = 0; round < ROUNDS; round++) {
        struct sockaddr_un address = {.sun_family = AF_UNIX};
        snprintf(address.sun_path, sizeof(address.sun_path), "%s", socket_path);
        int stale = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
        assert_int_equal(bind(stale, (struct sockaddr *)&address, sizeof(address)), 0);
        close(stale);
        struct rf_unix_listener sockets[THREADS];
        pthread_t threads[THREADS];
        for (int i = 0; i < THREADS; i++) {
            assert_int_equal(pthread_create(&threads[i], nullptr, open_one, &sockets[i]), 0);
        }
        int winners = 0;
        for (int i = 0; i < THREADS; i++) {
            assert_int_equal(pthread_join(threads[i], nullptr), 0);
            winners += sockets[i].fd >= 0;
        }
        assert_int_equal(winners, 1);
        for (int i = 0; i < THREADS; i++) {
            if (sockets[i].fd >= 0) {
                rf_unix_listener_close(&sockets[i]);
            }
        }
        assert_int_not_equal(access(socket_path, F_OK), 0);
    }
}

static int set_up(void **)
{
    if (mkdtemp(directory) == nullptr) {
        return -1;
    }
    snprintf(socket_path, sizeof(socket_path), "%s/admin.sock", directory);
    return 0;
}

static int tear_down(void **)
{
    (void)unlink(socket_path);
    return rmdir(directory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(socket_is_its_owners_and_goes_with_it),
        cmocka_unit_test(socket_that_is_served_is_refused),
        cmocka_unit_test(socket_of_another_program_is_left_alone),
        cmocka_unit_test(socket_of_a_killed_process_is_replaced),
        cmocka_unit_test(socket_never_replaces_what_is_no_socket),
        cmocka_unit_test(socket_that_was_replaced_is_not_removed),
        cmocka_unit_test(socket_names_the_limit_of_a_path),
        cmocka_unit_test(socket_goes_to_one_of_many_that_start_at_once),
    };
    return cmocka_run_group_tests_name("unix", tests, set_up, tear_down);
}
