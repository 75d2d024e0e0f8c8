/* SPDX-License-Identifier: MIT */
#include "tools/common/curl.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdbool.h>

struct rf_curl rf_curl;

#ifdef RF_STATIC
#define FIND(name) found->name = curl_##name;
static const char *find_functions(struct rf_curl *found)
{
    RF_CURL_FUNCTIONS(FIND)
    return NULL;
}
#else
#define FIND(name) &&(found->name = dlsym(library, "curl_" #name)) != NULL
/* Returns NULL, or the reason for a failure. */
static const char *find_functions(struct rf_curl *found)
{
    void *library = dlopen("libcurl.so.4", RTLD_NOW);
    return library != NULL RF_CURL_FUNCTIONS(FIND) ? NULL : dlerror();
}
#endif

static int load(struct rf_error *err)
{
    struct rf_curl found;
    const char *reason = find_functions(&found);
    if (reason != NULL) {
        return rf_error_set(err, -ELIBACC, "cannot load libcurl: %s; install libcurl", reason);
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
    pthread_mutex_lock(&lock);
    const int code = rf_curl.global_init != NULL ? 0 : load(err);
    pthread_mutex_unlock(&lock);
    return code;
}
