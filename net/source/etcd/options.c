/* SPDX-License-Identifier: MIT */
#include "net/source/etcd/options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/base/alloc.h"
#include "core/base/countof.h"
#include "core/base/entries.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/os/text_file.h"
#include "core/security/tls_files.h"

constexpr int PORT_DEFAULT = 2379;
constexpr int FILE_SIZE_MAX = 16 << 20;

static bool is_tls(const char *url)
{
    return strncmp(url, "https://", strlen("https://")) == 0;
}

static int parse_url(char *url, char **ret_endpoint, struct rf_error *err)
{
    const char *scheme = is_tls(url) ? "https://" : "http://";
    const size_t size = strlen(url);
    if (url[size - 1] == '/') {
        url[size - 1] = '\0';
    }
    struct rf_host_port host_port;
    if (strncmp(url, scheme, strlen(scheme)) != 0 ||
        rf_host_port_parse(url + strlen(scheme), PORT_DEFAULT, &host_port, nullptr) < 0 ||
        !(rf_host_is_ip(host_port.host) || rf_host_is_name(host_port.host))) {
        return rf_error_set(err, -EINVAL, "%s: expected http://HOST:PORT or https://HOST:PORT",
                            RF_QUOTED(url));
    }
    char text[RF_HOST_PORT_TEXT_SIZE];
    char endpoint[sizeof("https://") + sizeof(text)];
    snprintf(endpoint, sizeof(endpoint), "%s%s", scheme, rf_host_port_format(&host_port, text));
    *ret_endpoint = rf_strdup(endpoint);
    return 0;
}

static int parse_urls(struct rf_etcd_options *options, struct rf_error *err)
{
    /* The error message omits the URL, because the URL may contain a password. */
    if (strchr(options->urls, '@') != nullptr) {
        return rf_error_set(err, -EINVAL,
                            "a URL has credentials; use -etcd-user and -etcd-password-file");
    }
    RF_AUTO_FREE char *list = rf_strdup(options->urls);
    const char *urls[RF_ETCD_ENDPOINTS_MAX];
    const int count = rf_entries_split(list, RF_ETCD_ENDPOINTS_MAX, urls, err);
    int code = count < 0 ? count : 0;
    for (int i = 0; code == 0 && i < count; i++) {
        code =
            is_tls(urls[i]) == is_tls(urls[0])
                ? parse_url((char *)urls[i], &options->endpoints[options->endpoints_count++], err)
                : rf_error_set(err, -EINVAL, "the URLs mix http and https; use one of them");
    }
    return code;
}

static int check_prefix(const char *prefix, struct rf_error *err)
{
    const size_t size = strlen(prefix);
    if (size == 0 || size > RF_ETCD_PREFIX_SIZE_MAX || prefix[size - 1] == '/' ||
        !rf_text_is_printable(prefix)) {
        return rf_error_set(err, -EINVAL,
                            "option -etcd-prefix: %s: expected 1..%d printable bytes, without a "
                            "final '/'",
                            RF_QUOTED(prefix), RF_ETCD_PREFIX_SIZE_MAX);
    }
    return 0;
}

static bool starts_with(struct rf_slice key, const char *prefix)
{
    return key.size >= strlen(prefix) &&
           rf_slice_equal_text(rf_slice(key.data, strlen(prefix)), prefix);
}

static bool is_ours(const struct rf_etcd_options *options, struct rf_slice key)
{
    return options->is_store && starts_with(key, options->prefix) &&
           starts_with(rf_slice_after(key, strlen(options->prefix)), "/");
}

const struct rf_etcd_import *rf_etcd_options_find_import(const struct rf_etcd_options *options,
                                                         struct rf_slice key)
{
    const struct rf_etcd_import *found = nullptr;
    for (size_t i = 0; i < options->imports_count; i++) {
        const char *prefix = options->imports[i].prefix;
        if (starts_with(key, prefix) &&
            (found == nullptr || strlen(prefix) > strlen(found->prefix))) {
            found = &options->imports[i];
        }
    }
    return is_ours(options, key) ? nullptr : found;
}

