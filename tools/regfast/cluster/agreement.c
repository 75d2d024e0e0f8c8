/* SPDX-License-Identifier: MIT
 *
 * agreement.c - the report of regfast doctor -agreement: whether all registries give the same
 * answers. It compares digests, so it needs no grant.
 */
#include <errno.h>
#include <inttypes.h>

#include "client/c/connection/credentials.h"
#include "core/value/source.h"
#include "tools/common/table.h"
#include "tools/regfast/cluster/checks.h"

/* For tokens the majority means nothing: a revocation may have reached only one registry. */
bool rf_cli_all_agree(const struct cli_cluster *cluster)
{
    const struct cli_registry *pair[2];
    return cluster->differ_count + cluster->unavailable_count == 0 &&
           !rf_cli_cluster_find_pair(cluster, "tokens_digest", pair);
}

/* ---- printing ---- */

static const char *info_of(const struct cli_registry *registry, const char *name)
{
    const char *text = rf_cli_info_text(registry, name);
    return text != nullptr ? text : "-"; /* it needs the grant monitor */
}

static const char *verdict_of(const struct cli_registry *registry)
{
    if (registry->groups == nullptr) {
        return "no answer";
    }
    return registry->differs ? "differs" : "agrees";
}

static void add_difference(void *context, const struct cli_registry *registry, const char *what,
                           uint64_t digest, uint64_t majority_digest)
{
    struct rf_table *table = context;
    rf_table_add(table, "%s", registry->id);
    rf_table_add(table, "%s", what);
    rf_table_add(table, "%016" PRIx64, digest);
    rf_table_add(table, "%016" PRIx64, majority_digest);
}

static void print_differences(const struct cli_cluster *cluster)
{
    static const struct rf_column columns[] = {{"REGISTRY", RF_TEXT},
                                               {"GROUP", RF_TEXT},
                                               {"DIGEST", RF_VERBATIM},
                                               {"MAJORITY DIGEST", RF_VERBATIM}};
    struct rf_table table = {RF_TABLE(columns)};
    rf_cli_cluster_each_difference(cluster, add_difference, &table);
    if (table.count > 0) {
        putchar('\n');
        rf_table_print(&table, stdout);
    }
}

/* What a registry knows of an external source. */
struct source {
    const char *name;
    const char *state; /* NULL: it is off */
    uint64_t version;
    uint64_t age_ms;
};

static struct source source_of(const struct cli_registry *registry, enum regfast_source source)
{
    const char *name = regfast_source_name(source);
    return (struct source){name, rf_cli_info_text(registry, CLI_TEXT("%s_state", name)),
                           rf_cli_info_number(registry, CLI_TEXT("%s_version", name)),
                           rf_cli_info_number(registry, CLI_TEXT("%s_age_ms", name))};
}

/* Registries that follow one server differ only by their lag, which this shows. */
static void print_sources(const struct cli_cluster *cluster)
{
    static const struct rf_column columns[] = {{"REGISTRY", RF_TEXT},
                                               {"SOURCE", RF_VERBATIM},
                                               {"STATE", RF_STATE},
                                               {"VERSION", RF_NUMBER},
                                               {"AGE", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns)};
    for (enum regfast_source k = 0; k < (int)RF_MEMBER_SOURCES_COUNT; k++) {
        for (size_t i = 0; i < cluster->count; i++) {
            const struct source source = source_of(&cluster->registries[i], k);
            if (source.state != nullptr) {
                rf_table_add(&table, "%s", cluster->registries[i].id);
                rf_table_add(&table, "%s", source.name);
                rf_table_add(&table, "%s", source.state);
                rf_table_add(&table, "%" PRIu64, source.version);
                rf_table_add(&table, "%" PRIu64 "s", source.age_ms / 1000);
            }
        }
    }
    if (table.count > 0) {
        putchar('\n');
        rf_table_print(&table, stdout);
    }
}

static int print_text(const struct cli_cluster *cluster)
{
    static const struct rf_column columns[] = {{"REGISTRY", RF_TEXT},      {"ADDR", RF_VERBATIM},
                                               {"STATE", RF_STATE},        {"VERSION", RF_NUMBER},
                                               {"PLACEMENT", RF_VERBATIM}, {"DIGEST", RF_TEXT},
                                               {"RELEASE", RF_VERBATIM},   {"VERDICT", RF_STATE}};
    struct rf_table table = {RF_TABLE(columns)};
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        rf_table_add(&table, "%s", registry->id);
        rf_table_add(&table, "%s", registry->addr);
        rf_table_add(&table, "%s", regfast_member_state_name(registry->state));
        if (registry->groups != nullptr) {
            rf_table_add(&table, "%" PRIu64, registry->groups->version);
            rf_table_add(&table, "%s", info_of(registry, "placement"));
            rf_table_add(&table, "%016" PRIx64, registry->groups->digest);
        } else {
            rf_table_add(&table, "-");
            rf_table_add(&table, "-");
            rf_table_add(&table, "-");
        }
        rf_table_add(&table, "%s", info_of(registry, "program_version"));
        rf_table_add(&table, "%s", verdict_of(registry));
    }
    rf_table_print(&table, stdout);
    print_sources(cluster);
    print_differences(cluster);
    return CLI_OK;
}

