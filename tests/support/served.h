/* SPDX-License-Identifier: MIT
 *
 * served.h - a real server (net/server/server.h) on a free loopback port, over a catalog that the
 * test makes: for tests of clients.
 */
#pragma once

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/catalog/member_table.h"
#include "net/server/server.h"

struct served {
    struct rf_member_table *table;
    struct rf_publisher publisher;
    struct rf_server *server;
    char addr[32]; /* HOST:PORT */
};

static inline void served_check(int code, const struct rf_error *err)
{
    if (code < 0) {
        fprintf(stderr, "served: %s\n", err->text);
        abort();
    }
}

static inline void served_put(struct served *served, const char *group, const char *id,
                              const char *addr, uint32_t replicas, enum rf_member_state state)
{
    struct rf_error err;
    struct rf_member member = {.id = id,
                               .group = group,
                               .addr = addr,
                               .weight = replicas,
                               .has_weight = true,
                               .state = state};
    served_check(rf_member_table_put(served->table, &member, &err), &err);
}

static inline void served_free_catalogs(struct served *served)
{
    (void)rf_publisher_reclaim(&served->publisher); /* what is still read is freed later */
}

/* Publishes what was put. */
static inline void served_publish(struct served *served)
{
    struct rf_error err;
    struct rf_catalog *catalog;
    served_check(rf_member_table_commit(served->table, &catalog, &err), &err);
    if (catalog != nullptr) {
        rf_publish(&served->publisher, &catalog->published);
        rf_server_notify(served->server);
        served_free_catalogs(served);
    }
}

/* web: web-1 .. web-3 alive, web-4 failed; gone: all left; an empty catalog comes before. */
static inline void served_put_standard(struct served *served)
{
    served_put(served, "web", "web-1", "10.0.0.1:80", 100, RF_MEMBER_ALIVE);
    served_put(served, "web", "web-2", "10.0.0.2:80", 100, RF_MEMBER_ALIVE);
    served_put(served, "web", "web-3", "10.0.0.3:80", 300, RF_MEMBER_LEAVING);
    served_put(served, "web", "web-4", "10.0.0.4:80", 100, RF_MEMBER_FAILED);
    served_put(served, "gone", "gone-1", "10.0.1.1:80", 1000, RF_MEMBER_LEFT);
}

/* Starts a server with an empty catalog on `addr`. NULL: a free port on a loopback address unique
 * to this process, so that the port stays free across a restart. Returns 0, or the error of
 * rf_server_start, such as a missing io_uring. */
static inline int served_start(struct served *served, const char *addr, enum rf_io io,
                               struct rf_error *err)
{
    struct rf_catalog *catalog;
    char own[sizeof(served->addr)];
    unsigned pid = (unsigned)getpid();
    snprintf(own, sizeof(own), "127.2.%u.%u:0", pid >> 8 & 255, pid & 255);
    addr = addr == nullptr ? own : addr;
    served_check(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &served->table, err), err);
    served_check(rf_member_table_commit(served->table, &catalog, err), err);
    rf_publisher_init(&served->publisher, &catalog->published);
    const struct rf_server_config config = {
        .addr = addr,
        .io = io,
        .workers = 1,
        .publisher = &served->publisher,
        .version = RF_VERSION,
        .node_id = "served",
    };
    int code = rf_server_start(&config, &served->server, err);
    if (code < 0) {
        rf_publisher_fini(&served->publisher);
        rf_member_table_free(served->table);
        return code;
    }
    char host[sizeof(served->addr)]; /* `addr` may be served->addr itself */
    snprintf(host, sizeof(host), "%.*s", (int)strcspn(addr, ":"), addr);
    snprintf(served->addr, sizeof(served->addr), "%s:%u", host, rf_server_port(served->server));
    return 0;
}

static inline void served_stop(struct served *served)
{
    rf_server_free(served->server);
    rf_publisher_fini(&served->publisher);
    rf_member_table_free(served->table);
}

/* Parses a test's argument: "auto", "uring" or "epoll". Returns false for any other. */
static inline bool served_parse_io(const char *name, enum rf_io *ret_io)
{
    *ret_io = strcmp(name, "uring") == 0   ? RF_IO_URING
              : strcmp(name, "epoll") == 0 ? RF_IO_EPOLL
                                           : RF_IO_AUTO;
    return *ret_io != RF_IO_AUTO || strcmp(name, "auto") == 0;
}
