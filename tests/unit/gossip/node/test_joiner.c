/* SPDX-License-Identifier: MIT
 *
 * test_joiner.c - who is tried to join, and when, with addresses that need no lookup.
 */
#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include <cmocka.h>

#include "gossip/codec/serf_message.h"
#include "gossip/node/joiner.h"

#define S UINT64_C(1000000000)

static struct rf_gossip_counters counters;
static const struct rf_log no_log = {};
static const struct rf_address own = {.ip = {10, 0, 0, 1}, .ip_size = 4, .port = 7946};
static struct rf_serf *serf;
static struct rf_joiner joiner;

/* A node that was restarted and knew so many others. */
static void begin(const char *const *seeds, size_t seeds_count, unsigned known_count)
{
    struct rf_snapshot snapshot;
    rf_snapshot_init(&snapshot, 1);
    for (unsigned i = 0; i < known_count; i++) {
        struct rf_address address = {.ip = {10, 0, 1, (uint8_t)i}, .ip_size = 4, .port = 7946};
        char name[16];
        snprintf(name, sizeof(name), "n%u", i);
        assert_int_equal(
            rf_previous_nodes_put(&snapshot.previous, rf_slice_text(name), &address, true), 0);
    }
    struct rf_serf_config config;
    rf_serf_config_init(&config, RF_GOSSIP_LAN);
    config.swim.name = "me";
    config.swim.address = own;
    config.restore = known_count > 0 ? &snapshot : nullptr;
    assert_int_equal(rf_serf_new(&config, 7, S, &serf, nullptr), 0);
    rf_snapshot_fini(&snapshot);
    assert_int_equal(rf_joiner_init(&joiner, seeds, seeds_count, nullptr), 0);
    rf_joiner_begin(&joiner, S, &own, &own, -1, &no_log, &counters, serf, 7);
}

static int end(void **)
{
    rf_joiner_fini(&joiner);
    rf_serf_free(serf);
    serf = nullptr;
    return 0;
}

/* ---- what others say ---- */

static struct rf_address address_of(unsigned last)
{
    return (struct rf_address){
        .ip = {10, 0, 1 + (uint8_t)(last / 256), (uint8_t)last}, .ip_size = 4, .port = 7946};
}

static void hear(uint64_t now_ns, const struct rf_message *message)
{
    uint8_t bytes[512];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    assert_true(rf_message_encode(message, &packer) > 0);
    rf_serf_receive(serf, now_ns, &own, bytes, packer.size);
}

static void hear_alive(uint64_t now_ns, const char *name, unsigned last, uint32_t incarnation)
{
    struct rf_message message = {.type = RF_MESSAGE_ALIVE,
                                 .alive = {.incarnation = incarnation,
                                           .node = rf_slice_text(name),
                                           .address = address_of(last)}};
    memcpy(message.alive.vsn, rf_vsn_ours, RF_VSN_SIZE);
    hear(now_ns, &message);
}

static void hear_registry(uint64_t now_ns, const char *name, unsigned last)
{
    static const char tags[] = "\xff\x81\xa5"
                               "group\xae"
                               "registry-group";
    struct rf_message message = {.type = RF_MESSAGE_ALIVE,
                                 .alive = {.incarnation = 1,
                                           .node = rf_slice_text(name),
                                           .address = address_of(last),
                                           .meta = rf_slice_text(tags)}};
    memcpy(message.alive.vsn, rf_vsn_ours, RF_VSN_SIZE);
    hear(now_ns, &message);
}

static void hear_dead(uint64_t now_ns, const char *name)
{
    struct rf_message message = {
        .type = RF_MESSAGE_DEAD,
        .dead = {.incarnation = 1, .node = rf_slice_text(name), .from = rf_slice_text("z")}};
    hear(now_ns, &message);
}

static void hear_leaving(uint64_t now_ns, const char *name)
{
    uint8_t bytes[512];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    rf_pack_byte(&packer, RF_MESSAGE_USER);
    struct rf_serf_message message = {.type = RF_SERF_LEAVE,
                                      .leave = {.ltime = 9, .node = rf_slice_text(name)}};
    assert_true(rf_serf_message_encode(&message, &packer) > 0);
    rf_serf_receive(serf, now_ns, &own, bytes, packer.size);
}

