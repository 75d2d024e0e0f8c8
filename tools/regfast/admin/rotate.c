/* SPDX-License-Identifier: MIT
 *
 * rotate.c - regfast keyring rotate: replaces the gossip key, by gossip or by file.
 */
#include <errno.h>
#include <limits.h>
#include <openssl/rand.h>
#include <string.h>
#include <unistd.h>

#include "core/encoding/base64.h"
#include "core/os/text_file.h"
#include "core/security/secret_file.h"
#include "gossip/disk/keyring_file.h"
#include "gossip/envelope/keyring.h"
#include "tools/regfast/admin/keyring_api.h"

constexpr int STEPS_COUNT = 3;

#define FINGERPRINT(key) rf_key_fingerprint((key), (char[RF_KEY_FINGERPRINT_SIZE]){""})

/* Prints a line at once, unless the result is JSON. */
#define PROGRESS(options, ...) \
    ((options)->json ? (void)0 : (rf_cli_print(__VA_ARGS__), (void)fflush(stdout)))

static int print_result(const struct cli_options *options, int step, const char *fingerprint)
{
    return options->json
               ? rf_cli_print_json(json_pack("{s:s, s:i, s:b}", "fingerprint", fingerprint, "step",
                                             step, "done", step > STEPS_COUNT))
               : CLI_OK;
}

/* ---- by gossip ---- */

/* The registry verifies the previous step on all nodes before it sends a change. */
static int change(const struct cli_options *options, const char *operation, const char *key,
                  json_int_t *ret_nodes_count)
{
    json_auto_t *result = nullptr;
    const int status = rf_cli_keyring_ask(options, operation, key, &result);
    *ret_nodes_count = rf_cli_number(result, "nodes_count");
    return status;
}

/* Removes all keys but `kept`. If that is NULL, removes those with which no node encrypts. */
static int remove_others(const struct cli_options *options, const char *kept)
{
    json_auto_t *list = nullptr;
    int status = rf_cli_keyring_ask(options, "list", nullptr, &list);
    const json_t *keys = json_object_get(list, "keys");
    for (size_t i = 0; status == CLI_OK && i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        const char *fingerprint = rf_cli_field(key, "fingerprint", "?");
        if (kept != nullptr ? strcmp(fingerprint, kept) == 0 : rf_cli_number(key, "primary") > 0) {
            continue;
        }
        json_int_t count;
        status = change(options, "remove", fingerprint, &count);
        if (status == CLI_OK) {
            PROGRESS(options, "removed %s from %lld nodes\n", fingerprint, count);
        }
    }
    return status;
}

/* The cluster does not tell a new key from an old one, so each run uses a key of its own. */
static int rotate_by_gossip(const struct cli_options *options, struct rf_slice key)
{
    const char *fingerprint = FINGERPRINT(key);
    char text[RF_BASE64_SIZE(RF_KEY_SIZE_MAX) + 1];
    rf_base64_encode(key.data, key.size, text);
    json_int_t count;
    int status = remove_others(options, nullptr); /* interrupted runs must not fill the keyring */
    if (status == CLI_OK) {
        status = change(options, "install", text, &count);
    }
    if (status == CLI_OK) {
        PROGRESS(options, "installed %s on %lld nodes\n", fingerprint, count);
        status = change(options, "use", text, &count);
    }
    explicit_bzero(text, sizeof(text));
    if (status == CLI_OK) {
        PROGRESS(options, "%lld nodes encrypt with %s\n", count, fingerprint);
        status = remove_others(options, fingerprint);
    }
    if (status != CLI_OK) {
        return status;
    }
    return print_result(options, STEPS_COUNT + 1, fingerprint);
}

/* ---- by file ---- */

/* The index of the key with this fingerprint, or the number of keys. */
static size_t find(const struct rf_keyring *keyring, const char *fingerprint)
{
    size_t at = 0;
    while (at < rf_keyring_count(keyring) &&
           strcmp(FINGERPRINT(rf_keyring_key(keyring, at)), fingerprint) != 0) {
        at++;
    }
    return at;
}

static bool has_keyring(const json_t *node, const struct rf_keyring *keyring)
{
    const json_t *keys = json_object_get(node, "keys");
    const size_t count = rf_keyring_count(keyring);
    bool is_equal = json_array_size(keys) == count;
    for (size_t i = 0; is_equal && i < count; i++) {
        const char *fingerprint = json_string_value(json_array_get(keys, i));
        const size_t at = fingerprint != nullptr ? find(keyring, fingerprint) : count;
        is_equal = i == 0 ? at == 0 : at < count;
    }
    return is_equal;
}

static int check_node(const json_t *node, const char *path, const struct rf_keyring *keyring)
{
    const char *name = rf_cli_field(node, "name", "?");
    const char *store = rf_cli_field(node, "keyring", "?");
    if (strcmp(store, rf_key_store_names[RF_KEY_STORE_MEMORY]) == 0) {
        return rf_cli_fail(
            -EIO,
            "node '%s' has its key only in memory, and cannot hold two: give it a keyring file",
            name);
    }
    if (strcmp(store, rf_key_store_names[RF_KEY_STORE_UNKNOWN]) == 0) {
        (void)rf_cli_fail(-EIO,
                          "warning: node '%s' is a Serf agent, and reveals its keys to anyone who "
                          "has one of them",
                          name);
    }
    return has_keyring(node, keyring)
               ? CLI_OK
               : rf_cli_fail(-EIO,
                             "node '%s' has other keys than %s: copy the file there, and send "
                             "SIGHUP to a registry, or restart a member",
                             name, path);
}

