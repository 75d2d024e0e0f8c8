/* SPDX-License-Identifier: MIT
 *
 * import.c - regfast import finds the placement that reproduces a sample of a proxy's choices.
 *
 * The proxy's configuration is not read, because too many settings change the key or the set of
 * servers. Commands are printed only if every key of a large enough sample keeps its server.
 */
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/countof.h"
#include "core/base/map.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/os/text_file.h"
#include "tools/regfast/print/sentence.h"
#include "tools/regfast/program.h"
#include "tools/regfast/ring/servers.h"

/* A wrong placement agrees on 50 keys of two equal servers with a probability of 2^-50. */
constexpr int KEYS_MIN = 50;
/* With unequal weights, only the keys of the light servers tell the placements apart. */
constexpr int SERVER_KEYS_MIN = 5;
constexpr int LINE_SIZE_MAX = REGFAST_KEY_SIZE_MAX + 4096;

struct sample_key {
    struct rf_map_key map_key;
    const char *server;      /* NULL if it is not in -servers, or if the key has several servers */
    size_t line;             /* the number of its first line */
    bool has_unknown_server; /* One of its lines has the sample's `unknown_server`. */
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
    struct rf_map map;               /* owns the items of `keys` */
    struct sample_key **keys;        /* in the order of the file */
    size_t count;
    size_t capacity;
    size_t lines_count;
    size_t skipped_count; /* lines without a key or a server */
    size_t raw_count;     /* keys that look like the bytes of an IP address */
    char *unknown_server; /* the first server of the file that is not in -servers, or NULL */
    size_t unknown_line;
    char second_server[CLI_TEXT_SIZE]; /* a sentence if a key has two servers of -servers */
};

/* What the options say about the proxy. */
struct search {
    const char *list; /* -servers */
    struct rf_placement_spec first;
    bool is_only_first; /* -placement */
    bool is_tag_stated;
    char tag[3]; /* empty if the proxy has none, or if it is not stated */
};

struct result {
    struct cli_servers best; /* with the first of the best placements */
    size_t agree_count;
    json_t *ties; /* the names of the other placements that are as good; NULL without `best` */
    char rival[RF_PLACEMENT_SPEC_TEXT_SIZE]; /* one of them that would place other keys elsewhere */
    char untried[CLI_TEXT_SIZE]; /* a sentence if -servers does not suit some placement */
};

#define RAW_BYTES_ADVICE \
    "If nginx hashes $binary_remote_addr, log $remote_addr instead, with escape=none."

/* ---- the sample ---- */

/* nginx writes unprintable bytes as \xNN, unless its log format has escape=none. */
static bool is_raw(const char *key)
{
    return (strlen(key) <= sizeof(struct in6_addr) && !rf_text_is_printable(key)) ||
           strstr(key, "\\x") != nullptr;
}

/* Returns the index of the line's server, as rf_cli_servers_find does. */
static size_t find_server(struct sample *sample, struct sample_key *key, const char *server)
{
    const size_t index = rf_cli_servers_find(&sample->servers, server);
    if (index == sample->servers.count) {
        if (sample->unknown_server == nullptr) {
            sample->unknown_server = rf_strdup(server);
            sample->unknown_line = sample->lines_count;
        }
        key->has_unknown_server |= strcmp(server, sample->unknown_server) == 0;
    }
    return index;
}

static void repeat_key(struct sample *sample, struct sample_key *key, const char *server)
{
    if (rf_text_is_equal(key->server, server)) {
        return;
    }
    const size_t index = find_server(sample, key, server);
    if (index < sample->servers.count) {
        sample->server_keys[index].has_uncounted_key = true;
        if (key->server != nullptr && sample->second_server[0] == '\0') {
            (void)rf_cli_text(sample->second_server,
                              "\n- The key %s went to both %s and %s. A server was down or was "
                              "added, both are addresses of one name, or the proxy does not choose "
                              "by this key alone.",
                              RF_QUOTED(key->text), RF_QUOTED(key->server), RF_QUOTED(server));
        }
    }
    key->server = nullptr;
}

