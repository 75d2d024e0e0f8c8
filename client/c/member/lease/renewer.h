/* SPDX-License-Identifier: MIT
 *
 * renewer.h - a thread that keeps one lease alive, and fails over between registries.
 *
 * Each renewal or change is a round. A round sends the request to each registry in turn, within
 * half a TTL, and ends at the first confirmation. It does not wait for a slow registry before it
 * tries the next. The connection that has confirmed is the holder: it stays open, so that the
 * registry notices a crash, and the next round starts with it. Until there is a holder, each
 * registry that has stored the lease keeps its connection, and gets every round's request.
 *
 * Each renewer has its own random order of the registries, so that leases are spread over them, and
 * those of a failed registry over all the others.
 *
 * A refusal of TLS, the token or a grant is never final, because access may return.
 *
 * Threads: any, but not concurrently with rf_lease_renewer_free.
 */
#pragma once

#include "client/c/connection/credentials.h"
#include "client/c/member/lifecycle/runner.h"
#include "client/c/regfast.h"
#include "core/base/error.h"
#include "core/os/server_address.h"
#include "core/value/lease.h"

struct rf_lease_renewer;

/* Called after each step of the renewer's thread, with an enum regfast_registration_state. */
typedef void rf_lease_state_callback(void *context, int state);

/*
 * Starts the thread, which sends nothing until a lifecycle has published its fields. `request` is a
 * PUT without those, `instance` and `check`; it is copied. An empty host in its `addr` is filled
 * in. `registries` is "HOST:PORT,...". `options` has the credentials and `no_discovery`.
 * Errors: -EINVAL, -ENOMEM, -EMFILE, -EAGAIN; those of rf_credentials_init.
 */
[[nodiscard]] int
rf_lease_renewer_start(const struct rf_lease_request *request, const char *registries,
                       const struct regfast_lease_options *options,
                       rf_lease_state_callback *on_state, rf_server_callback *on_server,
                       void *context, struct rf_lease_renewer **ret_renewer, struct rf_error *err);

/* Waits briefly for a pending change, and closes the connection without a DELETE. May be NULL. */
void rf_lease_renewer_free(struct rf_lease_renewer *renewer);

/*
 * Copies the advertised address to `addr`. Returns 0 if the lease is stored.
 * Errors: -ETIMEDOUT not yet, no longer, or not with its new weight; -EEXIST it waits for the id; a
 * refusal (rf_is_refusal); and two that are final: -EACCES no registry accepts the request, -EIDRM
 * the instance was deleted.
 */
int rf_lease_renewer_status(struct rf_lease_renewer *renewer, char addr[RF_NAME_SIZE_MAX + 1],
                            struct rf_error *err);

/* Whether a registry has stored the latest change, or reported a conflict. */
bool rf_lease_renewer_is_answered(struct rf_lease_renewer *renewer);

/* Its `publish` returns at once, and fails with -EINVAL if the metadata has no room for a next
 * weight. An exclusive member's metadata must have room. */
struct rf_runner_transport rf_lease_renewer_transport(struct rf_lease_renewer *renewer);

uint64_t rf_lease_renewer_ttl_ns(const struct rf_lease_renewer *renewer);
uint64_t rf_lease_renewer_instance(const struct rf_lease_renewer *renewer);

/* Whether it has a token, or uses TLS. */
bool rf_lease_renewer_is_secured(struct rf_lease_renewer *renewer);

/* Deletes the instance, as crashed or as stopped. Only rf_lease_renewer_free may follow.
 * Errors: no registry has stored the DELETE: -ETIMEDOUT, -EHOSTUNREACH, a refusal. */
[[nodiscard]] int rf_lease_renewer_leave(struct rf_lease_renewer *renewer, bool has_crashed,
                                         uint32_t timeout_ms);
