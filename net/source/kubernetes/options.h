/* SPDX-License-Identifier: MIT
 *
 * options.h - the options of the Kubernetes source, and the files that they name.
 */
#pragma once

#include <stddef.h>

#include "core/base/error.h"
#include "core/base/slice.h"

constexpr int RF_KUBERNETES_NAMESPACES_MAX = 64;
constexpr int RF_KUBERNETES_URL_SIZE = 512;
constexpr int RF_KUBERNETES_LIST_SIZE = RF_KUBERNETES_NAMESPACES_MAX * 64;

/* Zeroed, then filled by the option parser. NULL: not given. */
struct rf_kubernetes_options {
    const char *server; /* NULL: the source is off */
    const char *token_file;
    const char *ca_file;
    const char *namespaces_text;
    const char *family;

    /* Set by rf_kubernetes_options_apply, which also completes the two files. */
    char url[RF_KUBERNETES_URL_SIZE]; /* without a final slash */
    bool is_ipv6;
    size_t namespaces_count;                              /* 0: all */
    const char *namespaces[RF_KUBERNETES_NAMESPACES_MAX]; /* sorted, unique; point into `storage` */
    char storage[RF_KUBERNETES_LIST_SIZE];
};

/* Validates the options. Reads the environment, but no file. Errors: -EINVAL, RF_ELIMIT. */
[[nodiscard]] int rf_kubernetes_options_apply(struct rf_kubernetes_options *options,
                                              struct rf_error *err);

/* Checks that the files are usable, and loads libcurl, unless the source is off. Errors: -errno. */
[[nodiscard]] int rf_kubernetes_options_check(const struct rf_kubernetes_options *options,
                                              struct rf_error *err);

/*
 * Reads the token, without trailing white space. A NUL follows it. It is absent without a file.
 * Ownership: the caller passes *ret_token to rf_text_file_free.
 * Errors:    -EINVAL it is not one word; those of rf_text_file_read.
 */
[[nodiscard]] int rf_kubernetes_read_token(const struct rf_kubernetes_options *options,
                                           struct rf_slice *ret_token, struct rf_error *err);
