/* SPDX-License-Identifier: MIT */
#include "tools/regfast/cluster/registries.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/connection/client.h"
#include "client/c/connection/tls.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/entries.h"
#include "core/base/thread.h"
#include "tools/regfast/print/failure.h"

/* ---- the list ---- */

/* Opens a client for one address, with the TLS, token and timeout of the command line. */
static int open_registry(const struct cli_options *options, const char *addr,
                         struct regfast_client **ret_client, char error[REGFAST_ERROR_SIZE])
{
    struct regfast_options client_options = options->connection;
    client_options.call_timeout_ms = (uint32_t)options->timeout_ms;
    *ret_client = nullptr;
    client_options.no_discovery = 1;
    return regfast_open(addr, &client_options, ret_client, error, REGFAST_ERROR_SIZE);
}

bool rf_cli_cluster_has(const struct cli_cluster *cluster, const char *id)
{
    for (size_t i = 0; i < cluster->count; i++) {
        if (strcmp(cluster->registries[i].id, id) == 0) {
            return true;
        }
    }
    return false;
}

const char *rf_cli_trusted_host(const struct cli_cluster *cluster, const char *addr)
{
    struct rf_host_port address = {};
    const char *first = nullptr;
    const bool is_valid = rf_host_port_parse(addr, CLI_PORT_DEFAULT, &address, nullptr) == 0;
    for (size_t i = 0; i < cluster->seeds_count; i++) {
        const struct cli_seed *seed = &cluster->seeds[i];
        if (is_valid && strcmp(seed->address.host, address.host) == 0) {
            return seed->trusted_host;
        }
        if (first == nullptr && seed->list != nullptr) {
            first = seed->trusted_host;
        }
    }
    return first != nullptr ? first : cluster->seeds[0].trusted_host;
}

int rf_cli_cluster_api(const struct cli_cluster *cluster, const char *addr, struct cli_api *ret_api,
                       struct rf_error *err)
{
    const struct cli_options *options = cluster->options;
    *ret_api = (struct cli_api){.options = options, .credentials = &options->client->credentials};
    if (rf_host_port_parse(addr, CLI_PORT_DEFAULT, &ret_api->address, err) < 0) {
        return -EINVAL;
    }
    (void)rf_host_port_format(&ret_api->address, ret_api->name);
    snprintf(ret_api->trusted_host, sizeof(ret_api->trusted_host), "%s",
             rf_cli_trusted_host(cluster, addr));
    return 0;
}

/* Replaces the registry's client. Its address was only learned, so its certificate must have the
 * server name or `trusted_host`. Otherwise anyone with a certificate of the same CA could advertise
 * an address, and receive the token. */
static void connect_as(struct cli_registry *registry, const char *trusted_host)
{
    regfast_close(registry->client);
    registry->trusted_host = trusted_host;
    registry->code = open_registry(registry->cluster->options, registry->addr, &registry->client,
                                   registry->error);
    if (registry->client != nullptr) {
        registry->client->registries.entries[0].trusted_host = trusted_host;
    }
}

static void add(struct cli_cluster *cluster, const char *id, const char *addr,
                enum regfast_member_state state, const char *listed_by)
{
    if (state == REGFAST_MEMBER_LEFT || rf_cli_cluster_has(cluster, id)) {
        return;
    }
    RF_MUST_GROW(cluster->registries, cluster->count, cluster->capacity);
    struct cli_registry *registry = &cluster->registries[cluster->count++];
    *registry = (struct cli_registry){.cluster = cluster, .state = state, .listed_by = listed_by};
    snprintf(registry->id, sizeof(registry->id), "%s", id); /* names fit */
    snprintf(registry->addr, sizeof(registry->addr), "%.*s", REGFAST_NAME_SIZE - 1, addr);
    connect_as(registry, rf_cli_trusted_host(cluster, addr));
}

static void read_seeds(struct cli_cluster *cluster)
{
    struct rf_entries entries = rf_entries(cluster->options->server);
    const char *entry;
    size_t size;
    while (rf_entries_next(&entries, &entry, &size, nullptr) == 1) {
        RF_MUST_GROW(cluster->seeds, cluster->seeds_count, cluster->seeds_capacity);
        struct cli_seed *seed = &cluster->seeds[cluster->seeds_count++];
        *seed = (struct cli_seed){.options = cluster->options};
        snprintf(seed->addr, sizeof(seed->addr), "%.*s", (int)size, entry);
    }
}

/* A registry that has not joined lists nothing, but its status tells why. */
static void identify_unjoined(struct cli_seed *seed, struct regfast_client *client)
{
    struct cli_registry status = {};
    if (seed->code == REGFAST_EUNAVAILABLE && strstr(seed->error, "has not joined") != nullptr &&
        !seed->options->agreement && regfast_info(client, &status.info, nullptr, 0) == 0) {
        const char *id = rf_cli_info_text(&status, "node");
        snprintf(seed->unjoined_id, sizeof(seed->unjoined_id), "%s", id != nullptr ? id : "");
        regfast_info_list_free(status.info);
    }
}

