/* SPDX-License-Identifier: MIT
 *
 * test_watching.c - watches of libregfast against real servers that change, end and come back, and
 * against some that only pretend to be there.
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
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/c/connection/client.h"
#include "client/c/connection/watches.h"
#include "client/c/regfast.h"
#include "client/c/replica/private.h"
#include "core/base/clock.h"
#include "core/wire/wire.h"
#include "tests/support/listener.h"
#include "tests/support/served_io.h"
#include "tests/support/time_limit.h"

constexpr int HEARTBEAT_MS = 400; /* two of them must do for an answer of a busy host */
constexpr int KEYS_COUNT = 200;

static struct served first, second;
static struct regfast_client *client;
static struct regfast_watch *watch;
static char error[REGFAST_ERROR_SIZE];

static void open_client(const char *registries, bool background, bool discover)
{
    const struct regfast_options options = {.size = sizeof(options),
                                            .background = background,
                                            .in_order = 1,
                                            .no_discovery = !discover,
                                            .heartbeat_ms = HEARTBEAT_MS};
    assert_int_equal(regfast_open(registries, &options, &client, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
}

static void open_client_of_both(bool background)
{
    char registries[80];
    snprintf(registries, sizeof(registries), "%s,%s", first.addr, second.addr);
    open_client(registries, background, false);
}

static struct regfast_watch_status status(void)
{
    struct regfast_watch_status now = {.size = sizeof(now)};
    assert_int_equal(regfast_watch_status(watch, &now), 0);
    return now;
}

/* Drives the client, or lets its thread do it, until the status is so. */
static void eventually(bool (*is_so)(const struct regfast_watch_status *status))
{
    uint64_t end_ms = served_now_ms() + TIMEOUT_MS;
    for (;;) {
        struct regfast_watch_status now = status();
        if (is_so(&now)) {
            return;
        }
        if (served_now_ms() > end_ms) {
            fail_msg("state %u, updates %llu, refused %llu, full copies %llu, of '%s'", now.state,
                     (unsigned long long)now.updates, (unsigned long long)now.refused,
                     (unsigned long long)now.resyncs, now.registry);
        }
        (void)regfast_watch_wait(watch, now.updates, 10, error, sizeof(error));
    }
}

static bool is_live(const struct regfast_watch_status *now)
{
    return now->state == REGFAST_WATCH_LIVE;
}

static bool is_stale(const struct regfast_watch_status *now)
{
    return now->state == REGFAST_WATCH_STALE;
}

static bool is_live_at_second(const struct regfast_watch_status *now)
{
    return is_live(now) && strcmp(now->registry, second.addr) == 0;
}

static bool has_five_alive(const struct regfast_watch_status *now)
{
    return now->in_ring_count == 5;
}

static bool has_refused(const struct regfast_watch_status *now)
{
    return now->refused > 0;
}

/* The answers given here are those of the registry's own catalog. */
static void answers_as(struct served *served)
{
    struct regfast_reader *reader;
    struct regfast_owner owner;
    assert_int_equal(regfast_reader_new(watch, &reader, nullptr, 0), 0);
    for (int i = 0; i < KEYS_COUNT; i++) {
        assert_int_equal(regfast_local_match(reader, &i, sizeof(i), &owner), 0);
        assert_string_equal(owner.id, served_owner(served, "web", &i, sizeof(i)));
    }
    regfast_reader_free(reader);
}

static uint64_t info_number(const char *name)
{
    struct regfast_info_list *list;
    uint64_t number = UINT64_MAX;
    assert_int_equal(regfast_info(client, &list, error, sizeof(error)), 0);
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(list->entries[i]->name, name) == 0) {
            number = list->entries[i]->number;
        }
    }
    regfast_info_list_free(list);
    return number;
}

