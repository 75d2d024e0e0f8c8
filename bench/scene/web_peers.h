/* SPDX-License-Identifier: MIT
 *
 * web_peers.h - the peers for gRPC and HTTP/1.1: grpc-go and nginx. Both answer every request with
 * the member of the ceiling.
 */
#ifndef RF_BENCH_SCENE_WEB_PEERS_H
#define RF_BENCH_SCENE_WEB_PEERS_H

#include <stdbool.h>
#include <stdint.h>

#include "bench/scene/targets.h"
#include "core/base/error.h"

/* `protocol` is RF_BENCH_GRPC_GO or RF_BENCH_NGINX. */
bool rf_bench_web_peer_is_installed(enum rf_bench_protocol protocol);

/*
 * Starts the peer that target->workload names, with room for so many connections, and waits for
 * its first right answer. Either way the target is to be ended.
 * Cost: the grpc-go server is compiled first. That takes seconds, the first time up to a minute.
 */
RF_NODISCARD int rf_bench_web_peer_start(struct rf_bench_target *target, uint32_t connections,
                                         int cpu, struct rf_error *err);

#endif
