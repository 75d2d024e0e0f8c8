/* SPDX-License-Identifier: MIT
 *
 * fuzz_peer.c - the input as what two peers send to a registry, between its own writes.
 *
 * A step is a command byte, a size byte and that many bytes. The registry relays everything to a
 * third, which must accept it: a peer's invalid data may cost that peer's stream, but no other.
 */
#include <errno.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/hosts.h"
#include "core/lease/marks.h"
#include "core/lease/request.h"
#include "net/peer/frame.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum command { MESSAGE_1, MESSAGE_2, TICK, PUT, DELETE, CHECK, FRAMES, DRAIN, COMMANDS_COUNT };

struct cluster {
    struct rf_lease_time time;
    struct rf_leases *registry;
    struct rf_leases *third;
    int peers[2]; /* streams of `registry`, as is the next */
    int to_third;
    int from_third;
};

static uint8_t buffer[RF_PEER_FRAME_SIZE_MAX];

static int open_peer(struct cluster *cluster, int index)
{
    return rf_leases_open(cluster->registry, index == 0 ? "r1" : "r2", (uint64_t)index + 1,
                          nullptr);
}

static void open_third(struct cluster *cluster)
{
    cluster->to_third = rf_leases_open(cluster->registry, "third", 101, nullptr);
    cluster->from_third = rf_leases_open(cluster->third, "me", 100, nullptr);
    RF_ASSERT(cluster->to_third >= 0 && cluster->from_third >= 0);
}

static void check_view(struct rf_leases *leases)
{
    struct rf_lease_view view;
    for (; rf_leases_peek_change(leases, &view); rf_leases_consume_change(leases)) {
        RF_ASSERT(
            view.lease == nullptr ||
            rf_lease_request_check(&(struct rf_lease_request){.lease = *view.lease}, nullptr) == 0);
    }
    const struct rf_leases_status status = rf_leases_status(leases);
    RF_ASSERT(status.size >= 1 && status.size <= RF_LEASES_SIZE_MAX);
    RF_ASSERT(status.freshness.current_s <= RF_WAIT_S_MAX);
}

static bool check_copy(void *third, const struct rf_mark_record *record)
{
    const struct rf_mark *mark = &record->mark;
    const struct rf_mark *copy = rf_leases_find_mark(third, mark);
    RF_ASSERT(copy != nullptr && rf_mark_compare(copy, mark) == 0);
    return true;
}

static void relay(struct cluster *cluster)
{
    int code = 0;
    for (size_t size;
         code == 0 && (size = rf_leases_send(cluster->third, cluster->from_third, buffer)) > 0;) {
        code = rf_leases_receive(cluster->registry, cluster->to_third, rf_slice(buffer, size),
                                 nullptr);
    }
    for (size_t size;
         code == 0 && (size = rf_leases_send(cluster->registry, cluster->to_third, buffer)) > 0;) {
        code =
            rf_leases_receive(cluster->third, cluster->from_third, rf_slice(buffer, size), nullptr);
    }
    RF_ASSERT(code == 0 || code == -ETIMEDOUT || code == -ESTALE);
    if (code < 0) {
        rf_leases_close(cluster->registry, cluster->to_third);
        rf_leases_close(cluster->third, cluster->from_third);
        open_third(cluster);
    } else {
        rf_leases_visit_marks(cluster->registry, &(uint64_t){}, check_copy, cluster->third);
    }
    for (int i = 0; i < 2; i++) {
        while (rf_leases_send(cluster->registry, cluster->peers[i], buffer) > 0) {
        }
    }
    check_view(cluster->registry);
    check_view(cluster->third);
}

static void read_frames(struct rf_slice bytes)
{
    static const uint8_t key[16] = {1};
    struct rf_keyring *keyring = nullptr;
    struct rf_peer_framing framing;
    RF_ASSERT(rf_keyring_new(&keyring, nullptr) == 0 &&
              rf_keyring_add(keyring, rf_slice(key, sizeof(key)), nullptr) == 0);
    rf_keyring_set_verify(keyring, bytes.size % 2 == 0, true);
    RF_ASSERT(rf_peer_framing_init(&framing, rf_slice_text("")) == 0);
    struct rf_slice message;
    for (int size;
         (size = rf_peer_frame_read(&framing, keyring, bytes, buffer, &message, nullptr)) > 0;) {
        RF_ASSERT((size_t)size <= bytes.size);
        RF_ASSERT(message.data == nullptr ||
                  !rf_keyring_verifies_incoming(keyring)); /* no forgery */
        bytes = rf_slice(bytes.data + size, bytes.size - (size_t)size);
    }
    rf_keyring_free(keyring);
}

