/* SPDX-License-Identifier: MIT
 *
 * test_lies.c - libregfast against servers that are slow, gone, wrong or hostile: always an error
 * that says so, in time, never a crash.
 */
#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/c/regfast.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/wire/member.h"
#include "core/wire/wire.h"
#include "tests/support/listener.h"
#include "tests/support/served.h"

constexpr int OUT_SIZE = 4096;
constexpr int TIMEOUT_MS = 60 * 1000; /* a call's where it is answered */
constexpr int CALL_TIMEOUT_MS = 1000; /* where it is not */
/* where half of it goes to another registry, which answers */
constexpr int SHARED_TIMEOUT_MS = 6000;
constexpr int POLL_MS = 20;
constexpr int HANG = 0;              /* a liar's reply of no bytes: it says nothing more */
constexpr int CLOSE_AFTER = 1 << 30; /* added to the size of a reply: closes once it is sent */

/* Writes what the server answers to a request, and returns its size. `index` counts requests. */
typedef int lie(unsigned index, const struct rf_wire_header *request, uint8_t *out);

struct liar {
    lie *transmit;
    int listener;
    char addr[32];
    pthread_t thread;
    atomic_bool is_done;
    atomic_uint accepted_count;
    unsigned requests_count;
};

static struct liar liar;
static struct regfast_client *client;
static char error[REGFAST_ERROR_SIZE];

/* Reads that many bytes; false: the connection or the test has ended. */
static bool read_all(int fd, uint8_t *data, size_t size)
{
    size_t done = 0;
    while (done < size) {
        struct pollfd entry = {.fd = fd, .events = POLLIN};
        if (atomic_load(&liar.is_done)) {
            return false;
        }
        if (poll(&entry, 1, POLL_MS) > 0) {
            ssize_t count = recv(fd, data + done, size - done, 0);
            if (count <= 0) {
                return false;
            }
            done += (size_t)count;
        }
    }
    return true;
}

static void converse(int fd)
{
    static uint8_t in[RF_WIRE_REQUEST_SIZE_MAX];
    static uint8_t out[OUT_SIZE];
    if (!read_all(fd, in, RF_WIRE_PREFACE_SIZE)) {
        return;
    }
    while (read_all(fd, in, RF_WIRE_HEADER_SIZE)) {
        struct rf_wire_header request = rf_wire_header_load(in);
        if (!read_all(fd, in + RF_WIRE_HEADER_SIZE, request.payload_size)) {
            return;
        }
        int size = liar.transmit(liar.requests_count++, &request, out);
        ssize_t sent = send(fd, out, (size_t)(size & ~CLOSE_AFTER), MSG_NOSIGNAL);
        if (sent < 0 || (size & CLOSE_AFTER) != 0) {
            return;
        }
    }
}

static void *serve(void *)
{
    while (!atomic_load(&liar.is_done)) {
        struct pollfd entry = {.fd = liar.listener, .events = POLLIN};
        if (poll(&entry, 1, POLL_MS) > 0) {
            int fd = accept(liar.listener, nullptr, nullptr);
            atomic_fetch_add(&liar.accepted_count, 1);
            converse(fd);
            close(fd);
        }
    }
    return nullptr;
}

static void open_client(const char *registries, uint32_t call_timeout_ms)
{
    const struct regfast_options options = {.size = sizeof(options),
                                            .call_timeout_ms = call_timeout_ms,
                                            .in_order = 1,
                                            .no_discovery = 1};
    assert_int_equal(regfast_open(registries, &options, &client, error, sizeof(error)), 0);
}

static void start_with(lie *transmit, uint32_t call_timeout_ms)
{
    uint16_t port;
    liar.transmit = transmit;
    liar.requests_count = 0;
    atomic_store(&liar.is_done, false);
    atomic_store(&liar.accepted_count, 0);
    liar.listener = listen_on_loopback(&port);
    snprintf(liar.addr, sizeof(liar.addr), "127.0.0.1:%u", port);
    assert_int_equal(pthread_create(&liar.thread, nullptr, serve, nullptr), 0);
    open_client(liar.addr, call_timeout_ms);
}

