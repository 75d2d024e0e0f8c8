/* SPDX-License-Identifier: MIT
 *
 * forwarded.h - finds the key in the parts of a request that a proxy has forwarded.
 *
 * A proxy and the member behind it must read the same key, so what web frameworks read in different
 * ways is an error. Messages never quote the request: a key may be a session's secret.
 */
#ifndef RF_NET_API_V1_FORWARDED_H
#define RF_NET_API_V1_FORWARDED_H

#include "core/base/error.h"
#include "core/base/slice.h"

/*
 * The percent-decoded value of the query parameter `name` in `uri`, with a space for '+'. It is
 * empty if there is none. `buffer` has `uri.size` bytes, and holds the result.
 * Errors: -EINVAL the parameter is repeated, or its value has a ';' or an invalid escape.
 */
RF_NODISCARD int rf_forwarded_query(struct rf_slice uri, struct rf_slice name, uint8_t *buffer,
                                    struct rf_slice *ret_key, struct rf_error *err);

/*
 * The same for a segment of the path, which is not normalized. The first has the `number` 1.
 * Errors: -EINVAL the segment has an invalid escape, or any segment is "." or "..".
 */
RF_NODISCARD int rf_forwarded_segment(struct rf_slice uri, uint64_t number, uint8_t *buffer,
                                      struct rf_slice *ret_key, struct rf_error *err);

/*
 * The value of the first cookie `name` in a Cookie header, without enclosing quotes and not
 * decoded. Browsers send the cookie with the longest path first. `data` is NULL if there is none.
 */
struct rf_slice rf_forwarded_cookie(struct rf_slice cookies, struct rf_slice name);

#endif
