/* SPDX-License-Identifier: MIT
 *
 * nginx.c - parses the upstreams of an nginx configuration and its included files.
 *
 * Outside upstream blocks, only the syntax is checked.
 */
#include <ctype.h>
#include <glob.h>
#include <sys/stat.h>

#include "core/base/text.h"
#include "tools/regfast/import/formats.h"

enum { INCLUDES_DEPTH_MAX = 16 };

struct source {
    struct pools *pools;
    const char *at;
    struct pool_line line; /* of `at` */
    size_t depth;          /* nesting level of blocks in this file */
    size_t upstream_depth; /* 0 if this file has no open upstream */
    const struct source *includer;
    struct stat status;
};

struct directive {
    const char *words[POOL_WORDS_MAX]; /* extra words are dropped */
    size_t count;
    char end; /* ';', '{', '}', or 0 at the end of the file */
};

/* ---- syntax ---- */

static void move_to(struct source *source, const char *position)
{
    for (; source->at < position; source->at++) {
        source->line.number += *source->at == '\n';
    }
}

static void skip_space(struct source *source)
{
    while (isspace((unsigned char)*source->at) || *source->at == '#') {
        move_to(source, *source->at == '#' ? strchrnul(source->at, '\n') : source->at + 1);
    }
}

/* The position after the next `mark`, or the end of the text. */
static const char *after(const char *at, const char *mark)
{
    const char *found = strstr(at, mark);
    return found != NULL ? found + strlen(mark) : at + strlen(at);
}

static const char *after_character(const char *at)
{
    return at + (at[0] == '\\' && at[1] != '\0' ? 2 : 1);
}

static const char *closing_quote(const char *opening)
{
    const char *at = opening + 1;
    while (*at != '\0' && *at != *opening) {
        at = after_character(at);
    }
    return at;
}

/* The position after ${...}, {{...}}, {%...%} or <%...%>; NULL if none starts here. */
static const char *after_variable(const char *at)
{
    static const char *const marks[][2] = {{"${", "}"}, {"{{", "}}"}, {"{%", "%}"}, {"<%", "%>"}};
    for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
        if (at[0] == marks[i][0][0] && at[1] == marks[i][0][1]) {
            return after(at + 2, marks[i][1]);
        }
    }
    return NULL;
}

static const char *word_end(const char *at)
{
    for (;;) {
        const char *next = after_variable(at);
        if (next == NULL && strchr(" \t\r\n;{", *at) != NULL) {
            return at;
        }
        at = next != NULL ? next : after_character(at);
    }
}

static const char *read_word(struct source *source)
{
    const bool is_quoted = *source->at == '"' || *source->at == '\'';
    const char *start = source->at + is_quoted;
    const char *end = is_quoted ? closing_quote(source->at) : word_end(source->at);
    move_to(source, end + (is_quoted && *end != '\0'));
    return rf_pools_text(source->pools, "%.*s", (int)(end - start), start);
}

static void read_directive(struct source *source, struct directive *directive)
{
    directive->count = 0;
    skip_space(source);
    source->pools->line = source->line;
    if (after_variable(source->at) != NULL) { /* template statements have no ';' */
        (void)rf_pools_refuse_variable(source->pools, read_word(source));
        directive->end = ';';
        return;
    }
    while (strchr(";{}", *source->at) == NULL || after_variable(source->at) != NULL) {
        const char *word = read_word(source);
        if (directive->count < POOL_WORDS_MAX) {
            directive->words[directive->count++] = word;
        }
        skip_space(source);
    }
    directive->end = *source->at;
    source->at += *source->at != '\0';
}

/* Skips to the closing brace of a Lua block, honouring Lua's strings and comments. */
static void skip_lua(struct source *source)
{
    const char *at = source->at;
    for (size_t depth = 0; *at != '\0' && (*at != '}' || depth > 0);) {
        if (strncmp(at, "[[", 2) == 0 || strncmp(at, "--[[", 4) == 0) {
            at = after(at, "]]");
        } else if (strncmp(at, "[=", 2) == 0 || strncmp(at, "--[=", 4) == 0) {
            at = after(at, "=]");
        } else if (strncmp(at, "--", 2) == 0) {
            at = after(at, "\n");
        } else if (*at == '"' || *at == '\'') {
            at = closing_quote(at);
            at += *at != '\0';
        } else {
            depth = depth + (*at == '{') - (*at == '}');
            at++;
        }
    }
    move_to(source, at);
}

/* ---- upstreams ---- */

static void read_parameter(struct pools *pools, const char *word, struct pool_server *server)
{
    if (strncmp(word, "weight=", 7) == 0) {
        (void)rf_pools_number(pools, "weight", word + 7, 1, INT32_MAX, &server->weight);
    } else if (RF_IS_ONE_OF(word, "down drain")) {
        server->is_down = true;
    } else if (strcmp(word, "backup") == 0) {
        server->is_backup = true;
    } else if (strncmp(word, "max_conns=", 10) == 0 && strcmp(word + 10, "0") != 0) {
        rf_pools_doubt(
            pools, POOL_DOUBT_LOAD,
            "With max_conns a busy server passes keys on. In a group they stay with their owner.");
    } else if (strncmp(word, "service=", 8) == 0) {
        rf_pools_report(pools, "%s: these servers come from DNS, not from the file",
                        RF_QUOTED(word));
    } else if (!rf_word_is_in(word, strcspn(word, "="),
                              "max_fails fail_timeout max_conns slow_start resolve route")) {
        rf_pools_report(pools, "server %s: unknown parameter %s", RF_QUOTED(server->name),
                        RF_QUOTED(word));
    }
}