static void start(lie *transmit)
{
    start_with(transmit, TIMEOUT_MS);
}

static void stop_server(void)
{
    regfast_close(client);
    atomic_store(&liar.is_done, true);
    assert_int_equal(pthread_join(liar.thread, nullptr), 0);
    close(liar.listener);
}

static int ask(void)
{
    struct regfast_owner owner;
    return regfast_match(client, "web", "k", 1, &owner, error, sizeof(error));
}

/* A server that sends this gives that code, and this in the text; after `connections_count`. */
static void refused(lie *transmit, int code, const char *text, unsigned connections_count)
{
    start(transmit);
    assert_int_equal(ask(), code);
    if (strstr(error, text) == nullptr || strstr(error, liar.addr) == nullptr) {
        fail_msg("'%s' does not say '%s' and the server", error, text);
    }
    assert_int_equal(atomic_load(&liar.accepted_count), connections_count);
    stop_server();
}

/* As above, but only its second reply is wrong: by then the client knows that it is a registry. */
static void refused_after_an_answer(lie *transmit, int code, const char *text)
{
    start(transmit);
    assert_int_equal(ask(), 0);
    assert_int_equal(ask(), code);
    assert_non_null(strstr(error, text));
    stop_server();
}

static int put_owner(const struct rf_wire_header *request, uint8_t *out)
{
    struct rf_wire_owner owner = {RF_SLICE("web-1"), RF_SLICE("10.0.0.1:80")};
    return (int)rf_wire_match_reply_encode(out, OUT_SIZE, request->request_id, 7, &owner);
}

static int put_error(const struct rf_wire_header *request, uint8_t status, const char *text,
                     uint8_t *out)
{
    return (int)rf_wire_error_encode(out, OUT_SIZE, request->op, (enum rf_wire_status)status,
                                     request->request_id, text);
}

/* ---- lies ---- */

static int send_html(unsigned, const struct rf_wire_header *, uint8_t *out)
{
    return sprintf((char *)out, "HTTP/1.1 400 Bad Request\r\n\r\n");
}

/* What a gRPC server says first: an HTTP/2 frame SETTINGS. */
static int send_http2(unsigned, const struct rf_wire_header *, uint8_t *out)
{
    static const uint8_t settings[] = {0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 5, 0, 0, 64, 0};
    memcpy(out, settings, sizeof(settings));
    return sizeof(settings);
}

static int send_oversize(unsigned index, const struct rf_wire_header *request, uint8_t *out)
{
    if (index == 0) {
        return put_owner(request, out);
    }
    rf_wire_header_store(out, RF_WIRE_MATCH, RF_WIRE_OK, request->request_id, UINT32_MAX);
    return RF_WIRE_HEADER_SIZE;
}

static int send_other_id(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    struct rf_wire_header other = *request;
    other.request_id ^= 1;
    return put_owner(&other, out);
}

static int send_other_op(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    int size = put_owner(request, out);
    out[4] = RF_WIRE_PING;
    return size;
}

static int send_reserved(unsigned index, const struct rf_wire_header *request, uint8_t *out)
{
    int size = put_owner(request, out);
    out[6] = index > 0;
    return size;
}

static int send_too_much(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    int size = put_owner(request, out);
    out[size] = 'x';
    return size + 1;
}

static int send_control_characters(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    struct rf_wire_owner owner = {rf_slice("web\x1b[2J", 7), RF_SLICE("a")};
    return (int)rf_wire_match_reply_encode(out, OUT_SIZE, request->request_id, 7, &owner);
}

static int send_half(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    return (put_owner(request, out) / 2) | CLOSE_AFTER;
}

static int send_goodbye(unsigned, const struct rf_wire_header *, uint8_t *)
{
    return CLOSE_AFTER;
}

static int send_nothing(unsigned, const struct rf_wire_header *, uint8_t *)
{
    return HANG;
}

