/* SPDX-License-Identifier: MIT */
#include "net/service/authorize.h"

#include <errno.h>

#include "core/value/address.h"
#include "net/base/scan.h"
#include "net/service/write_queue.h"

/* `list` is NULL, or comma-separated items of the form HOST or HOST:PORT. */
static bool is_listed(const char *list, const char *host)
{
    struct rf_slice rest = rf_slice_text(list);
    while (rest.size > 0) {
        struct rf_slice item = rf_scan_trim(rf_scan_until(&rest, ','));
        if (rf_scan_is_nocase(rf_scan_until(&item, ':'), host)) {
            return true;
        }
    }
    return false;
}

static bool is_own_host(const struct rf_write_queue *queue, struct rf_slice header)
{
    char text[RF_HOST_PORT_TEXT_SIZE] = "";
    if (header.size == 0 || header.size >= sizeof(text)) {
        return false;
    }
    memcpy(text, header.data, header.size);
    struct rf_host_port address;
    return rf_host_port_parse(text, 80, &address, NULL) == 0 && address.host[0] != '\0' &&
           (rf_host_is_ip(address.host) || is_listed("localhost", address.host) ||
            is_listed(queue->advertise, address.host) || is_listed(queue->hosts, address.host));
}

int rf_authorize_lease(const struct rf_service_context *context, struct rf_error *err)
{
    if (context->info->writes == NULL) {
        return rf_error_set(
            err, -EACCES,
            "registration by lease is disabled; start the registry with -allow-leases");
    }
    return 0;
}

int rf_authorize_http_lease(const struct rf_service_context *context, bool has_origin,
                            struct rf_slice host, struct rf_error *err)
{
    if (rf_authorize_lease(context, err) < 0) {
        return -EACCES;
    }
    if (has_origin) {
        return rf_error_set(err, -EACCES,
                            "writes from web pages are not allowed; do not send the Origin header");
    }
    if (!is_own_host(context->info->writes, host)) {
        return rf_error_set(err, -EACCES,
                            "Host %s is not a name of this registry; use its IP address, or add "
                            "the name to its -http-hosts",
                            RF_SCAN_QUOTED(host));
    }
    return 0;
}

int rf_authorize_admin(const struct rf_service_context *context, struct rf_error *err)
{
    if (!context->principal.is_admin) {
        return rf_error_set(err, -EACCES,
                            "the admin API is served only on the admin socket; use curl "
                            "--unix-socket DATA_DIR/admin.sock");
    }
    return 0;
}
