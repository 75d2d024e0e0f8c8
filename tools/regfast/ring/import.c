/* SPDX-License-Identifier: MIT
 *
 * import.c - regfast import finds the placement that reproduces a sample of a proxy's choices.
 *
 * The proxy's configuration is not read, because too many settings change the key or the set of
 * servers. Commands are printed only if every key of a large enough sample keeps its server.
 */
#include <errno.h>
#include <math.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/encoding/address.h"
#include "tools/regfast/cluster/findings.h"
#include "tools/regfast/ring/servers.h"

enum {
    /* A wrong placement agrees on 50 keys of two equal servers with a probability of 2^-50. */
    KEYS_MIN = 50,
    /* With unequal weights, only the keys of the light servers tell the placements apart. */
    SERVER_KEYS_MIN = 5,
    KEYS_MAX = 100000,
    KEYS_SIZE_MAX = 32 << 20, /* bytes of all keys */
    LINE_SIZE = REGFAST_KEY_SIZE_MAX + 4096,
};

struct sample_key {
    const char *server; /* NULL if it is not in -servers, or if the key has several servers */
    char text[];
};

struct server_keys {
    size_t count;           /* A key counts only for the server of its first line. */
    bool has_uncounted_key; /* It also has a key whose first line names another server. */
};

/* The distinct keys of the file. */
struct sample {
    struct cli_servers servers;
    struct server_keys *server_keys; /* for each server */
    void *tree;                      /* of the texts of `keys`, for tsearch */
    struct sample_key *keys[KEYS_MAX];
    size_t count;
    size_t size; /* bytes of all keys */
    size_t lines_count;
    size_t skipped_count; /* lines without a key or a server */
    bool is_truncated;
    /* Each is empty, or describes the last line that had this problem. */
    char unknown_server[CLI_TEXT_SIZE];
    char second_server[CLI_TEXT_SIZE];
};

struct result {
    struct cli_servers best; /* with the first of the best placements */
    size_t agree_count;
    json_t *ties;                /* the names of the other placements that are as good */
    char untried[CLI_TEXT_SIZE]; /* a sentence if -servers does not suit some placement */
};

/* ---- the sample ---- */

static int compare_texts(const void *a, const void *b)
{
    return strcmp(a, b);
}

static struct sample_key *key_of(const char *text)
{
    return (struct sample_key *)(void *)(text - offsetof(struct sample_key, text));
}

static void repeat_key(struct sample *sample, struct sample_key *key, const char *server)
{
    if (rf_text_is_equal(key->server, server)) {
        return;
    }
    if (key->server != NULL) {
        (void)rf_cli_text(sample->second_server,
                          "\n- The key %s went to both %s and %s. A server was down or was added, "
                          "or the proxy does not choose by this key alone.",
                          RF_QUOTED(key->text), RF_QUOTED(key->server), RF_QUOTED(server));
        key->server = NULL;
    }
    const size_t index = rf_cli_servers_find(&sample->servers, server);
    if (index < sample->servers.count) {
        sample->server_keys[index].has_uncounted_key = true;
    }
}

static void add_key(struct sample *sample, const char *text, const char *server)
{
    const char *const *found = tfind(text, &sample->tree, compare_texts);
    if (found != NULL) {
        repeat_key(sample, key_of(*found), server);
        return;
    }
    const size_t size = strlen(text) + 1;
    struct sample_key *key = rf_alloc(sizeof(*key) + size);
    (void)RF_MUST(tsearch(memcpy(key->text, text, size), &sample->tree, compare_texts));
    sample->keys[sample->count++] = key;
    sample->size += size;
    const size_t index = rf_cli_servers_find(&sample->servers, server);
    if (index < sample->servers.count) {
        key->server = sample->servers.members[index].id;
        sample->server_keys[index].count++;
    } else {
        (void)rf_cli_text(sample->unknown_server,
                          "\n- The server %s of line %zu is not in -servers. Write each server as "
                          "the log does.",
                          RF_QUOTED(server), sample->lines_count);
    }
}

