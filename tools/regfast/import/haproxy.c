/* SPDX-License-Identifier: MIT
 *
 * haproxy.c - parses the backends of a HAProxy configuration.
 *
 * Only keywords that affect key placement are interpreted. An address does not, so it may contain
 * variables.
 */
#include <ctype.h>

#include "core/base/text.h"
#include "tools/regfast/import/formats.h"

enum { WEIGHT_MAX = 256, TEMPLATE_SERVERS_MAX = 65535 /* the limit on a group's members */ };

/* The settings of a section, including inherited ones. */
struct settings {
    const char *name;
    const char *balance; /* the entire line, as is hash_type */
    const char *hash_type;
    enum pool_method method; /* if hash-type is consistent */
    struct rf_placement_spec spec;
    bool is_consistent;
    bool is_by_uri;
    bool is_bounded;
    bool is_sticky;
    bool has_hash_key;
    bool has_problems;
    struct pool_server server; /* default-server */
    struct settings *earlier;  /* links the `defaults` sections */
};

struct reader {
    struct pools *pools;
    struct settings *defaults;             /* the latest `defaults` section */
    struct settings *section;              /* NULL in a section that is ignored */
    const char *words[POOL_WORDS_MAX + 1]; /* of the current line, padded with "" */
    size_t count;
};

/* ---- syntax ---- */

/* Copies a word, removing quotes and backslashes. Returns the position after it. */
static const char *copy_word(struct pools *pools, const char *at, const char *end, char *ret_word)
{
    char quote = '\0';
    for (; at < end && (quote != '\0' || strchr(" \t\r#", *at) == NULL); at++) {
        if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && (*at == '"' || *at == '\'')) {
            quote = *at;
        } else {
            at += *at == '\\' && quote != '\'' && at + 1 < end;
            *ret_word++ = *at;
        }
    }
    if (quote != '\0') {
        rf_pools_report(pools, "a quote is not closed");
    }
    return at;
}

static void split(struct reader *reader, const char *at, const char *end)
{
    for (size_t i = 0; i <= POOL_WORDS_MAX; i++) {
        reader->words[i] = "";
    }
    reader->count = 0;
    char *word = rf_pools_alloc(reader->pools, (size_t)(end - at) + 1);
    while (word != NULL && reader->count < POOL_WORDS_MAX) {
        at += strspn(at, " \t\r");
        if (at == end || *at == '#') {
            return;
        }
        at = copy_word(reader->pools, at, end, word);
        reader->words[reader->count++] = word;
        word += strlen(word) + 1;
    }
}

/* ---- servers ---- */

static void read_options(struct reader *reader, size_t first, struct pool_server *server)
{
    struct pools *pools = reader->pools;
    for (size_t i = first; i < reader->count; i++) {
        const char *word = reader->words[i];
        uint32_t id;
        if (strcmp(word, "weight") == 0) {
            (void)rf_pools_number(pools, word, reader->words[++i], 0, WEIGHT_MAX, &server->weight);
        } else if (strcmp(word, "id") == 0) {
            if (rf_pools_number(pools, word, reader->words[++i], 1, INT32_MAX, &id)) {
                server->hash_key = rf_pools_text(pools, "%u", id);
            }
        } else if (RF_IS_ONE_OF(word, "backup no-backup")) {
            server->is_backup = strcmp(word, "backup") == 0;
        } else if (RF_IS_ONE_OF(word, "disabled enabled")) {
            server->is_down = strcmp(word, "disabled") == 0;
        } else if (strcmp(word, "hash-key") == 0) {
            reader->section->has_hash_key |= strcmp(reader->words[++i], "id") != 0;
        } else if (RF_IS_ONE_OF(word,
                                "cookie track resolvers verifyhost check-sni sni agent-send "
                                "namespace guid addr port inter fastinter downinter rise fall "
                                "maxconn minconn maxqueue crt ca-file verify source")) {
            i++; /* skip the value, which may be any word, even "backup" */
        } else {
            (void)rf_pools_refuse_variable(pools, word);
        }
    }
}

static void read_server(struct reader *reader)
{
    struct pool_server server = reader->section->server;
    server.name = reader->words[1];
    server.addr = reader->words[2];
    read_options(reader, 3, &server);
    rf_pools_add(reader->pools, server);
}