/* Removes the pending exchanges, whose number is limited; the test supplies the results. */
static void end_exchanges(uint64_t now_ns)
{
    uint64_t ids[RF_SWIM_EXCHANGES_MAX];
    size_t count = 0;
    struct rf_output output;
    while (rf_serf_next(serf, &output)) {
        if (output.type == RF_OUTPUT_EXCHANGE) {
            ids[count++] = output.exchange_id;
        }
    }
    for (size_t i = 0; i < count; i++) {
        rf_serf_exchange_done(serf, now_ns, ids[i], -ECONNREFUSED, nullptr, nullptr);
    }
}

/* The join result for one seed. */
static void answer(uint64_t now_ns, size_t seed, unsigned last, int code)
{
    end_exchanges(now_ns);
    struct rf_output output = {
        .type = RF_OUTPUT_JOIN_RESULT,
        .join_id = joiner.seeds[seed].join_id,
        .code = code,
        .address = address_of(last),
    };
    assert_int_equal(joiner.seeds[seed].state, RF_SEED_JOINING);
    rf_joiner_result(&joiner, now_ns, &output);
}

/* When the joiner is called next. */
static uint64_t next_tick_ns(void)
{
    uint64_t deadline_ns = rf_joiner_deadline_ns(&joiner);
    return MAX(deadline_ns, joiner.now_ns);
}

/* Lets time pass until the seed is joined; returns the time. */
static uint64_t wait_for_try(size_t seed)
{
    for (;;) {
        uint64_t now_ns = next_tick_ns();
        assert_true(now_ns < UINT64_MAX);
        rf_joiner_tick(&joiner, now_ns);
        if (joiner.seeds[seed].state == RF_SEED_JOINING) {
            return now_ns;
        }
    }
}

/* Whether nobody is tried for ten minutes. */
static bool is_quiet(uint64_t now_ns)
{
    uint64_t tries_count = joiner.tries_count;
    uint64_t end_ns = now_ns + 600 * S;
    while (rf_joiner_deadline_ns(&joiner) < end_ns) {
        rf_joiner_tick(&joiner, rf_joiner_deadline_ns(&joiner));
    }
    return joiner.tries_count == tries_count;
}

/* ---- seeds ---- */

static const char *const one_seed[] = {"10.0.1.1:7946"};
static const char *const two_seeds[] = {"10.0.1.1:7946", "10.0.1.2:7946"};

static void a_join_whose_result_was_lost_is_tried_again(void **)
{
    begin(one_seed, 1, 0);
    assert_int_equal(wait_for_try(0), S);
    rf_joiner_lost(&joiner, S);
    assert_int_equal(joiner.seeds[0].state, RF_SEED_IDLE);
    assert_string_equal(joiner.error, "10.0.1.1:7946: out of memory");
    assert_uint_in_range(wait_for_try(0), S + 1, 3 * S);
}

static void a_silent_seed_keeps_no_other_from_being_tried_again(void **)
{
    begin(two_seeds, 2, 0);
    uint64_t now_ns = S;
    for (size_t i = 0; i < 5; i++) {
        uint64_t next_ns = wait_for_try(1);
        assert_true(next_ns - now_ns <= S * 5 / 4);
        now_ns = next_ns;
        assert_int_equal(joiner.seeds[0].state, RF_SEED_JOINING);
        answer(now_ns, 1, 2, -ECONNREFUSED);
    }
    hear_alive(now_ns, "n2", 2, 1);
    now_ns = wait_for_try(1);
    answer(now_ns, 1, 2, 0);
    assert_true(joiner.is_settled); /* nor from being enough */
}

static void a_seed_that_has_not_worked_is_tried_on_after_others_did(void **)
{
    begin(two_seeds, 2, 0);
    assert_int_equal(wait_for_try(1), S);
    hear_alive(S, "n1", 1, 1);
    answer(S, 0, 1, 0);
    answer(S, 1, 2, -ECONNREFUSED);
    assert_true(joiner.is_settled);
    uint64_t now_ns = wait_for_try(1);
    assert_int_equal(joiner.seeds[0].state, RF_SEED_IDLE); /* it has worked */
    hear_alive(now_ns, "n2", 2, 1);
    answer(now_ns, 1, 2, 0);
    assert_true(is_quiet(now_ns));
}