static int add_import(struct rf_etcd_options *options, const char *text, struct rf_error *err)
{
    struct rf_etcd_import *added = &options->imports[options->imports_count];
    if (rf_etcd_import_parse(text, added, err) < 0) {
        return -EINVAL;
    }
    if (is_ours(options, rf_slice_text(added->prefix))) {
        return rf_error_set(err, -EINVAL, "%s: keys under -etcd-prefix need no import; remove it",
                            RF_QUOTED(text));
    }
    struct rf_etcd_import *first = options->imports;
    while (strcmp(first->prefix, added->prefix) != 0) {
        first++;
    }
    first->formats |= added->formats;
    options->imports_count += first == added;
    return 0;
}

static int parse_imports(struct rf_etcd_options *options, struct rf_error *err)
{
    RF_AUTO_FREE char *list = rf_strdup(options->imports_text);
    const char *texts[RF_ETCD_IMPORTS_MAX];
    const int count = rf_entries_split(list, RF_ETCD_IMPORTS_MAX, texts, err);
    int code = count < 0 ? count : 0;
    for (int i = 0; code == 0 && i < count; i++) {
        code = add_import(options, texts[i], err);
    }
    return code < 0 ? rf_error_prefix(err, -EINVAL, "option -etcd-import") : 0;
}

static int check_combination(const struct rf_etcd_options *options, struct rf_error *err)
{
    const bool has_tls = options->endpoints_count > 0 && is_tls(options->endpoints[0]);
    const struct {
        const char *name, *value, *needs;
        bool is_met;
    } rules[] = {
        {"import", options->imports_text, "-etcd", options->urls != nullptr},
        /* Either default would silently move the leases of some clusters to the other store. */
        {"import", options->imports_text,
         "-lease-store: write -lease-store etcd if this cluster already runs with -etcd, and "
         "otherwise -lease-store embedded",
         options->lease_store != nullptr},
        {"ca-file", options->ca_file, "-etcd with https URLs", has_tls},
        {"cert-file", options->cert_file, "-etcd with https URLs", has_tls},
        {"cert-file", options->cert_file, "-etcd-key-file", options->key_file != nullptr},
        {"key-file", options->key_file, "-etcd-cert-file", options->cert_file != nullptr},
        {"user", options->user, "-etcd", options->urls != nullptr},
        {"user", options->user, "-etcd-password-file", options->password_file != nullptr},
        {"password-file", options->password_file, "-etcd-user", options->user != nullptr},
    };
    for (size_t i = 0; i < RF_COUNTOF(rules); i++) {
        if (rules[i].value != nullptr && !rules[i].is_met) {
            return rf_error_set(err, -EINVAL, "option -etcd-%s needs %s", rules[i].name,
                                rules[i].needs);
        }
    }
    return 0;
}

/* Of names only localhost counts, because any other may lead elsewhere at the next connection. */
static bool is_on_loopback(const char *endpoint)
{
    struct rf_host_port host_port;
    struct rf_address address;
    return rf_host_port_parse(endpoint + strlen("http://"), PORT_DEFAULT, &host_port, nullptr) ==
               0 &&
           (strcmp(host_port.host, "localhost") == 0 ||
            (rf_host_is_ip(host_port.host) &&
             rf_host_port_resolve(&host_port, &address, 1, nullptr) == 1 &&
             rf_address_is_loopback(&address)));
}

static int check_password_is_protected(const struct rf_etcd_options *options, struct rf_error *err)
{
    if (options->password_file == nullptr || options->allows_plaintext_password) {
        return 0;
    }
    for (size_t i = 0; i < options->endpoints_count; i++) {
        const char *endpoint = options->endpoints[i];
        if (!is_tls(endpoint) && !is_on_loopback(endpoint)) {
            return rf_error_set(err, -EINVAL,
                                "option -etcd: %s: a password is sent in plaintext only to "
                                "loopback; use https, or add -etcd-allow-plaintext-password",
                                RF_QUOTED(endpoint));
        }
    }
    return 0;
}

