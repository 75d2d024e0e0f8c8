/* SPDX-License-Identifier: MIT
 *
 * keyring_file.h - the keyring file, in Serf's format: a JSON array of base64 keys, primary first.
 *
 * The keys decrypt all gossip of the cluster, so only the file's owner may read it. It is replaced
 * atomically.
 */
#pragma once

#include <stddef.h>

#include "core/base/error.h"
#include "gossip/envelope/keyring.h"

/* read limit: RF_KEYS_MAX keys with ample white space */
constexpr int RF_KEYRING_FILE_SIZE_MAX = 16 * 1024;

/*
 * Parses a file's contents into an empty keyring. Duplicate keys count once.
 * Errors: -EINVAL not a JSON array of keys, or empty; the text names the line and entry. RF_ELIMIT
 *         more than RF_KEYS_MAX keys. -ENOMEM. The keyring may be partly filled on error.
 */
[[nodiscard]] int rf_keyring_file_parse(struct rf_slice text, struct rf_keyring *keyring,
                                        struct rf_error *err);

/*
 * Reads the file at `path`.
 * Ownership: the caller frees *ret_keyring.
 * Errors: as rf_keyring_file_parse; -EACCES group or others have access; -EINVAL not a regular
 *         file; RF_ELIMIT larger than RF_KEYRING_FILE_SIZE_MAX; other -errno. The text names the
 *         file and the remedy, and never includes a key.
 */
[[nodiscard]] int rf_keyring_file_load(const char *path, struct rf_keyring **ret_keyring,
                                       struct rf_error *err);

/*
 * Creates or replaces `path`, as rf_secret_file_replace does. Blocks on the disk. Several processes
 * may write at once.
 * Errors: -errno. The file is unchanged, unless only the final sync of the directory failed.
 */
[[nodiscard]] int rf_keyring_file_save(const char *path, const struct rf_keyring *keyring,
                                       struct rf_error *err);

/* Whether the file exists, its mode lets its owner write, and it can be replaced. Blocks on the
 * disk. */
bool rf_keyring_file_is_writable(const char *path);