/* Columns after the second are ignored. */
static void add_line(struct sample *sample, char *line)
{
    const char *key = strsep(&line, "\t");
    char *server = strsep(&line, "\t,\r\n"); /* of nginx's attempts "A, B", the hash chose A */
    /* The proxies log a missing value as "-" or "<NOSRV>", and do not hash a missing key. */
    if (server == NULL || server[0] == '\0' || server[0] == '-' || server[0] == '<' ||
        key[0] == '\0' || strcmp(key, "-") == 0 || strncmp(key, "# ", 2) == 0) {
        sample->skipped_count++;
        return;
    }
    add_key(sample, key, server);
}

static int read_sample(struct sample *sample, const char *path)
{
    static char line[LINE_SIZE];
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (file == NULL) {
        return rf_cli_fail(-EIO, "cannot read %s: %s", path, strerror(errno));
    }
    int status = CLI_OK;
    while (status == CLI_OK && fgets(line, sizeof(line), file) != NULL) {
        if (sample->count == KEYS_MAX || sample->size >= KEYS_SIZE_MAX) {
            sample->is_truncated = true;
            break;
        }
        sample->lines_count++;
        if (strchr(line, '\n') == NULL && !feof(file)) {
            status =
                rf_cli_fail(-EIO, "%s:%zu: expected KEY<TAB>SERVER as text of at most %d bytes",
                            path, sample->lines_count, LINE_SIZE - 2);
        } else {
            add_line(sample, line);
        }
    }
    if (status == CLI_OK && ferror(file)) {
        status = rf_cli_fail(-EIO, "cannot read %s: %s", path, strerror(errno));
    }
    (void)fclose(file); /* it was only read */
    return status;
}

/* Why the sample cannot tell the placements apart, in `text`; or NULL if it can. */
static const char *find_shortage(const struct sample *sample, char text[CLI_TEXT_SIZE])
{
    if (sample->count < KEYS_MIN) {
        return rf_cli_text(text,
                           "\n- There are %zu distinct keys, and at least %d are needed. Log more "
                           "requests, and check that a tab separates KEY from SERVER.",
                           sample->count, KEYS_MIN);
    }
    size_t weighted_count = 0;
    for (size_t i = 0; i < sample->servers.count; i++) {
        const struct rf_weighted_member *server = &sample->servers.members[i];
        const struct server_keys *keys = &sample->server_keys[i];
        weighted_count += server->weight > 0;
        /* An uncounted key has two servers, so that sample is refused for a better reason. */
        if (server->weight > 0 && keys->count < SERVER_KEYS_MIN && !keys->has_uncounted_key) {
            return rf_cli_text(text,
                               "\n- The server %s has %zu keys, and each needs at least %d. Log "
                               "more requests. If it is down or a backup, give it the weight 0.",
                               RF_QUOTED(server->id), keys->count, SERVER_KEYS_MIN);
        }
    }
    return weighted_count > 1
               ? NULL
               : "\n- Only one server has a weight, so every placement gives it all keys.";
}

/* ---- the placements ---- */

static size_t count_agreeing(const struct sample *sample, const struct cli_servers *servers)
{
    size_t count = 0;
    for (size_t i = 0; i < sample->count; i++) {
        const struct sample_key *key = sample->keys[i];
        count += rf_text_is_equal(key->server,
                                  rf_cli_servers_owner(servers, key->text, strlen(key->text)));
    }
    return count;
}

/* `port_keepers` is 0, or the argument for rf_cli_servers_keep_port. */
static void try_placement(const struct sample *sample, struct rf_placement_spec spec,
                          const char *list, unsigned port_keepers, struct result *result)
{
    struct cli_servers servers;
    struct rf_error err;
    int code = rf_cli_servers_init(&servers, spec, list, &err);
    if (code == 0 && port_keepers != 0) {
        code = rf_cli_servers_keep_port(&servers, port_keepers, &err);
    }
    if (code == 0) {
        const size_t count = count_agreeing(sample, &servers);
        if (result->ties == NULL || count > result->agree_count) {
            json_decref(result->ties);
            result->ties = json_array();
            const struct cli_servers worse = result->best;
            result->best = servers;
            servers = worse;
            result->agree_count = count;
        } else if (count == result->agree_count) {
            (void)json_array_append_new(result->ties, json_string(RF_PLACEMENT_SPEC_TEXT(spec)));
        }
    } else if (port_keepers == 0 && result->untried[0] == '\0') {
        (void)rf_cli_text(result->untried, "\n- The placement %s was not tried: %s.",
                          RF_PLACEMENT_SPEC_TEXT(spec), err.text);
    }
    rf_cli_servers_fini(&servers);
}

