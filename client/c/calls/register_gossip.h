/* SPDX-License-Identifier: MIT
 *
 * register_gossip.h - the gossip node of a registration, and its tags.
 */
#pragma once

#include "client/c/calls/registration.h"
#include "client/c/member/lifecycle/runner.h"
#include "client/c/regfast.h"
#include "core/base/error.h"

/*
 * Validates the options, and starts registration->gossip. `registries` is a copy of that option,
 * which this function changes. The callbacks get the registration as their context.
 * Errors: as regfast_register.
 */
[[nodiscard]] int
rf_register_start_gossip(struct regfast_registration *registration,
                         const struct regfast_register_options *options, char *registries,
                         void (*on_state)(void *context, enum rf_gossip_state state),
                         rf_server_callback *on_server, struct rf_error *err);

struct rf_runner_transport rf_register_gossip_transport(struct regfast_registration *registration);

/* Like rf_gossip_get_status, and also updates the advertised address. */
int rf_register_gossip_status(struct regfast_registration *registration,
                              struct rf_gossip_status *ret_status);

/*
 * Finds the registries' client addresses for slow start: see rf_find_registries. Gossip
 * itself shows neither leased members nor drains. `context` is the registration.
 */
int rf_register_find_registries(void *context, char *text, size_t size);
