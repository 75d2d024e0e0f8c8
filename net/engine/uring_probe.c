/* SPDX-License-Identifier: MIT
 *
 * Detects io_uring features by trying them on private sockets. The kernel version is not reliable:
 * distributions backport features, and a seccomp filter may forbid any of them.
 */
#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/countof.h"
#include "core/os/file.h"
#include "net/engine/engine.h"
#include "net/engine/uring_ring.h"

constexpr int PROBE_ENTRIES = 8;
constexpr int PROBE_BUFFER_SIZE = 64;

struct probe {
    struct io_uring ring;
    struct rf_uring_buffers buffers;
};

/* Submits the prepared SQEs, and returns the result of one CQE. */
static int complete(struct io_uring *ring, unsigned *ret_flags)
{
    struct io_uring_cqe *cqe = nullptr;
    struct __kernel_timespec timeout = {.tv_sec = 1};
    int code = io_uring_submit_and_wait_timeout(ring, &cqe, 1, &timeout, nullptr);
    if (code < 0) {
        return code;
    }
    if (cqe == nullptr) {
        return -ETIME;
    }
    int result = cqe->res;
    *ret_flags = cqe->flags;
    io_uring_cqe_seen(ring, cqe);
    return result;
}

/* Returns 1 if this kind of receive works, 0 if multishot is unsupported, or a negative errno. */
static int try_receive(struct probe *probe, bool is_multishot)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0) {
        return -errno;
    }
    int result = -EIO;
    unsigned flags = 0;
    if (send(pair[1], "x", 1, MSG_NOSIGNAL) == 1) {
        struct io_uring_sqe *sqe = io_uring_get_sqe(&probe->ring);
        RF_ASSERT(sqe != nullptr);
        if (is_multishot) {
            io_uring_prep_recv_multishot(sqe, pair[0], nullptr, 0, 0);
        } else {
            io_uring_prep_recv(sqe, pair[0], nullptr, probe->buffers.size, 0);
        }
        sqe->flags |= IOSQE_BUFFER_SELECT;
        sqe->buf_group = 0;
        result = complete(&probe->ring, &flags);
    }
    bool has_buffer = (flags & IORING_CQE_F_BUFFER) != 0;
    if (has_buffer) {
        rf_uring_buffers_recycle(&probe->buffers, flags >> IORING_CQE_BUFFER_SHIFT);
    }
    if ((flags & IORING_CQE_F_MORE) != 0) { /* closing the peer ends the multishot receive */
        (void)close(pair[1]);
        pair[1] = -1;
        (void)complete(&probe->ring, &flags);
    }
    (void)close(pair[0]);
    rf_close(&pair[1]);
    if (result == 1) {
        return has_buffer ? 1 : -EINVAL;
    }
    return is_multishot && result == -EINVAL ? 0 : result;
}

static int try_multishot_accept(struct probe *probe)
{
    int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int peer = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof(address.sun_family); /* autobind */
    int result = -EIO;
    unsigned flags = 0;
    if (listener < 0 || peer < 0 || bind(listener, (struct sockaddr *)&address, size) < 0 ||
        listen(listener, 1) < 0) {
        result = -errno;
        goto done;
    }
    size = sizeof(address);
    if (getsockname(listener, (struct sockaddr *)&address, &size) < 0 ||
        connect(peer, (struct sockaddr *)&address, size) < 0) {
        result = -errno;
        goto done;
    }
    struct io_uring_sqe *sqe = io_uring_get_sqe(&probe->ring);
    RF_ASSERT(sqe != nullptr);
    io_uring_prep_multishot_accept(sqe, listener, nullptr, nullptr, SOCK_CLOEXEC);
    result = complete(&probe->ring, &flags);
    if (result >= 0) {
        (void)close(result);
        result = 1;
    } else if (result == -EINVAL) {
        result = 0;
    }
    /* An accept that is still armed ends with the ring, which is not used after this test. */
done:
    rf_close(&peer);
    rf_close(&listener);
    return result;
}

/* Submits a quiet send of `size` bytes, followed by an operation that always completes. Returns the
 * send's result, or `size` if it posted no CQE; *ret_is_quiet reports the latter. */
static int send_quietly(struct io_uring *ring, int fd, const uint8_t *data, size_t size,
                        bool *ret_is_quiet)
{
    constexpr int SEND = 1;
    constexpr int LAST = 2;
    struct io_uring_sqe *sqe = io_uring_get_sqe(ring);
    RF_ASSERT(sqe != nullptr);
    io_uring_prep_send(sqe, fd, data, size, MSG_NOSIGNAL | MSG_WAITALL | MSG_DONTWAIT);
    sqe->flags |= IOSQE_CQE_SKIP_SUCCESS;
    io_uring_sqe_set_data64(sqe, SEND);
    sqe = io_uring_get_sqe(ring);
    RF_ASSERT(sqe != nullptr);
    io_uring_prep_nop(sqe);
    io_uring_sqe_set_data64(sqe, LAST);
    int code = io_uring_submit_and_wait(ring, 1);
    if (code < 0) {
        return code;
    }
    int result = (int)size;
    *ret_is_quiet = true;
    struct io_uring_cqe *cqe;
    while (io_uring_peek_cqe(ring, &cqe) == 0) {
        if (io_uring_cqe_get_data64(cqe) == SEND) {
            result = cqe->res;
            *ret_is_quiet = false;
        }
        io_uring_cqe_seen(ring, cqe);
    }
    return result;
}

static size_t receive_all(int fd)
{
    uint8_t data[4096];
    size_t size = 0;
    for (;;) {
        ssize_t received = recv(fd, data, sizeof(data), MSG_DONTWAIT);
        if (received <= 0) {
            return size;
        }
        size += (size_t)received;
    }
}