/* However long it was away, up to half a minute: within 5 s of its return. */
static void a_seed_that_went_is_found_soon_after_its_return(void **)
{
    begin(two_seeds, 2, 0);
    assert_int_equal(wait_for_try(1), S);
    hear_alive(S, "n1", 1, 1);
    hear_registry(S, "n2", 2);
    answer(S, 0, 1, 0);
    answer(S, 1, 2, 0);
    hear_dead(S, "n1");
    const struct rf_address address = address_of(1);
    rf_joiner_gone(&joiner, S, &address);
    uint64_t before_ns = S;
    while (before_ns < 30 * S) {
        uint64_t now_ns = wait_for_try(0);
        assert_uint_in_range(now_ns - before_ns, S * 3 / 4, 5 * S);
        assert_int_equal(joiner.seeds[1].state, RF_SEED_IDLE);
        answer(now_ns, 0, 1, -ECONNREFUSED);
        before_ns = now_ns;
    }
    /* It costs little while it is away for an hour. */
    uint64_t tries_count = joiner.tries_count;
    while (before_ns < 3600 * S) {
        before_ns = wait_for_try(0);
        answer(before_ns, 0, 1, -ECONNREFUSED);
    }
    assert_uint_in_range(joiner.tries_count - tries_count, 100, 200);
    hear_alive(before_ns, "n1", 1, 2); /* another node has found it */
    assert_true(is_quiet(before_ns));
}

static void without_a_registry_a_seed_is_tried_every_second_even_if_it_is_silent(void **)
{
    begin(one_seed, 1, 0);
    assert_int_equal(wait_for_try(0), S);
    hear_registry(S, "registry", 1);
    hear_alive(S, "service", 2, 1);
    answer(S, 0, 1, 0);
    assert_true(is_quiet(S));

    uint64_t before_ns = joiner.now_ns; /* the seed has just been checked */
    hear(before_ns, &(struct rf_message){.type = RF_MESSAGE_SUSPECT,
                                         .suspect = {.incarnation = 1,
                                                     .node = rf_slice_text("registry"),
                                                     .from = rf_slice_text("service")}});
    const struct rf_address address = address_of(1);
    rf_joiner_suspected(&joiner, before_ns, &address);
    assert_uint_in_range(next_tick_ns() - before_ns, 0, S / 10);
    while (before_ns < 900 * S) {
        const uint64_t tries_count = joiner.tries_count;
        const uint64_t now_ns = wait_for_try(0);
        assert_int_equal(joiner.tries_count, tries_count + 1);
        assert_uint_in_range(now_ns - before_ns, 0, S * 5 / 4);
        end_exchanges(now_ns); /* the joiner gets no result */
        before_ns = now_ns;
    }
}

static void a_seed_that_answers_while_it_leaves_is_tried_until_it_is_back(void **)
{
    begin(one_seed, 1, 0);
    assert_int_equal(wait_for_try(0), S);
    hear_alive(S, "registry", 1, 1);
    hear_alive(S, "service", 2, 1);
    answer(S, 0, 1, 0);
    assert_true(is_quiet(S));

    uint64_t now_ns = 700 * S;
    const struct rf_address address = address_of(1);
    hear_leaving(now_ns, "registry");
    rf_joiner_gone(&joiner, now_ns, &address);
    for (size_t i = 0; i < 6; i++) {
        now_ns = wait_for_try(0);
        answer(now_ns, 0, 1, 0);
        if (i == 2) {
            hear_dead(now_ns, "registry");
        }
    }
    assert_true(now_ns <= 710 * S);
    hear_alive(now_ns, "registry", 1, 2);
    assert_true(is_quiet(now_ns));
}

/* Its list does not have it as a member any more, so we never hear of it. */
static void a_seed_that_was_leaving_when_we_joined_is_tried_until_it_is_back(void **)
{
    begin(one_seed, 1, 0);
    assert_int_equal(wait_for_try(0), S);
    hear_alive(S, "service", 2, 1);
    answer(S, 0, 1, 0);
    assert_true(joiner.is_settled);
    uint64_t before_ns = S;
    while (before_ns < 30 * S) {
        uint64_t now_ns = wait_for_try(0);
        assert_uint_in_range(now_ns - before_ns, S * 3 / 4, 5 * S);
        answer(now_ns, 0, 1, 0);
        before_ns = now_ns;
    }
    hear_alive(before_ns, "registry", 1, 1);
    assert_true(is_quiet(before_ns));
}

