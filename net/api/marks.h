/* SPDX-License-Identifier: MIT
 *
 * marks.h - what HTTP and gRPC share in setting and listing an operator's marks.
 */
#pragma once

#include "net/rpc/call.h"
#include "net/service/write/write.h"

/* Starts a request that sets or lifts a mark, and returns that mark. Its id is empty. */
struct rf_mark *rf_api_draft_mark(struct rf_lease_draft *draft, enum rf_mark_kind kind,
                                  bool is_lifted);

/* Sets the position of a pin, and keeps its key if that can be shown as text. */
void rf_api_draft_pin_key(struct rf_lease_draft *draft, struct rf_slice key);

/* Returns false if `name` is not one of rf_mark_kind_names; the call has then failed. */
bool rf_api_parse_mark_kind(struct rf_rpc *call, struct rf_slice name, enum rf_mark_kind *ret_kind);

struct rf_mark_query {
    struct rf_slice group; /* empty: all that the token may read */
    bool has_kind;
    enum rf_mark_kind kind;
};

/*
 * Visits marks in the order of their groups, kinds and subjects. A pin has its `key` only if the
 * token could have set it. `state` is "active", or says why the mark has no effect: "absent",
 * "not_in_ring", "other_placement", "other_source" or "over_limit".
 */
typedef void rf_api_mark_visitor(void *argument, const struct rf_mark *mark, const char *state);
void rf_api_visit_marks(const struct rf_rpc *call, const struct rf_service_context *context,
                        struct rf_mark_query query, rf_api_mark_visitor *visit, void *argument);
