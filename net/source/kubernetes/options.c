/* SPDX-License-Identifier: MIT */
#include "net/source/kubernetes/options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/entries.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/os/text_file.h"
#include "core/security/tls_files.h"
#include "net/outbound/curl.h"
#include "net/source/kubernetes/slice.h"

#define ACCOUNT_DIR "/var/run/secrets/kubernetes.io/serviceaccount/"

constexpr int TOKEN_SIZE_MAX = 16 * 1024;
constexpr int HTTP_PORT = 80;
constexpr int HTTPS_PORT = 443;

static size_t ip_size(const char *host, struct rf_address *ret_address)
{
    uint32_t words[4] = {};
    *ret_address = (struct rf_address){.ip_size = (uint8_t)rf_ip_parse(host, strlen(host), words)};
    memcpy(ret_address->ip, words, sizeof(words));
    return ret_address->ip_size;
}

/* Whether each byte of `text` is visible ASCII, and not in `except`. */
static bool is_visible(struct rf_slice text, const char *except)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] <= ' ' || text.data[i] > '~' || strchr(except, text.data[i]) != nullptr) {
            return false;
        }
    }
    return true;
}

static int set_url(struct rf_kubernetes_options *options, const char *url, struct rf_error *err)
{
    if (strchr(url, '@') != nullptr) { /* not quoted, since it may contain a password */
        return rf_error_set(err, -EINVAL, "the URL has a user name: use -kubernetes-token-file");
    }
    const bool has_tls = strncmp(url, "https://", strlen("https://")) == 0;
    size_t size = strlen(url);
    if ((!has_tls && strncmp(url, "http://", strlen("http://")) != 0) ||
        size >= sizeof(options->url) || !is_visible(rf_slice_text(url), "?#\\")) {
        return rf_error_set(err, -EINVAL, "%s: expected in-cluster or https://HOST[:PORT][/PATH]",
                            RF_QUOTED(url));
    }
    const char *rest = url + strlen(has_tls ? "https://" : "http://");
    char authority[RF_KUBERNETES_URL_SIZE];
    snprintf(authority, sizeof(authority), "%.*s", (int)strcspn(rest, "/"), rest);
    struct rf_host_port server;
    const int code = rf_host_port_parse(authority, has_tls ? HTTPS_PORT : HTTP_PORT, &server, err);
    if (code < 0) {
        return code;
    }
    if (server.host[0] == '\0') {
        return rf_error_set(err, -EINVAL, "%s has no host", RF_QUOTED(url));
    }
    struct rf_address address;
    if (!has_tls && strcmp(server.host, "localhost") != 0 &&
        (ip_size(server.host, &address) == 0 || !rf_address_is_loopback(&address))) {
        return rf_error_set(err, -EINVAL, "%s: plain HTTP is allowed only on loopback; use https",
                            RF_QUOTED(url));
    }
    if (!has_tls && options->ca_file != nullptr) {
        return rf_error_set(err, -EINVAL, "%s has no TLS: use https, or omit -kubernetes-ca-file",
                            RF_QUOTED(url));
    }
    while (url[size - 1] == '/') {
        size--;
    }
    snprintf(options->url, sizeof(options->url), "%.*s", (int)size, url);
    return 0;
}

/* The API server's Service has the cluster's primary address family. */
static int set_in_cluster(struct rf_kubernetes_options *options, struct rf_error *err)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST");
    const char *port = getenv("KUBERNETES_SERVICE_PORT");
    if (host == nullptr || port == nullptr || host[0] == '\0' || port[0] == '\0') {
        return rf_error_set(err, -EINVAL,
                            "in-cluster needs the variables KUBERNETES_SERVICE_HOST and "
                            "KUBERNETES_SERVICE_PORT; outside a pod, give the API server's URL");
    }
    options->token_file =
        options->token_file != nullptr ? options->token_file : ACCOUNT_DIR "token";
    options->ca_file = options->ca_file != nullptr ? options->ca_file : ACCOUNT_DIR "ca.crt";
    options->is_ipv6 = strchr(host, ':') != nullptr;
    char url[RF_KUBERNETES_URL_SIZE + 1];
    snprintf(url, sizeof(url), options->is_ipv6 ? "https://[%s]:%s" : "https://%s:%s", host, port);
    return set_url(options, url, err);
}

