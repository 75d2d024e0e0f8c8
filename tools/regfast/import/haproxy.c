/* SPDX-License-Identifier: MIT
 *
 * haproxy.c - parses the backends of a HAProxy configuration.
 *
 * Only keywords that affect key placement are interpreted. An address may contain variables.
 */
#include <ctype.h>
#include <strings.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/value/address.h"
#include "tools/regfast/import/formats.h"
#include "tools/regfast/import/haproxy_version.h"

enum { WEIGHT_MAX = 256, TEMPLATE_SERVERS_MAX = 65535 /* the limit on a group's members */ };

/* The settings of a section, including inherited ones. */
struct settings {
    const char *name;
    const char *balance; /* the entire line, as is hash_type */
    const char *hash_type;
    enum pool_method method; /* if hash-type is consistent */
    const char *key;         /* as in struct pool */
    const char *part;        /* of the request that `balance` hashes; may be NULL */
    const char *function;    /* of hash-type */
    bool has_avalanche;
    bool is_consistent;
    bool is_by_source;
    bool needs_http;
    bool is_tcp; /* explicitly */
    bool is_bounded;
    bool passes_when_full;
    bool is_sticky;
    bool loads_state;
    bool has_problems;
    struct pool_server server; /* default-server */
    struct settings *earlier;  /* links the `defaults` sections */
};

/* A rule that changes a part of the request, or a backend that hashes one. */
struct part_use {
    const char *part;  /* a header's name, or URI_PART */
    struct pool *pool; /* NULL for a rule outside backends, which may apply to any */
    size_t line_number;
    struct part_use *earlier;
};

#define URI_PART ":uri"

struct reader {
    struct pools *pools;
    struct settings *defaults;             /* the latest `defaults` section */
    struct settings *section;              /* NULL in a section that is ignored */
    const char *words[POOL_WORDS_MAX + 1]; /* of the current line, padded with "" */
    size_t count;
    struct part_use *rewrites, *hashes;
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
            server->hashed_by = reader->words[++i];
        } else if (RF_IS_ONE_OF(word, "agent-check no-agent-check")) {
            server->has_agent = strcmp(word, "agent-check") == 0;
        } else if (strcmp(word, "resolvers") == 0) {
            server->is_from_dns = true;
            i++;
        } else if (RF_IS_ONE_OF(word,
                                "cookie track verifyhost check-sni sni agent-send "
                                "namespace guid addr port inter fastinter downinter rise fall "
                                "maxconn minconn maxqueue crt ca-file verify source")) {
            i++; /* skip the value, which may be any word, even "backup" */
        } else {
            (void)rf_pools_refuse_variable(pools, word);
        }
    }
}

/* Rewrites an address as HOST:PORT where that is possible. */
static void set_addr(struct pools *pools, struct pool_server *server, const char *addr)
{
    const size_t size = strcspn(addr, "@");
    if (addr[size] == '@' && rf_word_is_in(addr, size, "ipv4 ipv6 tcp tcp4 tcp6")) {
        addr += size + 1;
    }
    server->addr = rf_pools_bracket(pools, addr);
    const enum pool_addr kind = rf_pool_addr_kind(server->addr);
    server->is_from_dns &=
        kind == POOL_ADDR_NAME ||
        (kind == POOL_ADDR_OTHER && rf_host_is_name(addr) && !rf_host_is_ip(addr));
}

static void read_server(struct reader *reader)
{
    struct pool_server server = reader->section->server;
    server.name = reader->words[1];
    read_options(reader, 3, &server);
    set_addr(reader->pools, &server, reader->words[2]);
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
    read_options(reader, 4, &server);
    server.is_from_dns = true;
    set_addr(pools, &server, reader->words[3]);
    const struct pool_problem *before = pools->last_problem;
    for (uint32_t i = first; i <= last && pools->last_problem == before && !pools->is_full; i++) {
        server.name = rf_pools_text(pools, "%s%u", reader->words[1], i);
        rf_pools_add(pools, server);
    }
}

/* ---- settings ---- */

