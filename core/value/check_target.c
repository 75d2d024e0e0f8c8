/* SPDX-License-Identifier: MIT */
#include "core/value/check_target.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/base/text.h"

enum { HTTP_PORT = 80, HTTPS_PORT = 443 };

/* Other bytes could end the request line, and add headers or a second request. */
static bool is_visible_ascii(const char *text)
{
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
        if (*c <= ' ' || *c > '~') {
            return false;
        }
    }
    return true;
}

/* `url` begins with the scheme of `target->kind`. */
static int parse_url(const char *url, struct rf_check_target *target, struct rf_error *err)
{
    const char *rest = strchr(url, ':') + strlen("://");
    const size_t place_size = strcspn(rest, "/?#");
    const char *path = rest + place_size + (rest[place_size] == '/');
    const size_t path_size = strcspn(path, "#");
    char place[RF_HOST_PORT_TEXT_SIZE];
    if (!is_visible_ascii(rest)) {
        return rf_error_set(err, -EINVAL, "write spaces and special characters as %%XX");
    }
    if (place_size == 0 || place_size >= sizeof(place) || memchr(rest, '@', place_size) != NULL) {
        return rf_error_set(err, -EINVAL, "expected HOST:PORT after %.*s", (int)(rest - url), url);
    }
    if (1 + path_size > RF_CHECK_PATH_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "path of %zu bytes, allowed 1..%d", 1 + path_size,
                            RF_CHECK_PATH_SIZE_MAX);
    }
    (void)snprintf(place, sizeof(place), "%.*s", (int)place_size, rest);
    (void)snprintf(target->path, sizeof(target->path), "/%.*s", (int)path_size, path);
    return rf_host_port_parse(place, target->kind == RF_CHECK_HTTPS ? HTTPS_PORT : HTTP_PORT,
                              &target->place, err);
}

int rf_check_target_parse(const char *text, const struct rf_host_port *service,
                          struct rf_check_target *ret_target, struct rf_error *err)
{
    struct rf_check_target target = {.kind = RF_CHECK_TCP, .place = *service};
    int code = 0;
    const bool is_https = strncmp(text, "https://", strlen("https://")) == 0;
    if (is_https || strncmp(text, "http://", strlen("http://")) == 0) {
        target.kind = is_https ? RF_CHECK_HTTPS : RF_CHECK_HTTP;
        code = parse_url(text, &target, err);
    } else if (strcmp(text, "tcp") != 0) {
        code = rf_error_set(err, -EINVAL, "expected tcp or http[s]://HOST:PORT/PATH");
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "check %s", RF_QUOTED(text));
    }
    if (target.place.host[0] == '\0') {
        strcpy(target.place.host, service->host);
    }
    *ret_target = target;
    return 0;
}

int rf_check_target_parse_untrusted(const char *text, const struct rf_host_port *service,
                                    struct rf_check_target *ret_target, struct rf_error *err)
{
    const int code = rf_check_target_parse(text, service, ret_target, err);
    if (code == 0 && strcasecmp(ret_target->place.host, service->host) != 0) {
        return rf_error_set(err, -EINVAL, "check %s: it may go only to the host of addr, %s",
                            RF_QUOTED(text), RF_QUOTED(service->host));
    }
    return code;
}