static int compare_texts(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static int set_namespaces(struct rf_kubernetes_options *options, struct rf_error *err)
{
    if ((size_t)snprintf(options->storage, sizeof(options->storage), "%s",
                         options->namespaces_text) >= sizeof(options->storage)) {
        return rf_error_set(err, RF_ELIMIT, "%zu bytes, allowed %zu",
                            strlen(options->namespaces_text), sizeof(options->storage) - 1);
    }
    const char **names = options->namespaces;
    const int count = rf_entries_split(options->storage, RF_KUBERNETES_NAMESPACES_MAX, names, err);
    if (count < 0) {
        return count;
    }
    qsort((void *)names, (size_t)count, sizeof(names[0]), compare_texts);
    for (int i = 0; i < count; i++) {
        if (!rf_kubernetes_is_namespace(names[i])) {
            return rf_error_set(err, -EINVAL,
                                "%s: expected 1..63 lower-case letters, digits and inner dashes; "
                                "omit the option for all namespaces",
                                RF_QUOTED(names[i]));
        }
        if (i == 0 || strcmp(names[i], names[options->namespaces_count - 1]) != 0) {
            names[options->namespaces_count++] = names[i];
        }
    }
    return 0;
}

int rf_kubernetes_options_apply(struct rf_kubernetes_options *options, struct rf_error *err)
{
    if (options->server == nullptr) {
        const char *given = options->token_file != nullptr        ? "token-file"
                            : options->ca_file != nullptr         ? "ca-file"
                            : options->namespaces_text != nullptr ? "namespaces"
                            : options->family != nullptr          ? "family"
                                                                  : nullptr;
        return given != nullptr
                   ? rf_error_set(err, -EINVAL, "option -kubernetes-%s needs -kubernetes", given)
                   : 0;
    }
    int code = strcmp(options->server, "in-cluster") == 0 ? set_in_cluster(options, err)
                                                          : set_url(options, options->server, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "option -kubernetes");
    }
    if (options->family != nullptr) {
        options->is_ipv6 = strcmp(options->family, "ipv6") == 0;
    }
    code = options->namespaces_text != nullptr ? set_namespaces(options, err) : 0;
    return code < 0 ? rf_error_prefix(err, code, "option -kubernetes-namespaces") : 0;
}

int rf_kubernetes_read_token(const struct rf_kubernetes_options *options,
                             struct rf_slice *ret_token, struct rf_error *err)
{
    *ret_token = (struct rf_slice){};
    if (options->token_file == nullptr) {
        return 0;
    }
    struct rf_slice token;
    int code = rf_text_file_read(options->token_file, TOKEN_SIZE_MAX, &token, err);
    if (code == 0) {
        char *text = (char *)token.data;
        while (token.size > 0 && strchr(" \t\r\n", text[token.size - 1]) != nullptr) {
            text[--token.size] = '\0';
        }
        if (is_visible(token, "")) {
            *ret_token = token;
            return 0;
        }
        rf_text_file_free(token);
        code = rf_error_set(err, -EINVAL, "expected one line with the token alone");
    }
    return rf_error_prefix(err, code, "option -kubernetes-token-file %s", options->token_file);
}

static int check_ca(const char *path, struct rf_error *err)
{
    struct rf_slice contents;
    int code = rf_pem_file_read(path, &contents, err);
    if (code == 0) {
        if (strstr((const char *)contents.data, "CERTIFICATE-----") == nullptr) {
            code = rf_error_set(err, -EINVAL, "expected certificates in PEM format");
        }
        rf_text_file_free(contents);
    }
    return code < 0 ? rf_error_prefix(err, code, "option -kubernetes-ca-file %s", path) : 0;
}

int rf_kubernetes_options_check(const struct rf_kubernetes_options *options, struct rf_error *err)
{
    if (options->server == nullptr) {
        return 0;
    }
    struct rf_slice token;
    int code = rf_kubernetes_read_token(options, &token, err);
    rf_text_file_free(token);
    if (code < 0) {
        return code;
    }
    code = options->ca_file != nullptr ? check_ca(options->ca_file, err) : 0;
    if (code < 0) {
        return code;
    }
    return rf_curl_load(err);
}