/* Verifies that every node has exactly these keys, with the same primary key. */
static int verify(const struct cli_options *options, const char *path,
                  const struct rf_keyring *keyring)
{
    json_auto_t *list = nullptr;
    int status = rf_cli_keyring_ask(options, "list", nullptr, &list);
    const json_t *nodes = status == CLI_OK ? json_object_get(list, "nodes") : nullptr;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const int checked = check_node(json_array_get(nodes, i), path, keyring);
        status = checked != CLI_OK ? checked : status;
    }
    if (status == CLI_OK && rf_cli_number(list, "failed_members_count") > 0 && !options->force) {
        status = rf_cli_fail(-EIO,
                             "member '%s' has failed (%lld in all), and would miss the change: "
                             "wait for it, remove it with regfast force-leave, or add -force",
                             rf_cli_field(list, "failed_member", "?"),
                             rf_cli_number(list, "failed_members_count"));
    }
    return status;
}

/* The order of the keys does not tell which is new, so a second file has its fingerprint. */
struct rotation {
    char path[PATH_MAX];
    char fingerprint[RF_KEY_FINGERPRINT_SIZE]; /* empty: none is in progress */
};

static int rotation_read(const char *keyring_path, struct rotation *rotation, struct rf_error *err)
{
    struct rf_slice text = {};
    snprintf(rotation->path, sizeof(rotation->path), "%s.rotation", keyring_path);
    const int code = rf_text_file_read(rotation->path, RF_KEY_FINGERPRINT_SIZE, &text, err);
    snprintf(rotation->fingerprint, sizeof(rotation->fingerprint), "%s",
             code == 0 ? (const char *)text.data : "");
    rf_text_file_free(text);
    return code < 0 && code != -ENOENT ? rf_error_prefix(err, code, "%s", rotation->path) : 0;
}

/* Makes the next change in `keyring`, and returns the number of the step or an error. */
static int advance(struct rf_keyring *keyring, struct rotation *rotation, struct rf_slice new_key,
                   struct rf_error *err)
{
    const size_t count = rf_keyring_count(keyring);
    const size_t at = find(keyring, rotation->fingerprint);
    int code = 0;
    if (at == count) {
        rf_key_fingerprint(new_key, rotation->fingerprint);
        code = rf_secret_file_replace(rotation->path, rf_slice_text(rotation->fingerprint), err);
        if (code < 0) {
            return rf_error_prefix(err, code, "cannot write %s", rotation->path);
        }
        code = rf_keyring_add(keyring, new_key, err);
        return code < 0 ? code : 1;
    }
    if (at > 0) {
        code = rf_keyring_use(keyring, rf_keyring_key(keyring, at), err);
        return code < 0 ? code : 2;
    }
    while (code == 0 && rf_keyring_count(keyring) > 1) {
        code = rf_keyring_remove(keyring, rf_keyring_key(keyring, 1), err);
    }
    return code < 0 ? code : count > 1 ? STEPS_COUNT : STEPS_COUNT + 1;
}

static int take_step(const struct cli_options *options, const char *path,
                     struct rf_keyring *keyring, struct rf_slice new_key)
{
    static const char *const texts[STEPS_COUNT][2] = {
        {"added the key", "to"}, {"moved the key", "to the top of"}, {"left only the key", "in"}};
    struct rf_error err = {};
    struct rotation rotation;
    int step = rotation_read(path, &rotation, &err);
    if (step < 0) {
        return rf_cli_fail(-EIO, "%s", err.text);
    }
    step = advance(keyring, &rotation, new_key, &err);
    if (step < 0 || (step <= STEPS_COUNT && rf_keyring_file_save(path, keyring, &err) < 0)) {
        return rf_cli_fail(-EIO, "%s", err.text);
    }
    if (step > STEPS_COUNT) {
        if (unlink(rotation.path) < 0) {
            return rf_cli_fail(-EIO, "cannot remove %s: %s", rotation.path, strerror(errno));
        }
        PROGRESS(options, "done: all nodes have only the key %s\n", rotation.fingerprint);
    } else {
        PROGRESS(options,
                 "step %d of %d: %s %s %s %s\n"
                 "Copy this file to every node. Send SIGHUP to the registries, and restart the "
                 "members\nthat gossip. Then run this command again.\n",
                 step, STEPS_COUNT, texts[step - 1][0], rotation.fingerprint, texts[step - 1][1],
                 path);
    }
    return print_result(options, step, rotation.fingerprint);
}

static int rotate_by_file(const struct cli_options *options, const char *path,
                          struct rf_slice new_key)
{
    struct rf_error err = {};
    struct rf_keyring *keyring;
    if (rf_keyring_file_load(path, &keyring, &err) < 0) {
        return rf_cli_fail(-EINVAL, "%s", err.text);
    }
    int status = verify(options, path, keyring);
    if (status == CLI_OK) {
        status = take_step(options, path, keyring, new_key);
    }
    rf_keyring_free(keyring);
    return status;
}

int rf_cli_keyring_rotate(const struct cli_options *options)
{
    uint8_t bytes[RF_KEY_SIZE_MAX];
    if (RAND_priv_bytes(bytes, sizeof(bytes)) != 1) {
        return rf_cli_fail(-EIO, "OpenSSL has no random numbers");
    }
    const struct rf_slice key = rf_slice(bytes, sizeof(bytes));
    const int status = options->arguments_count > 1
                           ? rotate_by_file(options, options->arguments[1], key)
                           : rotate_by_gossip(options, key);
    explicit_bzero(bytes, sizeof(bytes));
    return status;
}