static void *ask_seed(void *context)
{
    struct cli_seed *seed = context;
    struct regfast_client *client;
    seed->code = open_registry(seed->options, seed->addr, &client, seed->error);
    if (seed->code == 0) {
        seed->address = client->registries.entries[0].host_port;
        snprintf(seed->trusted_host, sizeof(seed->trusted_host), "%s",
                 client->registries.entries[0].trusted_host);
        seed->code = regfast_members(client, CLI_REGISTRY_GROUP, &seed->list, seed->error,
                                     sizeof(seed->error));
        identify_unjoined(seed, client);
        regfast_close(client);
    }
    return nullptr;
}

int rf_cli_cluster_discover(struct cli_cluster *cluster)
{
    rf_cli_cluster_clear(cluster);
    read_seeds(cluster);
    rf_thread_each(ask_seed, cluster->seeds, cluster->seeds_count, sizeof(cluster->seeds[0]));
    const struct cli_seed *failed = nullptr; /* a refusal says more than silence */
    for (size_t i = 0; i < cluster->seeds_count; i++) {
        const struct cli_seed *seed = &cluster->seeds[i];
        if (seed->list != nullptr) {
            for (size_t k = 0; k < seed->list->count; k++) {
                const struct regfast_member *member = seed->list->members[k];
                add(cluster, member->id, member->addr, member->state, seed->addr);
            }
        } else if (seed->unjoined_id[0] != '\0') {
            add(cluster, seed->unjoined_id, seed->addr, REGFAST_MEMBER_ALIVE, seed->addr);
        } else if (failed == nullptr ||
                   (rf_is_refusal(seed->code) && !rf_is_refusal(failed->code))) {
            failed = seed;
        }
    }
    return cluster->count == 0 && failed != nullptr
               ? rf_cli_fail_call(cluster->options, nullptr, failed->code, failed->error)
               : CLI_OK;
}

void rf_cli_cluster_clear(struct cli_cluster *cluster)
{
    for (size_t i = 0; i < cluster->seeds_count; i++) {
        regfast_member_list_free(cluster->seeds[i].list);
    }
    free(cluster->seeds);
    for (size_t i = 0; i < cluster->count; i++) {
        regfast_group_list_free(cluster->registries[i].groups);
        regfast_info_list_free(cluster->registries[i].info);
        regfast_close(cluster->registries[i].client);
    }
    free(cluster->registries);
    *cluster = (struct cli_cluster){.options = cluster->options};
}

/* ---- settings and counters ---- */

static const struct regfast_info *find_entry(const struct cli_registry *registry, const char *name)
{
    for (size_t i = 0; registry->info != nullptr && i < registry->info->count; i++) {
        if (strcmp(registry->info->entries[i]->name, name) == 0) {
            return registry->info->entries[i];
        }
    }
    return nullptr;
}

const char *rf_cli_info_text(const struct cli_registry *registry, const char *name)
{
    const struct regfast_info *entry = find_entry(registry, name);
    return entry != nullptr ? entry->text : nullptr;
}

uint64_t rf_cli_info_number(const struct cli_registry *registry, const char *name)
{
    const struct regfast_info *entry = find_entry(registry, name);
    return entry != nullptr ? entry->number : 0;
}

uint64_t rf_cli_host_probe_port(const struct cli_cluster *cluster)
{
    uint64_t port = 0;
    for (size_t i = 0; port == 0 && i < cluster->count; i++) {
        port = rf_cli_info_number(&cluster->registries[i], "host_probe_port");
    }
    return port;
}

bool rf_cli_cluster_find_pair(const struct cli_cluster *cluster, const char *name,
                              const struct cli_registry *ret_pair[2])
{
    const char *first = nullptr;
    for (size_t i = 0; i < cluster->count; i++) {
        const char *text = rf_cli_info_text(&cluster->registries[i], name);
        if (text != nullptr && first == nullptr) {
            first = text;
            ret_pair[0] = &cluster->registries[i];
        } else if (text != nullptr && strcmp(first, text) != 0) {
            ret_pair[1] = &cluster->registries[i];
            return true;
        }
    }
    return false;
}

/* ---- querying and comparing ---- */

static bool is_uncertified(const struct cli_registry *registry)
{
    const struct rf_tls_client *tls = registry->client->link.tls;
    for (size_t i = 0; tls != nullptr && i < registry->cluster->seeds_count; i++) {
        const char *host = registry->cluster->seeds[i].address.host;
        if (!rf_host_is_ip(host) && rf_tls_client_has_name(tls, host)) {
            return false;
        }
    }
    return tls != nullptr &&
           !rf_tls_client_has_name(tls, registry->client->registry->host_port.host);
}