/* As behind a forwarded port: whoever answers there announces another address. */
static void a_seed_that_answers_elsewhere_is_called_seldom_and_soon_when_it_may_have_gone(void **)
{
    begin(one_seed, 1, 0);
    assert_int_equal(wait_for_try(0), S);
    hear_alive(S, "registry", 77, 1);
    hear_alive(S, "service", 78, 1);
    uint64_t now_ns = S;
    while (now_ns < 1000 * S) {
        answer(now_ns, 0, 1, 0);
        now_ns = wait_for_try(0);
    }
    answer(now_ns, 0, 1, 0);
    assert_uint_in_range(joiner.seeds[0].next_ns - now_ns, 22 * S, 38 * S);

    struct rf_address address = address_of(77);
    hear_dead(now_ns, "registry");
    address.port = 1234; /* surely another one */
    rf_joiner_gone(&joiner, now_ns, &address);
    assert_uint_in_range(joiner.seeds[0].next_ns - now_ns, 22 * S, 38 * S);
    address.port = 7946;
    rf_joiner_gone(&joiner, now_ns, &address);
    assert_uint_in_range(wait_for_try(0) - now_ns, 1, 2 * S);
}

static void a_seed_whose_end_was_lost_is_tried_again(void **)
{
    static const char *const seeds[] = {"10.0.1.1:7946", "10.0.1.2:7946", "10.0.0.1:7946"};
    begin(seeds, 3, 0);
    assert_int_equal(wait_for_try(0), S);
    hear_alive(S, "n1", 1, 1);
    hear_alive(S, "n2", 2, 1);
    answer(S, 0, 1, 0);
    answer(S, 1, 2, 0);
    rf_joiner_lost(&joiner, S);
    assert_true(is_quiet(S)); /* all have worked, and are there */
    hear_dead(700 * S, "n2");
    rf_joiner_lost(&joiner, 700 * S);
    assert_uint_in_range(wait_for_try(1), 700 * S, 702 * S);
    assert_int_equal(joiner.seeds[0].state, RF_SEED_IDLE);
    assert_int_equal(joiner.seeds[2].state, RF_SEED_IDLE); /* it is this node */
}

/* One that gets through tells the others, so all together need not try more often. */
static void the_nodes_of_a_large_cluster_take_turns(void **)
{
    constexpr int NODES = 1000;
    begin(one_seed, 1, 0);
    assert_int_equal(wait_for_try(0), S);
    for (unsigned i = 1; i < NODES; i++) {
        char name[16];
        snprintf(name, sizeof(name), "n%u", i);
        hear_alive(S, name, i, 1);
    }
    answer(S, 0, 1, 0);
    hear_dead(S, "n1");
    const struct rf_address address = address_of(1);
    uint64_t sum_ns = 0;
    for (unsigned i = 0; i < 100; i++) {
        joiner.seeds[0].next_ns = UINT64_MAX;
        rf_joiner_gone(&joiner, S, &address);
        assert_uint_in_range(joiner.seeds[0].next_ns, S * 7 / 4, 22 * S);
        sum_ns += joiner.seeds[0].next_ns - S;
    }
    assert_uint_in_range(sum_ns / 100, 8 * S, 14 * S); /* at any time between 1 and 21 s */
    uint64_t now_ns = wait_for_try(0);
    answer(now_ns, 0, 1, -ECONNREFUSED);
    assert_uint_in_range(joiner.seeds[0].next_ns - now_ns, 14 * S, 26 * S);
    now_ns = wait_for_try(0) + 3600 * S;
    answer(now_ns, 0, 1, -ECONNREFUSED);
    assert_uint_in_range(joiner.seeds[0].next_ns - now_ns, 149 * S, 251 * S);
}

/* ---- a name that leads to several addresses ---- */

static atomic_uint name_first; /* the name leads to this one and the next */

static int resolve_two(const struct rf_host_port *, struct rf_address *addresses, int addresses_max,
                       struct rf_error *)
{
    assert_true(addresses_max >= 2);
    addresses[0] = address_of(atomic_load(&name_first));
    addresses[1] = address_of(atomic_load(&name_first) + 1);
    return 2;
}