static bool has_word(const struct reader *reader, const char *word)
{
    for (size_t i = 2; i < reader->count; i++) {
        if (strcmp(reader->words[i], word) == 0) {
            return true;
        }
    }
    return false;
}

static const char *describe_uri(struct reader *reader)
{
    const bool is_cut = has_word(reader, "len") || has_word(reader, "depth");
    return rf_pools_text(
        reader->pools, "The key is the URI%s%s.%s",
        has_word(reader, "whole") ? " with its query" : " up to '?'",
        is_cut ? ", cut as 'len' and 'depth' say" : "",
        has_word(reader, "path-only") ? "" : " With HTTP/2 it begins with scheme and host.");
}

/* Whether the expression of `balance hash` is one sample fetch that yields text. */
static bool is_text_sample(const char *expression)
{
    return strchr(expression, ',') == NULL &&
           rf_word_is_in(
               expression, strcspn(expression, "("),
               "path pathq query url base url_param urlp req.cook req.fhdr ssl_fc_sni req.ssl_sni");
}

/* What a `balance` line hashes; NULL if that is not known. `size` is that of the method's name. */
static const char *describe_key(struct reader *reader, const char *name, size_t size)
{
    if (rf_word_is_in(name, size, "uri")) {
        return describe_uri(reader);
    }
    if (rf_word_is_in(name, size, "source")) {
        return "The key is the client's IP address, such as 10.0.0.7; on a socket for both IP "
               "versions, ::ffff:10.0.0.7.";
    }
    if (rf_word_is_in(name, size, "hdr") && !has_word(reader, "use_domain_only")) {
        return "The key is the header's value up to its first comma: clients must cut it there.";
    }
    if (rf_word_is_in(name, size, "url_param")) {
        return "The key is the parameter's value as it is sent, not decoded.";
    }
    if (rf_word_is_in(name, size, "hash") && is_text_sample(reader->words[2])) {
        return rf_pools_text(reader->pools, "The key is the value of %s.",
                             RF_QUOTED(reader->words[2]));
    }
    return NULL;
}

/* `method` is that of `balance`, or the expression of `balance hash`. */
static const char *hashed_part(struct pools *pools, const char *method)
{
    const size_t size = strcspn(method, "(");
    if (rf_word_is_in(method, size, "hdr req.fhdr") && method[size] == '(') {
        const char *name = method + size + 1;
        return rf_pools_text(pools, "%.*s", (int)strcspn(name, ")"), name);
    }
    if (rf_word_is_in(method, size, "req.cook")) {
        return "cookie";
    }
    return rf_word_is_in(method, size, "uri url_param urlp path pathq query url base") ? URI_PART
                                                                                       : NULL;
}

static void read_balance(struct reader *reader)
{
    struct settings *section = reader->section;
    const char *name = reader->count > 1 ? reader->words[1] : "roundrobin";
    const size_t size = strcspn(name, "(");
    section->balance = rf_pools_join(reader->pools, reader->words, reader->count);
    section->key = describe_key(reader, name, size);
    section->part = hashed_part(reader->pools, strcmp(name, "hash") == 0 ? reader->words[2] : name);
    section->is_by_source = strcmp(name, "source") == 0;
    section->needs_http = rf_word_is_in(name, size, "uri url_param hdr");
    if (rf_word_is_in(name, size, "uri url_param hdr rdp-cookie hash log-hash source")) {
        section->method = POOL_SAME_PLACEMENT;
    } else if (rf_word_is_in(name, size, "roundrobin static-rr leastconn first random sticky")) {
        section->method = POOL_NO_KEYS;
    } else {
        rf_pools_report(reader->pools, "balance %s: unknown method", RF_QUOTED(name));
    }
}