/* ---- the report ---- */

static bool is_addr(const char *text)
{
    struct rf_host_port addr;
    return rf_host_port_parse(text, 0, &addr, NULL) == 0 && !rf_host_is_any(addr.host) &&
           (rf_host_is_ip(addr.host) || rf_host_is_name(addr.host));
}

static json_t *make_command(const struct cli_options *options, struct rf_placement_spec spec,
                            const struct rf_weighted_member *server)
{
    const char *group = options->registration.group;
    const char *addr = is_addr(server->id)         ? server->id
                       : is_addr(server->hash_key) ? server->hash_key
                                                   : NULL;
    const bool has_hash_key =
        !rf_placement_is_by_id(spec.placement) && !rf_text_is_equal(addr, server->hash_key);
    return json_sprintf(
        "regfast register -group %s -id %s -addr %s -check tcp -placement %s%s%s -weight %u",
        group != NULL ? CLI_WORD(group) : "GROUP", CLI_WORD(server->id),
        addr != NULL ? CLI_WORD(addr) : "HOST:PORT", CLI_WORD(RF_PLACEMENT_SPEC_TEXT(spec)),
        has_hash_key ? " -hash-key " : "", has_hash_key ? CLI_WORD(server->hash_key) : "",
        server->weight);
}

/* The commands for all servers that have a weight. */
static json_t *make_commands(const struct cli_options *options, const struct cli_servers *servers)
{
    json_t *commands = json_array();
    for (size_t i = 0; i < servers->count; i++) {
        if (servers->members[i].weight > 0) {
            (void)json_array_append_new(commands,
                                        make_command(options, servers->spec, &servers->members[i]));
        }
    }
    return commands;
}

/* Whether the best placement agrees with all keys, or with more than chance explains. An unrelated
 * placement is expected to agree with at most as many keys as the busiest server has. The margin is
 * at least four standard deviations of that binomial count. */
static bool has_best_placement(const struct sample *sample, const struct result *result)
{
    if (result->agree_count == sample->count) {
        return sample->count > 0;
    }
    double busiest_count = 0;
    for (size_t i = 0; i < sample->servers.count; i++) {
        busiest_count = fmax(busiest_count, (double)sample->server_keys[i].count);
    }
    return (double)result->agree_count > busiest_count + 2 * sqrt((double)sample->count);
}

static void print_text(const struct sample *sample, const struct result *result, json_t *commands)
{
    printf("Lines read: %zu%s. Without a key or a server: %zu. Distinct keys: %zu.\n",
           sample->lines_count, sample->is_truncated ? ", the beginning of the file" : "",
           sample->skipped_count, sample->count);
    if (has_best_placement(sample, result)) {
        printf("Best placement: %s. %zu of %zu keys agree; no others were checked.\n",
               RF_PLACEMENT_SPEC_TEXT(result->best.spec), result->agree_count, sample->count);
    } else if (sample->count > 0) {
        printf("No placement fits. At most %zu of %zu keys agree, which chance can explain.\n",
               result->agree_count, sample->count);
    }
    for (size_t i = 0; json_array_size(commands) > 0 && i < json_array_size(result->ties); i++) {
        printf("The sample cannot tell it from %s.\n",
               json_string_value(json_array_get(result->ties, i)));
    }
    for (size_t i = 0; i < json_array_size(commands); i++) {
        printf("%s\n", json_string_value(json_array_get(commands, i)));
    }
}

