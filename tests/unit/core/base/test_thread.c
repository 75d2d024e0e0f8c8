/* SPDX-License-Identifier: MIT */
#include "core/base/thread.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

static void *read_mask(void *context)
{
    (void)pthread_sigmask(SIG_SETMASK, nullptr, context);
    return context;
}

static void thread_takes_no_signals_and_its_starter_those_that_it_took(void **)
{
    pthread_t thread;
    sigset_t mask;
    void *returned;
    assert_int_equal(rf_thread_start(&thread, read_mask, &mask), 0);
    assert_int_equal(pthread_join(thread, &returned), 0);
    assert_ptr_equal(returned, &mask);
    assert_int_equal(sigismember(&mask, SIGTERM), 1);
    assert_int_equal(sigismember(&mask, SIGXFSZ), 1);
    (void)read_mask(&mask);
    assert_int_equal(sigismember(&mask, SIGTERM), 0);
}

static void *count_one(void *item)
{
    ++*(int *)item;
    return nullptr;
}

static void each_item_is_run_once(void **)
{
    int items[150] = {};
    rf_thread_each(count_one, items, 150, sizeof(items[0]));
    for (size_t i = 0; i < 150; i++) {
        assert_int_equal(items[i], 1);
    }
    rf_thread_each(count_one, nullptr, 0, sizeof(items[0]));
}

static void a_child_has_its_own_process_id_even_without_fork_handlers(void **)
{
    int status;
    assert_int_equal(rf_process_id(), getpid());
    const pid_t child = _Fork();
    if (child == 0) {
        (void)syscall(SYS_exit_group, rf_process_id() != getpid()); /* past the sanitizers' hooks */
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_int_equal(rf_process_id(), getpid());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(thread_takes_no_signals_and_its_starter_those_that_it_took),
        cmocka_unit_test(each_item_is_run_once),
        cmocka_unit_test(a_child_has_its_own_process_id_even_without_fork_handlers),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