static int choose_store(struct rf_etcd_options *options, struct rf_error *err)
{
    if (options->lease_store == nullptr) {
        options->is_store = options->urls != nullptr;
        return 0;
    }
    options->is_store = strcmp(options->lease_store, "etcd") == 0;
    if (options->is_store && options->urls == nullptr) {
        return rf_error_set(err, -EINVAL, "option -lease-store etcd needs -etcd with etcd's URLs");
    }
    if (options->is_store || options->urls == nullptr) {
        return 0;
    }
    if (options->imports_text == nullptr) {
        return rf_error_set(err, -EINVAL,
                            "option -lease-store embedded: -etcd is then used only for imports; "
                            "add -etcd-import, or remove -etcd");
    }
    if (strcmp(options->prefix, RF_ETCD_PREFIX_DEFAULT) != 0) {
        return rf_error_set(err, -EINVAL,
                            "option -etcd-prefix %s has no effect with -lease-store embedded; "
                            "remove it, and name the keys to read in -etcd-import",
                            RF_QUOTED(options->prefix));
    }
    return 0;
}

int rf_etcd_options_parse(struct rf_etcd_options *options, struct rf_error *err)
{
    int code = options->urls != nullptr ? parse_urls(options, err) : 0;
    if (code < 0) {
        return rf_error_prefix(err, -EINVAL, "option -etcd");
    }
    code = check_prefix(options->prefix, err);
    if (code < 0) {
        return code;
    }
    code = choose_store(options, err);
    if (code < 0) {
        return code;
    }
    code = options->imports_text != nullptr ? parse_imports(options, err) : 0;
    if (code < 0) {
        return code;
    }
    code = check_combination(options, err);
    return code < 0 ? code : check_password_is_protected(options, err);
}

int rf_etcd_options_check_files(const struct rf_etcd_options *options, struct rf_error *err)
{
    const char *const files[][2] = {{"ca", options->ca_file},
                                    {"cert", options->cert_file},
                                    {"key", options->key_file},
                                    {"password", options->password_file}};
    for (size_t i = 0; i < RF_COUNTOF(files); i++) {
        struct rf_slice contents = {};
        const char *path = files[i][1];
        const int code = path == nullptr ? 0
                         : path == options->password_file
                             ? rf_text_file_read(path, FILE_SIZE_MAX, &contents, err)
                             : rf_pem_file_read(path, &contents, err);
        if (code < 0) {
            return rf_error_prefix(err, code, "option -etcd-%s-file: %s", files[i][0], files[i][1]);
        }
        rf_text_file_free(contents);
    }
    return 0;
}

const char *rf_etcd_options_remedy(const struct rf_etcd_options *options, int code)
{
    switch (code) {
    case RF_ETLS:
        return "check -etcd-ca-file, -etcd-cert-file and the names in etcd's certificate";
    case RF_EAUTH:
        return "check -etcd-user and -etcd-password-file, whose first line counts with its spaces";
    case RF_EDENIED:
        return options->is_store ? "grant the user readwrite on the keys under -etcd-prefix, and "
                                   "read on imported keys"
                                 : "grant the user read on imported keys";
    case -ENOSPC:
        return "see etcdctl alarm list; compact and defragment etcd, and disarm the alarm";
    case RF_ELIMIT:
    case -ENOMEM:
        return "look for large or unused keys under the prefix";
    case -ENOTSUP:
        return "etcd's gRPC proxy does not support them, so give -etcd the nodes of etcd or a TCP "
               "proxy; if this is a node, it is overloaded";
    /* The advice also covers TLS, because a refused handshake can look like any other lost
     * connection. */
    default:
        return is_tls(options->endpoints[0])
                   ? "check etcdctl endpoint health, and whether etcd expects http or a client "
                     "certificate (-etcd-cert-file)"
                   : "check etcdctl endpoint health, the port in -etcd, and whether etcd expects "
                     "https";
    }
}

void rf_etcd_options_fini(struct rf_etcd_options *options)
{
    while (options->endpoints_count > 0) {
        free(options->endpoints[--options->endpoints_count]);
    }
}