static void read_hash_type(struct reader *reader)
{
    struct settings *section = reader->section;
    const char *const *words = reader->words;
    section->hash_type = rf_pools_join(reader->pools, words, reader->count);
    section->is_consistent = strcmp(words[1], "consistent") == 0;
    const bool is_named = RF_IS_ONE_OF(words[2], "sdbm djb2 wt6 crc32");
    section->function = is_named ? words[2] : "sdbm";
    section->has_avalanche = !is_named || strcmp(words[3], "avalanche") == 0;
    const size_t count = is_named ? 3U + section->has_avalanche : 2;
    if (section->is_consistent ? reader->count != count : strcmp(words[1], "map-based") != 0) {
        rf_pools_report(reader->pools,
                        "%s: expected map-based, or consistent [sdbm|djb2|wt6|crc32 [avalanche]]",
                        RF_QUOTED(section->hash_type));
    }
}

static void add_use(struct pools *pools, struct part_use **list, const char *part)
{
    struct part_use *use = part != NULL ? rf_pools_alloc(pools, sizeof(*use)) : NULL;
    if (use != NULL) {
        *use = (struct part_use){part, pools->open, pools->line.number, *list};
        *list = use;
    }
}

static void read_request_rule(struct reader *reader)
{
    const char *action = reader->words[1];
    if (RF_IS_ONE_OF(action, "set-uri set-path set-pathq set-query replace-uri replace-path "
                             "replace-pathq normalize-uri")) {
        add_use(reader->pools, &reader->rewrites, URI_PART);
    } else if (RF_IS_ONE_OF(action,
                            "set-header add-header del-header replace-header replace-value")) {
        add_use(reader->pools, &reader->rewrites, reader->words[2]);
    }
}

/* HAProxy hashes a request as its rules have left it. */
static void doubt_rewritten_keys(const struct reader *reader)
{
    for (const struct part_use *hash = reader->hashes; hash != NULL; hash = hash->earlier) {
        const struct part_use *rule = reader->rewrites;
        while (rule != NULL && ((rule->pool != NULL && rule->pool != hash->pool) ||
                                strcasecmp(rule->part, hash->part) != 0)) {
            rule = rule->earlier;
        }
        if (rule != NULL) {
            hash->pool->doubts[POOL_DOUBT_KEY] =
                rf_pools_text(reader->pools,
                              "The rule in line %zu may change the key before it is hashed. "
                              "Clients must do the same.",
                              rule->line_number);
        }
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
    } else if (strcmp(keyword, "hash-preserve-affinity") == 0) {
        reader->section->passes_when_full = strcmp(reader->words[1], "always") != 0;
    } else if (strcmp(keyword, "load-server-state-from-file") == 0) {
        reader->section->loads_state = strcmp(reader->words[1], "none") != 0;
    } else if (strcmp(keyword, "mode") == 0) {
        reader->section->is_tcp = strcmp(reader->words[1], "tcp") == 0;
    } else if (RF_IS_ONE_OF(keyword, "cookie stick use-server persist")) {
        reader->section->is_sticky = true;
    }
}

/* ---- sections ---- */

static void doubt_exceptions(struct pools *pools, const struct settings *section)
{
    if (section->is_sticky) {
        rf_pools_doubt(pools, POOL_DOUBT_SESSIONS,
                       "'cookie', 'stick' and 'use-server' choose a server before 'balance' does. "
                       "A group has no sessions.");
    }
    if (section->is_bounded || section->passes_when_full) {
        rf_pools_doubt(
            pools, POOL_DOUBT_LOAD,
            "With %s a busy server passes keys on. In a group they stay with their owner.",
            section->is_bounded ? "hash-balance-factor" : "hash-preserve-affinity");
    }
    if (section->loads_state) {
        rf_pools_doubt(pools, POOL_DOUBT_SERVERS,
                       "The server state file may change addresses and weights. Ask HAProxy 'show "
                       "servers state' for them.");
    }
    for (const struct pool_server *at = pools->open->servers; at != NULL; at = at->next) {
        if (at->has_agent) {
            rf_pools_doubt(
                pools, POOL_DOUBT_SERVERS,
                "The agent of %s may change its weight. Ask HAProxy 'show servers state' for it.",
                RF_QUOTED(at->name));
        }
    }
}

