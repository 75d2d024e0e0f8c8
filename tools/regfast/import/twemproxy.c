/* SPDX-License-Identifier: MIT
 *
 * twemproxy.c - parses the pools of a twemproxy configuration.
 *
 * libyaml stops at the first error, so each pool is parsed as a document of its own.
 */
#include <ctype.h>
#include <yaml.h>

#include "core/base/text.h"
#include "core/value/member.h"
#include "tools/regfast/import/formats.h"

struct reader {
    struct pools *pools;
    yaml_document_t document;
    size_t first_line; /* of the document in the file */
    const char *hash;  /* the settings of the open pool */
    const char *hash_tag;
    const char *distribution;
    bool ejects;
};

/* Sets the current line to the node's. Records a problem and returns NULL if the type is wrong. */
static const yaml_node_t *visit(struct reader *reader, int index, yaml_node_type_t type,
                                const char *expected)
{
    const yaml_node_t *node = yaml_document_get_node(&reader->document, index);
    if (node == NULL || reader->pools->is_full) {
        return NULL;
    }
    reader->pools->line.number = reader->first_line + node->start_mark.line;
    if (node->type != type) {
        rf_pools_report(reader->pools, "expected %s", expected);
        return NULL;
    }
    return node;
}

static const char *visit_text(struct reader *reader, int index)
{
    const yaml_node_t *node =
        visit(reader, index, YAML_SCALAR_NODE, "a string; is this a template?");
    return node != NULL ? rf_pools_text(reader->pools, "%s", node->data.scalar.value) : NULL;
}

/* The hash key for which ketama gives twemproxy's points: docs/reference/placements.md. */
static const char *hash_key_of(struct pools *pools, const char *addr, const char *name)
{
    if (name == NULL) {
        return addr[0] == '/' ? rf_pools_text(pools, "%s:", addr) : addr;
    }
    const char *colon = strrchr(name, ':');
    bool would_change = colon != NULL ? strcmp(colon, ":11211") == 0 : name[0] == '/';
    return would_change ? rf_pools_text(pools, "%s:11211", name) : name;
}

static void read_server(struct pools *pools, const char *text)
{
    struct pool_server server = {.addr = text};
    const char *name = rf_pools_cut_last(pools, &server.addr, ' ');
    const char *weight = rf_pools_cut_last(pools, &server.addr, ':');
    if (rf_pools_refuse_variable(pools, name != NULL ? name : text)) {
        return;
    }
    if (weight == NULL || (text[0] != '/' && strchr(server.addr, ':') == NULL)) {
        rf_pools_report(pools, "server %s: expected HOST:PORT:WEIGHT [NAME]", RF_QUOTED(text));
    } else if (rf_pools_number(pools, "weight", weight, 1, INT32_MAX, &server.weight)) {
        server.name = name != NULL ? name : server.addr;
        server.hash_key = hash_key_of(pools, server.addr, name);
        server.addr = rf_pools_bracket(pools, server.addr);
        rf_pools_add(pools, server);
    }
}

/* Only the ratios matter, so weights above a member's limit can be scaled down. */
static void scale_weights(struct pools *pools, struct pool *pool)
{
    uint32_t divisor = 1;
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        while (server->weight / divisor > RF_REPLICAS_MAX) {
            divisor *= 2;
        }
    }
    if (divisor == 1) {
        return;
    }
    const uint32_t *before = rf_pools_count_points(pools, pool);
    for (struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        server->weight = server->weight > divisor ? server->weight / divisor : 1;
    }
    const uint32_t *after = rf_pools_count_points(pools, pool);
    rf_pool_note(pool, "The weights are scaled down: a member may have at most 65535.");
    if (before != NULL && after != NULL &&
        memcmp(before, after, pool->servers_count * sizeof(*after)) != 0) {
        pools->line = pool->line;
        rf_pools_report(pools, "weights scaled down to at most %d change the ring",
                        RF_REPLICAS_MAX);
    }
}

static void read_servers(struct reader *reader, int index)
{
    const yaml_node_t *list = visit(reader, index, YAML_SEQUENCE_NODE, "a list of servers");
    if (list == NULL) {
        return;
    }
    for (const int *at = list->data.sequence.items.start; at < list->data.sequence.items.top;
         at++) {
        const char *text = visit_text(reader, *at);
        if (text != NULL) {
            read_server(reader->pools, text);
        }
    }
}

/* Stores both settings if they form a valid placement. */
static bool set_placement(struct reader *reader, const char *hash, const char *hash_tag)
{
    const char *spec = rf_pools_text(reader->pools, "ketama:%s%s%s", hash,
                                     hash_tag[0] != '\0' ? ":tag=" : "", hash_tag);
    if (rf_placement_spec_parse(spec, &reader->pools->open->spec, NULL) < 0) {
        return false;
    }
    reader->hash = hash;
    reader->hash_tag = hash_tag;
    return true;
}

