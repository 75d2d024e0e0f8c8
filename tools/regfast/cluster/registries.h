/* SPDX-License-Identifier: MIT
 *
 * registries.h - queries all registries at once and compares their answers, for doctor.
 *
 * The most common catalog digest is the reference; in a tie, the first in the list wins. Where a
 * digest differs, the group digests locate the difference.
 */
#pragma once

#include "core/encoding/address.h"
#include "tools/regfast/program.h"
#include "tools/regfast/query/api.h"

struct cli_registry {
    const struct cli_cluster *cluster;
    char id[REGFAST_NAME_SIZE];
    char addr[REGFAST_NAME_SIZE];
    enum regfast_member_state state; /* in registry-group */
    const char
        *listed_by; /* borrowed: where that list came from; newer registries lack failed ones */
    struct regfast_client *client; /* NULL if `addr` is invalid */
    const char *trusted_host;      /* of the seed for whose name its certificate is verified */
    /* NULL if it did not answer, or is not synchronized. Then `code` and `error` are set. */
    struct regfast_group_list *groups;
    /* NULL if it did not answer; with `groups`, if the token lacks the grant monitor. */
    struct regfast_info_list *info;
    uint64_t asked_ms, answered_ms; /* Unix times of this host, around the request for `info` */
    char error[REGFAST_ERROR_SIZE];
    int code;
    bool differs;
    bool has_wrong_name; /* it was refused because of the names in its certificate */
    bool is_uncertified; /* its certificate lacks `addr`, and all host names of -registries */
};

/* An entry of -registries. */
struct cli_seed {
    const struct cli_options *options;
    char addr[2 * REGFAST_NAME_SIZE];
    struct rf_host_port address;             /* `addr`, parsed */
    char trusted_host[RF_HOST_SIZE_MAX + 1]; /* as in struct rf_registry; "" if `addr` is invalid */
    char unjoined_id[REGFAST_NAME_SIZE];     /* of a registry there that has not joined, or "" */
    struct regfast_member_list *list;        /* of registry-group; NULL: see `code` and `error` */
    char error[REGFAST_ERROR_SIZE];
    int code;
};

/* Zero it, except for `options`. */
struct cli_cluster {
    const struct cli_options *options;
    struct cli_seed *seeds;
    size_t seeds_count;
    size_t seeds_capacity;
    struct cli_registry *registries;
    size_t count;
    size_t capacity;
    const struct cli_registry *reference; /* one of the majority; NULL if none has `groups` */
    size_t differ_count;
    size_t unavailable_count; /* without `groups` */
};

/* The host of -registries that the certificate at a learned address may have instead of the server
 * name: the address's own if it is among them, or else the first that has answered. */
const char *rf_cli_trusted_host(const struct cli_cluster *cluster, const char *addr);

/* Prepares HTTP requests to the registry at `addr`. Errors: -EINVAL. */
[[nodiscard]] int rf_cli_cluster_api(const struct cli_cluster *cluster, const char *addr,
                                     struct cli_api *ret_api, struct rf_error *err);

/*
 * Replaces the registries by those that any entry of -registries lists, because each side of a
 * split knows only itself. Skips those that left. Failed ones should answer, or be force-left.
 * Returns an exit code, as cli_run does; it is an error if no entry answers.
 */
int rf_cli_cluster_discover(struct cli_cluster *cluster);

bool rf_cli_cluster_has(const struct cli_cluster *cluster, const char *id);

/* Queries all registries in parallel, once, and compares them. Each request has the -timeout. */
void rf_cli_cluster_query(struct cli_cluster *cluster);

/* Removes all registries. The cluster can be used again. */
void rf_cli_cluster_clear(struct cli_cluster *cluster);

/* An entry of `info`, or NULL and 0 if it is missing, as it may be in another release. */
const char *rf_cli_info_text(const struct cli_registry *registry, const char *name);
uint64_t rf_cli_info_number(const struct cli_registry *registry, const char *name);

/* The -host-probe-port of a registry that has one, or 0. */
uint64_t rf_cli_host_probe_port(const struct cli_cluster *cluster);

/* Two registries whose text entries `name` exist and differ. Returns false if there are none. */
bool rf_cli_cluster_find_pair(const struct cli_cluster *cluster, const char *name,
                              const struct cli_registry *ret_pair[2]);

typedef void cli_on_difference(void *context, const struct cli_registry *registry,
                               const char *group, uint64_t digest, uint64_t majority_digest);

/*
 * Calls `visit` for each group in which a registry differs from the majority. There are none if
 * only its -placement differs and no group uses that default.
 */
void rf_cli_cluster_each_difference(const struct cli_cluster *cluster, cli_on_difference *visit,
                                    void *context);