static void add_key(struct sample *sample, const char *text, const char *server)
{
    struct sample_key *key =
        RF_MUST(rf_map_get(&sample->map, offsetof(struct sample_key, text), text, nullptr));
    if (key->line != 0) {
        repeat_key(sample, key, server);
        return;
    }
    key->line = sample->lines_count;
    RF_MUST_GROW(sample->keys, sample->count, sample->capacity);
    sample->keys[sample->count++] = key;
    sample->raw_count += is_raw(text);
    const size_t index = find_server(sample, key, server);
    if (index < sample->servers.count) {
        key->server = sample->servers.members[index].id;
        sample->server_keys[index].count++;
    }
}

/* Columns after the second are ignored. */
static void add_line(struct sample *sample, char *line)
{
    const char *key = strsep(&line, "\t");
    line = line != nullptr ? line + strspn(line, " ") : nullptr;
    char *server =
        strsep(&line, "\t, "); /* of nginx's attempts "A, B" or "A : B", A is the first */
    /* The proxies log a missing value as "-" or "<NOSRV>", and do not hash a missing key. */
    if (server == nullptr || server[0] == '\0' || server[0] == '-' || server[0] == '<' ||
        key[0] == '\0' || strcmp(key, "-") == 0 || strncmp(key, "# ", 2) == 0) {
        sample->skipped_count++;
        return;
    }
    add_key(sample, key, server);
}

static int read_sample(struct sample *sample, const char *path)
{
    static char text[LINE_SIZE_MAX + RF_LINE_EXTRA_SIZE];
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (file == nullptr) {
        return rf_cli_fail(-EIO, "cannot read %s: %s", path, strerror(errno));
    }
    struct rf_lines lines = {.file = file, .text = text, .size_max = LINE_SIZE_MAX};
    struct rf_error err;
    int code;
    while ((code = rf_lines_next(&lines, &err)) > 0) {
        sample->lines_count = lines.number;
        add_line(sample, text);
    }
    (void)fclose(file); /* it was only read */
    return code == 0 ? CLI_OK
                     : rf_cli_fail(-EIO, "%s:%zu: %s%s", path, lines.number, err.text,
                                   code == -EILSEQ ? ".\n" RAW_BYTES_ADVICE : "");
}