static void append_difference(void *context, const struct cli_registry *registry, const char *what,
                              uint64_t digest, uint64_t majority_digest)
{
    json_t *list = context;
    (void)json_array_append_new(
        list, json_pack("{s:o, s:o, s:o, s:o}", "registry", rf_cli_json_name(registry->id), "group",
                        rf_cli_json_name(what), "digest", rf_cli_json_digest(digest),
                        "majority_digest", rf_cli_json_digest(majority_digest)));
}

static json_t *json_registry(const struct cli_registry *registry)
{
    json_t *object =
        json_pack("{s:o, s:o, s:s, s:s}", "id", rf_cli_json_name(registry->id), "addr",
                  rf_cli_json_name(registry->addr), "state",
                  regfast_member_state_name(registry->state), "verdict", verdict_of(registry));
    (void)json_object_set_new(object, "release",
                              rf_cli_json_name(info_of(registry, "program_version")));
    if (registry->groups != nullptr) {
        (void)json_object_set_new(object, "version",
                                  json_integer((json_int_t)registry->groups->version));
        (void)json_object_set_new(object, "placement",
                                  rf_cli_json_name(info_of(registry, "placement")));
        (void)json_object_set_new(object, "digest", rf_cli_json_digest(registry->groups->digest));
        for (enum regfast_source k = 0; k < (int)RF_MEMBER_SOURCES_COUNT; k++) {
            const struct source source = source_of(registry, k);
            if (source.state != nullptr) {
                (void)json_object_set_new(
                    object, source.name,
                    json_pack("{s:o, s:I, s:I}", "state", rf_cli_json_name(source.state), "version",
                              (json_int_t)source.version, "age_ms", (json_int_t)source.age_ms));
            }
        }
    } else {
        (void)json_object_set_new(object, "error", rf_cli_json_name(registry->error));
    }
    return object;
}

static int print_json(const struct cli_cluster *cluster)
{
    json_t *registries = json_array();
    json_t *differences = json_array();
    for (size_t i = 0; i < cluster->count; i++) {
        (void)json_array_append_new(registries, json_registry(&cluster->registries[i]));
    }
    rf_cli_cluster_each_difference(cluster, append_difference, differences);
    return rf_cli_print_json(json_pack(
        "{s:b, s:I, s:I, s:I, s:o, s:o}", "equal", rf_cli_all_agree(cluster), "agree",
        (json_int_t)(cluster->count - cluster->differ_count - cluster->unavailable_count), "differ",
        (json_int_t)cluster->differ_count, "unavailable", (json_int_t)cluster->unavailable_count,
        "registries", registries, "differences", differences));
}

/* ---- the verdict ---- */

static int fail_check(const struct cli_cluster *cluster)
{
    if (cluster->differ_count > 0) {
        return rf_cli_fail(-EIO, "doctor: %zu of %zu registries differ from the majority",
                           cluster->differ_count, cluster->count);
    }
    const struct cli_registry *pair[2];
    if (rf_cli_cluster_find_pair(cluster, "tokens_digest", pair)) {
        return rf_cli_fail(
            -EIO,
            "doctor: '%s' and '%s' have different tokens files, whose SHA-256 begins with %s and "
            "%s; copy the current one to every registry, and reload each (SIGHUP)",
            pair[0]->id, pair[1]->id, rf_cli_info_text(pair[0], "tokens_digest"),
            rf_cli_info_text(pair[1], "tokens_digest"));
    }
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        if (registry->groups == nullptr) {
            return rf_cli_fail(
                rf_is_refusal(registry->code) ? registry->code : REGFAST_EUNAVAILABLE,
                "doctor: %zu of %zu registries do not answer: '%s': %s", cluster->unavailable_count,
                cluster->count, registry->id, registry->error);
        }
    }
    return CLI_OK;
}

int rf_cli_report_agreement(const struct cli_cluster *cluster)
{
    const int status = cluster->options->json ? print_json(cluster) : print_text(cluster);
    if (status != CLI_OK) {
        return status;
    }
    return fail_check(cluster);
}
