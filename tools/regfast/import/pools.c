/* SPDX-License-Identifier: MIT */
#include "tools/regfast/import/pools.h"

#include <errno.h>
#include <search.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/value/address.h"
#include "core/value/member.h"
#include "tools/common/options.h"

enum { FILE_SIZE_MAX = 16 << 20 };

/* ---- memory ---- */

struct pool_block {
    struct pool_block *next;
    max_align_t data[];
};

void rf_pools_fini(struct pools *pools)
{
    rf_pools_end(pools);
    while (pools->blocks != NULL) {
        struct pool_block *block = pools->blocks;
        pools->blocks = block->next;
        free(block);
    }
}

void *rf_pools_alloc(struct pools *pools, size_t size)
{
    size += sizeof(struct pool_block);
    struct pool_block *block = size <= pools->budget ? calloc(1, size) : NULL;
    if (block == NULL) {
        pools->is_full = true;
        return NULL;
    }
    pools->budget -= size;
    block->next = pools->blocks;
    pools->blocks = block;
    return block->data;
}

static const char *RF_PRINTF(2, 0) make_text(struct pools *pools, const char *format, va_list args)
{
    char *made;
    int size = vasprintf(&made, format, args);
    if (size < 0) {
        pools->is_full = true;
        return "";
    }
    char *text = rf_pools_alloc(pools, (size_t)size + 1);
    if (text != NULL) {
        memcpy(text, made, (size_t)size);
    }
    free(made);
    return text != NULL ? text : "";
}

const char *rf_pools_text(struct pools *pools, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const char *text = make_text(pools, format, args);
    va_end(args);
    return text;
}

const char *rf_pools_join(struct pools *pools, const char *const *words, size_t count)
{
    const char *text = "";
    for (size_t i = 0; i < count; i++) {
        text = rf_pools_text(pools, "%s%s%s", text, i > 0 ? " " : "", words[i]);
    }
    return text;
}

const char *rf_pools_cut_last(struct pools *pools, const char **text, char mark)
{
    const char *found = strrchr(*text, mark);
    if (found == NULL) {
        return NULL;
    }
    *text = rf_pools_text(pools, "%.*s", (int)(found - *text), *text);
    return found + 1;
}

/* Returns why the file cannot be read, or NULL. */
static const char *read_text(FILE *file, char ret_text[FILE_SIZE_MAX + 1])
{
    size_t size = fread(ret_text, 1, FILE_SIZE_MAX + 1, file);
    if (ferror(file) != 0) {
        return strerror(errno);
    }
    if (size > FILE_SIZE_MAX) {
        return "larger than 16 MiB";
    }
    ret_text[size] = '\0';
    return strlen(ret_text) < size ? "not a text file" : NULL;
}

const char *rf_pools_load(struct pools *pools, const char *path, struct rf_error *err)
{
    FILE *file = fopen(path, "re");
    char *buffer = file != NULL ? malloc(FILE_SIZE_MAX + 1) : NULL;
    const char *reason = buffer != NULL ? read_text(file, buffer) : strerror(errno);
    const char *text = NULL;
    if (buffer != NULL && reason == NULL) {
        bool has_mark = strncmp(buffer, "\xef\xbb\xbf", 3) == 0; /* UTF-8 byte order mark */
        text = rf_pools_text(pools, "%s", buffer + (has_mark ? 3 : 0));
    } else {
        (void)rf_error_set(err, -EIO, "cannot read %s: %s", path, reason);
    }
    free(buffer);
    if (file != NULL) {
        (void)fclose(file);
    }
    return text;
}

/* ---- words ---- */

void rf_pools_report(struct pools *pools, const char *format, ...)
{
    struct pool_problem *problem = rf_pools_alloc(pools, sizeof(*problem));
    if (problem == NULL) {
        return;
    }
    va_list args;
    va_start(args, format);
    problem->text = make_text(pools, format, args);
    va_end(args);
    problem->line = pools->line;
    if (pools->problems == NULL) {
        pools->problems = problem;
    } else {
        pools->last_problem->next = problem;
    }
    pools->last_problem = problem;
    if (pools->open != NULL) {
        pools->open->has_problems = true;
    }
}

bool rf_pools_refuse_variable(struct pools *pools, const char *text)
{
    if (strpbrk(text, "${<%") == NULL) {
        return false;
    }
    rf_pools_report(pools, "%s: a variable or template; expand it first", RF_QUOTED(text));
    return true;
}

