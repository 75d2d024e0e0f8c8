/* SPDX-License-Identifier: MIT
 *
 * pools.h - what a configuration says: its upstreams, backends or pools, here all called pools,
 * and the lines that were not understood.
 *
 * No reader stops at a mistake. If memory runs out, `is_full` is set, and what was read must not be
 * used. All texts live until rf_pools_fini.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_POOLS_H
#define RF_TOOLS_REGFAST_IMPORT_POOLS_H

#include <string.h>

#include "core/ring/placement.h"

enum {
    POOLS_ROOM = 256 << 20, /* bytes: ends includes and templates that multiply themselves */
    POOL_NOTES_MAX = 12,    /* more than any reader has */
    POOL_WORDS_MAX = 64,    /* of a line: HAProxy's own limit */
};

struct pool_line {
    const char *file;
    size_t number; /* from 1 */
};

struct pool_server {
    const char *name;
    const char *addr;
    const char *hash_key; /* NULL until rf_pools_end: HAProxy chooses the number */
    uint32_t weight;
    bool is_down;
    bool is_backup;
    struct pool_server *next;
};

enum pool_method {
    POOL_NO_KEYS,    /* round robin and the like */
    POOL_SAME_RULE,  /* `rule` gives the program's answers */
    POOL_OTHER_RULE, /* keys have a fixed server, but by no rule of ours */
};

struct pool {
    const char *name;
    struct pool_line line;
    const char *setting; /* that decides the method, in the program's words */
    enum pool_method method;
    struct rf_placement_spec spec;
    bool has_problems;
    const char *notes[POOL_NOTES_MAX]; /* sentences; then NULL */
    struct pool_server *servers;       /* in the order of their lines */
    struct pool_server *last_server;
    size_t servers_count;
    struct pool *next;
};

struct pool_problem {
    struct pool_line line;
    const char *text;
    struct pool_problem *next;
};

/* Begins as {.room = POOLS_ROOM}. */
struct pools {
    size_t room; /* bytes that may still be taken */
    bool is_full;
    const char *folder;    /* of included files, with its slash; NULL: they are not read */
    struct pool_line line; /* that is being read; readers set it */
    struct pool *open;     /* that is being read, or NULL */
    struct pool *first, *last;
    struct pool_problem *problems, *last_problem;
    struct pool_block *blocks; /* private */
    void *names, *points;      /* private: search trees of the open pool's servers */
};

void rf_pools_fini(struct pools *pools);

/* Zeroed memory; NULL if there is none. */
void *rf_pools_take(struct pools *pools, size_t size);

/* A new text; "" if there is no memory. */
const char *rf_pools_text(struct pools *pools, const char *format, ...) RF_PRINTF(2, 3);

/* The words with spaces between them. */
const char *rf_pools_join(struct pools *pools, const char *const *words, size_t count);

/* Cuts *text at its last `mark`, and returns what stood behind it; NULL if there is none. */
const char *rf_pools_cut_last(struct pools *pools, const char **text, char mark);

/* The text of a file. NULL: `err` says why not. */
const char *rf_pools_load(struct pools *pools, const char *path, struct rf_error *err);

/* Records that the current line was not understood. */
void rf_pools_complain(struct pools *pools, const char *format, ...) RF_PRINTF(2, 3);

/* Reads a number, or complains and returns false. */
bool rf_pools_number(struct pools *pools, const char *what, const char *text, uint32_t min,
                     uint32_t max, uint32_t *ret_number);

/* Complains and returns true if `text` has a variable or a part of a template. */
bool rf_pools_refuse_variable(struct pools *pools, const char *text);

/* Ends the open pool and opens the next. NULL: there is no memory. */
struct pool *rf_pools_begin(struct pools *pools, const char *name, enum rf_placement placement);

/* The open pool's server of this name, or NULL. */
struct pool_server *rf_pools_find(struct pools *pools, const char *name);

/* Adds a server to the open pool, or complains. Its texts are borrowed. */
void rf_pools_add(struct pools *pools, struct pool_server server);

/* Ends the open pool, if there is one. Servers without a point are numbered as HAProxy does. */
void rf_pools_end(struct pools *pools);

/* How many points each server has by its `weight`. NULL: there is no memory. */
const uint32_t *rf_pools_count_points(struct pools *pools, const struct pool *pool);

/* Adds a constant sentence, once. */
void rf_pool_note(struct pool *pool, const char *note);

/* The weight that counts: 0 for a server that gets no keys. */
static inline uint32_t rf_pool_server_weight(const struct pool_server *server)
{
    return server->is_down || server->is_backup ? 0 : server->weight;
}

/* Whether the first `size` bytes of `word` are one of the words of `list`: "a b c". */
bool rf_word_is_in(const char *word, size_t size, const char *list);
#define RF_IS_ONE_OF(word, list) rf_word_is_in((word), strlen(word), (list))

#endif