static void put_two_more(struct served *served)
{
    served_put(served, "web", "web-5", "10.0.0.5:80", 500, RF_MEMBER_ALIVE);
    served_put(served, "web", "web-6", "10.0.0.6:80", 100, RF_MEMBER_ALIVE);
    served_publish(served);
}

/* ---- tests ---- */

static void watch_knows_what_the_registry_knows_and_what_changes(void **)
{
    struct regfast_member_list *list = nullptr;
    struct regfast_member_list *asked;
    served_begin(&first, nullptr);
    open_client(first.addr, false, false);
    assert_int_equal(status().state, REGFAST_WATCH_EMPTY);
    assert_int_equal(regfast_watch_members(watch, &list, error, sizeof(error)), REGFAST_ENOTREADY);
    assert_int_equal(regfast_watch_wait(watch, 0, TIMEOUT_MS, error, sizeof(error)), 0);
    answers_as(&first);
    assert_int_equal(regfast_watch_members(watch, &list, error, sizeof(error)), 0);
    assert_int_equal(regfast_members(client, "web", &asked, error, sizeof(error)), 0);
    assert_int_equal(list->count, asked->count);
    assert_int_equal(list->version, asked->version);
    assert_int_equal(list->digest, asked->digest);
    for (size_t i = 0; i < list->count; i++) {
        assert_string_equal(list->members[i]->id, asked->members[i]->id);
        assert_int_equal(list->members[i]->state, asked->members[i]->state);
    }
    regfast_member_list_free(list);
    regfast_member_list_free(asked);
    assert_string_equal(status().registry, first.addr);
    assert_int_equal(status().resyncs, 0);

    put_two_more(&first);
    eventually(has_five_alive);
    answers_as(&first);
    assert_int_equal(regfast_watch_wait(watch, status().updates, 1, error, sizeof(error)),
                     -ETIMEDOUT);
    assert_string_equal(error, "watch of group 'web': no update in time");
    regfast_close(client); /* the watch too */
    served_stop(&first);
}

/* A second client shows when the registry has sent each update. */
static void updates_that_have_arrived_are_published_together(void **)
{
    constexpr int CHANGES = 20;
    served_begin(&first, nullptr);
    open_client(first.addr, false, false);
    eventually(is_live);
    struct regfast_client *late_client = client;
    struct regfast_watch *late_watch = watch;
    open_client(first.addr, false, false);
    eventually(is_live);
    for (uint32_t i = 0; i < CHANGES; i++) {
        const uint64_t updates = status().updates;
        served_put(&first, "web", "web-5", "10.0.0.5:80", 1 + i, RF_MEMBER_ALIVE);
        served_publish(&first);
        assert_int_equal(regfast_watch_wait(watch, updates, TIMEOUT_MS, error, sizeof(error)), 0);
    }
    const uint64_t version = status().version;
    regfast_close(client);
    client = late_client;
    watch = late_watch;
    while (status().version != version) {
        assert_int_equal(
            regfast_watch_wait(watch, status().updates, TIMEOUT_MS, error, sizeof(error)), 0);
    }
    assert_true(status().updates < CHANGES / 2);
    answers_as(&first);
    regfast_close(client);
    served_stop(&first);
}

static void watch_is_kept_current_by_calls_and_by_an_event_loop(void **)
{
    struct regfast_owner owner;
    served_begin(&first, nullptr);
    open_client(first.addr, false, false);
    uint64_t end_ms = served_now_ms() + TIMEOUT_MS;
    while (status().state != REGFAST_WATCH_LIVE) {
        assert_int_equal(regfast_match(client, "web", "k", 1, &owner, error, sizeof(error)), 0);
        assert_true(served_now_ms() < end_ms);
    }
    put_two_more(&first);
    while (status().in_ring_count != 5) {
        struct pollfd entry = {.fd = regfast_fd(client), .events = POLLIN};
        assert_true(poll(&entry, 1, regfast_timeout_ms(client)) >= 0);
        assert_int_equal(regfast_process(client, error, sizeof(error)), 0);
        assert_true(served_now_ms() < end_ms);
    }
    regfast_watch_close(watch);
    regfast_close(client);
    served_stop(&first);
}