bool rf_pools_number(struct pools *pools, const char *what, const char *text, uint32_t min,
                     uint32_t max, uint32_t *ret_number)
{
    struct rf_error err;
    uint64_t number;
    if (rf_pools_refuse_variable(pools, text)) {
        return false;
    }
    if (rf_options_parse_number(what, text, min, max, &number, &err) < 0) {
        rf_pools_report(pools, "%s", err.text);
        return false;
    }
    *ret_number = (uint32_t)number;
    return true;
}

bool rf_word_is_in(const char *word, size_t size, const char *list)
{
    while (*list != '\0') {
        size_t entry_size = strcspn(list, " ");
        if (entry_size == size && memcmp(word, list, size) == 0) {
            return true;
        }
        list += entry_size + (list[entry_size] == ' ');
    }
    return false;
}

/* ---- pools ---- */

struct pool *rf_pools_begin(struct pools *pools, const char *name, enum rf_placement placement)
{
    rf_pools_end(pools);
    struct pool *pool = rf_pools_alloc(pools, sizeof(*pool));
    if (pool == NULL) {
        return NULL;
    }
    *pool = (struct pool){.name = rf_pools_text(pools, "%s", name),
                          .line = pools->line,
                          .setting = "round robin",
                          .spec = {.placement = placement}};
    if (pools->first == NULL) {
        pools->first = pool;
    } else {
        pools->last->next = pool;
    }
    pools->last = pool;
    pools->open = pool;
    return pool;
}

void rf_pool_note(struct pool *pool, const char *note)
{
    size_t i = 0;
    while (pool->notes[i] != NULL && strcmp(pool->notes[i], note) != 0) {
        i++;
    }
    RF_ASSERT(i + 1 < POOL_NOTES_MAX);
    pool->notes[i] = note;
}

void rf_pools_doubt(struct pools *pools, enum pool_doubt kind, const char *format, ...)
{
    if (pools->open->doubts[kind] == NULL) {
        va_list args;
        va_start(args, format);
        pools->open->doubts[kind] = make_text(pools, format, args);
        va_end(args);
    }
}

const char *rf_pools_bracket(struct pools *pools, const char *addr)
{
    const char *colon = strrchr(addr, ':');
    uint32_t words[4];
    return colon != NULL && rf_ip_parse(addr, (size_t)(colon - addr), words) == sizeof(words)
               ? rf_pools_text(pools, "[%.*s]%s", (int)(colon - addr), addr, colon)
               : addr;
}

enum pool_addr rf_pool_addr_kind(const char *addr)
{
    if (addr[0] == '/' || strncasecmp(addr, "unix:", 5) == 0 ||
        (strchr(addr, '@') != NULL &&
         rf_word_is_in(addr, strcspn(addr, "@"), "unix uxst abns abnsz"))) {
        return POOL_ADDR_SOCKET;
    }
    struct rf_host_port parsed;
    if (rf_host_port_parse(addr, 0, &parsed, NULL) < 0 || rf_host_is_any(parsed.host)) {
        return POOL_ADDR_OTHER;
    }
    return rf_host_is_ip(parsed.host)     ? POOL_ADDR_IP
           : rf_host_is_name(parsed.host) ? POOL_ADDR_NAME
                                          : POOL_ADDR_OTHER;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct pool_server *)a)->name, ((const struct pool_server *)b)->name);
}

static int compare_texts(const void *a, const void *b)
{
    return strcmp(a, b);
}

struct pool_server *rf_pools_find(struct pools *pools, const char *name)
{
    const struct pool_server key = {.name = name};
    struct pool_server **found = tfind(&key, &pools->names, compare_names);
    return found != NULL ? *found : NULL;
}

static bool has_hash_key(struct pools *pools, const char *hash_key)
{
    return tfind(hash_key, &pools->points, compare_texts) != NULL;
}

static bool is_name(const char *text)
{
    return text[0] != '\0' && strlen(text) <= RF_NAME_SIZE_MAX && rf_text_is_clean(text);
}

static bool may_add(struct pools *pools, const struct pool_server *server)
{
    if (!is_name(server->name) || !is_name(server->addr) ||
        (server->hash_key != NULL && !is_name(server->hash_key))) {
        rf_pools_report(pools, "server %s: name, address and hash key need 1..%d printable bytes",
                        RF_QUOTED(server->name), RF_NAME_SIZE_MAX);
    } else if (rf_pools_find(pools, server->name) != NULL) {
        rf_pools_report(pools, "server %s is listed twice", RF_QUOTED(server->name));
    } else if (server->hash_key != NULL && has_hash_key(pools, server->hash_key)) {
        rf_pools_report(pools, "server %s: another server has the hash key %s",
                        RF_QUOTED(server->name), RF_QUOTED(server->hash_key));
    } else {
        return true;
    }
    return false;
}

