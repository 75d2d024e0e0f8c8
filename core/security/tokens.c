/* SPDX-License-Identifier: MIT */
#include "core/security/tokens.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/encoding/base64.h"
#include "core/os/text_file.h"
#include "core/value/member.h"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define BLANKS " \t\r"
#define HASH_PREFIX "sha256:"
#define SCHEME "Bearer "

constexpr int RANDOM_SIZE = 32;

struct rf_tokens {
    struct rf_token *lines;          /* [count], sorted by name */
    const struct rf_token **by_hash; /* [hashes_count], sorted */
    size_t hashes_count;
    size_t count;
    uint64_t digest;
    const struct rf_token *anonymous, *dns;
    atomic_uint other_owners_count;
};

static const char *const grant_names[] = {"read", "register", "operate"};

/* ---- a token ---- */

int rf_token_generate(char ret_text[RF_TOKEN_SIZE_MAX + 1], struct rf_error *err)
{
    uint8_t random[RANDOM_SIZE];
    if (RAND_priv_bytes(random, sizeof(random)) != 1) {
        return rf_error_set(err, -EIO, "OpenSSL has no random numbers");
    }
    char *at = stpcpy(ret_text, RF_TOKEN_PREFIX);
    rf_base64_encode(random, sizeof(random), at);
    OPENSSL_cleanse(random, sizeof(random));
    for (; *at != '='; at++) { /* base64url without padding */
        *at = *at == '+' ? '-' : *at == '/' ? '_' : *at;
    }
    *at = '\0';
    return 0;
}

int rf_token_check(struct rf_slice text, struct rf_error *err)
{
    if (text.size == 0) {
        return rf_error_set(err, -EINVAL, "the token is empty");
    }
    if (text.size > RF_TOKEN_SIZE_MAX) {
        return rf_error_set(
            err, -EINVAL,
            "token of %zu bytes, allowed 1..%d; regfast secure token writes one to NAME.token",
            text.size, RF_TOKEN_SIZE_MAX);
    }
    if (text.size > strlen(SCHEME) &&
        strncasecmp((const char *)text.data, SCHEME, strlen(SCHEME)) == 0) {
        return rf_error_set(err, -EINVAL, "the token begins with '" SCHEME "'; remove that word");
    }
    static const char allowed[] = ALPHANUMERIC "-._~+/=";
    for (size_t i = 0; i < text.size; i++) {
        if (memchr(allowed, text.data[i], sizeof(allowed) - 1) == nullptr) {
            return rf_error_set(err, -EINVAL,
                                "not a token: byte %zu is not a letter, a digit or one of -._~+/=; "
                                "regfast secure token writes one to NAME.token",
                                i + 1);
        }
    }
    return 0;
}

int rf_token_parse(const char *text, char ret_text[RF_TOKEN_SIZE_MAX + 1], struct rf_error *err)
{
    struct rf_slice token = rf_slice_text(text + strspn(text, BLANKS "\n"));
    while (token.size > 0 && strchr(BLANKS "\n", token.data[token.size - 1]) != nullptr) {
        token.size--;
    }
    const int code = rf_token_check(token, err);
    if (code == 0) {
        memcpy(ret_text, token.data, token.size);
        ret_text[token.size] = '\0';
    }
    return code;
}

int rf_token_read(const char *path, char ret_text[RF_TOKEN_SIZE_MAX + 1], struct rf_error *err)
{
    struct rf_slice contents = {};
    int code = rf_text_file_read(path, RF_TOKEN_FILE_SIZE_MAX, &contents, err);
    if (code == 0) {
        code = rf_token_parse((const char *)contents.data, ret_text, err);
    }
    rf_text_file_free(contents);
    return code;
}

struct rf_token_hasher {
    EVP_MD_CTX *digest; /* four times faster if it is reused */
    size_t last_size;   /* 0: none */
    uint8_t last_text[RF_TOKEN_SIZE_MAX];
    uint8_t last_hash[RF_TOKEN_HASH_SIZE];
};