static void read_server(struct pools *pools, const struct directive *directive)
{
    const char *text = directive->words[1];
    if (rf_pools_refuse_variable(pools, text)) {
        return;
    }
    struct pool_server server = {.name = text, .addr = text, .hash_key = text, .weight = 1};
    for (size_t i = 2; i < directive->count; i++) {
        read_parameter(pools, directive->words[i], &server);
    }
    const char *colon = strrchr(text, ':');
    if (colon == NULL || strchr(colon, ']') != NULL) {
        server.addr = rf_pools_text(pools, "%s:80", text);
    }
    struct pool_server *twin = rf_pools_find(pools, text);
    if (twin == NULL) {
        rf_pools_add(pools, server);
        return;
    }
    rf_pool_note(pools->open, "Lines with the same server make one member.");
    if (!server.is_backup) { /* duplicate lines share their points, even if one is down */
        twin->weight =
            twin->is_backup || server.weight > twin->weight ? server.weight : twin->weight;
        twin->is_down = server.is_down && (twin->is_backup || twin->is_down);
        twin->is_backup = false;
    }
}

static void set_method(struct pools *pools, const struct directive *directive,
                       enum pool_method method)
{
    pools->open->method = method;
    pools->open->key = pools->open->doubts[POOL_DOUBT_KEY] = NULL; /* the last directive counts */
    pools->open->spec = RF_PLACEMENT_SPEC(RF_PLACEMENT_NGINX);
    pools->open->setting = rf_pools_join(pools, directive->words, directive->count);
}

/* Whether nginx itself defines the variable, as text that a client can know. */
static bool is_text_variable(const char *name, size_t size)
{
    const size_t prefix_size = strcspn(name, "_");
    return (prefix_size < size && rf_word_is_in(name, prefix_size, "arg http cookie")) ||
           rf_word_is_in(name, size,
                         "request_uri uri document_uri args query_string is_args host scheme "
                         "request_method remote_addr remote_port remote_user server_addr "
                         "server_name server_port ssl_server_name ssl_preread_server_name");
}

static void read_key(struct pools *pools, const char *expression)
{
    struct pool *pool = pools->open;
    if (RF_IS_ONE_OF(expression, "$binary_remote_addr ${binary_remote_addr}") &&
        rf_placement_spec_parse("nginx:binary_addr", &pool->spec, NULL) == 0) {
        pool->key =
            "The key is the client's IP address, such as 10.0.0.7. The placement hashes its "
            "4 or 16 bytes, as nginx does.";
        return;
    }
    bool is_decoded = false;
    for (const char *at = strchr(expression, '$'); at != NULL; at = strchr(at, '$')) {
        at += 1 + (at[1] == '{');
        size_t size = 0;
        while (isalnum((unsigned char)at[size]) || at[size] == '_') {
            size++;
        }
        if (!is_text_variable(at, size)) {
            rf_pools_doubt(pools, POOL_DOUBT_KEY,
                           "The bytes of %s in the key are not known. Clients must hash the same.",
                           RF_QUOTED(rf_pools_text(pools, "$%.*s", (int)size, at)));
            return;
        }
        is_decoded |= rf_word_is_in(at, size, "uri document_uri");
    }
    pool->key =
        rf_pools_text(pools, "The key is the value of %s.%s", RF_QUOTED(expression),
                      is_decoded ? " Its path is decoded and normalized, and has no query." : "");
}

static void read_in_upstream(struct pools *pools, const struct directive *directive)
{
    const char *name = directive->words[0];
    const bool is_hash = strcmp(name, "hash") == 0;
    if (strcmp(name, "server") == 0 && directive->count >= 2) {
        read_server(pools, directive);
    } else if (is_hash && directive->count == 3 && strcmp(directive->words[2], "consistent") == 0) {
        set_method(pools, directive, POOL_SAME_PLACEMENT);
        read_key(pools, directive->words[1]);
    } else if ((is_hash && directive->count == 2) ||
               RF_IS_ONE_OF(name, "ip_hash consistent_hash")) {
        set_method(pools, directive, POOL_OTHER_PLACEMENT);
    } else if (RF_IS_ONE_OF(name, "least_conn least_time random fair")) {
        set_method(pools, directive, POOL_NO_KEYS);
    } else if (strcmp(name, "sticky") == 0) {
        rf_pools_doubt(pools, POOL_DOUBT_SESSIONS,
                       "nginx keeps sticky sessions on their server. A group does not.");
    } else if (!rf_word_is_in(name, strcspn(name, "_"),
                              "zone keepalive resolver queue ntlm check")) {
        rf_pools_report(pools, "%s: not understood in an upstream",
                        RF_QUOTED(rf_pools_join(pools, directive->words, directive->count)));
    }
}