void rf_pools_add(struct pools *pools, struct pool_server server)
{
    struct pool *pool = pools->open;
    struct pool_server *copy =
        may_add(pools, &server) ? rf_pools_alloc(pools, sizeof(*copy)) : NULL;
    if (copy == NULL) {
        return;
    }
    *copy = server;
    if (tsearch(copy, &pools->names, compare_names) == NULL ||
        (copy->hash_key != NULL &&
         tsearch(copy->hash_key, &pools->points, compare_texts) == NULL)) {
        pools->is_full = true;
    }
    if (pool->servers_count++ == 0) {
        pool->servers = copy;
    } else {
        pool->last_server->next = copy;
    }
    pool->last_server = copy;
    if (server.is_backup) {
        rf_pool_note(pool, "A group has no backup servers. Do not register them: they would take "
                           "keys from the others.");
    } else if (rf_pool_server_weight(&server) == 0) {
        rf_pool_note(pool, "Register a server that is down only when it should get keys.");
    }
}

const uint32_t *rf_pools_count_points(struct pools *pools, const struct pool *pool)
{
    struct rf_weighted_member *members =
        rf_pools_alloc(pools, pool->servers_count * sizeof(*members));
    uint32_t *counts = rf_pools_alloc(pools, pool->servers_count * sizeof(*counts));
    if (members == NULL || counts == NULL) {
        return NULL;
    }
    size_t count = 0;
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        members[count++] =
            (struct rf_weighted_member){server->name, server->hash_key, server->weight};
    }
    return rf_placement_spec_count_points(pool->spec, members, count, counts, NULL) == 0 ? counts
                                                                                         : NULL;
}

static void keep(void *in_a_block)
{
    (void)in_a_block;
}

static void check_addr(struct pools *pools, const struct pool_server *server)
{
    const enum pool_addr kind = rf_pool_addr_kind(server->addr);
    if (kind == POOL_ADDR_SOCKET || kind == POOL_ADDR_OTHER || server->is_from_dns) {
        rf_pool_note(pools->open, "Where a command has HOST:PORT, put in the address at which "
                                  "clients reach that server.");
    }
    if (server->is_from_dns) {
        rf_pools_doubt(pools, POOL_DOUBT_SERVERS,
                       "DNS supplies the servers for %s at run time. Ask HAProxy 'show servers "
                       "state' for their addresses, weights and ids.",
                       RF_QUOTED(server->addr));
    } else if (kind == POOL_ADDR_NAME) {
        rf_pools_doubt(pools, POOL_DOUBT_ADDRESSES,
                       "Names such as %s are not resolved. One with several addresses does not act "
                       "as one member.",
                       RF_QUOTED(server->addr));
    } else if (kind == POOL_ADDR_OTHER) {
        rf_pools_doubt(pools, POOL_DOUBT_ADDRESSES, "The host or port of %s is not known.",
                       RF_QUOTED(server->addr));
    }
}

void rf_pools_end(struct pools *pools)
{
    if (pools->open == NULL) {
        return;
    }
    size_t number = 0; /* a server with an explicit id also consumes a number */
    for (struct pool_server *server = pools->open->servers; server != NULL; server = server->next) {
        if (rf_pool_server_weight(server) > 0) {
            check_addr(pools, server);
        }
        if (server->hash_key != NULL) {
            number++;
            continue;
        }
        do {
            server->hash_key = rf_pools_text(pools, "%zu", ++number);
        } while (has_hash_key(pools, server->hash_key));
    }
    tdestroy(pools->names, keep);
    tdestroy(pools->points, keep);
    pools->names = NULL;
    pools->points = NULL;
    pools->open = NULL;
}

struct name_use {
    const char *name;
    struct pool *pool;
};

static int compare_uses(const void *a, const void *b)
{
    return strcmp(((const struct name_use *)a)->name, ((const struct name_use *)b)->name);
}

void rf_pools_find_shared_names(struct pools *pools)
{
    size_t count = 0;
    for (const struct pool *pool = pools->first; pool != NULL; pool = pool->next) {
        count += pool->servers_count;
    }
    struct name_use *uses = rf_pools_alloc(pools, count * sizeof(*uses));
    if (uses == NULL) {
        return;
    }
    count = 0;
    for (struct pool *pool = pools->first; pool != NULL; pool = pool->next) {
        for (const struct pool_server *at = pool->servers; at != NULL; at = at->next) {
            uses[count++] = (struct name_use){at->name, pool};
        }
    }
    qsort(uses, count, sizeof(*uses), compare_uses);
    for (size_t i = 1; i < count; i++) {
        if (compare_uses(&uses[i - 1], &uses[i]) == 0) {
            uses[i - 1].pool->shares_names = uses[i].pool->shares_names = true;
        }
    }
}
