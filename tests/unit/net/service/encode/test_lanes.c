/* SPDX-License-Identifier: MIT
 *
 * The encoder's two threads.
 */
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "net/service/encode/encoder.h"
#include "tests/support/sample_catalog.h"

constexpr int TIMEOUT_MS = 60 * 1000;

static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;

static void encode_at_once(struct rf_writer *out, const struct rf_body_view *view)
{
    rf_write_format(out, "%zu", view->catalog->groups_count);
}

static void encode_after_gate(struct rf_writer *out, const struct rf_body_view *view)
{
    pthread_mutex_lock(&gate);
    encode_at_once(out, view);
    pthread_mutex_unlock(&gate);
}

static void ignore(void *, struct rf_client_state *)
{
}

static void await_body(struct rf_encoder_client *client, int fd, struct rf_body_wait *wait)
{
    while (wait->client != nullptr) {
        eventfd_t count;
        assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, TIMEOUT_MS), 1);
        assert_int_equal(eventfd_read(fd, &count), 0);
        rf_encoder_collect(client, ignore, nullptr);
    }
    assert_int_equal(wait->body->phase, RF_BODY_COMPLETE);
    rf_body_wait_end(wait);
}

static void a_list_of_all_groups_delays_neither_a_group_nor_the_metrics(void **)
{
    static const struct rf_body_format targets = {.encode = encode_after_gate, .is_slow = true};
    static const struct rf_body_format members = {.encode = encode_at_once, .is_slow = true};
    static const struct rf_body_format metrics = {
        .encode = encode_at_once, .is_slow = true, .is_essential = true};
    static struct rf_publisher publisher;
    static struct rf_server_counters counters;
    struct rf_catalog *catalog = sample_catalog();
    rf_publisher_init(&publisher, &catalog->published);
    struct rf_encoder *encoder = nullptr;
    assert_int_equal(rf_encoder_start(&publisher, 1, 1 << 20, &encoder, nullptr), 0);
    const int fd = eventfd(0, EFD_CLOEXEC);
    struct rf_encoder_client client;
    rf_encoder_add_client(encoder, &client, fd);
    const struct rf_service_context context = {.encoder = &client, .counters = &counters};
    const struct rf_body_view all = {.catalog = catalog};
    const struct rf_body_view one = {.catalog = catalog, .group = rf_catalog_group_at(catalog, 0)};

    struct rf_body_wait slow;
    struct rf_body_wait quick;
    pthread_mutex_lock(&gate);
    (void)rf_encoder_get(&context, &targets, &all, nullptr, &slow);
    (void)rf_encoder_get(&context, &members, &one, nullptr, &quick);
    await_body(&client, fd, &quick);
    (void)rf_encoder_get(&context, &metrics, &all, nullptr, &quick);
    await_body(&client, fd, &quick);
    pthread_mutex_unlock(&gate);
    await_body(&client, fd, &slow);

    rf_encoder_remove_client(&client);
    rf_encoder_free(encoder);
    rf_publisher_fini(&publisher);
    (void)close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_list_of_all_groups_delays_neither_a_group_nor_the_metrics),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
