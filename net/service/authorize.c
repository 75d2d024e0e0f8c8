/* SPDX-License-Identifier: MIT */
#include "net/service/authorize.h"

#include "net/base/scan.h"

/* `list` has items HOST or HOST:PORT. */
static bool is_listed(const char *list, const char *host)
{
    struct rf_slice rest = rf_slice(list, list == NULL ? 0 : strlen(list));
    while (rest.size > 0) {
        struct rf_slice item = rf_scan_trim(rf_scan_until(&rest, ','));
        if (rf_scan_is_like(rf_scan_until(&item, ':'), host)) {
            return true;
        }
    }
    return false;
}

static bool is_own_host(const struct rf_write_queue *desk, const char *header)
{
    struct rf_host_port place;
    return rf_host_port_parse(header, 80, &place, NULL) == 0 && place.host[0] != '\0' &&
           (rf_host_is_ip(place.host) || is_listed("localhost", place.host) ||
            is_listed(desk->advertise, place.host) || is_listed(desk->hosts, place.host));
}

bool rf_guard_admit(struct rf_rpc *call, const struct rf_write_queue *desk)
{
    if (desk == NULL) {
        rf_rpc_fail(call, 403, "this registry takes no members by HTTP; start it with -http-write");
    } else if (call->request.has_origin) {
        rf_rpc_fail(call, 403,
                    "a web page may not write; a program must not send the header Origin");
    } else if (!is_own_host(desk, call->request.host)) {
        rf_rpc_fail(call, 403,
                    "Host %s is not known as a name of this registry; use its IP address, or add "
                    "the name to its -http-hosts",
                    RF_QUOTED(call->request.host));
    }
    return !call->reply.is_complete;
}
