/* SPDX-License-Identifier: MIT */
#include "bench/scene/targets.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "bench/load/grpc.h"

enum {
    NUMBER_SIZE = 24,
    ASK_TIMEOUT_S = 30,
    ASK_REPLY_SIZE_MAX = 64 * 1024, /* holds the fake owners of 1024 keys */
};

int rf_bench_target_start_ceiling(struct rf_bench_target *target, enum rf_bench_engine engine,
                                  uint32_t connections, bool busy_poll, int cpu,
                                  struct rf_error *err)
{
    char connections_text[NUMBER_SIZE], size_text[NUMBER_SIZE], keys_text[NUMBER_SIZE];
    char port[NUMBER_SIZE];
    (void)snprintf(connections_text, sizeof(connections_text), "%u", connections);
    (void)snprintf(size_text, sizeof(size_text), "%u", target->workload.request_size);
    (void)snprintf(keys_text, sizeof(keys_text), "%u", target->workload.config.keys_per_request);
    /* clang-format off */
    const char *const argv[] = {
        "/proc/self/exe", "respond",
        "--io", rf_bench_engine_name(engine),
        "--connections", connections_text,
        "--request-size", size_text,
        "--match-many", keys_text,
        busy_poll ? "--busy-poll=true" : "--busy-poll=false",
        NULL,
    };
    /* clang-format on */
    int code = rf_bench_process_start(&target->process, argv, cpu, err);
    if (code == 0) {
        code = rf_bench_process_wait_value(&target->process, "port", port, sizeof(port), err);
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "responder");
    }
    target->engine = rf_bench_engine_name(engine);
    (void)snprintf(target->server, sizeof(target->server), "127.0.0.1:%s", port);
    return 0;
}

/* Its name must be one that stays: of the few there are. */
static const char *known_engine(const char *name)
{
    for (enum rf_bench_engine engine = RF_BENCH_URING; engine <= RF_BENCH_EPOLL; engine++) {
        if (strcmp(name, rf_bench_engine_name(engine)) == 0) {
            return rf_bench_engine_name(engine);
        }
    }
    return NULL;
}

static int ask_engine(struct rf_bench_target *target, struct rf_error *err)
{
    char text[REGFAST_ERROR_SIZE];
    struct regfast_info_list *info;
    int code = regfast_info(target->client, &info, text, sizeof(text));
    if (code < 0) {
        return rf_error_set(err, code, "%s", text);
    }
    for (size_t i = 0; i < info->count; i++) {
        const struct regfast_info *entry = &info->entries[i];
        if (strcmp(entry->name, "engine") == 0 && entry->type == REGFAST_INFO_TEXT) {
            target->engine = known_engine(entry->text);
        }
    }
    regfast_info_list_free(info);
    return 0;
}

int rf_bench_target_prepare(struct rf_bench_target *target, bool check, struct rf_error *err)
{
    if (!rf_bench_is_registry(target->workload.config.protocol)) {
        return check ? rf_bench_truth_build(&target->workload, RF_RULE(RF_PLACEMENT_V1),
                                            RF_BENCH_CEILING_VERSION, &rf_bench_ceiling_member, 1,
                                            &target->truth, err)
                     : 0;
    }
    char text[REGFAST_ERROR_SIZE];
    int code = target->client != NULL
                   ? 0
                   : regfast_open(target->server, NULL, &target->client, text, sizeof(text));
    if (code < 0) {
        return rf_error_set(err, code, "%s", text);
    }
    code = ask_engine(target, err);
    if (code == 0 && check) {
        code = rf_bench_truth_fetch(&target->workload, target->client, &target->truth, err);
    }
    return code;
}

/* Sends `count` requests, and what HTTP/2 has to say. `grpc` is NULL for other protocols. */
static int send_requests(const struct rf_bench_workload *workload, struct rf_bench_grpc *grpc,
                         int fd, uint32_t position, uint32_t count, struct rf_error *err)
{
    const uint8_t *data = rf_bench_request(workload, position);
    ptrdiff_t size = grpc != NULL ? rf_bench_grpc_write(grpc, position, count, &data, err)
                                  : (ptrdiff_t)count * workload->request_size;
    if (size > 0 && send(fd, data, (size_t)size, MSG_NOSIGNAL) != size) {
        return rf_error_set(err, -EIO, "the server has closed the connection");
    }
    return size < 0 ? (int)size : 0;
}

static int exchange(const struct rf_bench_target *target, struct rf_bench_grpc *grpc, int fd,
                    uint32_t position, struct rf_error *err)
{
    const struct rf_bench_workload *workload = &target->workload;
    struct rf_bench_tally tally = {0};
    uint8_t input[ASK_REPLY_SIZE_MAX];
    size_t size = 0;
    int code = send_requests(workload, grpc, fd, position, 1, err);
    while (code == 0 && tally.answered == 0) {
        ssize_t got = recv(fd, input + size, sizeof(input) - size, 0);
        if (got <= 0) {
            return rf_error_set(err, -EIO, "closed, or no answer in %d s", ASK_TIMEOUT_S);
        }
        ptrdiff_t used =
            grpc != NULL
                ? rf_bench_grpc_read(grpc, target->truth, input + size, (size_t)got, &tally, err)
                : rf_bench_replies_read(workload, target->truth, &position, 1, input,
                                        size + (size_t)got, &tally, err);
        size += (size_t)got;
        code = used < 0 ? (int)used : send_requests(workload, grpc, fd, position, 0, err);
    }
    const struct rf_error *wrong = &tally.first_error;
    return wrong->code < 0 ? rf_error_set(err, wrong->code, "%s", wrong->text) : code;
}

int rf_bench_target_ask(const struct rf_bench_target *target, uint32_t position,
                        struct rf_error *err)
{
    const enum rf_bench_protocol protocol = target->workload.config.protocol;
    struct rf_bench_grpc *grpc = NULL;
    if (rf_bench_is_grpc(protocol) && (grpc = rf_bench_grpc_new(&target->workload, 1)) == NULL) {
        return rf_error_set(err, -ENOMEM, "a gRPC connection: out of memory");
    }
    int fd = rf_bench_connect_and_greet(target->server, protocol, err);
    if (fd >= 0) {
        const struct timeval limit = {.tv_sec = ASK_TIMEOUT_S};
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)); /* cannot fail */
        int code = exchange(target, grpc, fd, position, err);
        if (code < 0) {
            (void)close(fd);
            fd = code;
        }
    }
    rf_bench_grpc_free(grpc);
    return fd;
}

int rf_bench_target_measure(const struct rf_bench_target *target,
                            struct rf_bench_load_config *config, bool check,
                            struct bench_result *ret_result, struct rf_error *ret_first_error,
                            struct rf_error *err)
{
    config->server = target->server;
    config->server_pid = target->process.pid;
    config->workload = &target->workload;
    config->truth = check ? target->truth : NULL;
    config->client = target->client;
    int code = rf_bench_load_run(config, ret_result, ret_first_error, err);
    if (code == 0) {
        ret_result->name = rf_bench_protocol_name(target->workload.config.protocol);
        ret_result->engine = target->engine;
        memcpy(ret_result->server_busy_poll, target->busy_poll, sizeof(target->busy_poll));
    }
    return code;
}

void rf_bench_target_fini(struct rf_bench_target *target)
{
    rf_bench_process_stop(&target->process);
    rf_bench_truth_free(target->truth);
    regfast_close(target->client);
    rf_bench_workload_fini(&target->workload);
    *target = (struct rf_bench_target){.process = {.log_fd = -1}};
}