/* Returns 1 if quiet sends work, else 0. A complete send must post no CQE, a short one must report
 * its size, and one on a full socket must report EAGAIN. Kernels before 6.1 get the short send
 * wrong. */
static int try_quiet_send(struct probe *probe)
{
    static const uint8_t zeros[64 * 1024];
    int pair[2];
    int size = 1; /* the kernel raises it to its minimum */
    bool is_quiet = false;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0) {
        return -errno;
    }
    bool works = (probe->ring.features & IORING_FEAT_CQE_SKIP) != 0 &&
                 setsockopt(pair[0], SOL_SOCKET, SO_SNDBUF, &size, sizeof(size)) == 0;
    works = works && send_quietly(&probe->ring, pair[0], zeros, 1, &is_quiet) == 1 && is_quiet &&
            receive_all(pair[1]) == 1;
    if (works) {
        int sent = send_quietly(&probe->ring, pair[0], zeros, sizeof(zeros), &is_quiet);
        works = sent > 0 && (size_t)sent < sizeof(zeros) && !is_quiet;
        works = works && send_quietly(&probe->ring, pair[0], zeros, 1, &is_quiet) == -EAGAIN;
        works = works && receive_all(pair[1]) == (size_t)sent;
    }
    (void)close(pair[0]);
    (void)close(pair[1]);
    return works;
}

static bool has_operations(struct io_uring *ring)
{
    static const int operations[] = {IORING_OP_ACCEPT, IORING_OP_RECV, IORING_OP_SEND,
                                     IORING_OP_READ, IORING_OP_ASYNC_CANCEL};
    struct io_uring_probe *probe = io_uring_get_probe_ring(ring);
    bool has_all = probe != nullptr;
    for (size_t i = 0; has_all && i < RF_COUNTOF(operations); i++) {
        has_all = io_uring_opcode_supported(probe, operations[i]);
    }
    io_uring_free_probe(probe);
    return has_all;
}

/* Returns the features that work on this ring. */
static int try_features(struct probe *probe, unsigned features_off, struct rf_error *err)
{
    unsigned features = 0;
    struct io_uring_probe empty = {};
    int code = io_uring_register_probe(&probe->ring, &empty, 0);
    if (code < 0) { /* a seccomp profile may deny this call alone */
        return rf_error_set(err, code, "io_uring_register: %s", strerror(-code));
    }
    if (!has_operations(&probe->ring)) {
        return rf_error_set(err, -EINVAL, "io_uring lacks socket operations (Linux 5.6)");
    }
    code = rf_uring_buffers_init(&probe->buffers, &probe->ring, PROBE_ENTRIES, PROBE_BUFFER_SIZE);
    if (code == -EINVAL) {
        return rf_error_set(err, code, "io_uring lacks rings of provided buffers (Linux 5.19)");
    }
    if (code < 0) {
        return rf_error_set(err, code, "io_uring buffers: %s", strerror(-code));
    }
    code = try_receive(probe, false);
    if (code < 0) {
        return rf_error_set(err, code, "io_uring receive: %s", strerror(-code));
    }
    code = try_receive(probe, true);
    if (code < 0) {
        return rf_error_set(err, code, "io_uring multishot receive: %s", strerror(-code));
    }
    features |= code > 0 ? RF_ENGINE_MULTISHOT_RECEIVE : 0;
    code = try_quiet_send(probe);
    if (code < 0) {
        return rf_error_set(err, code, "io_uring send: %s", strerror(-code));
    }
    features |= code > 0 ? RF_ENGINE_QUIET_SEND : 0;
    code = try_multishot_accept(probe);
    if (code < 0) {
        return rf_error_set(err, code, "io_uring accept: %s", strerror(-code));
    }
    features |= code > 0 ? RF_ENGINE_MULTISHOT_ACCEPT : 0;
    return (int)(features & ~features_off);
}

struct probe_call {
    unsigned features_off;
    unsigned features; /* if code == 0 */
    int code;
    struct rf_error err;
};

static int probe_all(struct probe_call *call)
{
    struct probe probe = {};
    unsigned features = RF_ENGINE_DEFER_TASKRUN & ~call->features_off;
    int code = rf_uring_init(&probe.ring, PROBE_ENTRIES, features != 0);
    if ((code == -EINVAL || code == -EOPNOTSUPP) && features != 0) { /* Linux before 6.15 */
        features = 0;
        code = rf_uring_init(&probe.ring, PROBE_ENTRIES, false);
    }
    if (code < 0) {
        return rf_uring_init_error(code, &call->err);
    }
    code = try_features(&probe, call->features_off, &call->err);
    io_uring_queue_exit(&probe.ring);
    rf_uring_buffers_fini(&probe.buffers);
    if (code < 0) {
        return code;
    }
    call->features = features | (unsigned)code;
    return 0;
}

static void *run(void *context)
{
    struct probe_call *call = context;
    call->code = probe_all(call);
    return nullptr;
}

/* Runs on its own thread. The kernel tears a ring down asynchronously and then interrupts the
 * thread that used it, so the caller would see a spurious EINTR. */
int rf_engine_uring_probe(unsigned features_off, unsigned *ret_features, struct rf_error *err)
{
    struct probe_call call = {.features_off = features_off};
    pthread_t thread;
    int code = -pthread_create(&thread, nullptr, run, &call);
    if (code < 0) {
        return rf_error_set(err, code, "io_uring probe thread: %s", strerror(-code));
    }
    (void)pthread_join(thread, nullptr);
    if (call.code < 0) {
        return rf_error_set(err, call.code, "%s", call.err.text);
    }
    *ret_features = call.features;
    return 0;
}