/* What came while nobody looked was in time. */
static void watch_outlives_a_program_that_polls_late(void **)
{
    constexpr int SLOW_HEARTBEAT_MS = 400;
    const struct regfast_options options = {.size = sizeof(options),
                                            .heartbeat_ms = SLOW_HEARTBEAT_MS};
    served_begin(&first, nullptr);
    assert_int_equal(regfast_open(first.addr, &options, &client, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch_wait(watch, 0, TIMEOUT_MS, error, sizeof(error)), 0);
    for (int i = 0; i < 2; i++) {
        served_sleep_ms(5 * SLOW_HEARTBEAT_MS);
        assert_int_equal(regfast_process(client, error, sizeof(error)), 0); /* sends a heartbeat */
    }
    assert_int_equal(info_number("connections_accepted"), 1);
    regfast_close(client);
    served_stop(&first);
}

static void watch_goes_on_with_another_registry_when_its_own_ends(void **)
{
    served_begin(&first, nullptr);
    served_begin(&second, nullptr);
    open_client_of_both(true);
    assert_int_equal(regfast_watch_wait(watch, 0, TIMEOUT_MS, error, sizeof(error)), 0);
    assert_string_equal(status().registry, first.addr);
    put_two_more(&second);
    served_stop(&first);
    eventually(has_five_alive);
    assert_string_equal(status().registry, second.addr);
    answers_as(&second);
    regfast_close(client);
    served_stop(&second);
}

static void watch_answers_while_every_registry_is_gone_and_goes_on_when_one_is_back(void **)
{
    struct regfast_reader *reader;
    struct regfast_owner before;
    struct regfast_owner after;
    served_begin(&first, nullptr);
    open_client(first.addr, true, false);
    eventually(is_live);
    assert_int_equal(regfast_reader_new(watch, &reader, nullptr, 0), 0);
    assert_int_equal(regfast_local_match(reader, "k", 1, &before), 0);
    served_stop(&first);
    eventually(is_stale);
    assert_int_equal(regfast_local_match(reader, "k", 1, &after), 0);
    assert_string_equal(after.id, before.id);
    assert_int_equal(regfast_watch_wait(watch, status().updates, 100, error, sizeof(error)),
                     -ETIMEDOUT);
    assert_non_null(strstr(error, "the last failure"));
    served_begin(&first, first.addr);
    eventually(is_live);
    put_two_more(&first);
    eventually(has_five_alive);
    answers_as(&first);
    regfast_reader_free(reader);
    regfast_close(client);
    served_stop(&first);
}

/* The second one has just started and knows no members. */
static void watch_is_not_emptied_by_a_registry_that_knows_less(void **)
{
    struct rf_error err;
    struct regfast_reader *reader;
    struct regfast_owner owner;
    served_begin(&first, nullptr);
    served_check(served_start(&second, nullptr, served_io, &err), &err);
    /* Until a registry lists itself, it reports that it is still starting. */
    served_put(&second, RF_REGISTRY_GROUP, "second", second.addr, 100, RF_MEMBER_ALIVE);
    served_publish(&second);
    open_client_of_both(true);
    eventually(is_live);
    assert_int_equal(regfast_reader_new(watch, &reader, nullptr, 0), 0);
    served_stop(&first);
    eventually(has_refused);
    assert_int_equal(status().state, REGFAST_WATCH_STALE);
    assert_int_equal(regfast_local_match(reader, "k", 1, &owner), 0);
    assert_int_equal(regfast_watch_wait(watch, status().updates, 1, error, sizeof(error)),
                     -ETIMEDOUT);
    char expected[REGFAST_ERROR_SIZE];
    snprintf(expected, sizeof(expected),
             "watch of group 'web': no update in time; not applied: %s: group 'web' is "
             "unknown there; the registry may have just started",
             second.addr);
    assert_string_equal(error, expected);
    served_put_standard(&second);
    served_publish(&second);
    eventually(is_live_at_second);
    answers_as(&second);
    regfast_reader_free(reader);
    regfast_close(client);
    served_stop(&second);
}

static void watch_believes_a_registry_with_other_members(void **)
{
    struct rf_error err;
    served_begin(&first, nullptr);
    open_client(first.addr, false, false);
    eventually(is_live);
    served_stop(&first);
    served_check(served_start(&first, first.addr, served_io, &err), &err);
    served_put(&first, "web", "web-9", "a:1", 1, RF_MEMBER_ALIVE);
    served_publish(&first);
    assert_int_equal(regfast_watch_wait(watch, 1, TIMEOUT_MS, error, sizeof(error)), 0);
    assert_int_equal(status().updates, 2);
    answers_as(&first);
    regfast_close(client);
    served_stop(&first);
}

static void *wait_shortly(void *context)
{
    (void)regfast_watch_wait(watch, status().updates, 400, nullptr, 0);
    return context;
}

static void watch_is_waited_for_no_longer_while_another_thread_has_the_client(void **)
{
    pthread_t thread;
    struct timespec end;
    served_begin(&first, nullptr);
    open_client(first.addr, true, false);
    eventually(is_live);
    assert_int_equal(pthread_create(&thread, nullptr, wait_shortly, nullptr), 0);
    served_sleep_ms(100); /* it waits */
    assert_int_equal(rf_client_enter(client, UINT64_MAX, nullptr), 0);
    assert_int_equal(regfast_watch_wait(watch, 0, 0, error, sizeof(error)), 0); /* is known */
    assert_int_equal(regfast_watch_wait(watch, 1, 1, error, sizeof(error)), -ETIMEDOUT);
    clock_gettime(CLOCK_REALTIME, &end);
    end.tv_sec += 10;
    int code = pthread_timedjoin_np(thread, nullptr, &end);
    rf_client_leave(client);
    assert_int_equal(code, 0);
    regfast_close(client);
    served_stop(&first);
}

static void watch_of_a_group_that_is_not_there_knows_that_and_when_it_comes(void **)
{
    struct regfast_reader *reader;
    struct regfast_owner owner;
    served_begin(&first, nullptr);
    open_client(first.addr, false, false);
    regfast_watch_close(watch);
    assert_int_equal(regfast_watch(client, "later", &watch, error, sizeof(error)), 0);
    eventually(is_live);
    assert_int_equal(regfast_reader_new(watch, &reader, nullptr, 0), 0);
    assert_int_equal(regfast_local_match(reader, "k", 1, &owner), REGFAST_ENOTFOUND);
    uint64_t updates = status().updates;
    served_put(&first, "later", "l-1", "10.1.0.1:80", 10, RF_MEMBER_ALIVE);
    served_publish(&first);
    assert_int_equal(regfast_watch_wait(watch, updates, TIMEOUT_MS, error, sizeof(error)), 0);
    assert_int_equal(regfast_local_match(reader, "k", 1, &owner), 0);
    assert_string_equal(owner.id, "l-1");
    regfast_reader_free(reader);
    regfast_close(client);
    served_stop(&first);
}

/* A connection can have 256 watches, ended ones included; a client, 256 at a time. */
static void watches_are_255_at_a_time_and_any_number_in_turn(void **)
{
    static struct regfast_watch *watches[REGFAST_WATCHES_MAX];
    struct regfast_watch *one_more = nullptr;
    char group[16];
    served_begin(&first, nullptr);
    open_client(first.addr, true, false);
    for (int i = 0; i < 2 * REGFAST_WATCHES_MAX; i++) {
        regfast_watch_close(watch);
        assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
        if (i % 64 == 0) {
            assert_int_equal(regfast_watch_wait(watch, 0, TIMEOUT_MS, error, sizeof(error)), 0);
        }
    }
    assert_int_equal(regfast_watch_wait(watch, 0, TIMEOUT_MS, error, sizeof(error)), 0);
    answers_as(&first);
    for (int i = 1; i < REGFAST_WATCHES_MAX; i++) {
        snprintf(group, sizeof(group), "group-%d", i);
        assert_int_equal(regfast_watch(client, group, &watches[i], error, sizeof(error)), 0);
    }
    assert_int_equal(regfast_watch(client, "more", &one_more, error, sizeof(error)),
                     REGFAST_ELIMIT);
    assert_string_equal(error, "a client can watch at most 255 groups");
    assert_null(one_more);
    for (int i = 1; i < REGFAST_WATCHES_MAX; i++) {
        assert_int_equal(regfast_watch_wait(watches[i], 0, TIMEOUT_MS, error, sizeof(error)), 0);
    }
    regfast_close(client);
    served_stop(&first);
}

static void watch_discovers_registries_and_uses_them(void **)
{
    served_begin(&first, nullptr);
    served_begin(&second, nullptr);
    served_put(&first, "registry-group", "r1", first.addr, 1, RF_MEMBER_ALIVE);
    served_put(&first, "registry-group", "r2", second.addr, 1, RF_MEMBER_ALIVE);
    served_put(&first, "registry-group", "r3", "no address", 1, RF_MEMBER_ALIVE);
    served_put(&first, "registry-group", "r4", "127.0.0.1:1", 1, RF_MEMBER_FAILED);
    served_publish(&first);
    open_client(first.addr, true, true);
    eventually(is_live);
    /* The order in which two watches are updated is the registry's. */
    struct regfast_watch *registries;
    assert_int_equal(regfast_watch(client, "registry-group", &registries, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch_wait(registries, 0, TIMEOUT_MS, error, sizeof(error)), 0);
    served_stop(&first);
    eventually(is_live_at_second);
    struct regfast_owner owner;
    assert_int_equal(regfast_match(client, "web", "k", 1, &owner, error, sizeof(error)), 0);
    assert_string_equal(regfast_last_registry(client), second.addr);
    regfast_close(client);
    served_stop(&second);
}

constexpr int OTHERS_COUNT = RF_REGISTRIES_MAX - 1; /* beside the one that is given */

static void put_others(char first_letter, uint16_t port, enum rf_member_state member_state)
{
    for (int i = 0; i < OTHERS_COUNT; i++) {
        char id[16];
        char addr[32];
        snprintf(id, sizeof(id), "%c-%d", first_letter, i);
        snprintf(addr, sizeof(addr), "127.0.0.1:%d", port + i);
        served_put(&first, "registry-group", id, addr, 1, member_state);
    }
}

static void watch_discovers_registries_that_replace_as_many(void **)
{
    served_begin(&first, nullptr);
    put_others('a', 1, RF_MEMBER_ALIVE);
    served_publish(&first);
    open_client(first.addr, false, true);
    eventually(is_live);
    uint64_t end_ms = served_now_ms() + TIMEOUT_MS;
    while (client->registries.count < 1 + OTHERS_COUNT && served_now_ms() < end_ms) {
        (void)regfast_watch_wait(watch, 1, 10, error, sizeof(error));
    }
    assert_int_equal(client->registries.count, 1 + OTHERS_COUNT);
    put_others('a', 1, RF_MEMBER_LEFT);
    put_others('b', 101, RF_MEMBER_ALIVE);
    served_publish(&first);
    const struct rf_registry *second_one = &client->registries.entries[1];
    while (second_one->host_port.port < 101 && client->registries.count > 1 &&
           served_now_ms() < end_ms) {
        (void)regfast_watch_wait(watch, 1, 10, error, sizeof(error));
    }
    assert_int_equal(client->registries.count, 1 + OTHERS_COUNT);
    for (size_t i = 1; i < client->registries.count; i++) {
        assert_true(client->registries.entries[i].host_port.port > 100);
    }
    regfast_close(client);
    served_stop(&first);
}

/* ---- registries that only pretend ---- */

/* What a pretender does with a connection. */
enum manner { SILENT, TRICKLES, SENDS_ONCE, SENDS_HALF, SENDS_WRONG, SPEAKS_HTTP };

struct pretender {
    enum manner manner;
    int listener;
    char addr[32];
    pthread_t thread;
    atomic_bool is_done;
    atomic_uint accepted_count;
};

static void pretend_send(int fd, const uint8_t *data, size_t size)
{
    (void)!send(fd, data, size, MSG_NOSIGNAL | MSG_DONTWAIT);
}

/* Sends one member: all of it, half of it, or with a digest that is not its. */
static void pretend_to_send(int fd, enum manner manner)
{
    uint8_t out[1024];
    struct rf_wire_list list;
    const struct rf_wire_watch_head head = {.instance = 7,
                                            .version = 1,
                                            .digest = 42,
                                            .is_snapshot = true,
                                            .placement = RF_SLICE("v2")};
    const struct rf_member member = {
        .id = "web-1", .addr = "a:1", .weight = 1, .state = RF_MEMBER_ALIVE};
    struct rf_wire_watch_head empty = head;
    empty.digest = 0;
    if (rf_wire_watch_reply_begin(&list, out, sizeof(out), 0,
                                  manner == SENDS_ONCE ? &empty : &head) < 0 ||
        (manner != SENDS_ONCE && rf_wire_watch_reply_add_member(&list, &member) < 0)) {
        abort();
    }
    pretend_send(fd, out, rf_wire_list_end(&list, manner == SENDS_HALF));
}

static void pretend(struct pretender *pretender, int fd)
{
    static const char http[] = "HTTP/1.1 400 Bad Request\r\n\r\n";
    uint8_t in[4096];
    bool has_spoken = false;
    while (!atomic_load(&pretender->is_done)) {
        struct pollfd entry = {.fd = fd, .events = POLLIN};
        if (poll(&entry, 1, 10) > 0 && recv(fd, in, sizeof(in), 0) <= 0) {
            return;
        }
        if (pretender->manner == TRICKLES) { /* of a frame that never ends */
            const uint8_t byte = 0;
            const uint8_t frame[] = {0, 1, 0, 0, RF_WIRE_WATCH, 0, 0, 0, 0, 0, 0, 0};
            pretend_send(fd, has_spoken ? &byte : frame, has_spoken ? 1 : sizeof(frame));
        } else if (pretender->manner == SPEAKS_HTTP && !has_spoken) {
            pretend_send(fd, (const uint8_t *)http, sizeof(http) - 1);
        } else if (pretender->manner != SILENT && !has_spoken) {
            pretend_to_send(fd, pretender->manner);
        }
        has_spoken = true;
    }
}

static void *run_pretender(void *context)
{
    struct pretender *pretender = context;
    while (!atomic_load(&pretender->is_done)) {
        struct pollfd entry = {.fd = pretender->listener, .events = POLLIN};
        if (poll(&entry, 1, 10) > 0) {
            int fd = accept(pretender->listener, nullptr, nullptr);
            atomic_fetch_add(&pretender->accepted_count, 1);
            pretend(pretender, fd);
            close(fd);
        }
    }
    return nullptr;
}

static void pretender_start(struct pretender *pretender, enum manner manner)
{
    uint16_t port;
    pretender->manner = manner;
    atomic_store(&pretender->is_done, false);
    atomic_store(&pretender->accepted_count, 0);
    pretender->listener = listen_on_loopback(&port);
    snprintf(pretender->addr, sizeof(pretender->addr), "127.0.0.1:%u", port);
    assert_int_equal(pthread_create(&pretender->thread, nullptr, run_pretender, pretender), 0);
}

static void pretender_stop(struct pretender *pretender)
{
    atomic_store(&pretender->is_done, true);
    assert_int_equal(pthread_join(pretender->thread, nullptr), 0);
    close(pretender->listener);
}

/* The client tries the pretender first, and ends up with a registry that is one. */
static void leaves_one_that(enum manner manner)
{
    static struct pretender pretender;
    char registries[80];
    pretender_start(&pretender, manner);
    served_begin(&second, nullptr);
    snprintf(registries, sizeof(registries), "%s,%s", pretender.addr, second.addr);
    open_client(registries, false, false);
    eventually(is_live_at_second);
    answers_as(&second);
    assert_true(atomic_load(&pretender.accepted_count) > 0);
    regfast_close(client);
    served_stop(&second);
    pretender_stop(&pretender);
}

static void watch_leaves_a_registry_that_accepts_and_says_nothing(void **)
{
    leaves_one_that(SILENT);
}

static void watch_leaves_a_registry_that_trickles(void **)
{
    leaves_one_that(TRICKLES);
}

static void watch_leaves_a_registry_that_falls_silent(void **)
{
    leaves_one_that(SENDS_ONCE);
}

static void watch_leaves_a_registry_that_sends_half(void **)
{
    leaves_one_that(SENDS_HALF);
}

static void watch_leaves_a_registry_whose_digest_is_wrong_and_counts_it(void **)
{
    static struct pretender pretender;
    leaves_one_that(SENDS_WRONG);
    pretender_start(&pretender, SENDS_WRONG);
    open_client(pretender.addr, false, false);
    uint64_t end_ms = served_now_ms() + TIMEOUT_MS;
    do {
        assert_int_equal(regfast_watch_wait(watch, 0, 500, error, sizeof(error)), -ETIMEDOUT);
        assert_true(served_now_ms() < end_ms);
    } while (strstr(error, "digest") == nullptr);
    assert_true(status().resyncs > 0);
    /* Not as often as the processor can: it rests longer and longer. */
    assert_true(atomic_load(&pretender.accepted_count) < 100);
    regfast_close(client);
    pretender_stop(&pretender);
}

static void watch_leaves_a_server_that_is_no_registry(void **)
{
    leaves_one_that(SPEAKS_HTTP);
}

static void watch_misused_says_so(void **)
{
    struct regfast_watch *none = nullptr;
    struct regfast_reader *reader;
    struct regfast_member_list *list;
    struct regfast_watch_status now = {.size = sizeof(now)};
    assert_int_equal(regfast_open("127.0.0.1:1", nullptr, &client, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch(nullptr, "web", &none, error, sizeof(error)), -EINVAL);
    assert_int_equal(regfast_watch(client, nullptr, &none, error, sizeof(error)), -EINVAL);
    assert_int_equal(regfast_watch(client, "", &none, error, sizeof(error)), -EINVAL);
    assert_int_equal(regfast_watch(client, "web", nullptr, error, sizeof(error)), -EINVAL);
    assert_null(none);
    assert_int_equal(regfast_watch_wait(nullptr, 0, 1, error, sizeof(error)), -EINVAL);
    assert_string_equal(error, "the watch is NULL");
    assert_int_equal(regfast_watch_status(nullptr, &now), -EINVAL);
    assert_int_equal(regfast_watch_members(nullptr, &list, error, sizeof(error)), -EINVAL);
    assert_int_equal(regfast_reader_new(nullptr, &reader, nullptr, 0), -EINVAL);
    regfast_watch_close(nullptr);
    assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
    now.size = 1;
    assert_int_equal(regfast_watch_status(watch, &now), -EINVAL);
    assert_int_equal(regfast_watch_wait(watch, 0, 100, error, sizeof(error)), -ETIMEDOUT);
    assert_non_null(strstr(error, "127.0.0.1:1: cannot connect: Connection refused"));
    regfast_close(client);
}

/* Makes the copy busy. Returns with the client's lock, during the build or after it. */
static void enter_at_table(bool is_complete)
{
    for (const uint64_t end_ms = served_now_ms() + TIMEOUT_MS;;) {
        assert_int_equal(rf_client_enter(client, UINT64_MAX, nullptr), 0);
        if (is_complete ? rf_replica_view(watch->replica)->has_table
                        : rf_replica_is_building(watch->replica)) {
            return;
        }
        atomic_store(&watch->replica->scans_count, UINT32_MAX);
        rf_client_leave(client);
        assert_in_time(served_now_ms() < end_ms);
        (void)regfast_watch_wait(watch, status().updates, 1, nullptr, 0);
    }
}

static void watch_allows_calls_forks_and_closing_while_it_builds_its_table(void **)
{
    assert_int_equal(served_start(&first, nullptr, RF_IO_EPOLL, nullptr), 0);
    for (int i = 0; i < 2000; i++) {
        char id[16];
        snprintf(id, sizeof(id), "m%d", i);
        served_put(&first, "web", id, "h:1", 1000, RF_MEMBER_ALIVE);
    }
    served_publish(&first);
    for (int round = 0; round < 4; round++) {
        const bool is_background = round % 2 == 1;
        open_client(first.addr, is_background, false);
        enter_at_table(false);
        rf_client_leave(client);
        assert_int_equal(regfast_ping(client, nullptr, error, sizeof(error)), 0);
        assert_true(is_background || regfast_timeout_ms(client) <= RF_BUILD_PAUSE_MS + 1);
        if (fork() == 0) {
            regfast_close(client);
            (void)raise(SIGKILL); /* without the sanitizers' checks for the parent's threads */
        }
        int child_status = 0;
        assert_true(wait(&child_status) > 0);
        assert_int_equal(WTERMSIG(child_status), SIGKILL);
        enter_at_table(round >= 2);
        rf_client_leave(client);
        regfast_close(client);
    }
    served_stop(&first);
}

int main(int argc, char **argv)
{
    served_choose_io(argc, argv);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(watch_knows_what_the_registry_knows_and_what_changes),
        cmocka_unit_test(updates_that_have_arrived_are_published_together),
        cmocka_unit_test(watch_is_kept_current_by_calls_and_by_an_event_loop),
        cmocka_unit_test(watch_outlives_a_program_that_polls_late),
        cmocka_unit_test(watch_goes_on_with_another_registry_when_its_own_ends),
        cmocka_unit_test(watch_answers_while_every_registry_is_gone_and_goes_on_when_one_is_back),
        cmocka_unit_test(watch_is_not_emptied_by_a_registry_that_knows_less),
        cmocka_unit_test(watch_believes_a_registry_with_other_members),
        cmocka_unit_test(watch_is_waited_for_no_longer_while_another_thread_has_the_client),
        cmocka_unit_test(watch_of_a_group_that_is_not_there_knows_that_and_when_it_comes),
        cmocka_unit_test(watches_are_255_at_a_time_and_any_number_in_turn),
        cmocka_unit_test(watch_discovers_registries_and_uses_them),
        cmocka_unit_test(watch_discovers_registries_that_replace_as_many),
        cmocka_unit_test(watch_leaves_a_registry_that_accepts_and_says_nothing),
        cmocka_unit_test(watch_leaves_a_registry_that_trickles),
        cmocka_unit_test(watch_leaves_a_registry_that_falls_silent),
        cmocka_unit_test(watch_leaves_a_registry_that_sends_half),
        cmocka_unit_test(watch_leaves_a_registry_whose_digest_is_wrong_and_counts_it),
        cmocka_unit_test(watch_leaves_a_server_that_is_no_registry),
        cmocka_unit_test(watch_allows_calls_forks_and_closing_while_it_builds_its_table),
        cmocka_unit_test(watch_misused_says_so),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