static void run(struct cluster *cluster, enum command command, struct rf_slice bytes)
{
    const unsigned number = bytes.size > 0 ? bytes.data[0] : 0;
    if (command == MESSAGE_1 || command == MESSAGE_2) {
        int *stream = &cluster->peers[command];
        if (rf_leases_receive(cluster->registry, *stream, bytes, nullptr) < 0) {
            rf_leases_close(cluster->registry, *stream);
            *stream = open_peer(cluster, command);
        }
    } else if (command == TICK) {
        cluster->time.now_ns += (uint64_t)number * number * 10 * RF_MS;
        cluster->time.wall_us += (uint64_t)number * number * 10 * 1000;
        rf_leases_tick(cluster->registry, cluster->time);
        rf_leases_tick(cluster->third, cluster->time);
        static struct rf_host_round round;
        rf_leases_report_probe(cluster->registry, "10.0.0.1", number % 2 == 0);
        rf_leases_probe_hosts(cluster->registry, number, &round);
    } else if (command == CHECK) {
        const struct rf_lease lease = {.member.group = "web",
                                       .member.id = "a",
                                       .member.instance = number / 4,
                                       .member.addr = "10.0.0.1:80"};
        const struct rf_lease_check_result result = {.state =
                                                         (enum rf_lease_check_state)(number % 4),
                                                     .has_passed = number % 4 == 0,
                                                     .output = "refused"};
        RF_ASSERT(rf_leases_report_check(cluster->registry, &lease, &result) == 0);
    } else if (command == DRAIN) {
        const struct rf_mark mark = {.group = "web",
                                     .id = "a",
                                     .is_lifted = number % 2 != 0,
                                     .kind =
                                         (enum rf_mark_kind)(number / 2 % RF_MARK_REBALANCING_OFF),
                                     .weight = 1};
        RF_ASSERT(rf_leases_set_mark(cluster->registry, &mark, true, &(uint64_t){}, nullptr) == 0);
    } else if (command == FRAMES) {
        read_frames(bytes);
    } else {
        const struct rf_lease_request request = {.op = command == PUT ? RF_LEASE_PUT
                                                                      : RF_LEASE_DELETE,
                                                 .lease.member.group = "web",
                                                 .lease.member.id = "a",
                                                 .lease.member.instance = number % 8,
                                                 .lease.member.addr = "10.0.0.1:80",
                                                 .lease.check = "tcp",
                                                 .lease.member.ttl_s = 1 + number};
        struct rf_lease_result result;
        uint64_t version;
        const int code = rf_leases_write(cluster->registry, &request, nullptr, nullptr, &result,
                                         &version, nullptr);
        RF_ASSERT(code == 0 || code == -EEXIST || code == -EIDRM || code == RF_ELIMIT);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cluster cluster = {.time = {RF_S, 1000000}};
    cluster.registry = rf_leases_new(
        &(struct rf_leases_config){.name = "me", .run = 100, .host_probe_port = 9}, cluster.time);
    cluster.third =
        rf_leases_new(&(struct rf_leases_config){.name = "third", .run = 101}, cluster.time);
    RF_ASSERT(cluster.registry != nullptr && cluster.third != nullptr);
    rf_leases_set_gossip(cluster.registry,
                         &(struct rf_leases_gossip){.has_exchanged = true, .seeds_count = 2});
    cluster.peers[0] = open_peer(&cluster, 0);
    cluster.peers[1] = open_peer(&cluster, 1);
    open_third(&cluster);
    for (size_t at = 0; at + 2 <= size;) {
        const size_t count = rf_earlier(data[at + 1], size - at - 2);
        run(&cluster, data[at] % COMMANDS_COUNT, rf_slice(data + at + 2, count));
        relay(&cluster);
        at += 2 + count;
    }
    rf_leases_free(cluster.registry);
    rf_leases_free(cluster.third);
    return 0;
}
