/* SPDX-License-Identifier: MIT
 *
 * hot.c - regfast hot merges the lists of hot keys of all registries.
 */
#include <stdlib.h>

#include "client/c/connection/client.h"
#include "core/base/thread.h"
#include "tools/regfast/cluster/registries.h"
#include "tools/regfast/query/api.h"

/* as in each registry's list; further ones would have partial counts */
constexpr int KEYS_MAX = 20;

struct source {
    struct cli_api api;
    const char *path;
    json_t *list; /* NULL: see `err` */
    struct rf_error err;
};

struct merged {
    json_t *registries; /* their ids, as keys */
    json_t *keys;       /* hash -> an entry of a list, with its lookups per second in "rate" */
    double rate;
};

static double real_of(const json_t *object, const char *key)
{
    return json_number_value(json_object_get(object, key));
}

static void *fetch(void *context)
{
    struct source *source = context;
    source->err.code =
        rf_cli_api_call(&source->api, "GET", source->path, nullptr, &source->list, &source->err);
    return nullptr;
}

/* A registry that was reached at several addresses counts once. */
static void merge(struct merged *merged, const json_t *list)
{
    const char *id = rf_cli_field(list, "registry", "");
    if (json_object_get(merged->registries, id) != nullptr) {
        return;
    }
    (void)json_object_set(merged->registries, id, json_true());
    merged->rate += real_of(list, "rate");
    const json_t *keys = json_object_get(list, "keys");
    for (size_t i = 0; i < json_array_size(keys); i++) {
        json_t *key = json_array_get(keys, i);
        const char *hash = rf_cli_field(key, "hash", "");
        json_t *known = json_object_get(merged->keys, hash);
        const double rate = real_of(known, "rate") + real_of(key, "share") * real_of(list, "rate");
        (void)json_object_set_new(known != nullptr ? known : key, "rate", json_real(rate));
        if (known == nullptr) {
            (void)json_object_set(merged->keys, hash, key);
        }
    }
}

/* Returns the hottest keys in order, with their shares of all lookups. */
static json_t *take_hottest(const struct merged *merged)
{
    json_t *sorted = json_array();
    const char *hash;
    json_t *key;
    json_object_foreach(merged->keys, hash, key)
    {
        size_t at = json_array_size(sorted);
        while (at > 0 && real_of(json_array_get(sorted, at - 1), "rate") < real_of(key, "rate")) {
            at--;
        }
        (void)json_object_set_new(key, "share", json_real(real_of(key, "rate") / merged->rate));
        (void)json_array_insert(sorted, at, key);
        (void)json_array_remove(sorted, KEYS_MAX); /* if there is such an element */
    }
    return sorted;
}

static int print_keys(const struct cli_options *options, const struct merged *merged)
{
    static const struct rf_column columns[] = {
        {"HASH", RF_VERBATIM}, {"SHARE", RF_NUMBER}, {"OWNER", RF_TEXT}, {"KEY", RF_TEXT}};
    const size_t count = json_object_size(merged->registries);
    json_t *keys = take_hottest(merged);
    if (options->json) {
        return rf_cli_print_json(json_pack("{s:o, s:i, s:f, s:o}", "group",
                                           rf_cli_json_name(options->arguments[0]), "registries",
                                           (int)count, "rate", merged->rate, "keys", keys));
    }
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    table.columns_count -= options->admin == nullptr;
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        rf_table_add(&table, "%s", rf_cli_field(key, "hash", "-"));
        rf_table_add(&table, "%.1f %%", 100 * real_of(key, "share"));
        rf_table_add(&table, "%s", rf_cli_field(key, "owner", "-"));
        if (options->admin != nullptr) {
            rf_table_add(&table, "%s", rf_cli_field(key, "key", "-"));
        }
    }
    if (table.count > 0) {
        rf_table_print(&table, stdout);
    }
    (void)rf_cli_fail(0,
                      "%s%.1f lookups per second at %zu %s; lookups in a client's local copy are "
                      "not seen, but regfast rebalancing GROUP shows the members' largest keys",
                      json_array_size(keys) == 0 ? "no key is frequent among " : "", merged->rate,
                      count, count == 1 ? "registry" : "registries");
    json_decref(keys);
    return CLI_OK;
}

/* The admin socket comes first, because only its entries have texts. The entries of -registries
 * are asked too, because the advertised addresses may be unreachable from here. */
static size_t list_sources(const struct cli_cluster *cluster, const char *path,
                           struct source *ret_sources)
{
    const struct cli_options *options = cluster->options;
    size_t count = 0;
    if (options->admin != nullptr) {
        ret_sources[count++] = (struct source){{options, .name = "the admin socket"}, .path = path};
    }
    for (size_t i = 0; i < cluster->count + cluster->seeds_count; i++) {
        const struct cli_seed *seed =
            i < cluster->count ? nullptr : &cluster->seeds[i - cluster->count];
        const char *addr = seed != nullptr ? seed->addr : cluster->registries[i].addr;
        struct cli_api api;
        if ((seed == nullptr || seed->list != nullptr) &&
            rf_cli_cluster_api(cluster, addr, &api, nullptr) == 0) {
            ret_sources[count++] = (struct source){.api = api, .path = path};
        }
    }
    return count;
}

int rf_cli_hot(const struct cli_options *options)
{
    static struct cli_cluster cluster;
    static struct source *sources;
    static struct merged merged;
    static char path[CLI_PATH_SIZE];
    char group[CLI_ESCAPED_SIZE];
    if (rf_cli_escape("GROUP", options->arguments[0], group) != CLI_OK) {
        return CLI_USAGE;
    }
    snprintf(path, sizeof(path), "/v1/groups/%s/hot", group);
    cluster.options = options;
    const int status = rf_cli_cluster_discover(&cluster);
    if (status != CLI_OK && options->admin == nullptr) {
        return status;
    }
    sources = rf_alloc((1 + cluster.count + cluster.seeds_count) * sizeof(sources[0]));
    const size_t count = list_sources(&cluster, path, sources);
    rf_cli_cluster_clear(&cluster);
    rf_thread_each(fetch, sources, count, sizeof(sources[0]));
    merged = (struct merged){.registries = json_object(), .keys = json_object()};
    const struct rf_error *failure = &sources[0].err; /* any answer says more than silence */
    for (size_t i = 0; i < count; i++) {
        if (sources[i].list != nullptr) {
            merge(&merged, sources[i].list);
        } else if (failure->code == REGFAST_EUNAVAILABLE) {
            failure = &sources[i].err;
        }
    }
    if (json_object_size(merged.registries) == 0) {
        return rf_cli_fail(failure->code, "%s", failure->text);
    }
    for (size_t i = 0; i < count; i++) {
        if (sources[i].list == nullptr) {
            (void)rf_cli_fail(0, "warning: no list from %s: %s", sources[i].api.name,
                              sources[i].err.text);
        }
    }
    return print_keys(options, &merged);
}
