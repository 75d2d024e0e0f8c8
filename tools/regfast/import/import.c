/* SPDX-License-Identifier: MIT
 *
 * import.c - regfast import prints each pool of a file as the group it would become.
 */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>

#include "core/base/text.h"
#include "core/value/member.h"
#include "tools/regfast/import/formats.h"
#include "tools/regfast/import/haproxy_version.h"
#include "tools/regfast/import/moves.h"
#include "tools/regfast/program.h"

enum { PROSE_WIDTH = 80 };

static const struct rf_column columns[] = {{"SERVER", RF_TEXT},
                                           {"ADDR", RF_TEXT},
                                           {"HASH_KEY", RF_VERBATIM},
                                           {"WEIGHT", RF_NUMBER},
                                           {"STATE", RF_VERBATIM}};

static const char *state_of(const struct pool_server *server)
{
    if (server->is_backup) {
        return "backup";
    }
    return rf_pool_server_weight(server) == 0 ? "down" : "up";
}

/* `text` as one word of a shell command. */
static const char *shell_word(struct pools *pools, const char *text)
{
    const char *at = text;
    while (isalnum((unsigned char)*at) || (*at != '\0' && strchr("-_.:/@+,", *at) != NULL)) {
        at++;
    }
    if (*at == '\0' && at > text) {
        return text;
    }
    const char *word = "'";
    while ((at = strchr(text, '\'')) != NULL) {
        word = rf_pools_text(pools, "%s%.*s'\"'\"'", word, (int)(at - text), text);
        text = at + 1;
    }
    return rf_pools_text(pools, "%s%s'", word, text);
}

/* An id must be unique in the cluster, whereas a server's name is so only in its pool. */
static const char *id_of(struct pools *pools, const struct pool *pool,
                         const struct pool_server *server)
{
    return pool->shares_names ? rf_pools_text(pools, "%s-%s", pool->name, server->name)
                              : server->name;
}

/* The command that registers a server; NULL if the server gets no keys. */
static const char *command_of(struct pools *pools, const struct pool *pool,
                              const struct pool_server *server)
{
    const uint32_t weight = rf_pool_server_weight(server);
    if (weight == 0) {
        return NULL;
    }
    const enum pool_addr kind = rf_pool_addr_kind(server->addr);
    const bool has_addr = (kind == POOL_ADDR_IP || kind == POOL_ADDR_NAME) && !server->is_from_dns;
    const bool is_default =
        strcmp(server->hash_key, server->addr) == 0 && (has_addr || server->is_from_dns);
    return rf_pools_text(
        pools, "regfast register -group %s -id %s -addr %s -placement %s%s%s -weight %u",
        shell_word(pools, pool->name), shell_word(pools, id_of(pools, pool, server)),
        has_addr ? shell_word(pools, server->addr) : "HOST:PORT",
        shell_word(pools, RF_PLACEMENT_SPEC_TEXT(pool->spec)), is_default ? "" : " -hash-key ",
        is_default ? "" : shell_word(pools, server->hash_key),
        weight < RF_REPLICAS_MAX ? weight : RF_REPLICAS_MAX);
}

static void print_prose(const char *text)
{
    rf_table_print_prose(text, PROSE_WIDTH, 0, stdout);
    printf("\n");
}

static int print_servers(struct pools *pools, const struct pool *pool)
{
    struct rf_table table = {RF_TABLE(columns)};
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        rf_table_add(&table, "%s", server->name);
        rf_table_add(&table, "%s", server->addr);
        rf_table_add(&table, "%s", server->hash_key);
        rf_table_add(&table, "%u", server->weight);
        rf_table_add(&table, "%s", state_of(server));
    }
    const int status = rf_cli_print_table(&table);
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        const char *command = command_of(pools, pool, server);
        if (command != NULL) {
            rf_cli_print("%s\n", command);
        }
    }
    return status;
}

static int print_pools(struct pools *pools, const struct pool_format *format)
{
    int status = CLI_OK;
    for (const struct pool *pool = pools->first; pool != NULL && status == CLI_OK;
         pool = pool->next) {
        rf_cli_print("%s%s %s (%s:%zu): %s\n", pool == pools->first ? "" : "\n", format->pool_word,
                     pool->name, pool->line.file, pool->line.number, pool->setting);
        print_prose(rf_pool_moves(pools, pool).text);
        if (pool->key != NULL) {
            print_prose(pool->key);
        }
        status = pool->servers != NULL ? print_servers(pools, pool) : CLI_OK;
        for (size_t i = 0; pool->notes[i] != NULL; i++) {
            print_prose(pool->notes[i]);
        }
    }
    return status;
}