struct rf_token_hasher *rf_token_hasher_new(void)
{
    struct rf_token_hasher *hasher = OPENSSL_zalloc(sizeof(*hasher));
    if (hasher != nullptr && ((hasher->digest = EVP_MD_CTX_new()) == nullptr ||
                              EVP_DigestInit_ex2(hasher->digest, EVP_sha256(), nullptr) != 1)) {
        rf_token_hasher_free(hasher);
        return nullptr;
    }
    return hasher;
}

void rf_token_hasher_free(struct rf_token_hasher *hasher)
{
    if (hasher != nullptr) {
        EVP_MD_CTX_free(hasher->digest);
        OPENSSL_clear_free(hasher, sizeof(*hasher));
    }
}

bool rf_token_hash(struct rf_token_hasher *hasher, struct rf_slice text,
                   uint8_t ret_hash[RF_TOKEN_HASH_SIZE])
{
    RF_ASSERT(text.size >= 1 && text.size <= RF_TOKEN_SIZE_MAX);
    /* In constant time: the last token may be another client's. */
    if (text.size != hasher->last_size ||
        CRYPTO_memcmp(text.data, hasher->last_text, text.size) != 0) {
        hasher->last_size = 0;
        if (EVP_DigestInit_ex2(hasher->digest, nullptr, nullptr) != 1 ||
            EVP_DigestUpdate(hasher->digest, text.data, text.size) != 1 ||
            EVP_DigestFinal_ex(hasher->digest, hasher->last_hash, nullptr) != 1) {
            return false;
        }
        memcpy(hasher->last_text, text.data, text.size);
        hasher->last_size = text.size;
    }
    memcpy(ret_hash, hasher->last_hash, RF_TOKEN_HASH_SIZE);
    return true;
}

bool rf_token_name_has_hash(const char *name)
{
    return strcmp(name, RF_TOKEN_ANONYMOUS) != 0 && strcmp(name, RF_TOKEN_DNS) != 0;
}

/* ---- patterns ---- */

bool rf_patterns_match(struct rf_slice patterns, struct rf_slice group)
{
    while (patterns.size > 0) {
        const struct rf_pattern pattern = rf_patterns_take(&patterns);
        const bool is_longer = pattern.is_prefix && group.size > pattern.text.size;
        if (rf_slice_equal(pattern.text,
                           is_longer ? rf_slice(group.data, pattern.text.size) : group)) {
            return true;
        }
    }
    return false;
}