static int send_version(unsigned, const struct rf_wire_header *, uint8_t *out)
{
    const struct rf_wire_header none = {.op = RF_WIRE_NONE};
    return put_error(&none, RF_WIRE_UNSUPPORTED, "protocol version 1: expected 2", out) |
           CLOSE_AFTER;
}

static int send_shutdown(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    return put_error(request, RF_WIRE_UNAVAILABLE, "shutting down", out);
}

static int send_internal(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    return put_error(request, RF_WIRE_INTERNAL, "bell \a and\nline", out);
}

static int send_unknown_status(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    return put_error(request, 77, "", out);
}

static int send_goodbye_once(unsigned index, const struct rf_wire_header *request, uint8_t *out)
{
    return index == 0 ? CLOSE_AFTER : put_owner(request, out);
}

/* ---- tests ---- */

static void lies_that_are_no_reply_are_malformed_and_not_asked_again(void **)
{
    refused(send_other_id, RF_EMALFORMED, "reply with id", 1);
    refused(send_other_op, RF_EMALFORMED, "reply of operation 7 to a request of operation 1", 1);
    refused(send_too_much, RF_EMALFORMED, "1 bytes after the reply", 1);
    refused(send_control_characters, RF_EMALFORMED, "control characters", 1);
    refused_after_an_answer(send_reserved, RF_EMALFORMED, "reserved bits");
    refused_after_an_answer(send_oversize, RF_ELIMIT, "reply of 4294967307 bytes: allowed 1048576");
}

static void lies_of_lost_connections_are_asked_again_once(void **)
{
    refused(send_half, REGFAST_EUNAVAILABLE, "connection lost within a reply", 2);
    refused(send_goodbye, REGFAST_EUNAVAILABLE, "connection lost before the reply", 2);
    refused(send_goodbye, REGFAST_EUNAVAILABLE, "; check that this is a registry's client port", 2);
    refused(send_shutdown, REGFAST_EUNAVAILABLE, "shutting down", 2);
    start(send_goodbye_once);
    assert_int_equal(ask(), 0);
    assert_int_equal(atomic_load(&liar.accepted_count), 2);
    stop_server();
}

static void lies_of_servers_are_distinguished_from_the_client(void **)
{
    refused(send_version, REGFAST_EVERSION, "protocol version 1: expected 2", 1);
    refused(send_internal, -EREMOTEIO, "bell ? and?line", 1);
    refused(send_unknown_status, -EREMOTEIO, "unknown status", 1);
}

static uint64_t now_ms(void)
{
    return rf_clock_ns() / RF_MS;
}

static int send_owner_once(unsigned index, const struct rf_wire_header *request, uint8_t *out)
{
    return index == 0 ? put_owner(request, out) : HANG;
}

/* Asking a busy registry again would only make it slower. */
static void lies_of_silence_after_an_answer_get_the_entire_timeout(void **)
{
    start_with(send_owner_once, CALL_TIMEOUT_MS);
    assert_int_equal(ask(), 0);
    assert_int_equal(ask(), -ETIMEDOUT);
    assert_int_equal(atomic_load(&liar.accepted_count), 1);
    stop_server();
}

/* Answers calls, but no watch. */
static int send_owners_only(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    switch (request->op) {
    case RF_WIRE_MATCH:
        return put_owner(request, out);
    case RF_WIRE_WATCH:
        return put_error(request, RF_WIRE_INTERNAL, "no memory", out);
    default:
        return HANG;
    }
}

static void lies_about_what_is_watched_are_nothing_against_calls(void **)
{
    struct regfast_watch *watch;
    start(send_owners_only);
    assert_int_equal(ask(), 0);
    assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
    if (ask() < 0) {
        fail_msg("%s", error);
    }
    assert_int_equal(atomic_load(&liar.accepted_count), 2);
    assert_int_equal(regfast_watch_wait(watch, 0, 1, error, sizeof(error)), -ETIMEDOUT);
    assert_non_null(strstr(error, "no memory"));
    stop_server();
}

static void lies_of_silence_end_at_the_time_out(void **)
{
    start_with(send_nothing, CALL_TIMEOUT_MS);
    uint64_t begin_ms = now_ms();
    assert_int_equal(ask(), -ETIMEDOUT);
    assert_true(now_ms() - begin_ms >= CALL_TIMEOUT_MS);
    assert_non_null(strstr(error, "no reply in time"));
    stop_server();
}

