/* SPDX-License-Identifier: MIT
 *
 * match.h - lookup calls, shared by the blocking (match.c) and asynchronous (submit.c) APIs.
 */
#pragma once

#include "client/c/calls/request.h"

struct rf_match_call {
    struct rf_call call;
    struct regfast_owner *owner;
};

struct rf_choice_call {
    struct rf_call call;
    struct regfast_choice *choice;
};

struct rf_owners_call {
    struct rf_call call;
    struct regfast_owner *owners;
    size_t count_min, count_max; /* the valid range for the reply */
};

/* rf_call.take for the structs above. rf_owners_take returns the number of owners. */
int rf_match_take(struct rf_call *call, const uint8_t *payload, size_t size, struct rf_error *err);
int rf_choice_take(struct rf_call *call, const uint8_t *payload, size_t size, struct rf_error *err);
int rf_owners_take(struct rf_call *call, const uint8_t *payload, size_t size, struct rf_error *err);

/* Frees all submitted requests, completed or not. */
void rf_client_drop_submissions(struct regfast_client *client);
