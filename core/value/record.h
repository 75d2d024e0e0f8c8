/* SPDX-License-Identifier: MIT
 *
 * record.h - an immutable member with a reference count, which sources, the lease table and the
 * catalog share.
 *
 * A record is one allocation: a hidden header, the member, and its strings. It is passed as
 * `const struct rf_member *`, so code that only reads it need not know that it is a record. A copy
 * of the struct is not a record: it borrows the strings, and must not be retained.
 *
 * Threads: any thread that holds a reference may retain, derive from and release a record.
 */
#pragma once

#include "core/value/member.h"

/* Copies a member and its strings. Returns one reference, or NULL if out of memory. */
const struct rf_member *rf_record_new(const struct rf_member *member);

/* The same for a struct of `size` bytes that begins with a member and that `table` describes. */
const struct rf_member *rf_record_new_of(const struct rf_field *table, const void *object,
                                         size_t size);

/*
 * Returns a reference to a record that equals `wanted`, or NULL if out of memory. That is `from`
 * itself if it is equal. Otherwise the new record shares the strings that `wanted` has in common
 * with the original from which `from` stems, and keeps that original allocated. So use
 * rf_record_new for a member that replaces `from`.
 */
const struct rf_member *rf_record_derive(const struct rf_member *from,
                                         const struct rf_member *wanted);

/* Both accept NULL. rf_record_retain returns its argument. */
const struct rf_member *rf_record_retain(const struct rf_member *record);
void rf_record_release(const struct rf_member *record);

/* The bytes of the allocation, without those of the record that it was derived from. */
size_t rf_record_size(const struct rf_member *record);
