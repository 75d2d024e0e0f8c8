/* SPDX-License-Identifier: MIT
 *
 * forwarded.h - finds the key in the parts of a request that a proxy has forwarded.
 *
 * A proxy and the member behind it must read the same key, so what web frameworks read in different
 * ways is an error. Messages never quote the request: a key may be a session's secret.
 */
#pragma once

#include "core/base/error.h"
#include "core/base/slice.h"

/*
 * Whether a web framework may read the name `found` as `name`. Case is ignored, all bytes other
 * than ASCII letters and digits count as the same, and an index that begins with '[' may follow.
 */
bool rf_forwarded_is_spelling(struct rf_slice found, struct rf_slice name);

/* Sets the error for another spelling of `name`, which is a `kind` such as "cookie". */
[[nodiscard]] int rf_forwarded_refuse_spelling(const char *kind, struct rf_slice name,
                                               struct rf_error *err);

/*
 * The percent-decoded value of the query parameter `name` in `uri`, with a space for '+'. It is
 * empty if there is none. `buffer` has `uri.size` bytes, and holds the result.
 * Errors: -EINVAL the parameter is repeated or has another spelling, or its value has a ';' or an
 * invalid escape.
 */
[[nodiscard]] int rf_forwarded_query(struct rf_slice uri, struct rf_slice name, uint8_t *buffer,
                                     struct rf_slice *ret_key, struct rf_error *err);

/*
 * The same for a segment of the path, which is not normalized. The first has the `number` 1.
 * Errors: -EINVAL the segment has an invalid escape; any segment is "." or ".."; this segment or an
 * earlier one is empty, and a later one is not; this segment or an earlier one has a semicolon or
 * an encoded slash.
 */
[[nodiscard]] int rf_forwarded_segment(struct rf_slice uri, uint64_t number, uint8_t *buffer,
                                       struct rf_slice *ret_key, struct rf_error *err);

/*
 * Sets `key` to the value of the cookie `name`, without enclosing quotes and not decoded. Zero
 * `key`, and then call this for each Cookie header.
 *
 * Errors: -EINVAL the cookie is repeated or has another spelling.
 */
[[nodiscard]] int rf_forwarded_cookie(struct rf_slice cookies, struct rf_slice name,
                                      struct rf_slice *key, struct rf_error *err);
