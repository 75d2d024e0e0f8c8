/* SPDX-License-Identifier: MIT
 *
 * curl.h - libcurl, loaded on first use, because loading takes about 12 ms. Call curl_NAME as
 * rf_curl.NAME. A static program has libcurl linked in.
 */
#ifndef RF_TOOLS_COMMON_CURL_H
#define RF_TOOLS_COMMON_CURL_H

#include <curl/curl.h>

#include "core/base/error.h"

/* clang-format off */
#define RF_CURL_FUNCTIONS(X) \
    X(global_init) X(version_info) X(slist_append) X(slist_free_all) \
    X(easy_init) X(easy_setopt) X(easy_strerror) X(easy_cleanup) X(easy_perform) X(easy_getinfo) \
    X(easy_pause) \
    X(multi_init) X(multi_setopt) X(multi_add_handle) X(multi_socket_action) X(multi_timeout) \
    X(multi_info_read) X(multi_remove_handle) X(multi_cleanup) X(multi_perform) X(multi_poll) \
    X(multi_wakeup)
/* clang-format on */

#define RF_CURL_DECLARE(name) __typeof__(curl_##name) *(name);

/* Read-only. All NULL until rf_curl_load succeeds. */
extern struct rf_curl {
    RF_CURL_FUNCTIONS(RF_CURL_DECLARE)
} rf_curl;

/*
 * Loads and initializes libcurl, unless that has been done. It blocks on the disk.
 * Threads: any.
 * Errors:  -ELIBACC if libcurl is missing or fails to initialize.
 */
RF_NODISCARD int rf_curl_load(struct rf_error *err);

#endif