/* The hash-key setting of the servers that get keys. */
static const char *common_hash_key(struct pools *pools)
{
    const char *common = NULL;
    for (const struct pool_server *at = pools->open->servers; at != NULL; at = at->next) {
        if (rf_pool_server_weight(at) == 0) {
            continue;
        }
        common = common != NULL ? common : at->hashed_by;
        if (strcmp(at->hashed_by, common) != 0) {
            rf_pools_doubt(pools, POOL_DOUBT_POINTS,
                           "The servers differ in their hash-key, but a group has one placement.");
        }
    }
    return common != NULL ? common : "id";
}

/* With hash-key addr or addr-port, a server's hash key is its address instead of its id. */
static void hash_addresses(struct pools *pools)
{
    for (struct pool_server *at = pools->open->servers; at != NULL; at = at->next) {
        const enum pool_addr kind = rf_pool_addr_kind(at->addr);
        at->hash_key = at->addr;
        at->is_from_dns |= kind == POOL_ADDR_NAME;
        if (kind == POOL_ADDR_SOCKET && rf_pool_server_weight(at) > 0) {
            rf_pools_doubt(pools, POOL_DOUBT_POINTS,
                           "HAProxy hashes the id of %s, which has no IP address, but a group has "
                           "one placement.",
                           RF_QUOTED(at->name));
        }
    }
}

static enum rf_placement choose_placement(struct pools *pools)
{
    const char *hashed_by = common_hash_key(pools);
    if (strcmp(hashed_by, "id") == 0) {
        return rf_haproxy_placement_by_id(pools);
    }
    pools->open->setting = rf_pools_text(pools, "%s, hash-key %s", pools->open->setting, hashed_by);
    if (!RF_IS_ONE_OF(hashed_by, "addr addr-port")) {
        rf_pools_doubt(pools, POOL_DOUBT_POINTS, "No placement is known to implement hash-key %s.",
                       RF_QUOTED(hashed_by));
        return RF_PLACEMENT_HAPROXY;
    }
    hash_addresses(pools);
    return strcmp(hashed_by, "addr") == 0 ? RF_PLACEMENT_HAPROXY_ADDR
                                          : RF_PLACEMENT_HAPROXY_ADDR_PORT;
}

static void set_placement(struct pools *pools, const struct settings *section)
{
    struct pool *pool = pools->open;
    const char *spec = rf_pools_text(pools, "%s:%s%s", rf_placement_name(choose_placement(pools)),
                                     section->is_by_source ? "source" : section->function,
                                     section->has_avalanche ? ":avalanche" : "");
    const int code = rf_placement_spec_parse(spec, &pool->spec, NULL);
    RF_ASSERT(code == 0 || pools->is_full);
    pool->key = section->key;
    if (pool->key == NULL) {
        rf_pools_doubt(pools, POOL_DOUBT_KEY,
                       "The bytes that %s hashes are not known. Clients must hash the same.",
                       RF_QUOTED(section->balance));
    }
}

static void end_backend(struct pools *pools, const struct settings *section)
{
    struct pool *pool = pools->open;
    pool->method = section->method;
    pool->setting = section->balance;
    pool->has_problems |= section->has_problems;
    if (section->needs_http && section->is_tcp) {
        pool->method = POOL_NO_KEYS;
        rf_pool_note(pool,
                     "This method needs 'mode http'. With 'mode tcp' HAProxy uses round robin.");
    }
    if (pool->method != POOL_NO_KEYS) {
        pool->setting = rf_pools_text(pools, "%s, %s", section->balance, section->hash_type);
        if (section->is_consistent) {
            set_placement(pools, section);
        } else {
            pool->method = POOL_OTHER_PLACEMENT;
        }
    }
    doubt_exceptions(pools, section);
    rf_pools_end(pools);
}

static void end_section(struct reader *reader)
{
    if (reader->section != NULL && reader->pools->open != NULL) {
        add_use(reader->pools, &reader->hashes, reader->section->part);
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
        .server = {.weight = 1, .hashed_by = "id"},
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
    } else if (strcmp(keyword, "http-request") == 0) {
        read_request_rule(reader);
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
    doubt_rewritten_keys(&reader);
}
