/* SPDX-License-Identifier: MIT
 *
 * registration.h - the state behind the handle of a registration.
 */
#pragma once

#include <stdatomic.h>
#include <sys/types.h>

#include "client/c/replica/own_members.h"
#include "core/value/member.h"
#include "core/value/meta.h"
#include "gossip/gossip.h"

constexpr int RF_WEIGHT_TEXT_SIZE = 16;

struct regfast_registration {
    struct rf_runner *runner;
    struct rf_gossip *gossip; /* one of these two; both are NULL once it has left */
    struct rf_lease_renewer *lease;
    struct rf_handover *handover;     /* NULL: off */
    struct rf_exclusive *exclusive;   /* NULL: off */
    struct rf_slow_start *slow_start; /* NULL: off */
    struct rf_reporter *reporter;     /* NULL: it gossips */
    pid_t process;                    /* that has its threads */
    bool is_weight_accepted;          /* see check_started */
    atomic_int state;                 /* enum regfast_registration_state */
    int state_fd;                     /* eventfd, signaled when the state changes */
    void (*on_state)(void *context, int state);
    void *on_state_context;
    struct rf_own_member own;
    _Atomic(const char *) loopback_host;        /* as in struct rf_server_address */
    char addr[RF_NAME_SIZE_MAX + 1];            /* as configured */
    char advertised_addr[RF_NAME_SIZE_MAX + 1]; /* as advertised, with the host filled in */
    /* Of the tags in rf_member_fields; "": unset. */
    char values[RF_FIELDS_MAX][RF_NAME_SIZE_MAX + 1];
    char weight[RF_WEIGHT_TEXT_SIZE];
    uint32_t slow_start_percent; /* 0: it has its full weight */
    char slow_start_text[sizeof("4294967295")];
    struct rf_meta_strings meta;
    struct rf_gossip_tag tags[RF_FIELDS_MAX + RF_META_PAIRS_MAX]; /* of the gossip node */
};
