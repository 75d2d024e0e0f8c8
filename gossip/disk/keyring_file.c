/* SPDX-License-Identifier: MIT */
#include "gossip/disk/keyring_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/encoding/base64.h"
#include "core/os/text_file.h"
#include "core/security/secret_file.h"

constexpr int KEY_TEXT_SIZE = RF_BASE64_SIZE(RF_KEY_SIZE_MAX);
/* longer strings are truncated, and rejected by their length */
constexpr int STRING_SIZE_MAX = 2 * KEY_TEXT_SIZE;
/* quotes, comma, indentation, newline */
constexpr int TEXT_SIZE_MAX = RF_KEYS_MAX * (KEY_TEXT_SIZE + 8) + 8;

/* ---- reading ---- */

struct reader {
    const char *at;
    const char *end;
    unsigned line;
    unsigned entry; /* position in the array, from 1 */
};

static int refuse(const struct reader *reader, struct rf_error *err, const char *what)
{
    if (reader->entry > 0) {
        return rf_error_set(err, -EINVAL, "line %u: entry %u: %s", reader->line, reader->entry,
                            what);
    }
    return rf_error_set(err, -EINVAL,
                        "line %u: %s, expected a JSON array of keys: [\"<base64>\", ...], the "
                        "primary one first",
                        reader->line, what);
}

/* Skips white space. Returns the next character, or -1 at the end. */
static int peek(struct reader *reader)
{
    while (reader->at < reader->end && memchr(" \t\r\n", *reader->at, 4) != nullptr) {
        reader->line += *reader->at == '\n';
        reader->at++;
    }
    return reader->at < reader->end ? (unsigned char)*reader->at : -1;
}

/* Base64 needs no escapes, but some programs write '/' as '\/', or '+' as '\u002b'. Returns the
 * character, or -1. */
static int unescape(struct reader *reader)
{
    char kind = reader->at < reader->end ? *reader->at++ : '\0';
    if (kind == '/') {
        return '/';
    }
    if (kind != 'u' || reader->end - reader->at < 4) {
        return -1;
    }
    int value = 0;
    for (int i = 0; i < 4; i++) {
        static const char digits[] = "0123456789abcdefABCDEF";
        const char *digit = memchr(digits, *reader->at++, sizeof(digits) - 1);
        if (digit == nullptr) {
            return -1;
        }
        int index = (int)(digit - digits);
        value = value * 16 + (index < 16 ? index : index - 6);
    }
    return value > 0 && value < 0x80 ? value : -1;
}

/* Reads a quoted string and returns its length. Only the first STRING_SIZE_MAX bytes are stored. */
static int read_string(struct reader *reader, char string[STRING_SIZE_MAX], struct rf_error *err)
{
    size_t size = 0;
    reader->at++;
    for (;;) {
        int character = reader->at < reader->end ? (unsigned char)*reader->at++ : -1;
        if (character == '"') {
            return (int)size; /* `size` saturates at INT_MAX */
        }
        if (character == '\\') {
            character = unescape(reader);
        }
        if (character < 0x20) {
            return refuse(reader, err,
                          reader->at == reader->end ? "unterminated string"
                                                    : "invalid character in the string");
        }
        if (size < STRING_SIZE_MAX) {
            string[size] = (char)character;
        }
        size += size < INT_MAX;
    }
}

static int read_key(struct reader *reader, struct rf_keyring *keyring, struct rf_error *err)
{
    char string[STRING_SIZE_MAX];
    uint8_t key[RF_KEY_SIZE_MAX];
    int size = read_string(reader, string, err);
    if (size < 0) {
        return size;
    }
    int code =
        rf_key_parse(string, size <= STRING_SIZE_MAX ? (size_t)size : STRING_SIZE_MAX, key, err);
    if (code >= 0) {
        code = rf_keyring_add(keyring, rf_slice(key, (size_t)code), err);
    }
    OPENSSL_cleanse(string, sizeof(string));
    OPENSSL_cleanse(key, sizeof(key));
    if (code < 0) {
        return rf_error_prefix(err, code, "line %u: entry %u", reader->line, reader->entry);
    }
    return 0;
}

/* Trailing data would indicate concurrent writers, or remains of an older file. */
static int read_end(struct reader *reader, const struct rf_keyring *keyring, struct rf_error *err)
{
    reader->at++;
    reader->entry = 0;
    if (peek(reader) >= 0) {
        return refuse(reader, err, "trailing data after the array");
    }
    if (rf_keyring_count(keyring) == 0) {
        return refuse(reader, err, "the array is empty");
    }
    return 0;
}