static void lies_of_silence_leave_each_submitted_request_its_time(void **)
{
    constexpr int COUNT = 4;
    constexpr int APART_MS = CALL_TIMEOUT_MS / 5;
    struct regfast_owner owner;
    struct regfast_completion done;
    uint64_t begin_ms[COUNT];
    start_with(send_nothing, CALL_TIMEOUT_MS);
    for (size_t i = 0; i < COUNT; i++) {
        begin_ms[i] = now_ms();
        assert_int_equal(
            regfast_submit_match(client, "web", "k", 1, &owner, &begin_ms[i], error, sizeof(error)),
            0);
        for (uint64_t end_ms = now_ms() + APART_MS; now_ms() < end_ms;) {
            assert_true(regfast_process(client, error, sizeof(error)) >= 0);
        }
    }
    for (size_t left = COUNT; left > 0;) {
        struct pollfd entry = {.fd = regfast_fd(client), .events = POLLIN};
        (void)poll(&entry, 1, regfast_timeout_ms(client));
        assert_true(regfast_process(client, error, sizeof(error)) >= 0);
        for (; regfast_next_completion(client, &done) == 1; left--) {
            assert_int_equal(done.code, -ETIMEDOUT);
            assert_non_null(strstr(done.error, "no reply in time"));
            assert_true(now_ms() - *(uint64_t *)done.user >= CALL_TIMEOUT_MS);
        }
    }
    assert_uint_in_range(liar.accepted_count, 1, 3); /* and not one connection for each */
    stop_server();
}