/* Waits for the thread that resolves; returns the time of the try. */
static uint64_t wait_for_lookup(void)
{
    uint64_t now_ns = next_tick_ns();
    rf_joiner_tick(&joiner, now_ns);
    while (joiner.seeds[0].state == RF_SEED_RESOLVING) {
        struct pollfd fd = {.fd = joiner.wake_fd, .events = POLLIN};
        assert_int_equal(poll(&fd, 1, 60000), 1);
        uint64_t count;
        assert_int_equal(read(joiner.wake_fd, &count, sizeof(count)), sizeof(count));
        rf_joiner_tick(&joiner, now_ns);
    }
    return now_ns;
}

static void each_address_of_a_name_is_joined_and_the_name_followed_where_it_leads(void **)
{
    static const char *const seeds[] = {"registries.test:9800"};
    begin(seeds, 1, 0);
    int wake_fd = eventfd(0, EFD_CLOEXEC);
    joiner.wake_fd = wake_fd;
    joiner.find_gossip = resolve_two;
    atomic_store(&name_first, 1);
    assert_int_equal(wait_for_lookup(), S);
    hear_alive(S, "r1", 1, 1);
    hear_alive(S, "r2", 2, 1);
    struct rf_output output = {.type = RF_OUTPUT_JOIN_RESULT,
                               .join_id = joiner.seeds[0].join_id,
                               .address = address_of(1),
                               .pending_count = 1};
    rf_joiner_result(&joiner, S, &output);
    answer(S, 0, 2, 0);
    assert_true(is_quiet(S));

    /* The first one is replaced, which moves the name; services still see each other. */
    uint64_t now_ns = 700 * S;
    const struct rf_address first = address_of(1);
    atomic_store(&name_first, 2);
    hear_dead(now_ns, "r1");
    rf_joiner_gone(&joiner, now_ns, &first);
    now_ns = wait_for_lookup();
    assert_true(now_ns < 702 * S);
    hear_alive(now_ns, "r3", 3, 1);
    answer(now_ns, 0, 3, 0);
    assert_true(is_quiet(now_ns));

    /* Both are replaced at once. */
    now_ns += 700 * S;
    const struct rf_address second = address_of(2);
    const struct rf_address third = address_of(3);
    atomic_store(&name_first, 4);
    hear_alive(now_ns, "service", 9, 1);
    hear_dead(now_ns, "r2");
    hear_dead(now_ns, "r3");
    rf_joiner_gone(&joiner, now_ns, &second);
    rf_joiner_gone(&joiner, now_ns, &third);
    assert_true(wait_for_lookup() < now_ns + 2 * S);
    assert_int_equal(joiner.seeds[0].state, RF_SEED_JOINING);
    close(wake_fd);
}

/* ---- those that were known before a restart ---- */

/* Ends every exchange that is asked for, refused; which were called is marked. Returns how many. */
static size_t refuse_all(uint64_t now_ns, bool called[256])
{
    size_t count = 0;
    struct rf_output output;
    uint64_t ids[RF_SWIM_EXCHANGES_MAX];
    while (rf_serf_next(serf, &output)) {
        if (output.type == RF_OUTPUT_EXCHANGE) {
            called[output.address.ip[3]] = true;
            ids[count++] = output.exchange_id;
        }
    }
    for (size_t i = 0; i < count; i++) {
        rf_serf_exchange_done(serf, now_ns, ids[i], -ECONNREFUSED, nullptr, nullptr);
        while (rf_serf_next(serf, &output)) {
            if (output.type == RF_OUTPUT_JOIN_RESULT) {
                rf_joiner_result(&joiner, now_ns, &output);
            }
        }
    }
    return count;
}