/* Why the sample cannot tell the placements apart, in `text`; or NULL if it can. */
static const char *find_shortage(const struct sample *sample, char text[CLI_TEXT_SIZE])
{
    if (sample->count < KEYS_MIN) {
        return rf_cli_text(text,
                           "\n- There are %zu distinct keys, and at least %d are needed. Log more "
                           "requests, and check that each line has a KEY, a tab and a SERVER.",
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
               ? nullptr
               : "\n- Only one server has a weight, so every placement gives it all keys.";
}

/* ---- the placements ---- */

static const char *owner_of(const struct cli_servers *servers, const char *key)
{
    return rf_cli_servers_owner(servers, key, strlen(key));
}

/* Stops as soon as the count cannot reach `needed`, and then returns less than that. */
static size_t count_agreeing(const struct sample *sample, const struct cli_servers *servers,
                             size_t needed)
{
    size_t count = sample->count;
    for (size_t i = 0; i < sample->count && count >= needed; i++) {
        const struct sample_key *key = sample->keys[i];
        count -= key->server == nullptr || strcmp(key->server, owner_of(servers, key->text)) != 0;
    }
    return count;
}

static bool has_tag(struct rf_placement_spec spec, const char *tag)
{
    return strncmp(spec.hash_tag, tag, sizeof(spec.hash_tag)) == 0;
}

/* Whether two placements that agree with the sample would also place other keys alike. */
static bool are_alike(const struct cli_servers *a, const struct cli_servers *b)
{
    bool is_alike = has_tag(a->spec, b->spec.hash_tag);
    for (unsigned i = 0; is_alike && i < 10000; i++) {
        char key[sizeof("/4294967295")];
        snprintf(key, sizeof(key), "/%u", i * 2654435761U);
        is_alike = strcmp(owner_of(a, key), owner_of(b, key)) == 0;
    }
    return is_alike;
}

/* `port_kinds` is for rf_cli_servers_vary_ports. Returns the kinds that the list has. */
static unsigned try_placement(const struct sample *sample, const struct search *search,
                              struct rf_placement_spec spec, unsigned port_kinds,
                              struct result *result)
{
    struct cli_servers servers;
    struct rf_error err;
    int code = rf_cli_servers_init(&servers, spec, search->list, &err);
    const unsigned kinds = code == 0 ? rf_cli_servers_port_kinds(&servers) : 0;
    if (code == 0 && port_kinds != 0) {
        code = rf_cli_servers_vary_ports(&servers, port_kinds, &err);
    }
    if (code == 0) {
        const size_t count = count_agreeing(sample, &servers, result->agree_count);
        if (count >= result->agree_count + (result->ties != nullptr)) {
            json_decref(result->ties);
            result->ties = json_array();
            const struct cli_servers worse = result->best;
            result->best = servers;
            servers = worse;
            result->agree_count = count;
        } else if (count == result->agree_count &&
                   (!search->is_tag_stated || has_tag(spec, search->tag))) {
            (void)json_array_append_new(result->ties, json_string(RF_PLACEMENT_SPEC_TEXT(spec)));
            if (count == sample->count && !are_alike(&result->best, &servers)) {
                (void)rf_placement_spec_format(spec, result->rival);
            }
        }
    } else if (port_kinds == 0 && result->untried[0] == '\0') {
        (void)rf_cli_text(result->untried, "\n- The placement %s was not tried: %s.",
                          RF_PLACEMENT_SPEC_TEXT(spec), err.text);
    }
    rf_cli_servers_fini(&servers);
    return kinds;
}

/* Finds the best of the placements that agree with at least result->agree_count keys. */
static void try_placements(const struct sample *sample, const struct search *search,
                           struct result *result)
{
    /* The stated tag wins a tie. The usual ones are tried too, because they may contradict it. */
    const char *const tags[] = {search->tag, "", "{}", "::", "$$"};
    for (size_t i = 0; i < RF_COUNTOF(tags); i++) {
        if (i > 0 && strcmp(tags[i], search->tag) == 0) {
            continue;
        }
        struct rf_placement_spec spec = search->first;
        do {
            if (tags[i][0] != '\0' && spec.placement != RF_PLACEMENT_KETAMA) {
                continue;
            }
            spec = rf_placement_spec_with_tag(spec, tags[i]);
            const unsigned all_kinds = try_placement(sample, search, spec, 0, result);
            for (unsigned kinds = 1; kinds <= all_kinds; kinds++) {
                if ((kinds & ~all_kinds) == 0) {
                    (void)try_placement(sample, search, spec, kinds, result);
                }
            }
        } while (!search->is_only_first && rf_placement_spec_next(&spec));
    }
}

/* The number of distinct texts that `spec` hashes, up to KEYS_MIN. Keys can share a tag's text. */
static size_t count_hashed(const struct sample *sample, struct rf_placement_spec spec,
                           bool is_tag_needed)
{
    const struct rf_placement_spec untagged = rf_placement_spec_with_tag(spec, "");
    uint64_t hashes[KEYS_MIN];
    size_t count = 0;
    for (size_t i = 0; i < sample->count && count < KEYS_MIN; i++) {
        const char *key = sample->keys[i]->text;
        hashes[count] = rf_placement_spec_hash(spec, key, strlen(key));
        size_t first = 0;
        while (hashes[first] != hashes[count]) {
            first++;
        }
        count +=
            first == count &&
            (!is_tag_needed || hashes[count] != rf_placement_spec_hash(untagged, key, strlen(key)));
    }
    return count;
}

/* Why a placement that agrees with all keys may still be wrong, in `text`; or NULL. */
static const char *find_doubt(const struct sample *sample, const struct search *search,
                              const struct result *result, char text[CLI_TEXT_SIZE])
{
    const struct rf_placement_spec spec = result->best.spec;
    if (spec.placement == RF_PLACEMENT_NGINX && sample->raw_count > sample->count / 4) {
        return "the keys are raw bytes, which clients would not look up. " RAW_BYTES_ADVICE;
    }
    if (search->is_tag_stated && !has_tag(spec, search->tag)) {
        return rf_cli_text(text,
                           "the sample contradicts the hash tag %s, because it agrees with %s. "
                           "Check the pool's hash_tag, and write -hash-tag %s",
                           CLI_WORD(search->tag[0] != '\0' ? search->tag : "none"),
                           RF_PLACEMENT_SPEC_TEXT(spec),
                           has_tag(spec, "") ? "none" : CLI_WORD(CLI_TEXT("%.2s", spec.hash_tag)));
    }
    /* No sample proves that there is no tag, because any two characters can be one. */
    if (!search->is_tag_stated && spec.placement == RF_PLACEMENT_KETAMA &&
        count_hashed(sample, spec, true) < KEYS_MIN) {
        return "the sample cannot show whether the program has a hash tag, which would give "
               "other keys other servers. Add -hash-tag with the two characters of twemproxy's "
               "hash_tag in single quotes, or -hash-tag none if the program hashes whole keys";
    }
    const size_t hashed_count = has_tag(spec, "") ? KEYS_MIN : count_hashed(sample, spec, false);
    if (hashed_count < KEYS_MIN) {
        return rf_cli_text(text,
                           "the keys have only %zu distinct texts within the hash tag, and at "
                           "least %d are needed. Log keys that differ there",
                           hashed_count, KEYS_MIN);
    }
    return result->rival[0] == '\0'
               ? nullptr
               : rf_cli_text(text,
                             "the sample also agrees with %s, which gives other keys other "
                             "servers. Log more keys, or choose with -placement and -hash-tag",
                             result->rival);
}

/* ---- the report ---- */

static bool is_addr(const char *text)
{
    struct rf_host_port addr;
    return rf_host_port_parse(text, 0, &addr, nullptr) == 0 && !rf_host_is_any(addr.host) &&
           (rf_host_is_ip(addr.host) || rf_host_is_name(addr.host));
}

static json_t *make_command(const struct cli_options *options, struct rf_placement_spec spec,
                            const struct rf_weighted_member *server)
{
    const char *group = options->registration.group;
    const char *addr = is_addr(server->id)         ? server->id
                       : is_addr(server->hash_key) ? server->hash_key
                                                   : nullptr;
    const bool has_hash_key =
        !rf_placement_is_by_id(spec.placement) && !rf_text_is_equal(addr, server->hash_key);
    return json_sprintf(
        "regfast register -group %s -id %s -addr %s -check tcp -placement %s%s%s -weight %u",
        group != nullptr ? CLI_WORD(group) : "GROUP", CLI_WORD(server->id),
        addr != nullptr ? CLI_WORD(addr) : "HOST:PORT", CLI_WORD(RF_PLACEMENT_SPEC_TEXT(spec)),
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

/* What the approved placement has beyond the evidence of the sample, or beyond -servers. */
static void print_notes(const struct sample *sample, const struct result *result)
{
    const struct cli_servers *best = &result->best;
    for (size_t i = 0; i < json_array_size(result->ties); i++) {
        printf("The sample cannot tell it from %s.\n",
               json_string_value(json_array_get(result->ties, i)));
    }
    if (!has_tag(best->spec, "") && count_hashed(sample, best->spec, true) < KEYS_MIN) {
        printf("Too few keys have the hash tag %.2s to confirm it.\n", best->spec.hash_tag);
    }
    for (size_t i = 0; best->spec.placement == RF_PLACEMENT_NGINX && i < best->count; i++) {
        const struct rf_weighted_member *server = &best->members[i];
        if (strcmp(server->hash_key, sample->servers.members[i].hash_key) != 0) {
            printf("The server line of %s has the address %s, which is therefore its hash key.\n",
                   server->id, server->hash_key);
        }
    }
}

static void print_text(const struct sample *sample, const struct result *result, json_t *commands)
{
    printf("Lines read: %zu. Without a key or a server: %zu. Distinct keys: %zu.\n",
           sample->lines_count, sample->skipped_count, sample->count);
    if (has_best_placement(sample, result)) {
        printf("Best placement: %s. %zu of %zu keys agree; no others were checked.\n",
               RF_PLACEMENT_SPEC_TEXT(result->best.spec), result->agree_count, sample->count);
    } else if (sample->count > 0) {
        printf("No placement fits. At most %zu of %zu keys agree, which chance can explain.\n",
               result->agree_count, sample->count);
    }
    if (json_array_size(commands) > 0) {
        print_notes(sample, result);
    }
    for (size_t i = 0; i < json_array_size(commands); i++) {
        printf("%s\n", json_string_value(json_array_get(commands, i)));
    }
}

/* The listed server that owns all keys of the unknown one, if chance does not explain it; or NULL.
 */
static const char *find_alias(const struct sample *sample, const struct result *result)
{
    const char *alias = nullptr;
    size_t count = 0;
    for (size_t i = 0; i < sample->count; i++) {
        if (sample->keys[i]->has_unknown_server) {
            const char *owner = owner_of(&result->best, sample->keys[i]->text);
            if (count++ > 0 && owner != alias) {
                return nullptr;
            }
            alias = owner;
        }
    }
    return count >= KEYS_MIN / 2 ? alias : nullptr;
}

static const char *explain_unknown_server(const struct sample *sample, const struct result *result,
                                          char text[CLI_TEXT_SIZE])
{
    const char *unknown = RF_QUOTED(sample->unknown_server);
    if (rf_cli_servers_find(&sample->servers, sample->keys[0]->text) < sample->servers.count) {
        return "\n- The log has the server in its first column. Log KEY<TAB>SERVER.";
    }
    if (sample->unknown_server[0] == '"') {
        return rf_cli_text(
            text, "\n- Line %zu has its server in quotes. Log both columns without quotes.",
            sample->unknown_line);
    }
    const char *alias = has_best_placement(sample, result) && result->best.count > 1
                            ? find_alias(sample, result)
                            : nullptr;
    if (alias != nullptr) {
        return rf_cli_text(text,
                           "\n- The server %s of line %zu is not in -servers, and all its keys "
                           "belong to %s. It seems to be a second address of the same name. "
                           "Replace it with %s in the log.",
                           unknown, sample->unknown_line, RF_QUOTED(alias), RF_QUOTED(alias));
    }
    return rf_cli_text(text,
                       "\n- The server %s of line %zu is not in -servers. If it belongs to another "
                       "upstream or backend, log only the one that you import. If it is a second "
                       "address of a name, replace it with the first in the log. Otherwise list it "
                       "as the log writes it, with any name after @.",
                       unknown, sample->unknown_line);
}

static int fail_to_agree(const struct sample *sample, const struct result *result,
                         const char *shortage)
{
    static const char guesses[] =
        "\n- KEY is not exactly the text that the proxy hashes; quotes and spaces count."
        "\n- A weight or hash key in -servers is wrong, or for HAProxy their order."
        "\n- For nginx, a hash key is not the address exactly as in its server line, with or "
        "without a port. Write IP:3000@app1:3000 for 'server app1:3000;'."
        "\n- The log also has lines of another upstream or backend."
        "\n- A server was down, or sticky sessions or load limits overrode the hash."
        "\n- The proxy has a hash tag that -hash-tag does not state."
        "\n- The program may use a ring that regfast does not implement, modulo hashing, or "
        "HAProxy's balance hash src. See the list in docs/reference/placements.md.";
    /* Keys without a single listed server have their cause already. */
    const struct sample_key *moved = nullptr;
    for (size_t i = 0; moved == nullptr && i < sample->count; i++) {
        const struct sample_key *key = sample->keys[i];
        if (key->server != nullptr &&
            strcmp(key->server, owner_of(&result->best, key->text)) != 0) {
            moved = key;
        }
    }
    char text[CLI_TEXT_SIZE];
    return rf_cli_fail(
        -EIO, "import: no placement agrees with all keys.%s Likely causes:%s%s%s%s%s%s",
        moved != nullptr && has_best_placement(sample, result)
            ? CLI_TEXT(" The first that disagrees is %s in line %zu.", RF_QUOTED(moved->text),
                       moved->line)
            : "",
        sample->raw_count > sample->count / 4 ? "\n- The keys are raw bytes. " RAW_BYTES_ADVICE
                                              : "",
        sample->unknown_server != nullptr ? explain_unknown_server(sample, result, text) : "",
        sample->second_server, shortage != nullptr ? shortage : "", result->untried,
        moved != nullptr ? guesses : "");
}

static int report(const struct cli_options *options, const struct sample *sample,
                  const struct search *search, const struct result *result)
{
    char text[CLI_TEXT_SIZE];
    const char *shortage = find_shortage(sample, text);
    const bool agrees = result->agree_count == sample->count;
    const char *doubt =
        agrees && shortage == nullptr ? find_doubt(sample, search, result, text) : nullptr;
    json_t *commands = agrees && shortage == nullptr && doubt == nullptr
                           ? make_commands(options, &result->best)
                           : json_array();
    int status = CLI_OK;
    if (options->json) {
        const bool has_best = has_best_placement(sample, result);
        status = rf_cli_print_json(json_pack(
            "{s:I, s:I, s:I, s:s?, s:I, s:o, s:O}", "lines", (json_int_t)sample->lines_count,
            "skipped", (json_int_t)sample->skipped_count, "keys", (json_int_t)sample->count,
            "placement", !has_best ? nullptr : RF_PLACEMENT_SPEC_TEXT(result->best.spec), "agree",
            (json_int_t)result->agree_count, "ties",
            has_best ? json_incref(result->ties) : json_array(), "commands", commands));
    } else {
        print_text(sample, result, commands);
    }
    json_decref(commands);
    if (!agrees) {
        return fail_to_agree(sample, result, shortage);
    }
    if (doubt != nullptr) {
        return rf_cli_fail(-EIO, "import: %s", doubt);
    }
    return shortage != nullptr
               ? rf_cli_fail(-EIO,
                             "import: the sample is too small to tell the placements apart:%s",
                             shortage)
               : status;
}

static int parse_search(const struct cli_options *options, struct search *search)
{
    const char *placement = options->registration.placement;
    const char *tag = options->hash_tag;
    struct rf_error err;
    *search = (struct search){.list = options->servers,
                              .first = RF_PLACEMENT_SPEC(RF_PLACEMENT_V2),
                              .is_only_first = placement != nullptr};
    if (placement != nullptr && rf_placement_spec_parse(placement, &search->first, &err) < 0) {
        return rf_cli_fail(err.code, "%s", err.text);
    }
    struct rf_placement_spec stated = search->first;
    if (tag != nullptr) {
        const bool is_none = strcmp(tag, "none") == 0;
        if (rf_placement_spec_parse(is_none ? "ketama" : CLI_TEXT("ketama:tag=%s", tag), &stated,
                                    &err) < 0) {
            return rf_cli_fail(-EINVAL,
                               "-hash-tag %s: expected none, or two visible ASCII characters in "
                               "single quotes, such as '{}' or '$$'",
                               RF_QUOTED(tag));
        }
        const bool takes_tag =
            placement == nullptr || search->first.placement == RF_PLACEMENT_KETAMA;
        if (!has_tag(search->first, stated.hash_tag) &&
            !(takes_tag && has_tag(search->first, ""))) {
            return rf_cli_fail(-EINVAL, "-hash-tag %s contradicts -placement %s; leave one out",
                               RF_QUOTED(tag), RF_QUOTED(placement));
        }
    }
    /* A placement without a tag does not state that there is none: its user may not have looked. */
    search->is_tag_stated = tag != nullptr || !has_tag(stated, "");
    memcpy(search->tag, stated.hash_tag, sizeof(stated.hash_tag));
    return CLI_OK;
}

int rf_cli_import(const struct cli_options *options)
{
    static struct sample sample;
    static struct result result;
    struct search search;
    struct rf_error err;
    if (options->servers == nullptr) {
        return rf_cli_fail(-EINVAL, "import: -servers is missing; see regfast import --help");
    }
    const char *group = options->registration.group;
    if (group != nullptr && (strlen(group) >= REGFAST_NAME_SIZE || !rf_text_is_printable(group))) {
        return rf_cli_fail(-EINVAL, "-group %s: expected at most %d printable bytes",
                           RF_QUOTED(group), REGFAST_NAME_SIZE - 1);
    }
    int status = parse_search(options, &search);
    if (status != CLI_OK) {
        return status;
    }
    /* Without -placement, the list is checked as for ring_hash, which accepts the most. */
    const struct rf_placement_spec spec =
        search.is_only_first ? search.first : RF_PLACEMENT_SPEC(RF_PLACEMENT_RING_HASH);
    if (rf_cli_servers_init(&sample.servers, spec, options->servers, &err) < 0) {
        return rf_cli_fail(err.code, "option -servers: %s", err.text);
    }
    sample.server_keys = rf_alloc(sample.servers.count * sizeof(*sample.server_keys));
    status = read_sample(&sample, options->arguments[0]);
    if (status != CLI_OK) {
        return status;
    }
    /* The first search drops a wrong placement at its first miss, so it takes almost no time. */
    result.agree_count = sample.count;
    try_placements(&sample, &search, &result);
    if (result.ties == nullptr) {
        result.agree_count = 0;
        try_placements(&sample, &search, &result);
    }
    return report(options, &sample, &search, &result);
}