int rf_keyring_file_parse(struct rf_slice text, struct rf_keyring *keyring, struct rf_error *err)
{
    RF_ASSERT(rf_keyring_count(keyring) == 0);
    struct reader reader = {.at = (const char *)text.data, .line = 1};
    if (text.size == 0) {
        return refuse(&reader, err, "the file is empty");
    }
    reader.end = reader.at + text.size;
    if (peek(&reader) != '[') {
        return refuse(&reader, err, "not an array");
    }
    reader.at++;
    int next = peek(&reader);
    if (next == ']') {
        return read_end(&reader, keyring, err);
    }
    for (;;) {
        reader.entry++;
        if (next < 0) {
            return refuse(&reader, err, "unexpected end of file");
        }
        if (next != '"') {
            return refuse(&reader, err, "not a string, expected a key in double quotes");
        }
        int code = read_key(&reader, keyring, err);
        if (code < 0) {
            return code;
        }
        next = peek(&reader);
        if (next == ']') {
            return read_end(&reader, keyring, err);
        }
        if (next != ',') {
            return refuse(&reader, err,
                          next < 0 ? "unexpected end of file after the key"
                                   : "expected ',' or ']' after the key");
        }
        reader.at++;
        next = peek(&reader);
    }
}

static int load(const char *path, struct rf_keyring *keyring, struct rf_error *err)
{
    struct rf_slice text = {};
    int code = rf_text_file_read(path, RF_KEYRING_FILE_SIZE_MAX, &text, err);
    if (code == -ENOENT || code == -EACCES) {
        return rf_error_set(
            err, code, "%s: %s", rf_strerror(code),
            code == -ENOENT
                ? "create it, mode 0600, with [\"<base64 of a key>\"]"
                : "this user must own it; for regfast.service, put it into /var/lib/regfast");
    }
    if (code < 0) {
        goto done;
    }
    code = rf_secret_file_check_mode(path, err);
    if (code < 0) {
        goto done;
    }
    code = rf_keyring_file_parse(text, keyring, err);

done:
    rf_text_file_free(text);
    return code;
}

/* Prefixes the error with "keyring file 'PATH'", unless a key was given in place of the path. */
static int name_file(const char *path, int code, struct rf_error *err)
{
    uint8_t key[RF_KEY_SIZE_MAX];
    if (code == -ENOENT && rf_key_parse(path, strlen(path), key, nullptr) > 0) {
        return rf_error_set(err, code, "keyring file: no such file; expected a path, not a key");
    }
    char quoted[RF_QUOTE_SIZE];
    return rf_error_prefix(err, code, "keyring file %s", rf_text_quote(path, quoted));
}

int rf_keyring_file_load(const char *path, struct rf_keyring **ret_keyring, struct rf_error *err)
{
    struct rf_keyring *keyring = nullptr;
    int code = rf_keyring_new(&keyring, err);
    if (code >= 0) {
        code = load(path, keyring, err);
    }
    if (code < 0) {
        rf_keyring_free(keyring);
        return name_file(path, code, err);
    }
    *ret_keyring = keyring;
    return 0;
}

/* ---- writing ---- */

/* Serf's format, plus a final newline. Returns the size. */
static size_t format(const struct rf_keyring *keyring, char text[TEXT_SIZE_MAX])
{
    size_t used = (size_t)sprintf(text, "[");
    for (size_t i = 0; i < rf_keyring_count(keyring); i++) {
        struct rf_slice key = rf_keyring_key(keyring, i);
        used += (size_t)sprintf(text + used, "%s\n  \"", i == 0 ? "" : ",");
        rf_base64_encode(key.data, key.size, text + used);
        used += RF_BASE64_SIZE(key.size);
        text[used++] = '"';
    }
    used += (size_t)sprintf(text + used, "\n]\n");
    RF_ASSERT(used < TEXT_SIZE_MAX);
    return used;
}

int rf_keyring_file_save(const char *path, const struct rf_keyring *keyring, struct rf_error *err)
{
    if (rf_secret_file_check_mode(path, nullptr) < 0) {
        (void)chmod(path, S_IRUSR | S_IWUSR); /* the new file inherits the mode */
    }
    char text[TEXT_SIZE_MAX];
    const int code = rf_secret_file_replace(path, rf_slice(text, format(keyring, text)), err);
    OPENSSL_cleanse(text, sizeof(text));
    return code < 0 ? name_file(path, rf_error_prefix(err, code, "not written"), err) : 0;
}

bool rf_keyring_file_is_writable(const char *path)
{
    char *target = realpath(path, nullptr);
    struct statx status;
    /* The mode counts even for root. A file that is a mount point cannot be replaced. */
    const bool is_writable =
        target != nullptr && statx(AT_FDCWD, target, 0, STATX_MODE, &status) == 0 &&
        (status.stx_mode & S_IWUSR) != 0 && (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) == 0 &&
        access(dirname(target), W_OK) == 0;
    free(target);
    return is_writable;
}
