/* SPDX-License-Identifier: MIT
 *
 * directory.h - the files of `regfast secure`. A name is relative to the directory, and each error
 * message has the file's path.
 */
#pragma once

#include <limits.h>
#include <sys/types.h>

#include "core/base/error.h"
#include "core/base/slice.h"
#include "core/security/secure_dir.h"
#include "tools/regfast/secure/certificate.h"

#define RF_DIR_CA_KEY "ca.key"
#define RF_DIR_REGISTRY "registry"
#define RF_DIR_CERT RF_DIR_REGISTRY "/" RF_SECURE_CERT
#define RF_DIR_KEY RF_DIR_REGISTRY "/" RF_SECURE_KEY
#define RF_DIR_TOKENS RF_DIR_REGISTRY "/" RF_SECURE_TOKENS

constexpr int RF_MODE_SECRET = 0600;
constexpr int RF_MODE_PUBLIC = 0644;
constexpr int RF_MODE_REPLACE = 0;

/* Returns `ret_path`. `dir` has been accepted by rf_directory_lock. */
const char *rf_directory_path(const char *dir, const char *name, char ret_path[PATH_MAX]);

#define RF_DIRECTORY_PATH(dir, name) rf_directory_path((dir), (name), (char[PATH_MAX]){""})

/* Waits for other commands in this directory, and excludes them until the process ends. */
[[nodiscard]] int rf_directory_lock(const char *dir, struct rf_error *err);

/* The caller passes *ret_contents to rf_text_file_free. */
[[nodiscard]] int rf_directory_read(const char *dir, const char *name,
                                    struct rf_slice *ret_contents, struct rf_error *err);

/* Creates a file with this mode, or replaces it if `mode` is RF_MODE_REPLACE. */
[[nodiscard]] int rf_directory_write(const char *dir, const char *name, mode_t mode,
                                     struct rf_slice contents, struct rf_error *err);

/* The same in PEM. rf_directory_write_pem takes a key or a certificate; the other is NULL. */
[[nodiscard]] int rf_directory_read_pem(const char *dir, const char *key_name,
                                        const char *certificate_name,
                                        struct rf_credential *ret_credential, struct rf_error *err);
[[nodiscard]] int rf_directory_write_pem(const char *dir, const char *name, mode_t mode,
                                         const EVP_PKEY *key, const X509 *certificate,
                                         struct rf_error *err);