static int report(const struct cli_options *options, const struct sample *sample,
                  const struct result *result)
{
    char text[CLI_TEXT_SIZE];
    const char *shortage = find_shortage(sample, text);
    const bool agrees = result->agree_count == sample->count;
    json_t *commands =
        agrees && shortage == NULL ? make_commands(options, &result->best) : json_array();
    int status = CLI_OK;
    if (options->json) {
        const bool has_best = has_best_placement(sample, result);
        status = rf_cli_print_json(
            json_pack("{s:I, s:b, s:I, s:I, s:s?, s:I, s:o, s:O}", "lines",
                      (json_int_t)sample->lines_count, "truncated", sample->is_truncated, "skipped",
                      (json_int_t)sample->skipped_count, "keys", (json_int_t)sample->count,
                      "placement", !has_best ? NULL : RF_PLACEMENT_SPEC_TEXT(result->best.spec),
                      "agree", (json_int_t)result->agree_count, "ties",
                      has_best ? json_incref(result->ties) : json_array(), "commands", commands));
    } else {
        print_text(sample, result, commands);
    }
    json_decref(commands);
    if (!agrees) {
        return rf_cli_fail(
            -EIO,
            "import: no placement agrees with all keys. Likely causes:%s%s%s%s"
            "\n- KEY is not exactly the text that the proxy hashes."
            "\n- A weight or hash key in -servers is wrong, or for HAProxy their order."
            "\n- A server was down, or sticky sessions or load limits overrode the hash."
            "\n- The proxy uses a hash tag that needs -placement."
            "\n- The program may use a ring that regfast does not implement, modulo hashing, or "
            "HAProxy's balance hash src. See the list in docs/reference/placements.md.",
            sample->unknown_server, sample->second_server, shortage != NULL ? shortage : "",
            result->untried);
    }
    return shortage != NULL
               ? rf_cli_fail(-EIO,
                             "import: the sample is too small to tell the placements apart:%s",
                             shortage)
               : status;
}

int rf_cli_import(const struct cli_options *options)
{
    static struct sample sample;
    static struct result result;
    const char *placement = options->registration.placement;
    /* Without -placement, the list is checked as for ketama, which accepts the most weights. */
    struct rf_placement_spec spec = RF_PLACEMENT_SPEC(RF_PLACEMENT_KETAMA);
    struct rf_error err;
    if (options->servers == NULL) {
        return rf_cli_fail(-EINVAL, "import: -servers is missing; see regfast import --help");
    }
    const char *group = options->registration.group;
    if (group != NULL && (strlen(group) >= REGFAST_NAME_SIZE || !rf_text_is_printable(group))) {
        return rf_cli_fail(-EINVAL, "-group %s: expected at most %d printable bytes",
                           RF_QUOTED(group), REGFAST_NAME_SIZE - 1);
    }
    if (placement != NULL && rf_placement_spec_parse(placement, &spec, &err) < 0) {
        return rf_cli_fail(err.code, "%s", err.text);
    }
    if (rf_cli_servers_init(&sample.servers, spec, options->servers, &err) < 0) {
        return rf_cli_fail(err.code, "option -servers: %s", err.text);
    }
    sample.server_keys = rf_alloc(sample.servers.count * sizeof(*sample.server_keys));
    const int status = read_sample(&sample, options->arguments[0]);
    if (status != CLI_OK) {
        return status;
    }
    spec = placement != NULL ? spec : RF_PLACEMENT_SPEC(RF_PLACEMENT_V2);
    do {
        try_placement(&sample, spec, options->servers, 0, &result);
        if (spec.placement == RF_PLACEMENT_KETAMA || spec.placement == RF_PLACEMENT_KETAMA_PLAIN) {
            try_placement(&sample, spec, options->servers, CLI_UNNAMED_SERVERS, &result);
            try_placement(&sample, spec, options->servers, CLI_NAMED_SERVERS, &result);
            try_placement(&sample, spec, options->servers, CLI_UNNAMED_SERVERS | CLI_NAMED_SERVERS,
                          &result);
        }
    } while (placement == NULL && rf_placement_spec_next(&spec));
    return report(options, &sample, &result);
}
