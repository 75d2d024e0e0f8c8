/* SPDX-License-Identifier: MIT */
#include "net/outbound/curl.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/scope.h"

struct rf_curl rf_curl;

#ifdef RF_STATIC
#define FIND(name) found->name = curl_##name;
static const char *find_functions(struct rf_curl *found)
{
    RF_CURL_FUNCTIONS(FIND)
    return nullptr;
}
#else
#define FIND(name) &&(found->name = dlsym(library, "curl_" #name)) != nullptr
/* Returns NULL, or the reason for a failure. */
static const char *find_functions(struct rf_curl *found)
{
    void *library = dlopen("libcurl.so.4", RTLD_NOW);
    return library != nullptr RF_CURL_FUNCTIONS(FIND) ? nullptr : dlerror();
}
#endif

static int load(struct rf_error *err)
{
    struct rf_curl found;
    const char *reason = find_functions(&found);
    if (reason != nullptr) {
        return rf_error_set(err, -ELIBACC, "cannot load libcurl: %s; install libcurl", reason);
    }
    const curl_version_info_data *version = found.version_info(CURLVERSION_NOW);
    if (version->version_num < CURL_VERSION_BITS(7, 87, 0)) { /* it may differ from the build's */
        return rf_error_set(err, -ELIBACC, "libcurl %s is too old; install 7.87 or later",
                            version->version);
    }
    const CURLcode code = found.global_init(CURL_GLOBAL_DEFAULT);
    if (code != CURLE_OK) {
        return rf_error_set(err, -ELIBACC, "cannot initialize libcurl: %s",
                            found.easy_strerror(code));
    }
    rf_curl = found;
    return 0;
}

int rf_curl_load(struct rf_error *err)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    RF_LOCK(&lock);
    return rf_curl.global_init != nullptr ? 0 : load(err);
}

#define SET(option, value) RF_TRANSFER_SET(transfer, option, value)

bool rf_transfer_open(struct rf_transfer *transfer, CURLM *multi,
                      const struct rf_transfer_config *config)
{
    *transfer = (struct rf_transfer){.easy = rf_curl.easy_init(), .multi = multi};
    for (const char *const *header = config->headers; *header != nullptr; header++) {
        struct curl_slist *headers = rf_curl.slist_append(transfer->headers, *header);
        if (headers == nullptr) {
            return false;
        }
        transfer->headers = headers;
    }
    return SET(URL, config->url) && SET(PATH_AS_IS, 1L) && SET(PROXY, "") && SET(NOSIGNAL, 1L) &&
           SET(QUICK_EXIT, 1L) && /* otherwise closing waits for a stuck DNS lookup */
           SET(HTTP_VERSION,
               config->http_version != 0 ? config->http_version : CURL_HTTP_VERSION_1_1) &&
           SET(HTTPHEADER, transfer->headers) && SET(USERAGENT, "regfast/" RF_VERSION) &&
           (config->token == nullptr ||
            (SET(HTTPAUTH, (long)CURLAUTH_BEARER) && SET(XOAUTH2_BEARER, config->token))) &&
           SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2) &&
           (config->ca_file == nullptr ||
            (SET(CAINFO, config->ca_file) && SET(CAPATH, (char *)nullptr) &&
             SET(CA_CACHE_TIMEOUT, 0L))) && /* to notice a rotated CA */
           SET(TIMEOUT_MS, (long)config->timeout_ms) &&
           SET(CONNECTTIMEOUT_MS, (long)config->connect_timeout_ms) &&
           (config->on_header == nullptr ||
            (SET(HEADERFUNCTION, config->on_header) && SET(HEADERDATA, config->context))) &&
           SET(WRITEFUNCTION, config->on_body) && SET(WRITEDATA, config->context) &&
           SET(ERRORBUFFER, transfer->error) && SET(PRIVATE, transfer) &&
           (multi == nullptr || rf_curl.multi_add_handle(multi, transfer->easy) == CURLM_OK);
}

bool rf_transfer_use_files(struct rf_transfer *transfer, const struct rf_tls_files *files)
{
    static const CURLoption options[RF_TLS_FILES_COUNT] = {[RF_TLS_CA] = CURLOPT_CAINFO_BLOB,
                                                           [RF_TLS_CERT] = CURLOPT_SSLCERT_BLOB,
                                                           [RF_TLS_KEY] = CURLOPT_SSLKEY_BLOB};
    for (int i = 0; i < RF_TLS_FILES_COUNT; i++) {
        struct curl_blob blob = {(void *)files->contents[i].data, files->contents[i].size,
                                 CURL_BLOB_COPY};
        if (blob.data != nullptr &&
            rf_curl.easy_setopt(transfer->easy, options[i], &blob) != CURLE_OK) {
            return false;
        }
    }
    return true;
}

void rf_transfer_close(struct rf_transfer *transfer)
{
    /* libcurl accepts NULL, and an easy handle that was not added. */
    (void)rf_curl.multi_remove_handle(transfer->multi, transfer->easy);
    rf_curl.easy_cleanup(transfer->easy);
    rf_curl.slist_free_all(transfer->headers);
    *transfer = (struct rf_transfer){};
}

long rf_transfer_info(const struct rf_transfer *transfer, CURLINFO info)
{
    long value = 0;
    (void)rf_curl.easy_getinfo(transfer->easy, info, &value); /* or it stays 0 */
    return value;
}

void rf_transfers_wait(CURLM *multi, struct pollfd *fds, size_t count, uint64_t until_ns)
{
    RF_ASSERT(count <= RF_TRANSFERS_FDS_MAX && until_ns != UINT64_MAX);
    struct curl_waitfd extra[RF_TRANSFERS_FDS_MAX];
    for (size_t i = 0; i < count; i++) {
        extra[i] = (struct curl_waitfd){.fd = fds[i].fd, .events = CURL_WAIT_POLLIN};
    }
    const int timeout_ms = rf_timeout_ms(until_ns, rf_clock_ns());
    if (rf_curl.multi_poll(multi, extra, (unsigned)count, timeout_ms, nullptr) != CURLM_OK) {
        (void)poll(fds, count, timeout_ms); /* libcurl refuses NULL, or is out of memory */
    }
}

bool rf_transfers_run(CURLM *multi)
{
    int count;
    const CURLMcode code = rf_curl.multi_perform(multi, &count);
    for (const CURLMsg *end; (end = rf_curl.multi_info_read(multi, &count)) != nullptr;) {
        struct rf_transfer *transfer;
        if (rf_curl.easy_getinfo(end->easy_handle, CURLINFO_PRIVATE, &transfer) == CURLE_OK) {
            transfer->is_done = true;
            transfer->result = end->data.result;
        }
    }
    return code == CURLM_OK;
}
