/* SPDX-License-Identifier: MIT
 *
 * pools.h - the result of parsing a configuration: its upstreams, backends or pools (all called
 * pools here), and the lines that were not understood.
 *
 * Parsers continue after an error. If memory runs out, `is_full` is set and the result must not be
 * used. All strings live until rf_pools_fini.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_POOLS_H
#define RF_TOOLS_REGFAST_IMPORT_POOLS_H

#include <string.h>

#include "core/ring/placement.h"

enum {
    POOLS_BUDGET = 256 << 20, /* bytes; bounds the expansion of includes and templates */
    POOL_NOTES_MAX = 12,      /* more than any parser adds */
    POOL_WORDS_MAX = 64,      /* per line; HAProxy's own limit */
};

struct pool_line {
    const char *file;
    size_t number; /* 1-based */
};

struct pool_server {
    const char *name;
    const char *addr;
    const char *hash_key; /* NULL until rf_pools_end if HAProxy assigns the id */
    uint32_t weight;
    bool is_down;
    bool is_backup;
    bool is_from_dns;      /* the program looks up its address at run time */
    bool has_agent;        /* HAProxy's agent-check */
    const char *hashed_by; /* HAProxy's hash-key setting */
    struct pool_server *next;
};

enum pool_method {
    POOL_NO_KEYS,         /* round robin and similar */
    POOL_SAME_PLACEMENT,  /* `spec` reproduces the program's placement */
    POOL_OTHER_PLACEMENT, /* keys are hashed by an unsupported method */
};

/* What the file does not tell, or what a group does not reproduce. Any of them may move keys. */
enum pool_doubt {
    POOL_DOUBT_VERSION,
    POOL_DOUBT_KEY,
    POOL_DOUBT_POINTS,
    POOL_DOUBT_SERVERS, /* this and the following matter even for a single server */
    POOL_DOUBT_ADDRESSES,
    POOL_DOUBT_LOAD,
    POOL_DOUBT_SESSIONS,
    POOL_DOUBTS_COUNT,
};

struct pool {
    const char *name;
    struct pool_line line;
    const char *setting; /* the directive that selects the method */
    enum pool_method method;
    struct rf_placement_spec spec;
    const char *key; /* sentences on what clients must use as the key; NULL if not known */
    const char *doubts[POOL_DOUBTS_COUNT]; /* sentences; NULL: none of this kind */
    bool has_problems;
    bool shares_names; /* with the servers of another pool: see rf_pools_find_shared_names */
    const char *notes[POOL_NOTES_MAX]; /* NULL-terminated */
    struct pool_server *servers;       /* in file order */
    struct pool_server *last_server;
    size_t servers_count;
    struct pool *next;
};

struct pool_problem {
    struct pool_line line;
    const char *text;
    struct pool_problem *next;
};

/* Initialize as {.budget = POOLS_BUDGET}. */
struct pools {
    size_t budget; /* bytes that may still be allocated */
    bool is_full;
    const char *directory;       /* base for includes, with a trailing slash; NULL: skip includes */
    const char *haproxy_version; /* as the user gave it; may be NULL */
    struct pool_line line;       /* current line, set by the parser */
    struct pool *open;           /* current pool, or NULL */
    struct pool *first, *last;
    struct pool_problem *problems, *last_problem;
    struct pool_block *blocks; /* private */
    void *names, *points;      /* private: search trees of the open pool's servers */
};

void rf_pools_fini(struct pools *pools);

/* Returns zeroed memory, or NULL if out of memory. */
void *rf_pools_alloc(struct pools *pools, size_t size);

/* Formats a new string. Returns "" if out of memory. */
const char *rf_pools_text(struct pools *pools, const char *format, ...) RF_PRINTF(2, 3);

/* Joins the words with spaces. */
const char *rf_pools_join(struct pools *pools, const char *const *words, size_t count);

/* Truncates *text at its last `mark` and returns the rest; NULL if there is no `mark`. */
const char *rf_pools_cut_last(struct pools *pools, const char **text, char mark);

/* Reads a file. Returns NULL and sets `err` on failure. */
const char *rf_pools_load(struct pools *pools, const char *path, struct rf_error *err);

/* Records that the current line was not understood. */
void rf_pools_report(struct pools *pools, const char *format, ...) RF_PRINTF(2, 3);

/* Parses a number, or records a problem and returns false. */
bool rf_pools_number(struct pools *pools, const char *what, const char *text, uint32_t min,
                     uint32_t max, uint32_t *ret_number);

/* Records a problem and returns true if `text` contains a variable or template syntax. */
bool rf_pools_refuse_variable(struct pools *pools, const char *text);

/* Closes the open pool and opens a new one. Returns NULL if out of memory. */
struct pool *rf_pools_begin(struct pools *pools, const char *name, enum rf_placement placement);

/* The open pool's server of this name, or NULL. */
struct pool_server *rf_pools_find(struct pools *pools, const char *name);

/* Adds a server to the open pool, or records a problem. Borrows its strings. */
void rf_pools_add(struct pools *pools, struct pool_server server);

/* Closes the open pool, if any. Servers without a hash key are numbered as in HAProxy. */
void rf_pools_end(struct pools *pools);

/* Sets `shares_names` of all pools. Call it after the last one is closed. */
void rf_pools_find_shared_names(struct pools *pools);

/* The number of ring points of each server. Returns NULL if out of memory. */
const uint32_t *rf_pools_count_points(struct pools *pools, const struct pool *pool);

/* Adds a static string as a note, unless it is already present. */
void rf_pool_note(struct pool *pool, const char *note);

/* Records a doubt about the open pool, unless it has one of this kind. */
void rf_pools_doubt(struct pools *pools, enum pool_doubt kind, const char *format, ...)
    RF_PRINTF(3, 4);

/* Puts an IPv6 address that is written as ADDRESS:PORT in brackets. Returns any other unchanged. */
const char *rf_pools_bracket(struct pools *pools, const char *addr);

enum pool_addr {
    POOL_ADDR_IP,   /* IP:PORT */
    POOL_ADDR_NAME, /* NAME:PORT */
    POOL_ADDR_SOCKET,
    POOL_ADDR_OTHER, /* such as a variable, a wildcard, or a host without a port */
};

enum pool_addr rf_pool_addr_kind(const char *addr);

/* The effective weight: 0 for a server that gets no keys. */
static inline uint32_t rf_pool_server_weight(const struct pool_server *server)
{
    return server->is_down || server->is_backup ? 0 : server->weight;
}

/* Whether the first `size` bytes of `word` are one of the words of `list`: "a b c". */
bool rf_word_is_in(const char *word, size_t size, const char *list);
#define RF_IS_ONE_OF(word, list) rf_word_is_in((word), strlen(word), (list))

#endif
