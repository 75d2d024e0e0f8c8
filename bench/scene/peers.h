/* SPDX-License-Identifier: MIT
 *
 * peers.h - the servers that regfast bench compare starts on loopback and measures: registries,
 * redis, memcached, and those of web_peers.h.
 */
#ifndef RF_BENCH_SCENE_PEERS_H
#define RF_BENCH_SCENE_PEERS_H

#include <stdbool.h>

#include "bench/scene/fake_members.h"
#include "bench/scene/targets.h"
#include "core/base/error.h"

struct rf_bench_registry_config {
    const char *program;   /* path */
    const char *arguments; /* more of them, with blanks between; NULL: none */
    enum rf_bench_engine engine;
    uint32_t members_count, replicas;
    int cpu;        /* RF_BENCH_NO_CPU: any */
    bool busy_poll; /* as long as the registry can */
};

/*
 * Starts a registry with one worker and a group of so many members, and waits until it answers for
 * all of them. target->workload is set by the caller, and names the group.
 * Either way target and *ret_fakes (NULL, or as it was, on failure) are to be ended.
 */
RF_NODISCARD int rf_bench_peer_start_registry(struct rf_bench_target *target,
                                              const struct rf_bench_registry_config *config,
                                              struct rf_bench_fake_members **ret_fakes,
                                              struct rf_error *err);

/* ---- redis, memcached, grpc-go and nginx ---- */

struct rf_bench_peer {
    const char *packages; /* of Debian */
    const char *how;      /* it is run and asked */
};

const struct rf_bench_peer *rf_bench_peer_of(enum rf_bench_protocol protocol);
bool rf_bench_peer_is_installed(enum rf_bench_protocol protocol);

/*
 * Starts the peer that target->workload names, with room for so many connections, on the CPU of the
 * registry `like`. Makes its truth. Redis and memcached get for each key what that registry would
 * answer. Either way the target is to be ended.
 */
RF_NODISCARD int rf_bench_peer_start(struct rf_bench_target *target,
                                     const struct rf_bench_registry_config *like,
                                     uint32_t connections, struct rf_error *err);

#endif