static void the_known_are_called_without_any_seed_more_of_them_each_time(void **)
{
    bool called[256] = {false};
    const size_t expected[] = {3, 6, 12, 16, 3};
    uint64_t now_ns = S;
    begin(nullptr, 0, 40);
    for (size_t i = 0; i < 5; i++) {
        assert_true(rf_joiner_deadline_ns(&joiner) <= now_ns);
        rf_joiner_tick(&joiner, now_ns);
        assert_int_equal(refuse_all(now_ns, called), expected[i]);
        uint64_t pause_ns = rf_joiner_deadline_ns(&joiner) - now_ns;
        assert_uint_in_range(pause_ns, S * 3 / 4, S * 5 / 4); /* until each was tried once */
        now_ns += pause_ns;
    }
    for (unsigned i = 0; i < 40; i++) {
        assert_true(called[i]);
    }
    while (now_ns < 400 * S) { /* for ever, at longer and longer pauses */
        rf_joiner_tick(&joiner, now_ns);
        assert_true(refuse_all(now_ns, called) > 0);
        now_ns = rf_joiner_deadline_ns(&joiner);
    }
    rf_joiner_tick(&joiner, now_ns);
    (void)refuse_all(now_ns, called);
    assert_uint_in_range(rf_joiner_deadline_ns(&joiner) - now_ns, 22 * S, 38 * S);
    assert_non_null(strstr(joiner.error, "10.0.1."));
}

/* ---- whether we have joined ---- */

static void a_node_without_seeds_has_joined(void **)
{
    begin(nullptr, 0, 0);
    assert_true(joiner.has_joined);
    assert_int_equal(rf_joiner_deadline_ns(&joiner), UINT64_MAX);
}

static void a_node_whose_seeds_are_itself_has_joined(void **)
{
    static const char *const seeds[] = {"10.0.0.1:7946", "10.0.1.1:7946"};
    begin(seeds, 2, 0);
    assert_int_equal(wait_for_try(1), S);
    assert_false(joiner.has_joined);
    answer(S, 1, 1, -ELOOP); /* as with a name that leads to 127.0.1.1 */
    assert_true(joiner.has_joined);
    assert_string_equal(joiner.error, "every seed is this node's own address");
    hear_alive(S, "service", 2, 1);
    rf_joiner_tick(&joiner, 10 * S);
    assert_int_equal(joiner.seeds[1].state, RF_SEED_IDLE); /* it is known now */
}

static void a_node_has_joined_when_a_seed_has_let_it_and_stays_so(void **)
{
    static const char *const seeds[] = {"10.0.0.1:7946", "10.0.1.1:7946"};
    begin(seeds, 2, 0);
    assert_int_equal(wait_for_try(1), S);
    answer(S, 1, 1, -ECONNREFUSED);
    hear_alive(S, "service", 2, 1); /* it has joined us, and knows as little */
    uint64_t now_ns = wait_for_try(1);
    assert_false(joiner.has_joined);
    hear_dead(now_ns, "service");
    answer(now_ns, 1, 1, 0); /* it leaves just now, and nobody else is there */
    assert_false(joiner.has_joined);
    now_ns = wait_for_try(1);
    hear_alive(now_ns, "registry", 1, 1);
    answer(now_ns, 1, 1, 0);
    assert_true(joiner.has_joined);
    hear_dead(now_ns, "registry");
    rf_joiner_tick(&joiner, now_ns);
    assert_false(joiner.is_settled);
    assert_true(joiner.has_joined);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_teardown(name, end)
    const struct CMUnitTest tests[] = {
        CASE(a_join_whose_result_was_lost_is_tried_again),
        CASE(a_silent_seed_keeps_no_other_from_being_tried_again),
        CASE(a_seed_that_has_not_worked_is_tried_on_after_others_did),
        CASE(a_seed_that_went_is_found_soon_after_its_return),
        CASE(without_a_registry_a_seed_is_tried_every_second_even_if_it_is_silent),
        CASE(a_seed_that_answers_while_it_leaves_is_tried_until_it_is_back),
        CASE(a_seed_that_was_leaving_when_we_joined_is_tried_until_it_is_back),
        CASE(a_seed_that_answers_elsewhere_is_called_seldom_and_soon_when_it_may_have_gone),
        CASE(a_seed_whose_end_was_lost_is_tried_again),
        CASE(the_nodes_of_a_large_cluster_take_turns),
        CASE(each_address_of_a_name_is_joined_and_the_name_followed_where_it_leads),
        CASE(the_known_are_called_without_any_seed_more_of_them_each_time),
        CASE(a_node_without_seeds_has_joined),
        CASE(a_node_whose_seeds_are_itself_has_joined),
        CASE(a_node_has_joined_when_a_seed_has_let_it_and_stays_so),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