/* ---- blocks and files ---- */

static void open_block(struct source *source, const struct directive *directive)
{
    const char *name = directive->count > 0 ? directive->words[0] : "";
    source->depth++;
    if (strcmp(name, "upstream") == 0 && directive->count == 2) {
        if (source->pools->open != NULL) {
            rf_pools_report(source->pools, "'}' is missing before this upstream");
        }
        (void)rf_pools_begin(source->pools, directive->words[1], RF_PLACEMENT_NGINX);
        source->upstream_depth = source->depth;
    } else if (source->pools->open != NULL) {
        rf_pools_report(source->pools, "%s: not understood in an upstream", RF_QUOTED(name));
    } else if (strcmp(name, "upstream") == 0 ||
               (directive->count > 2 &&
                strcmp(directive->words[directive->count - 2], "upstream") == 0)) {
        rf_pools_report(
            source->pools, "%s: expected upstream NAME {",
            RF_QUOTED(rf_pools_join(source->pools, directive->words, directive->count)));
    }
    if (strstr(name, "_by_lua_block") != NULL) {
        skip_lua(source);
    }
}

static void end_upstream(struct source *source)
{
    rf_pools_end(source->pools);
    source->upstream_depth = 0;
}

static void close_block(struct source *source)
{
    if (source->depth == 0) {
        rf_pools_report(source->pools, "'}' closes no block");
    } else if (source->depth-- == source->upstream_depth) {
        end_upstream(source);
    }
}

/* Returns why the file must not be read, or NULL. */
static const char *check_include(const struct source *source)
{
    size_t depth = 0;
    for (const struct source *up = source->includer; up != NULL; up = up->includer, depth++) {
        if (up->status.st_ino == source->status.st_ino &&
            up->status.st_dev == source->status.st_dev) {
            return "it includes itself";
        }
    }
    if (depth > INCLUDES_DEPTH_MAX) {
        return "includes are nested more than 16 deep";
    }
    return S_ISREG(source->status.st_mode) ? NULL : "not a regular file";
}

static void read_source(struct source *source);

static void include_file(const struct source *includer, const char *path)
{
    struct pools *pools = includer->pools;
    struct source source = {
        .pools = pools, .line = {rf_pools_text(pools, "%s", path), 1}, .includer = includer};
    const char *reason = stat(path, &source.status) == 0 ? check_include(&source) : NULL;
    if (reason != NULL) {
        rf_pools_report(pools, "cannot read %s: %s", path, reason);
        return;
    }
    struct rf_error err;
    source.at = rf_pools_load(pools, path, &err);
    if (source.at == NULL) {
        rf_pools_report(pools, "%s", err.text);
        return;
    }
    const struct pool_line line = pools->line;
    read_source(&source);
    pools->line = line;
}

static void include(const struct source *source, const char *name)
{
    struct pools *pools = source->pools;
    if (pools->directory == NULL) {
        return;
    }
    const char *path = rf_pools_text(pools, "%s%s", name[0] == '/' ? "" : pools->directory, name);
    if (strpbrk(name, "*?[") == NULL) {
        include_file(source, path);
        return;
    }
    glob_t found = {0};
    int code = glob(path, GLOB_ERR, NULL, &found);
    if (code != 0 && code != GLOB_NOMATCH) {
        rf_pools_report(pools, "cannot read the directory of %s", path);
    }
    for (size_t i = 0; code == 0 && i < found.gl_pathc && !pools->is_full; i++) {
        include_file(source, found.gl_pathv[i]);
    }
    globfree(&found);
}

static void read_simple(const struct source *source, const struct directive *directive)
{
    if (directive->end != ';') {
        rf_pools_report(source->pools, "%s: a ';' or a quote is missing",
                        RF_QUOTED(directive->words[0]));
    }
    if (strcmp(directive->words[0], "include") == 0 && directive->count == 2) {
        include(source, directive->words[1]);
    } else if (source->pools->open != NULL) {
        read_in_upstream(source->pools, directive);
    }
}

static void read_source(struct source *source)
{
    struct directive directive;
    do {
        read_directive(source, &directive);
        if (directive.end == '{') {
            open_block(source, &directive);
        } else if (directive.count > 0) {
            read_simple(source, &directive);
        }
        if (directive.end == '}') {
            close_block(source);
        }
    } while (directive.end != '\0' && !source->pools->is_full);
    if (source->depth > 0) {
        rf_pools_report(source->pools, "'}' is missing at the end of the file");
    }
    if (source->upstream_depth > 0) {
        end_upstream(source);
    }
}

void rf_pools_read_nginx(struct pools *pools, const char *text)
{
    struct source source = {.pools = pools, .at = text, .line = {pools->line.file, 1}};
    (void)stat(source.line.file,
               &source.status); /* if this fails, an include cycle is detected one level later */
    read_source(&source);
}
