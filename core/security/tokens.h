/* SPDX-License-Identifier: MIT
 *
 * tokens.h - bearer tokens, and the file that lists their hashes and grants.
 *
 * A line of the file is `NAME sha256:HEX GRANT...`; docs/reference/tokens.md has the format. The
 * lines `anonymous` and `dns` have no hash. No message includes a token, or text that could be one.
 *
 * Threads: a parsed file is immutable, so any thread may read it.
 */
#pragma once

#include "core/base/error.h"
#include "core/base/slice.h"

#define RF_TOKEN_PREFIX "rft_"         /* lets secret scanners recognize a token */
#define RF_TOKEN_ANONYMOUS "anonymous" /* the line for requests without a token */
#define RF_TOKEN_DNS "dns"             /* the line for DNS queries */

constexpr int RF_TOKEN_SIZE_MAX = 255; /* of a token that a client may send; ours have 47 bytes */
constexpr int RF_TOKEN_FILE_SIZE_MAX = 4096;
constexpr int RF_TOKEN_NAME_SIZE_MAX = 64;
constexpr int RF_TOKEN_HASH_SIZE = 32;
constexpr int RF_TOKEN_PATTERNS_MAX = 64; /* of one token; a request compares each */
constexpr int RF_TOKENS_FILE_SIZE_MAX = 16 * 1024 * 1024; /* about 100 000 tokens */

/* The quota of a token whose line has none: 1000 members of the default weight in v2. */
constexpr int RF_QUOTA_MEMBERS_DEFAULT = 1000;
constexpr int RF_QUOTA_POINTS_DEFAULT = 1000 * 1000;

/* The grants that take a pattern. */
enum rf_grant { RF_GRANT_READ, RF_GRANT_REGISTER, RF_GRANT_OPERATE };

constexpr int RF_GRANTS_COUNT = RF_GRANT_OPERATE + 1;

/* Limits on the leased members of one token, in the whole cluster. UINT32_MAX: no limit. */
struct rf_quota {
    uint32_t members;
    uint32_t points; /* the sum of their ring points */
};

struct rf_token {
    uint8_t hash[RF_TOKEN_HASH_SIZE]; /* zeros in the lines without one */
    char name[RF_TOKEN_NAME_SIZE_MAX + 1];
    bool may_monitor;
    bool reads_all; /* it has read:* */
    struct rf_quota quota;
    /* By enum rf_grant. Those for reading begin with the group of the registries. */
    struct rf_slice patterns[RF_GRANTS_COUNT];
    unsigned patterns_count; /* that its line has */
    unsigned line;
};

struct rf_tokens; /* private to tokens.c */

/* ---- a token ---- */

/* Writes a new token from 32 random bytes. Errors: -EIO. */
[[nodiscard]] int rf_token_generate(char ret_text[RF_TOKEN_SIZE_MAX + 1], struct rf_error *err);

/* A token has 1..RF_TOKEN_SIZE_MAX bytes of the characters in RFC 6750, section 2.1. Errors:
 * -EINVAL. */
[[nodiscard]] int rf_token_check(struct rf_slice text, struct rf_error *err);

/* Copies the token in `text`, without the white space around it. Errors: as rf_token_check. */
[[nodiscard]] int rf_token_parse(const char *text, char ret_text[RF_TOKEN_SIZE_MAX + 1],
                                 struct rf_error *err);

/* Reads the token in a client's file. Errors: those of rf_text_file_read and rf_token_parse. */
[[nodiscard]] int rf_token_read(const char *path, char ret_text[RF_TOKEN_SIZE_MAX + 1],
                                struct rf_error *err);

struct rf_token_hasher; /* private to tokens.c */

/* The state for rf_token_hash. It keeps the last token, which a connection's next request repeats.
 * NULL: out of memory. Threads: one at a time. */
struct rf_token_hasher *rf_token_hasher_new(void);
void rf_token_hasher_free(struct rf_token_hasher *hasher); /* NULL is allowed */

/* SHA-256 of 1..RF_TOKEN_SIZE_MAX bytes. False: out of memory. */
[[nodiscard]] bool rf_token_hash(struct rf_token_hasher *hasher, struct rf_slice text,
                                 uint8_t ret_hash[RF_TOKEN_HASH_SIZE]);

/* False for the names `anonymous` and `dns`. */
bool rf_token_name_has_hash(const char *name);

/* ---- patterns ---- */

/* A list of patterns is one slice without pointers, so that it can be copied and compared. */
struct rf_pattern {
    struct rf_slice text; /* without the asterisk */
    bool is_prefix;
};

/* Removes the first pattern from a list that is not empty. */
static inline struct rf_pattern rf_patterns_take(struct rf_slice *patterns)
{
    const struct rf_pattern first = {rf_slice(patterns->data + 2, patterns->data[0]),
                                     patterns->data[1] != 0};
    *patterns = rf_slice_after(*patterns, 2 + first.text.size);
    return first;
}

/* Whether any pattern matches the group. Cost: O(patterns). */
bool rf_patterns_match(struct rf_slice patterns, struct rf_slice group);

/* ---- the file ---- */

/*
 * Parses the contents of a file, which are copied.
 * Ownership: the caller frees *ret_tokens.
 * Errors:    -EINVAL, naming the line; -ENOMEM.
 */
[[nodiscard]] int rf_tokens_parse(struct rf_slice text, struct rf_tokens **ret_tokens,
                                  struct rf_error *err);

/* Validates one line that is neither empty nor a comment. Errors: -EINVAL, -ENOMEM. */
[[nodiscard]] int rf_tokens_check_line(const char *line, struct rf_error *err);

/* Reads and parses a file. Errors: also those of rf_text_file_read. The message names the file.
 */
[[nodiscard]] int rf_tokens_load(const char *path, struct rf_tokens **ret_tokens,
                                 struct rf_error *err);

/* NULL is allowed. */
void rf_tokens_free(struct rf_tokens *tokens);

/* Adds an owner, who must also call rf_tokens_free. Threads: any. */
struct rf_tokens *rf_tokens_share(struct rf_tokens *tokens);

/* The first 8 bytes of the file's SHA-256, big-endian: in hexadecimal, as sha256sum begins. */
uint64_t rf_tokens_digest(const struct rf_tokens *tokens);

size_t rf_tokens_count(const struct rf_tokens *tokens);

/* These return NULL if there is no such line. Lifetime: that of `tokens`. Cost: O(log lines). */
const struct rf_token *rf_tokens_find(const struct rf_tokens *tokens,
                                      const uint8_t hash[RF_TOKEN_HASH_SIZE]);
const struct rf_token *rf_tokens_named(const struct rf_tokens *tokens, const char *name);
const struct rf_token *rf_tokens_anonymous(const struct rf_tokens *tokens);
const struct rf_token *rf_tokens_dns(const struct rf_tokens *tokens); /* or else `anonymous` */