static bool set(struct reader *reader, const char *key, const char *value)
{
    if (strcmp(key, "hash") == 0) {
        return set_placement(reader, value, reader->hash_tag);
    }
    if (strcmp(key, "hash_tag") == 0) {
        return set_placement(reader, reader->hash, value);
    }
    if (strcmp(key, "distribution") == 0) {
        reader->distribution = value;
        return RF_IS_ONE_OF(value, "ketama modula random");
    }
    reader->ejects = strcmp(value, "true") == 0;
    return true;
}

static void read_setting(struct reader *reader, const char *key, int index)
{
    if (strcmp(key, "servers") == 0) {
        read_servers(reader, index);
    } else if (RF_IS_ONE_OF(key, "hash hash_tag distribution auto_eject_hosts")) {
        const char *value = visit_text(reader, index);
        if (value != NULL && !set(reader, key, value)) {
            rf_pools_report(reader->pools, "%s: unknown value %s", key, RF_QUOTED(value));
        }
    } else if (!rf_word_is_in(key, strcspn(key, "_"),
                              "listen timeout backlog client redis "
                              "preconnect server tcpkeepalive reuseport")) {
        rf_pools_report(reader->pools, "unknown setting %s", RF_QUOTED(key));
    }
}

static void read_mapping(struct reader *reader, int index, const char *expected,
                         void (*read)(struct reader *reader, const char *key, int index))
{
    const yaml_node_t *map = visit(reader, index, YAML_MAPPING_NODE, expected);
    if (map == NULL) {
        return;
    }
    const yaml_node_pair_t *end = map->data.mapping.pairs.top;
    for (const yaml_node_pair_t *pair = map->data.mapping.pairs.start; pair < end; pair++) {
        const char *key = visit_text(reader, pair->key);
        if (key != NULL) {
            read(reader, key, pair->value);
        }
    }
}

static void read_pool(struct reader *reader, const char *name, int index)
{
    struct pool *pool = rf_pools_begin(reader->pools, name, RF_PLACEMENT_KETAMA);
    if (pool == NULL || !set_placement(reader, "fnv1a_64", "")) {
        return; /* out of memory */
    }
    reader->distribution = "ketama";
    reader->ejects = false;
    read_mapping(reader, index, "the settings of a pool", read_setting);
    scale_weights(reader->pools, pool);
    pool->setting = rf_pools_text(reader->pools, "distribution %s, hash %s", reader->distribution,
                                  reader->hash);
    if (strcmp(reader->distribution, "ketama") == 0) {
        pool->method = POOL_SAME_PLACEMENT;
        pool->key = "The key is that of the memcached or Redis command.";
    } else {
        pool->method =
            strcmp(reader->distribution, "random") == 0 ? POOL_NO_KEYS : POOL_OTHER_PLACEMENT;
        (void)set_placement(
            reader, "md5", reader->hash_tag); /* keys move anyway, so use a well-distributed hash */
    }
    if (pool->method == POOL_SAME_PLACEMENT && strcmp(reader->hash, "crc32") == 0) {
        rf_pool_note(pool, "This crc32 has 15 bits, so one server has nearly all keys.");
    }
    if (pool->method != POOL_NO_KEYS && !reader->ejects) {
        rf_pool_note(pool, "Without auto_eject_hosts a failed server keeps its keys. A group gives "
                           "them to the other members.");
    }
    rf_pools_end(reader->pools);
}

static void read_document(struct pools *pools, const char *text, size_t size, size_t first_line)
{
    struct reader reader = {.pools = pools, .first_line = first_line};
    yaml_parser_t parser;
    if (yaml_parser_initialize(&parser) == 0) {
        pools->is_full = true;
        return;
    }
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, size);
    if (yaml_parser_load(&parser, &reader.document) != 0) {
        read_mapping(&reader, 1, "the name of a pool, and a colon", read_pool); /* 1 is the root */
        yaml_document_delete(&reader.document);
    } else {
        pools->line.number = first_line + parser.problem_mark.line;
        rf_pools_report(pools, "YAML: %s; this pool is left out",
                        parser.problem != NULL ? parser.problem : "out of memory");
    }
    yaml_parser_delete(&parser);
}

void rf_pools_read_twemproxy(struct pools *pools, const char *text)
{
    for (size_t line = 1; *text != '\0' && !pools->is_full;) {
        const char *start = text;
        const size_t first_line = line;
        bool has_content = false;
        do { /* a pool ends at the next line that starts with a name */
            has_content |= strchr("#-\r\n", text[strspn(text, " ")]) == NULL;
            text = strchrnul(text, '\n');
            text += *text != '\0';
            line++;
        } while (*text != '\0' && !(has_content && isalnum((unsigned char)*text)));
        read_document(pools, start, (size_t)(text - start), first_line);
    }
}