/* INFO comes first, because a registry that is not synchronized answers nothing else. */
static void ask(struct cli_registry *registry)
{
    registry->asked_ms = rf_clock_wall_ns() / RF_MS;
    registry->code =
        regfast_info(registry->client, &registry->info, registry->error, sizeof(registry->error));
    registry->answered_ms = rf_clock_wall_ns() / RF_MS;
    registry->is_uncertified = registry->code == 0 && is_uncertified(registry);
    registry->has_wrong_name =
        registry->code == REGFAST_ETLS && strstr(registry->error, RF_TLS_WRONG_NAME) != nullptr;
    if (registry->code == 0 || registry->code == REGFAST_EDENIED ||
        registry->code == REGFAST_EUNAUTHENTICATED) { /* digests need no grant */
        registry->code = regfast_groups(registry->client, &registry->groups, registry->error,
                                        sizeof(registry->error));
    }
}

/* A registry may advertise an IP address, and have a certificate for its name in -registries. */
static void *query(void *context)
{
    struct cli_registry *registry = context;
    const struct cli_cluster *cluster = registry->cluster;
    if (registry->client == nullptr) {
        return nullptr;
    }
    ask(registry);
    const size_t count = registry->client->credentials.accepts_host ? cluster->seeds_count : 0;
    const char *tried = registry->trusted_host;
    for (size_t i = 0; i < count && registry->has_wrong_name && registry->client != nullptr; i++) {
        const char *host = cluster->seeds[i].trusted_host;
        if (host[0] == '\0' || host == tried) {
            continue;
        }
        connect_as(registry, host);
        if (registry->client != nullptr) {
            ask(registry);
        }
    }
    return nullptr;
}

/* A list that has changed while it was read has the digest 0. */
static bool are_equal(const struct regfast_group_list *a, const struct regfast_group_list *b)
{
    if (a->digest != 0 && b->digest != 0) {
        return a->digest == b->digest;
    }
    if (a->count != b->count) {
        return false;
    }
    for (size_t i = 0; i < a->count; i++) {
        if (a->groups[i]->digest != b->groups[i]->digest ||
            strcmp(a->groups[i]->name, b->groups[i]->name) != 0) {
            return false;
        }
    }
    return true;
}

static size_t count_equal(const struct cli_cluster *cluster, const struct regfast_group_list *list)
{
    size_t count = 0;
    for (size_t i = 0; i < cluster->count; i++) {
        const struct regfast_group_list *groups = cluster->registries[i].groups;
        count += groups != nullptr && are_equal(groups, list) ? 1 : 0;
    }
    return count;
}

static void compare(struct cli_cluster *cluster)
{
    size_t most = 0;
    cluster->reference = nullptr;
    cluster->differ_count = 0;
    cluster->unavailable_count = 0;
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        if (registry->groups == nullptr) {
            cluster->unavailable_count++;
            continue;
        }
        size_t count = count_equal(cluster, registry->groups);
        if (count > most) {
            most = count;
            cluster->reference = registry;
        }
    }
    for (size_t i = 0; i < cluster->count; i++) {
        struct cli_registry *registry = &cluster->registries[i];
        registry->differs = registry->groups != nullptr && cluster->reference != nullptr &&
                            !are_equal(registry->groups, cluster->reference->groups);
        cluster->differ_count += registry->differs ? 1 : 0;
    }
}

void rf_cli_cluster_query(struct cli_cluster *cluster)
{
    /* In parallel, so that timeouts overlap and the answers are nearly simultaneous. */
    rf_thread_each(query, cluster->registries, cluster->count, sizeof(cluster->registries[0]));
    compare(cluster);
}

static int compare_name(const void *name, const void *group)
{
    return strcmp(name, (*(const struct regfast_group *const *)group)->name);
}

static const struct regfast_group *find_group(const struct cli_registry *registry, const char *name)
{
    const struct regfast_group_list *list = registry->groups; /* sorted by name */
    const struct regfast_group *const *found =
        bsearch(name, list->groups, list->count, sizeof(void *), compare_name);
    return found != nullptr ? *found : nullptr;
}

/* 0 for an unknown group, which answers like a group with an empty ring. */
static uint64_t digest_of(const struct cli_registry *registry, const char *name)
{
    const struct regfast_group *group = find_group(registry, name);
    return group != nullptr ? group->digest : 0;
}

void rf_cli_cluster_each_difference(const struct cli_cluster *cluster, cli_on_difference *visit,
                                    void *context)
{
    const struct cli_registry *most = cluster->reference;
    if (cluster->differ_count == 0) {
        return;
    }
    RF_ASSERT(most != nullptr && most->groups != nullptr);
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        RF_ASSERT(!registry->differs || registry->groups != nullptr);
        for (size_t at = 0; registry->differs && at < registry->groups->count; at++) {
            const struct regfast_group *group = registry->groups->groups[at];
            uint64_t digest = digest_of(most, group->name);
            if (digest != group->digest) {
                visit(context, registry, group->name, group->digest, digest);
            }
        }
        for (size_t at = 0; registry->differs && at < most->groups->count; at++) {
            const struct regfast_group *group = most->groups->groups[at];
            if (group->digest != 0 && find_group(registry, group->name) == nullptr) {
                visit(context, registry, group->name, 0, group->digest);
            }
        }
    }
}