static int add_pattern(struct rf_slice *patterns, struct rf_pattern pattern, struct rf_error *err)
{
    const size_t size = patterns->size + 2 + pattern.text.size;
    uint8_t *data = realloc((void *)patterns->data, size);
    if (data == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    uint8_t *at = data + patterns->size;
    at[0] = (uint8_t)pattern.text.size;
    at[1] = pattern.is_prefix;
    memcpy(at + 2, pattern.text.data, pattern.text.size);
    *patterns = rf_slice(data, size);
    return 0;
}

static void free_patterns(struct rf_token *token)
{
    for (size_t i = 0; i < RF_GRANTS_COUNT; i++) {
        free((void *)token->patterns[i].data);
    }
}

/* ---- a line ---- */

/* Returns what follows "NAME" and the separator in `word`, or NULL. */
static const char *value_of(const char *word, const char *name, char separator)
{
    const size_t size = strlen(name);
    return strncmp(word, name, size) == 0 && word[size] == separator ? word + size + 1 : nullptr;
}

static int parse_name(const char *word, struct rf_token *token, struct rf_error *err)
{
    const size_t size = strlen(word);
    if (size > RF_TOKEN_NAME_SIZE_MAX || strspn(word, ALPHANUMERIC "-._") != size ||
        strspn(word, ALPHANUMERIC) == 0) {
        return rf_error_set(err, -EINVAL,
                            "a name has 1..%d letters, digits and -._, and starts with a letter or "
                            "a digit",
                            RF_TOKEN_NAME_SIZE_MAX);
    }
    if (strncmp(word, RF_TOKEN_PREFIX, strlen(RF_TOKEN_PREFIX)) == 0) {
        return rf_error_set(err, -EINVAL, "expected a name, not the token itself");
    }
    memcpy(token->name, word, size + 1);
    return 0;
}

static int parse_hash(const char *word, struct rf_token *token, struct rf_error *err)
{
    const char *digits = word != nullptr ? value_of(word, "sha256", ':') : nullptr;
    if (digits == nullptr || strlen(digits) != 2 * sizeof(token->hash) ||
        strspn(digits, "0123456789abcdefABCDEF") != 2 * sizeof(token->hash) ||
        OPENSSL_hexstr2buf_ex(token->hash, sizeof(token->hash), nullptr, digits, '\0') != 1) {
        return rf_error_set(err, -EINVAL,
                            "expected " HASH_PREFIX " and the 64 hexadecimal digits of the token's "
                            "hash after the name; regfast secure token writes such a line");
    }
    return 0;
}

static int parse_pattern(enum rf_grant grant, const char *text, struct rf_token *token,
                         struct rf_error *err)
{
    const size_t size = strcspn(text, "*");
    const bool is_prefix = text[size] == '*';
    if (text[size + is_prefix] != '\0' || text[0] == '\0' || size > RF_NAME_SIZE_MAX ||
        !rf_text_is_clean(text)) {
        return rf_error_set(err, -EINVAL,
                            "the pattern of %s: must be a group's name, or the start of one and *",
                            grant_names[grant]);
    }
    if (token->patterns_count == RF_TOKEN_PATTERNS_MAX) {
        return rf_error_set(err, -EINVAL, "more than %d patterns; use a prefix and *",
                            RF_TOKEN_PATTERNS_MAX);
    }
    token->patterns_count++;
    token->reads_all |= grant == RF_GRANT_READ && size == 0;
    return add_pattern(&token->patterns[grant],
                       (struct rf_pattern){rf_slice(text, size), is_prefix}, err);
}

static int parse_limit(const char *name, const char *digits, uint32_t *ret_limit,
                       struct rf_error *err)
{
    char *end;
    const unsigned long long limit = strtoull(digits, &end, 10);
    if (digits[0] < '0' || digits[0] > '9' || *end != '\0' || limit == 0 || limit >= UINT32_MAX) {
        return rf_error_set(err, -EINVAL, "%s=: allowed 1..%u", name, UINT32_MAX - 1);
    }
    *ret_limit = (uint32_t)limit;
    return 0;
}

static int parse_grant(const char *word, struct rf_token *token, struct rf_error *err)
{
    const char *value;
    for (enum rf_grant grant = RF_GRANT_READ; grant <= RF_GRANT_OPERATE; grant++) {
        if ((value = value_of(word, grant_names[grant], ':')) != nullptr) {
            return parse_pattern(grant, value, token, err);
        }
    }
    if ((value = value_of(word, "members", '=')) != nullptr) {
        return parse_limit("members", value, &token->quota.members, err);
    }
    if ((value = value_of(word, "points", '=')) != nullptr) {
        return parse_limit("points", value, &token->quota.points, err);
    }
    if (strcmp(word, "monitor") == 0) {
        token->may_monitor = true;
        return 0;
    }
    constexpr int SHOWN_SIZE_MAX = 20; /* a longer word could be a token */
    return rf_error_set(err, -EINVAL,
                        "unknown grant%s%s; allowed are read:PATTERN, register:PATTERN, "
                        "operate:PATTERN, monitor, members=N and points=N",
                        strlen(word) <= SHOWN_SIZE_MAX ? " " : "",
                        strlen(word) <= SHOWN_SIZE_MAX ? RF_QUOTED(word) : "");
}

/* `line` has at least one word. */
static int parse_line(char *line, struct rf_token *token, struct rf_error *err)
{
    char *rest;
    int code = parse_name(strtok_r(line, BLANKS, &rest), token, err);
    token->quota = (struct rf_quota){UINT32_MAX, UINT32_MAX};
    if (code == 0 && rf_token_name_has_hash(token->name)) {
        token->quota = (struct rf_quota){RF_QUOTA_MEMBERS_DEFAULT, RF_QUOTA_POINTS_DEFAULT};
        code = parse_hash(strtok_r(nullptr, BLANKS, &rest), token, err);
    }
    const struct rf_pattern registries = {RF_SLICE(RF_REGISTRY_GROUP), false};
    if (code < 0) {
        return code;
    }
    code = add_pattern(&token->patterns[RF_GRANT_READ], registries, err);
    const char *word;
    while (code == 0 && (word = strtok_r(nullptr, BLANKS, &rest)) != nullptr && word[0] != '#') {
        code = parse_grant(word, token, err);
    }
    return code;
}

int rf_tokens_check_line(const char *line, struct rf_error *err)
{
    struct rf_token token = {};
    char *copy = strndup(line, strcspn(line, "\n"));
    const int code = copy != nullptr ? parse_line(copy, &token, err)
                                     : rf_error_set(err, -ENOMEM, "out of memory");
    free_patterns(&token);
    free(copy);
    return code;
}

/* ---- the file ---- */

static int add_line(struct rf_tokens *tokens, char *line, unsigned number, struct rf_error *err)
{
    if ((tokens->count & (tokens->count - 1)) == 0) { /* doubles at each power of two */
        struct rf_token *lines = reallocarray(tokens->lines, 2 * tokens->count + 1, sizeof(*lines));
        if (lines == nullptr) {
            return rf_error_set(err, -ENOMEM, "out of memory");
        }
        tokens->lines = lines;
    }
    struct rf_token *token = &tokens->lines[tokens->count++];
    *token = (struct rf_token){.line = number};
    return parse_line(line, token, err);
}

static int parse_lines(struct rf_tokens *tokens, char *text, struct rf_error *err)
{
    char *line;
    for (unsigned number = 1; (line = strsep(&text, "\n")) != nullptr; number++) {
        line += strspn(line, BLANKS);
        const int code = *line == '\0' || *line == '#' ? 0 : add_line(tokens, line, number, err);
        if (code < 0) {
            return rf_error_prefix(err, code, "line %u", number);
        }
    }
    return 0;
}

static int compare_name(const void *name, const void *line)
{
    return strcmp(name, ((const struct rf_token *)line)->name);
}

static int compare_names(const void *a, const void *b)
{
    return compare_name(((const struct rf_token *)a)->name, b);
}

static int compare_hash(const void *hash, const void *entry)
{
    return memcmp(hash, (*(const struct rf_token *const *)entry)->hash, RF_TOKEN_HASH_SIZE);
}

static int compare_hashes(const void *a, const void *b)
{
    return compare_hash((*(const struct rf_token *const *)a)->hash, b);
}

static int refuse_twins(const struct rf_token *a, const struct rf_token *b, const char *what,
                        struct rf_error *err)
{
    return rf_error_set(err, -EINVAL, "lines %u and %u have the same %s; remove one",
                        MIN(a->line, b->line), MAX(b->line, a->line), what);
}

/* There is at least one line. */
static int sort_lines(struct rf_tokens *tokens, struct rf_error *err)
{
    struct rf_token *lines = tokens->lines;
    const struct rf_token **by_hash = calloc(tokens->count, sizeof(const struct rf_token *));
    if (by_hash == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    tokens->by_hash = by_hash;
    qsort(lines, tokens->count, sizeof(*lines), compare_names);
    for (size_t i = 0; i < tokens->count; i++) {
        if (i > 0 && compare_names(&lines[i - 1], &lines[i]) == 0) {
            return refuse_twins(&lines[i - 1], &lines[i], "name", err);
        }
        if (rf_token_name_has_hash(lines[i].name)) {
            by_hash[tokens->hashes_count++] = &lines[i];
        }
    }
    qsort(by_hash, tokens->hashes_count, sizeof(const struct rf_token *), compare_hashes);
    for (size_t i = 1; i < tokens->hashes_count; i++) {
        if (compare_hashes(&by_hash[i - 1], &by_hash[i]) == 0) {
            return refuse_twins(by_hash[i - 1], by_hash[i], "token", err);
        }
    }
    tokens->anonymous = rf_tokens_named(tokens, RF_TOKEN_ANONYMOUS);
    tokens->dns = rf_tokens_named(tokens, RF_TOKEN_DNS);
    return 0;
}

static int set_digest(struct rf_tokens *tokens, struct rf_slice text, struct rf_error *err)
{
    uint8_t hash[RF_TOKEN_HASH_SIZE];
    if (EVP_Digest(text.data, text.size, hash, nullptr, EVP_sha256(), nullptr) != 1) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    for (size_t i = 0; i < sizeof(tokens->digest); i++) {
        tokens->digest = tokens->digest << 8 | hash[i];
    }
    return 0;
}

int rf_tokens_parse(struct rf_slice text, struct rf_tokens **ret_tokens, struct rf_error *err)
{
    if (memchr(text.data, '\0', text.size) != nullptr) {
        return rf_error_set(err, -EINVAL, "not a text file");
    }
    struct rf_tokens *tokens = calloc(1, sizeof(*tokens));
    char *copy = strndup((const char *)text.data, text.size);
    int code = tokens != nullptr && copy != nullptr ? parse_lines(tokens, copy, err)
                                                    : rf_error_set(err, -ENOMEM, "out of memory");
    free(copy);
    if (code == 0 && tokens->count > 0) {
        code = sort_lines(tokens, err);
    }
    if (code == 0) {
        code = set_digest(tokens, text, err);
    }
    if (code < 0) {
        rf_tokens_free(tokens);
        return code;
    }
    *ret_tokens = tokens;
    return 0;
}

int rf_tokens_load(const char *path, struct rf_tokens **ret_tokens, struct rf_error *err)
{
    struct rf_slice text = {};
    int code = rf_text_file_read(path, RF_TOKENS_FILE_SIZE_MAX, &text, err);
    if (code >= 0) {
        code = rf_tokens_parse(text, ret_tokens, err);
    }
    rf_text_file_free(text);
    return code < 0 ? rf_error_prefix(err, code, "tokens file %s", RF_QUOTED(path)) : 0;
}

struct rf_tokens *rf_tokens_share(struct rf_tokens *tokens)
{
    atomic_fetch_add(&tokens->other_owners_count, 1);
    return tokens;
}

void rf_tokens_free(struct rf_tokens *tokens)
{
    if (tokens == nullptr || atomic_fetch_sub(&tokens->other_owners_count, 1) > 0) {
        return;
    }
    for (size_t i = 0; i < tokens->count; i++) {
        free_patterns(&tokens->lines[i]);
    }
    free(tokens->lines);
    free(tokens->by_hash);
    free(tokens);
}

uint64_t rf_tokens_digest(const struct rf_tokens *tokens)
{
    return tokens->digest;
}

size_t rf_tokens_count(const struct rf_tokens *tokens)
{
    return tokens->count;
}

const struct rf_token *rf_tokens_find(const struct rf_tokens *tokens,
                                      const uint8_t hash[RF_TOKEN_HASH_SIZE])
{
    const struct rf_token *const *entry =
        tokens->count == 0 ? nullptr
                           : bsearch(hash, tokens->by_hash, tokens->hashes_count,
                                     sizeof(const struct rf_token *), compare_hash);
    return entry != nullptr ? *entry : nullptr;
}

const struct rf_token *rf_tokens_named(const struct rf_tokens *tokens, const char *name)
{
    return tokens->count == 0
               ? nullptr
               : bsearch(name, tokens->lines, tokens->count, sizeof(*tokens->lines), compare_name);
}

const struct rf_token *rf_tokens_anonymous(const struct rf_tokens *tokens)
{
    return tokens->anonymous;
}

const struct rf_token *rf_tokens_dns(const struct rf_tokens *tokens)
{
    return tokens->dns != nullptr ? tokens->dns : tokens->anonymous;
}