/* server-template PREFIX [FIRST-]LAST ADDRESS [OPTION]... */
static void read_template(struct reader *reader)
{
    struct pools *pools = reader->pools;
    const char *range = reader->words[2];
    const char *dash = strchr(range, '-');
    const char *from =
        dash != NULL ? rf_pools_text(pools, "%.*s", (int)(dash - range), range) : "1";
    uint32_t first;
    uint32_t last;
    if (!rf_pools_number(pools, "server-template", from, 0, INT32_MAX, &first) ||
        !rf_pools_number(pools, "server-template", dash != NULL ? dash + 1 : range, first,
                         first + TEMPLATE_SERVERS_MAX - 1, &last)) {
        return;
    }
    struct pool_server server = reader->section->server;
    server.addr = reader->words[3];
    read_options(reader, 4, &server);
    const struct pool_problem *before = pools->last_problem;
    for (uint32_t i = first; i <= last && pools->last_problem == before && !pools->is_full; i++) {
        server.name = rf_pools_text(pools, "%s%u", reader->words[1], i);
        rf_pools_add(pools, server);
    }
    rf_pool_note(pools->open,
                 "DNS fills the servers of a server-template in any order. Ask "
                 "HAProxy 'show servers state' which address has which HASH_KEY (srv_id).");
}

/* ---- settings ---- */

static void read_balance(struct reader *reader)
{
    struct settings *section = reader->section;
    const char *name = reader->count > 1 ? reader->words[1] : "roundrobin";
    const size_t size = strcspn(name, "(");
    section->balance = rf_pools_join(reader->pools, reader->words, reader->count);
    section->is_by_uri = strcmp(name, "uri") == 0;
    if (rf_word_is_in(name, size, "uri url_param hdr rdp-cookie hash log-hash")) {
        section->method = POOL_SAME_PLACEMENT;
    } else if (strcmp(name, "source") == 0) { /* hashes the address as a number, not as text */
        section->method = POOL_OTHER_PLACEMENT;
    } else if (rf_word_is_in(name, size, "roundrobin static-rr leastconn first random sticky")) {
        section->method = POOL_NO_KEYS;
    } else {
        rf_pools_report(reader->pools, "balance %s: unknown method", RF_QUOTED(name));
    }
}

static void read_hash_type(struct reader *reader)
{
    struct settings *section = reader->section;
    section->hash_type = rf_pools_join(reader->pools, reader->words, reader->count);
    section->is_consistent = strcmp(reader->words[1], "consistent") == 0;
    const char *spec = "haproxy";
    for (size_t i = 2; section->is_consistent && i < reader->count; i++) {
        spec = rf_pools_text(reader->pools, "%s:%s", spec, reader->words[i]);
    }
    if (!RF_IS_ONE_OF(reader->words[1], "consistent map-based") ||
        rf_placement_spec_parse(spec, &section->spec, NULL) < 0) {
        rf_pools_report(reader->pools,
                        "%s: expected map-based, or consistent [sdbm|djb2|wt6|crc32 [avalanche]]",
                        RF_QUOTED(section->hash_type));
    }
}

static void read_setting(struct reader *reader)
{
    const char *keyword = reader->words[0];
    const bool is_backend = reader->pools->open != NULL;
    if (strcmp(keyword, "server") == 0 && is_backend) {
        read_server(reader);
    } else if (strcmp(keyword, "server-template") == 0 && is_backend) {
        read_template(reader);
    } else if (strcmp(keyword, "default-server") == 0) {
        read_options(reader, 1, &reader->section->server);
    } else if (strcmp(keyword, "balance") == 0) {
        read_balance(reader);
    } else if (strcmp(keyword, "hash-type") == 0) {
        read_hash_type(reader);
    } else if (strcmp(keyword, "hash-balance-factor") == 0) {
        reader->section->is_bounded = strcmp(reader->words[1], "0") != 0;
    } else if (RF_IS_ONE_OF(keyword, "cookie stick use-server")) {
        reader->section->is_sticky = true;
    }
}

/* ---- sections ---- */

static void note_exceptions(struct pool *pool, const struct settings *section)
{
    if (section->is_sticky) {
        rf_pool_note(pool, "'cookie', 'stick' and 'use-server' choose a server before 'balance' "
                           "does. Such sessions may move.");
    }
    if (pool->method == POOL_SAME_PLACEMENT && section->is_bounded) {
        rf_pool_note(pool, "With hash-balance-factor a busy server passes keys on. In a group they "
                           "stay with their owner.");
    }
    if (pool->method == POOL_SAME_PLACEMENT && section->is_by_uri) {
        rf_pool_note(pool, "The key is the URI up to '?', unless 'whole', 'len' or 'depth' is set. "
                           "With HTTP/2 it has scheme and host, unless 'path-only' is set.");
    }
}

