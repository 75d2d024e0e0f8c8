/* SPDX-License-Identifier: MIT
 *
 * proxy.h - the routes for reverse proxies, which docs/guides/proxies.md uses.
 */
#ifndef RF_NET_API_V1_PROXY_H
#define RF_NET_API_V1_PROXY_H

#include "net/rpc/router.h"

rf_handler rf_v1_route;   /* the owner of a forwarded request's key, in headers */
rf_handler rf_v1_traefik; /* for Traefik's HTTP provider */

#endif
