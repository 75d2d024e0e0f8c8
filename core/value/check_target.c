/* SPDX-License-Identifier: MIT */
#include "core/value/check_target.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/base/countof.h"
#include "core/base/text.h"

static const struct scheme {
    const char *prefix;
    enum rf_check_kind kind;
    bool has_tls;
    uint16_t port; /* the default; 0: that of the service */
} schemes[] = {
    {"http://", RF_CHECK_HTTP, false, 80},
    {"https://", RF_CHECK_HTTP, true, 443},
    {"grpc://", RF_CHECK_GRPC, false, 0},
    {"grpcs://", RF_CHECK_GRPC, true, 0},
};

struct rf_check_settings rf_check_settings_filled(const struct rf_check_settings *settings)
{
    return (struct rf_check_settings){
        settings->interval_ms != 0 ? settings->interval_ms : RF_CHECK_INTERVAL_MS_DEFAULT,
        settings->timeout_ms != 0 ? settings->timeout_ms : RF_CHECK_TIMEOUT_MS_DEFAULT,
        settings->fall != 0 ? settings->fall : RF_CHECK_FALL_DEFAULT,
        settings->rise != 0 ? settings->rise : RF_CHECK_RISE_DEFAULT,
    };
}

static const struct scheme *find_scheme(const char *text)
{
    for (size_t i = 0; i < RF_COUNTOF(schemes); i++) {
        if (strncmp(text, schemes[i].prefix, strlen(schemes[i].prefix)) == 0) {
            return &schemes[i];
        }
    }
    return nullptr;
}

/* Other bytes could inject headers or a second request. */
static bool is_visible_ascii(const char *text)
{
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
        if (*c <= ' ' || *c > '~') {
            return false;
        }
    }
    return true;
}

/* `url` begins with a scheme. */
static int parse_url(const char *url, uint16_t port_default, struct rf_check_target *target,
                     struct rf_error *err)
{
    const char *rest = strchr(url, ':') + strlen("://");
    const size_t authority_size = strcspn(rest, "/?#");
    const char *path = rest + authority_size + (rest[authority_size] == '/');
    const size_t path_size = strcspn(path, "#");
    char authority[RF_HOST_PORT_TEXT_SIZE];
    if (!is_visible_ascii(rest)) {
        return rf_error_set(err, -EINVAL, "write spaces and special characters as %%XX");
    }
    if (authority_size == 0 || authority_size >= sizeof(authority) ||
        memchr(rest, '@', authority_size) != nullptr) {
        return rf_error_set(err, -EINVAL, "expected HOST:PORT after %.*s", (int)(rest - url), url);
    }
    if (1 + path_size > RF_CHECK_PATH_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "path of %zu bytes, allowed 1..%d", 1 + path_size,
                            RF_CHECK_PATH_SIZE_MAX);
    }
    snprintf(authority, sizeof(authority), "%.*s", (int)authority_size, rest);
    snprintf(target->path, sizeof(target->path), "/%.*s", (int)path_size, path);
    return rf_host_port_parse(authority, port_default, &target->address, err);
}

int rf_check_target_parse(const char *text, const struct rf_host_port *service,
                          struct rf_check_target *ret_target, struct rf_error *err)
{
    struct rf_check_target target = {.kind = RF_CHECK_TCP, .address = *service};
    int code = 0;
    const struct scheme *scheme = find_scheme(text);
    if (scheme != nullptr) {
        target.kind = scheme->kind;
        target.has_tls = scheme->has_tls;
        code = parse_url(text, scheme->port != 0 ? scheme->port : service->port, &target, err);
    } else if (strcmp(text, "tcp") != 0) {
        code = rf_error_set(
            err, -EINVAL, "expected tcp, http[s]://HOST:PORT/PATH or grpc[s]://HOST:PORT/SERVICE");
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "check %s", RF_QUOTED(text));
    }
    if (target.address.host[0] == '\0') {
        strcpy(target.address.host, service->host);
    }
    *ret_target = target;
    return 0;
}

int rf_check_target_parse_untrusted(const char *text, const struct rf_host_port *service,
                                    struct rf_check_target *ret_target, struct rf_error *err)
{
    const int code = rf_check_target_parse(text, service, ret_target, err);
    if (code == 0 && strcasecmp(ret_target->address.host, service->host) != 0) {
        return rf_error_set(err, -EINVAL, "check %s: it must use the host of addr, %s",
                            RF_QUOTED(text), RF_QUOTED(service->host));
    }
    return code;
}