static void end_backend(struct pools *pools, const struct settings *section)
{
    struct pool *pool = pools->open;
    pool->spec = section->spec;
    pool->method = section->method;
    pool->setting = section->balance;
    pool->has_problems |= section->has_problems;
    if (pool->method != POOL_NO_KEYS) {
        pool->setting = rf_pools_text(pools, "%s, %s%s", section->balance, section->hash_type,
                                      section->has_hash_key ? ", hash-key" : "");
        if (!section->is_consistent || section->has_hash_key) {
            pool->method = POOL_OTHER_PLACEMENT;
        }
    }
    note_exceptions(pool, section);
    rf_pools_end(pools);
}

static void end_section(struct reader *reader)
{
    if (reader->section != NULL && reader->pools->open != NULL) {
        end_backend(reader->pools, reader->section);
    }
    reader->section = NULL;
}

/* The `defaults` section that the section on this line inherits from, or NULL. */
static const struct settings *find_defaults(struct reader *reader, bool is_defaults)
{
    if (reader->count < 3 || strcmp(reader->words[reader->count - 2], "from") != 0) {
        return is_defaults ? NULL : reader->defaults;
    }
    const char *name = reader->words[reader->count - 1];
    for (const struct settings *found = reader->defaults; found != NULL; found = found->earlier) {
        if (strcmp(found->name, name) == 0) {
            return found;
        }
    }
    rf_pools_report(reader->pools, "defaults %s is not in this file", RF_QUOTED(name));
    return NULL;
}

static void begin_section(struct reader *reader)
{
    static const struct settings built_in = {
        .balance = "no 'balance'",
        .hash_type = "hash-type map-based",
        .spec = {.placement = RF_PLACEMENT_HAPROXY},
        .server = {.weight = 1},
    };
    const bool is_defaults = strcmp(reader->words[0], "defaults") == 0;
    struct settings *section = rf_pools_alloc(reader->pools, sizeof(*section));
    if (section == NULL) {
        return;
    }
    const struct settings *inherited = find_defaults(reader, is_defaults);
    *section = inherited != NULL ? *inherited : built_in;
    section->name = reader->words[1];
    reader->section = section;
    if (is_defaults) {
        section->earlier = reader->defaults;
        reader->defaults = section;
    } else {
        (void)rf_pools_begin(reader->pools, section->name, RF_PLACEMENT_HAPROXY);
    }
}

static void read_line(struct reader *reader)
{
    const char *keyword = reader->words[0];
    if (RF_IS_ONE_OF(keyword, "defaults backend listen")) {
        end_section(reader);
        begin_section(reader);
    } else if (RF_IS_ONE_OF(keyword, "global frontend peers resolvers userlist mailers cache ring "
                                     "program http-errors fcgi-app log-forward log-profile "
                                     "crt-store traces acme")) {
        end_section(reader);
    } else if (keyword[0] == '.') {
        if (strcmp(keyword, ".if") == 0) {
            rf_pools_report(reader->pools, "'.if' is not evaluated: all its branches are read");
        }
    } else if (!isalnum((unsigned char)keyword[0])) {
        if (!rf_pools_refuse_variable(reader->pools, keyword)) {
            rf_pools_report(reader->pools, "%s is not a keyword", RF_QUOTED(keyword));
        }
    } else if (reader->section != NULL) {
        read_setting(reader);
    }
}

void rf_pools_read_haproxy(struct pools *pools, const char *text)
{
    struct reader reader = {.pools = pools};
    for (pools->line.number = 1; *text != '\0' && !pools->is_full; pools->line.number++) {
        const char *end = strchrnul(text, '\n');
        const struct pool_problem *before = pools->last_problem;
        split(&reader, text, end);
        if (reader.count > 0) {
            read_line(&reader);
        }
        if (reader.section != NULL && pools->last_problem != before) {
            reader.section->has_problems = true; /* backends inherit it from `defaults` */
        }
        text = end + (*end != '\0');
    }
    end_section(&reader);
}