static void lies_of_silence_to_heartbeats_are_no_time_out_of_a_call(void **)
{
    const struct regfast_options options = {
        .size = sizeof(options), .call_timeout_ms = 60 * 1000, .heartbeat_ms = 20};
    struct regfast_watch *watch;
    start(send_nothing);
    regfast_close(client);
    assert_int_equal(regfast_open(liar.addr, &options, &client, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
    assert_int_equal(ask(), REGFAST_EUNAVAILABLE);
    assert_non_null(strstr(error, "no answer to a heartbeat"));
    stop_server();
}

static atomic_bool has_asked;

static void *ask_from_thread(void *unused)
{
    struct regfast_owner owner;
    int code = regfast_match(client, "web", "k", 1, &owner, nullptr, 0);
    atomic_store(&has_asked, true);
    return code < 0 ? unused : client;
}

static void lies_of_silence_to_one_thread_keep_no_other_from_the_client(void **)
{
    const struct regfast_options options = {
        .size = sizeof(options), .call_timeout_ms = 60 * 1000, .background = 1};
    struct regfast_owner owner;
    struct regfast_completion done;
    struct regfast_watch *watch;
    pthread_t thread;
    void *answered;
    start(send_nothing);
    regfast_close(client);
    assert_int_equal(regfast_open(liar.addr, &options, &client, error, sizeof(error)), 0);
    atomic_store(&has_asked, false);
    assert_int_equal(pthread_create(&thread, nullptr, ask_from_thread, nullptr), 0);
    while (atomic_load(&liar.accepted_count) == 0) {
        (void)poll(nullptr, 0, 1);
    }
    (void)poll(nullptr, 0, POLL_MS); /* it waits for its reply by now */
    assert_int_equal(regfast_process(client, error, sizeof(error)), 0);
    assert_true(regfast_timeout_ms(client) > 0);
    assert_int_equal(regfast_next_completion(client, &done), 0);
    assert_int_equal(
        regfast_submit_match(client, "web", "k", 1, &owner, nullptr, error, sizeof(error)), 0);
    assert_int_equal(regfast_watch(client, "web", &watch, error, sizeof(error)), 0);
    regfast_watch_close(watch);
    assert_false(atomic_load(&has_asked));
    atomic_store(&liar.is_done, true);
    assert_int_equal(pthread_join(liar.thread, nullptr), 0);
    close(liar.listener);
    assert_int_equal(pthread_join(thread, &answered), 0);
    assert_null(answered);
    regfast_close(client);
}

/* A client of that registry and of a real one, in this order, is answered by the second. */
static void answered_by_another_than(const char *registry)
{
    static struct served served;
    struct rf_error err;
    char registries[80];
    assert_int_equal(served_start(&served, nullptr, RF_IO_EPOLL, &err), 0);
    served_put_standard(&served);
    served_publish(&served);
    snprintf(registries, sizeof(registries), "%s,%s", registry, served.addr);
    regfast_close(client);
    open_client(registries, SHARED_TIMEOUT_MS);
    if (ask() < 0) {
        fail_msg("%s", error);
    }
    assert_string_equal(regfast_last_registry(client), served.addr);
    served_stop(&served);
}

static void lies_of_other_servers_count_as_registries_that_are_not_there(void **)
{
    static lie *const transmits[] = {send_html, send_http2};
    refused(send_html, REGFAST_EUNAVAILABLE,
            "the peer is not a regfast registry: it sent 'HTTP/1.1 400'; use a registry's", 2);
    refused(send_http2, REGFAST_EUNAVAILABLE,
            "the peer is not a regfast registry; use a registry's", 2);
    for (size_t i = 0; i < RF_COUNTOF(transmits); i++) {
        char three[60];
        start(transmits[i]);
        snprintf(three, sizeof(three), "%s,%s,%s", liar.addr, liar.addr, liar.addr);
        answered_by_another_than(three);
        assert_int_equal(atomic_load(&liar.accepted_count), 3);
        stop_server();
    }
}

static void lies_of_silence_leave_time_for_another_registry(void **)
{
    start(send_nothing);
    answered_by_another_than(liar.addr);
    stop_server();
}

/* A listener whose queue is full drops what asks for a connection, as a dead host does. */
static void lies_of_a_host_that_is_gone_leave_time_for_another_registry(void **)
{
    constexpr int QUEUE_MAX = 16;
    constexpr int CONNECT_MS = 200;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(listener, 0), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    int queued[QUEUE_MAX];
    size_t count = 0;
    for (bool is_full = false; !is_full;) {
        assert_true(count < QUEUE_MAX);
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        struct pollfd entry = {.fd = fd, .events = POLLOUT};
        (void)connect(fd, (struct sockaddr *)&address, size);
        is_full = poll(&entry, 1, CONNECT_MS) == 0;
        queued[count++] = fd;
    }
    char addr[32];
    snprintf(addr, sizeof(addr), "127.0.0.1:%u", ntohs(address.sin_port));
    client = nullptr;
    answered_by_another_than(addr);
    regfast_close(client);
    while (count > 0) {
        close(queued[--count]);
    }
    close(listener);
}

static int send_two_owners(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    struct rf_wire_list list;
    struct rf_wire_owner owner = {RF_SLICE("web-1"), RF_SLICE("a")};
    if (rf_wire_owners_reply_begin(&list, out, OUT_SIZE, (enum rf_wire_op)request->op,
                                   request->request_id, 1) < 0 ||
        rf_wire_owners_reply_add(&list, &owner) < 0 ||
        rf_wire_owners_reply_add(&list, &owner) < 0) {
        abort();
    }
    return (int)rf_wire_list_end(&list, false);
}

static void lies_about_the_number_of_owners_do_not_overrun_the_answer(void **)
{
    const struct regfast_key keys[] = {{"a", 1}, {"b", 1}, {"c", 1}};
    struct regfast_owner *owner = malloc(sizeof(*owner)); /* one: writing a second is seen */
    struct regfast_owner owners[3];
    assert_non_null(owner);
    start(send_two_owners);
    assert_int_equal(regfast_match_many(client, "web", keys, 1, owner, error, sizeof(error)),
                     RF_EMALFORMED);
    assert_int_equal(regfast_match_many(client, "web", keys, 3, owners, error, sizeof(error)),
                     RF_EMALFORMED);
    assert_int_equal(regfast_owners(client, "web", "k", 1, 1, owner, error, sizeof(error)),
                     RF_EMALFORMED);
    assert_int_equal(regfast_owners(client, "web", "k", 1, 3, owners, error, sizeof(error)), 2);
    stop_server();
    free(owner);
}

/* One page of one member. */
static int put_page(const struct rf_wire_header *request, uint64_t version, const char *id,
                    uint8_t *out)
{
    struct rf_wire_list list;
    struct rf_member member = {.id = id, .addr = "a", .weight = 1, .state = RF_MEMBER_ALIVE};
    if (rf_wire_members_reply_begin(&list, out, OUT_SIZE, request->request_id, version, 1,
                                    rf_slice("v2", 2)) < 0 ||
        rf_wire_members_reply_add(&list, &member) < 0) {
        abort();
    }
    return (int)rf_wire_list_end(&list, true);
}

static int send_same_page(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    return put_page(request, 1, "b", out);
}

static int send_new_versions(unsigned index, const struct rf_wire_header *request, uint8_t *out)
{
    return put_page(request, index, (index & 1) != 0 ? "b" : "a", out);
}

/* The library checks a lease as the registry does, so only another release could answer this. */
static int reject_lease(unsigned, const struct rf_wire_header *request, uint8_t *out)
{
    const struct rf_wire_lease_reply reply = {.result = RF_WIRE_LEASE_INVALID,
                                              .message = RF_SLICE("the weight is too large")};
    return (int)rf_wire_lease_reply_encode(out, request->op, request->request_id, &reply);
}

static void a_lease_that_all_registries_reject_ends_the_registration(void **)
{
    start(reject_lease);
    const struct regfast_lease_options lease = {.size = sizeof(lease)};
    const struct regfast_register_options options = {.size = sizeof(options),
                                                     .id = "a",
                                                     .group = "web",
                                                     .addr = "10.0.0.1:80",
                                                     .registries = liar.addr,
                                                     .lease = &lease};
    struct regfast_registration *registration;
    assert_int_equal(regfast_register(&options, &registration, error, sizeof(error)), 0);
    assert_int_equal(regfast_registration_wait(registration, TIMEOUT_MS, error, sizeof(error)),
                     -EACCES);
    assert_non_null(strstr(error, "the weight is too large"));
    regfast_registration_free(registration);
    stop_server();
}

static void lies_in_pages_do_not_make_a_client_read_for_ever(void **)
{
    struct regfast_member_list *list = nullptr;
    start(send_same_page);
    assert_int_equal(regfast_members(client, "web", &list, error, sizeof(error)), RF_EMALFORMED);
    assert_non_null(strstr(error, "overlaps the previous one"));
    stop_server();
    start_with(send_new_versions, CALL_TIMEOUT_MS); /* it does not serve the second connection */
    const int code = regfast_members(client, "web", &list, error, sizeof(error));
    assert_true(code == REGFAST_ERETRY || code == -ETIMEDOUT);
    assert_non_null(strstr(error, "in time"));
    stop_server();
    assert_null(list);
}

/* Each letter of `ids` is a member with the weight `version`, or in upper case its removal. */
static int put_update(uint32_t version, bool is_snapshot, const char *ids, bool more, uint8_t *out)
{
    const struct rf_wire_watch_head head = {
        .instance = 1, .version = version, .is_snapshot = is_snapshot, .placement = RF_SLICE("v2")};
    struct rf_wire_list list;
    int code = rf_wire_watch_reply_begin(&list, out, OUT_SIZE / 4, 0, &head);
    for (; code == 0 && *ids != '\0'; ids++) {
        const char id[] = {(char)tolower(*ids), '\0'};
        const struct rf_member member = {.id = id, .addr = "a", .weight = version};
        code = isupper(*ids) ? rf_wire_watch_reply_add_removed(&list, rf_slice_text(id))
                             : rf_wire_watch_reply_add_member(&list, &member);
    }
    if (code < 0) {
        abort();
    }
    return (int)rf_wire_list_end(&list, more);
}

static int send_changing_update(unsigned index, const struct rf_wire_header *request, uint8_t *out)
{
    if (request->op != RF_WIRE_WATCH) {
        return send_new_versions(index, request, out) | (index == 1 ? CLOSE_AFTER : 0);
    }
    int size = put_update(1, true, "xy", true, out);
    size += put_update(2, true, "bcd", true, out + size);
    size += put_update(3, false, "CZab", false, out + size);
    return size + put_update(4, false, "e", false, out + size);
}

static void a_list_from_a_watch_has_the_last_change_of_each_member(void **)
{
    struct regfast_member_list *list;
    start(send_changing_update);
    assert_int_equal(regfast_members(client, "web", &list, error, sizeof(error)), 0);
    assert_int_equal(list->version, 3);
    assert_int_equal(list->count, 3);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(list->members[i]->id[0], "abd"[i]);
        assert_int_equal(list->members[i]->weight, i < 2 ? 3 : 2);
    }
    regfast_member_list_free(list);
    stop_server();
}

static void lies_in_options_and_registries_are_refused(void **)
{
    struct regfast_client *none = nullptr;
    struct regfast_options options = {.size = sizeof(options) - 1};
    assert_int_equal(regfast_open("h:1", &options, &none, error, sizeof(error)), -EINVAL);
    struct {
        struct regfast_options known;
        uint64_t later;
    } larger = {.known.size = sizeof(larger)};
    assert_int_equal(regfast_open("h:1", &larger.known, &none, error, sizeof(error)), 0);
    regfast_close(none);
    none = nullptr;
    larger.later = 1;
    assert_int_equal(regfast_open("h:1", &larger.known, &none, error, sizeof(error)), -EINVAL);
    static const char *const bad[] = {nullptr, "", "h:0", "h:65536", ",", ",h:0", "::1:9800"};
    for (size_t i = 0; i < RF_COUNTOF(bad); i++) {
        assert_int_equal(regfast_open(bad[i], nullptr, &none, error, sizeof(error)), -EINVAL);
        assert_true(error[0] != '\0');
    }
    assert_int_equal(
        regfast_open("1,2,3,4,5,6,7,8,9,a,b,c,d,e,f,g,h", nullptr, &none, error, sizeof(error)),
        -EINVAL);
    assert_string_equal(error, "more than 16 registries");
    assert_int_equal(regfast_open(", ,", nullptr, &none, error, sizeof(error)), -EINVAL);
    assert_string_equal(error, "registries: the list ', ,' is empty");
    assert_null(none);
    regfast_close(nullptr);
    assert_string_equal(regfast_last_registry(nullptr), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_list_from_a_watch_has_the_last_change_of_each_member),
        cmocka_unit_test(lies_that_are_no_reply_are_malformed_and_not_asked_again),
        cmocka_unit_test(lies_of_lost_connections_are_asked_again_once),
        cmocka_unit_test(lies_of_servers_are_distinguished_from_the_client),
        cmocka_unit_test(lies_about_what_is_watched_are_nothing_against_calls),
        cmocka_unit_test(lies_of_silence_end_at_the_time_out),
        cmocka_unit_test(lies_of_silence_after_an_answer_get_the_entire_timeout),
        cmocka_unit_test(lies_of_silence_leave_each_submitted_request_its_time),
        cmocka_unit_test(lies_of_silence_to_heartbeats_are_no_time_out_of_a_call),
        cmocka_unit_test(lies_of_silence_to_one_thread_keep_no_other_from_the_client),
        cmocka_unit_test(lies_of_other_servers_count_as_registries_that_are_not_there),
        cmocka_unit_test(lies_of_silence_leave_time_for_another_registry),
        cmocka_unit_test(lies_of_a_host_that_is_gone_leave_time_for_another_registry),
        cmocka_unit_test(lies_about_the_number_of_owners_do_not_overrun_the_answer),
        cmocka_unit_test(a_lease_that_all_registries_reject_ends_the_registration),
        cmocka_unit_test(lies_in_pages_do_not_make_a_client_read_for_ever),
        cmocka_unit_test(lies_in_options_and_registries_are_refused),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
