/* SPDX-License-Identifier: MIT
 *
 * words.h - reads and writes the values in the lines of a recording. A space precedes each word.
 */
#pragma once

#include "client/c/member/exclusive/codec/envelope.h"
#include "core/base/error.h"

/* Prints a message, and ends the program with the status 1. */
[[noreturn]] void fail(const char *format, ...) RF_PRINTF(1, 2);

/* The functions that read end the program if the line does not have such a value. */
struct reader {
    const char *rest;
};

struct rf_slice read_word(struct reader *in);
uint64_t read_number(struct reader *in);
bool read_bool(struct reader *in);
void read_text(struct reader *in, char ret_text[RF_NAME_SIZE_MAX + 1]);
enum rf_placement read_placement(struct reader *in);
const struct rf_set *read_set(struct reader *in, struct rf_heap *heap);
struct rf_handover_envelope read_envelope(struct reader *in, struct rf_heap *heap);

/* The caller frees the result. */
struct rf_listed *read_members(struct reader *in, size_t *ret_count);

/* A writer starts zeroed. Its owner frees `text`, which is not NUL-terminated. */
struct writer {
    char *text;
    size_t size;
    size_t capacity;
};

void write_word(struct writer *out, const char *word);
void write_quoted(struct writer *out, const char *text);
void write_number(struct writer *out, uint64_t number);
void write_set(struct writer *out, const struct rf_set *set);
void write_keys(struct writer *out, struct rf_keys keys);
void write_envelope(struct writer *out, const struct rf_handover_envelope *envelope);
