/* SPDX-License-Identifier: MIT
 *
 * curl.h - libcurl, loaded on first use, because loading takes about 12 ms. Call curl_NAME as
 * rf_curl.NAME. A static program has libcurl linked in.
 */
#pragma once

#include <curl/curl.h>
#include <poll.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/security/tls_files.h"

/* clang-format off */
#define RF_CURL_FUNCTIONS(X) \
    X(global_init) X(version_info) X(slist_append) X(slist_free_all) \
    X(easy_init) X(easy_setopt) X(easy_strerror) X(easy_cleanup) X(easy_perform) X(easy_getinfo) \
    X(easy_pause) \
    X(multi_init) X(multi_setopt) X(multi_add_handle) X(multi_socket_action) X(multi_timeout) \
    X(multi_info_read) X(multi_remove_handle) X(multi_cleanup) X(multi_perform) X(multi_poll)
/* clang-format on */

#define RF_CURL_DECLARE(name) typeof(curl_##name) *(name);

/* Read-only. All NULL until rf_curl_load succeeds. */
extern struct rf_curl {
    RF_CURL_FUNCTIONS(RF_CURL_DECLARE)
} rf_curl;

/*
 * Loads and initializes libcurl, unless that has been done. It blocks on the disk.
 * Threads: any.
 * Errors:  -ELIBACC if libcurl is missing or too old, or fails to initialize.
 */
[[nodiscard]] int rf_curl_load(struct rf_error *err);

/* Takes a header line or a part of the body. Returns `count` to continue, or 0 to abort. */
typedef size_t rf_transfer_sink(const char *bytes, size_t item_size, size_t count, void *context);

/* The texts are copied. Only `url` and `on_body` are required. */
struct rf_transfer_config {
    const char *url;
    long http_version;      /* CURL_HTTP_VERSION_...; 0: HTTP/1.1 */
    const char *headers[6]; /* up to the first NULL */
    const char *token;      /* a bearer token */
    const char *ca_file;    /* NULL: the system's CAs */
    uint64_t timeout_ms, connect_timeout_ms;
    rf_transfer_sink *on_header, *on_body;
    void *context;
};

/* One request. It starts zeroed, and must not move while it is open. */
struct rf_transfer {
    CURL *easy;   /* NULL: it is not open */
    CURLM *multi; /* borrowed */
    struct curl_slist *headers;
    bool is_done;
    CURLcode result;             /* once is_done */
    char error[CURL_ERROR_SIZE]; /* details of a failure; they may be empty, or contain times */
};

/* Sets a further option. Returns false on failure. */
#define RF_TRANSFER_SET(transfer, option, value) \
    (rf_curl.easy_setopt((transfer)->easy, CURLOPT_##option, value) == CURLE_OK)

/*
 * Prepares a request that uses no proxy and at least TLS 1.2, and adds it to `multi` unless that is
 * NULL. Returns false if memory is short or libcurl lacks a feature. Close it in either case.
 */
bool rf_transfer_open(struct rf_transfer *transfer, CURLM *multi,
                      const struct rf_transfer_config *config);
void rf_transfer_close(struct rf_transfer *transfer);

/* Makes an open transfer use copies of the contents in force. Returns false on failure. */
bool rf_transfer_use_files(struct rf_transfer *transfer, const struct rf_tls_files *files);

/* A numeric CURLINFO_ value, or 0 if there is none. */
long rf_transfer_info(const struct rf_transfer *transfer, CURLINFO info);

constexpr int RF_TRANSFERS_FDS_MAX = 4;

/* Waits until a transfer can advance, one of `fds` is readable, or rf_clock_ns reaches `until_ns`.
 * `multi` may be NULL. It may return early, and `revents` has no meaning afterwards. */
void rf_transfers_wait(CURLM *multi, struct pollfd *fds, size_t count, uint64_t until_ns);

/* Advances the transfers, and sets `is_done` of those that end. Returns false if libcurl fails. */
bool rf_transfers_run(CURLM *multi);