/* Takes ownership of both. Returns the array, or NULL if out of memory. */
static json_t *append(json_t *array, json_t *value)
{
    if (json_array_append_new(array, value) < 0) {
        json_decref(array);
        return NULL;
    }
    return array;
}

static json_t *json_text(const char *text)
{
    return text != NULL ? rf_cli_json_name(text) : json_null();
}

static json_t *json_pool(struct pools *pools, const struct pool *pool)
{
    const struct pool_moves moves = rf_pool_moves(pools, pool);
    json_t *servers = json_array();
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        servers = append(servers, json_pack("{s:o, s:o, s:o, s:I, s:s, s:o, s:o}", "name",
                                            rf_cli_json_name(server->name), "addr",
                                            rf_cli_json_name(server->addr), "hash_key",
                                            rf_cli_json_name(server->hash_key), "weight",
                                            (json_int_t)server->weight, "state", state_of(server),
                                            "id", json_text(id_of(pools, pool, server)), "command",
                                            json_text(command_of(pools, pool, server))));
    }
    json_t *notes = json_array();
    for (size_t i = 0; pool->notes[i] != NULL; i++) {
        notes = append(notes, json_string(pool->notes[i]));
    }
    return json_pack(
        "{s:o, s:o, s:I, s:o, s:s, s:o, s:o, s:o, s:o, s:o}", "name", rf_cli_json_name(pool->name),
        "file", rf_cli_json_name(pool->line.file), "line", (json_int_t)pool->line.number, "setting",
        rf_cli_json_name(pool->setting), "placement", RF_PLACEMENT_SPEC_TEXT(pool->spec),
        "moves_share", moves.share < 0 ? json_null() : json_real(moves.share), "verdict",
        json_text(moves.text), "key", json_text(pool->key), "servers", servers, "notes", notes);
}

static int print_json(struct pools *pools, const struct pool_format *format)
{
    json_t *list = json_array();
    for (const struct pool *pool = pools->first; pool != NULL; pool = pool->next) {
        list = append(list, json_pool(pools, pool));
    }
    json_t *problems = json_array();
    for (const struct pool_problem *at = pools->problems; at != NULL; at = at->next) {
        problems = append(
            problems, json_pack("{s:o, s:I, s:o}", "file", rf_cli_json_name(at->line.file), "line",
                                (json_int_t)at->line.number, "text", rf_cli_json_name(at->text)));
    }
    return rf_cli_print_json(
        json_pack("{s:s, s:o, s:o}", "format", format->name, "pools", list, "problems", problems));
}

static int import(const struct cli_options *options, struct pools *pools, const char *path)
{
    struct rf_error err;
    const char *text = rf_pools_load(pools, path, &err);
    if (text == NULL) {
        return rf_cli_fail(err.code, "%s", err.text);
    }
    const struct pool_format *format = rf_pool_format(options->format, text);
    format->read(pools, text);
    rf_pools_find_shared_names(pools);
    int status = CLI_OK;
    if (!pools->is_full) {
        status = options->json ? print_json(pools, format) : print_pools(pools, format);
    }
    if (pools->is_full) {
        return rf_cli_fail(-ENOMEM, "%s: out of memory, or more than %d MiB; import it in parts",
                           path, POOLS_BUDGET >> 20);
    }
    for (const struct pool_problem *at = pools->problems; at != NULL; at = at->next) {
        status = rf_cli_fail(RF_EMALFORMED, "%s:%zu: %s", at->line.file, at->line.number, at->text);
    }
    if (pools->first == NULL) {
        return rf_cli_fail(REGFAST_ENOTFOUND, "%s has no %s; if it is not for %s, give -format",
                           path, format->pool_word, format->name);
    }
    return status;
}

int rf_cli_import(const struct cli_options *options)
{
    const char *version = options->haproxy_version;
    if (version != NULL && !rf_haproxy_is_version(version)) {
        return rf_cli_fail(
            -EINVAL,
            "-haproxy-version %s: expected a version such as 3.0.11, as 'haproxy -v' prints it",
            RF_QUOTED(version));
    }
    const char *path = options->arguments[0];
    const char *slash = strrchr(path, '/');
    struct pools pools = {
        .budget = POOLS_BUDGET, .haproxy_version = version, .line = {.file = path}};
    pools.directory =
        rf_pools_text(&pools, "%.*s", slash != NULL ? (int)(slash + 1 - path) : 0, path);
    int status = import(options, &pools, path);
    rf_pools_fini(&pools);
    return status;
}
