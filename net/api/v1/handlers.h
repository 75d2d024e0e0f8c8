/* SPDX-License-Identifier: MIT
 *
 * handlers.h - the routes under /v1, as described in docs/reference/http-grpc.md.
 */
#pragma once

#include "net/rpc/router.h"

/* v1.c: reads */
rf_handler rf_v1_match, rf_v1_match_many, rf_v1_owners, rf_v1_explain, rf_v1_hot_keys;
rf_handler rf_v1_groups, rf_v1_group, rf_v1_member, rf_v1_openapi;

/* Adds the field "pins" to a member's object, unless it has none. */
void rf_v1_write_pins(struct rf_writer *out, const char *pins);

/* registration.c: PUT and DELETE /v1/groups/{group}/members/{id} */
rf_handler rf_v1_registration;

/* operations.c: marks, and the history of changes. The first four handle PUT and DELETE. */
rf_handler rf_v1_drain, rf_v1_weight, rf_v1_pin, rf_v1_rebalancing_off;
rf_handler rf_v1_drains, rf_v1_marks, rf_v1_group_history, rf_v1_history;

/* proxy.c: for reverse proxies, as docs/guides/proxies.md uses them */
rf_handler rf_v1_route;   /* the owner of a forwarded request's key, in headers */
rf_handler rf_v1_traefik; /* for Traefik's HTTP provider */
