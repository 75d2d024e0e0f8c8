/* SPDX-License-Identifier: MIT
 *
 * callers threads|submitted REGISTRIES TIMEOUT_S OWNER... - see test_concurrent_lookups.py.
 */
#include <err.h>
#include <poll.h>
#include <pthread.h>
#include <regfast.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

constexpr int CALLERS_MAX = 256;
constexpr int KEY_SIZE = 32;

static struct caller {
    atomic_size_t position;
    struct regfast_owner owner;
    pthread_t thread;
} callers[CALLERS_MAX];

static struct regfast_client *client;
static char **owners;
static size_t owners_count;
static atomic_bool is_stopping;
static int new_callers_fd; /* counts the callers that the event loop has yet to start */
static thread_local char error[REGFAST_ERROR_SIZE];

static void require(bool condition, const char *message)
{
    if (!condition) {
        warnx("%s", message);
        _exit(1);
    }
}

static size_t format_key(const struct caller *caller, char key[KEY_SIZE])
{
    return (size_t)snprintf(key, KEY_SIZE, "key-%zu", caller->position % owners_count);
}

static void check_answer(struct caller *caller)
{
    const char *expected = owners[caller->position % owners_count];
    require(strcmp(caller->owner.id, expected) == 0, "a call got a wrong owner");
    caller->position++;
}

static void *call_repeatedly(void *context)
{
    struct caller *caller = context;
    while (!is_stopping) {
        char key[KEY_SIZE];
        const size_t size = format_key(caller, key);
        const int code =
            regfast_match(client, "web", key, size, &caller->owner, error, sizeof(error));
        require(code == 0, error);
        check_answer(caller);
    }
    return nullptr;
}

static void submit(struct caller *caller)
{
    char key[KEY_SIZE];
    const size_t size = format_key(caller, key);
    const int code = regfast_submit_match(client, "web", key, size, &caller->owner, caller, error,
                                          sizeof(error));
    require(code == 0, error);
}

static void *run_event_loop(void *context)
{
    struct caller *next = context;
    while (!is_stopping) {
        struct pollfd inputs[] = {{regfast_fd(client), POLLIN, 0}, {new_callers_fd, POLLIN, 0}};
        (void)poll(inputs, 2, regfast_timeout_ms(client));
        eventfd_t one;
        while (eventfd_read(new_callers_fd, &one) == 0) {
            submit(next++);
        }
        require(regfast_process(client, error, sizeof(error)) >= 0, error);
        struct regfast_completion completion;
        while (regfast_next_completion(client, &completion) == 1) {
            require(completion.code == 0, completion.error);
            check_answer(completion.user);
            submit(completion.user);
        }
    }
    return nullptr;
}

static void start_caller(size_t index, bool has_threads)
{
    struct caller *caller = &callers[index];
    caller->position = index;
    if (has_threads || index == 0) {
        const int code = pthread_create(&caller->thread, nullptr,
                                        has_threads ? call_repeatedly : run_event_loop, caller);
        require(code == 0, "a thread could not be started");
    }
    if (!has_threads) {
        require(eventfd_write(new_callers_fd, 1) == 0, "the event loop could not be woken");
    }
}

static void await_progress(size_t count)
{
    size_t goals[CALLERS_MAX];
    for (size_t i = 0; i < count; i++) {
        goals[i] = callers[i].position + 2;
    }
    for (size_t i = 0; i < count; i++) {
        while (callers[i].position < goals[i]) {
            (void)usleep(1000);
        }
    }
}

int main(int argc, char **argv)
{
    const bool has_threads = strcmp(argv[1], "threads") == 0;
    const struct regfast_options options = {.size = sizeof(options),
                                            .call_timeout_ms = 1000 * (uint32_t)atoi(argv[3]),
                                            .background = has_threads,
                                            .no_discovery = 1};
    require(regfast_open(argv[2], &options, &client, error, sizeof(error)) == 0, error);
    owners = argv + 4;
    owners_count = (size_t)argc - 4;
    new_callers_fd = eventfd(0, EFD_NONBLOCK | EFD_SEMAPHORE);

    size_t count = 0;
    char line[32];
    while (fgets(line, sizeof(line), stdin) != nullptr) {
        size_t wanted = 0;
        if (sscanf(line, "callers %zu", &wanted) != 1) {
            await_progress(count);
        }
        require(wanted <= CALLERS_MAX, "too many callers");
        while (count < wanted) {
            start_caller(count++, has_threads);
        }
        puts("");
        (void)fflush(stdout);
    }
    is_stopping = true;
    for (size_t i = 0; i < count && (has_threads || i == 0); i++) {
        (void)pthread_join(callers[i].thread, nullptr);
    }
    regfast_close(client);
    return 0;
}
