/* SPDX-License-Identifier: MIT
 *
 * match.c - regfast match, with keys from the command line or standard input.
 *
 * Keys are looked up in batches, so memory stays bounded. Only -json keeps all results, because it
 * prints a single document. With -servers, a local ring answers instead of a registry.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/os/text_file.h"
#include "tools/common/table.h"
#include "tools/common/terminal.h"
#include "tools/regfast/print/failure.h"
#include "tools/regfast/program.h"
#include "tools/regfast/ring/group.h"
#include "tools/regfast/ring/servers.h"

constexpr int BATCH_MAX = 4096; /* keys; enough for several requests */

static const struct rf_column columns[] = {{"KEY", RF_TEXT},
                                           {"MEMBER", RF_TEXT},
                                           {"ADDR", RF_TEXT},
                                           {"NEXT OWNER", RF_TEXT},
                                           {"NEXT ADDR", RF_TEXT}};
static const struct rf_column choice_columns[] = {{"KEY", RF_TEXT},
                                                  {"MEMBER", RF_TEXT},
                                                  {"ADDR", RF_TEXT},
                                                  {"ZONE", RF_TEXT},
                                                  {"IS OWNER", RF_TEXT}};
static const struct rf_column server_columns[] = {{"KEY", RF_TEXT}, {"SERVER", RF_TEXT}};

struct batch {
    const struct cli_options *options;
    const char *group;
    struct cli_servers servers; /* zero without -servers */
    struct cli_ring listed;     /* these two: with -next-owner */
    struct cli_next_ring next;
    json_t *matches;       /* NULL without -json */
    bool is_terminal;      /* standard output is a terminal */
    struct rf_table table; /* used only on a terminal */
    size_t count;
    struct regfast_key keys[BATCH_MAX]; /* data is owned */
    struct regfast_owner owners[BATCH_MAX];
};

/* Returns NULL if the next ring is empty. */
static const struct regfast_member *find_next_owner(const struct batch *batch,
                                                    const struct regfast_key *key)
{
    const struct rf_ring *ring = batch->next.placed.ring;
    if (ring == nullptr) {
        return nullptr;
    }
    const uint64_t hash = rf_placement_spec_hash(batch->listed.spec, key->data, key->size);
    return rf_cli_ring_find(&batch->listed, rf_ring_member(ring, rf_ring_owner(ring, hash))->id);
}

static void print_row(struct batch *batch, const struct regfast_key *key, const char *const *cells,
                      size_t count)
{
    if (batch->is_terminal) {
        rf_table_add(&batch->table, "%.*s", (int)key->size, (const char *)key->data);
        for (size_t i = 0; i < count; i++) {
            rf_table_add(&batch->table, "%s", cells[i]);
        }
        return;
    }
    (void)fwrite(key->data, 1, key->size, stdout); /* not in the table: a key may have any bytes */
    for (size_t i = 0; i < count; i++) {
        rf_cli_print("\t%s", cells[i]);
    }
    putchar('\n');
}

static void print_match(struct batch *batch, size_t index)
{
    const struct regfast_key *key = &batch->keys[index];
    const struct regfast_owner *owner = &batch->owners[index];
    const struct regfast_member *next = find_next_owner(batch, key);
    const bool wants_next = batch->options->next_owner;
    const char *cells[] = {owner->id, owner->addr, next != nullptr ? next->id : "-",
                           next != nullptr ? next->addr : "-"};
    if (batch->matches == nullptr) {
        print_row(batch, key, cells, wants_next ? 4 : 2);
        return;
    }
    (void)json_array_append_new(
        batch->matches,
        rf_cli_json_with_token(
            json_pack("{s:o, s:o, s:o, s:I, s:o*}", "key", rf_cli_json_text(key->data, key->size),
                      "id", rf_cli_json_name(owner->id), "addr", rf_cli_json_name(owner->addr),
                      "version", (json_int_t)owner->version, "next_owner",
                      next != nullptr ? rf_cli_json_owner(next->id, next->addr)
                      : wants_next    ? json_null()
                                      : nullptr),
            owner->fencing_token));
}

static void print_server(struct batch *batch, const struct regfast_key *key)
{
    const char *server = rf_cli_servers_owner(&batch->servers, key->data, key->size);
    if (batch->matches == nullptr) {
        print_row(batch, key, &server, 1);
    } else {
        (void)json_array_append_new(
            batch->matches, json_pack("{s:o, s:o}", "key", rf_cli_json_text(key->data, key->size),
                                      "server", rf_cli_json_name(server)));
    }
}

static bool has_match_options(const struct cli_options *options)
{
    return options->spread || options->match.zone != nullptr || options->match.cost != 0;
}

/* Looks up one key with -zone or -spread, and prints the result. */
static int match_with(struct batch *batch, const struct regfast_key *key,
                      char error[REGFAST_ERROR_SIZE])
{
    struct regfast_match_options options = batch->options->match;
    options.size = sizeof(options);
    options.spread = batch->options->spread;
    struct regfast_choice choice;
    const int code = regfast_match_with(batch->options->client, batch->group, key->data, key->size,
                                        &options, &choice, error, REGFAST_ERROR_SIZE);
    if (code == 0 && batch->matches == nullptr) {
        const char *cells[] = {choice.member.id, choice.member.addr,
                               choice.zone[0] != '\0' ? choice.zone : "-",
                               choice.is_owner ? "yes" : "no"};
        print_row(batch, key, cells, 4);
    } else if (code == 0) {
        (void)json_array_append_new(batch->matches,
                                    json_pack("{s:o, s:o, s:o, s:I, s:s, s:b}", "key",
                                              rf_cli_json_text(key->data, key->size), "id",
                                              rf_cli_json_name(choice.member.id), "addr",
                                              rf_cli_json_name(choice.member.addr), "version",
                                              (json_int_t)choice.member.version, "zone",
                                              choice.zone, "is_owner", choice.is_owner));
    }
    return code;
}

/* Looks up the batched keys and prints the results. */
static int flush(struct batch *batch)
{
    char error[REGFAST_ERROR_SIZE];
    int code = 0;
    if (batch->servers.placed.ring != nullptr) {
        for (size_t i = 0; i < batch->count; i++) {
            print_server(batch, &batch->keys[i]);
        }
    } else if (has_match_options(batch->options)) {
        for (size_t i = 0; code == 0 && i < batch->count; i++) {
            code = match_with(batch, &batch->keys[i], error);
        }
    } else {
        code = regfast_match_many(batch->options->client, batch->group, batch->keys, batch->count,
                                  batch->owners, error, sizeof(error));
        for (size_t i = 0; code == 0 && i < batch->count; i++) {
            print_match(batch, i);
        }
    }
    for (size_t i = 0; i < batch->count; i++) {
        free((void *)batch->keys[i].data); /* allocated by add_key */
    }
    batch->count = 0;
    if (code < 0) {
        return rf_cli_fail_call(batch->options, batch->group, code, error);
    }
    if (batch->table.count > 0) {
        rf_table_print(&batch->table, stdout);
    }
    /* Stop now, because standard input may be endless. main reports the error. */
    return ferror(stdout) != 0 ? CLI_FAILED : CLI_OK;
}

static int add_key(struct batch *batch, const char *key, size_t size)
{
    if (size > REGFAST_KEY_SIZE_MAX) {
        return rf_cli_fail(-EINVAL, "key of %zu bytes: allowed 0..%d", size, REGFAST_KEY_SIZE_MAX);
    }
    char *copy = rf_alloc(size);
    memcpy(copy, key, size);
    batch->keys[batch->count++] = (struct regfast_key){copy, size};
    return batch->count == BATCH_MAX ? flush(batch) : CLI_OK;
}

/* Each line is a key, even an empty one. */
static int add_lines(struct batch *batch)
{
    static char line[REGFAST_KEY_SIZE_MAX + RF_LINE_EXTRA_SIZE];
    struct rf_lines lines = {.file = stdin, .text = line, .size_max = REGFAST_KEY_SIZE_MAX};
    struct rf_error err;
    int status = CLI_OK;
    int code = 0;
    while (status == CLI_OK && (code = rf_lines_next(&lines, &err)) == 1) {
        status = add_key(batch, line, lines.size);
    }
    if (code == -EILSEQ || code == RF_ELIMIT) {
        return rf_cli_fail(-EINVAL, "standard input, line %zu: %s", lines.number, err.text);
    }
    return code < 0 ? rf_cli_fail(-EIO, "cannot read standard input: %s", err.text) : status;
}

static int match_all(struct batch *batch, int keys_count, char **keys)
{
    int status = CLI_OK;
    for (int i = 0; status == CLI_OK && i < keys_count; i++) {
        status =
            strcmp(keys[i], "-") == 0 ? add_lines(batch) : add_key(batch, keys[i], strlen(keys[i]));
    }
    if (status != CLI_OK) {
        return status;
    }
    return flush(batch);
}

static int match_group(struct batch *batch)
{
    const struct cli_options *options = batch->options;
    if (options->registration.placement != nullptr) {
        return rf_cli_fail(-EINVAL,
                           "match: -placement needs -servers; a group has its own placement");
    }
    if (options->arguments_count == 1) {
        return rf_cli_fail(-EINVAL,
                           "match: 1 argument, expected GROUP KEY...; see regfast match --help");
    }
    batch->table = (struct rf_table){RF_TABLE(columns)};
    batch->group = options->arguments[0];
    int status = CLI_OK;
    if (options->next_owner) {
        status = rf_cli_ring_load(options, batch->group, &batch->listed);
        if (status == CLI_OK) {
            status =
                rf_cli_next_ring_build(&batch->listed, &(struct cli_ring_changes){}, &batch->next);
        }
    } else if (has_match_options(options)) {
        batch->table = (struct rf_table){RF_TABLE(choice_columns)};
    } else {
        batch->table.columns_count -= 2;
    }
    if (status == CLI_OK) {
        status = match_all(batch, options->arguments_count - 1, options->arguments + 1);
    }
    if (status == CLI_OK && options->json) {
        status = rf_cli_print_json(json_pack("{s:o, s:O}", "group", rf_cli_json_name(batch->group),
                                             "matches", batch->matches));
    }
    return status;
}

static int match_servers(struct batch *batch)
{
    const struct cli_options *options = batch->options;
    struct rf_placement_spec spec;
    struct rf_error err;
    if (options->next_owner) {
        return rf_cli_fail(-EINVAL, "match: -next-owner needs a group; leave out -servers");
    }
    if (options->registration.placement == nullptr) {
        return rf_cli_fail(-EINVAL, "match: -servers needs -placement, for example nginx");
    }
    if (rf_placement_spec_parse(options->registration.placement, &spec, &err) < 0) {
        return rf_cli_fail(err.code, "%s", err.text);
    }
    if (rf_cli_servers_init(&batch->servers, spec, options->servers, &err) < 0) {
        return rf_cli_fail(err.code, "option -servers: %s", err.text);
    }
    batch->table = (struct rf_table){RF_TABLE(server_columns)};
    int status = match_all(batch, options->arguments_count, options->arguments);
    if (status == CLI_OK && options->json) {
        status = rf_cli_print_json(json_pack(
            "{s:s, s:O}", "placement", RF_PLACEMENT_SPEC_TEXT(spec), "matches", batch->matches));
    }
    return status;
}

int rf_cli_match(const struct cli_options *options)
{
    if (has_match_options(options) && (options->servers != nullptr || options->next_owner)) {
        return rf_cli_fail(
            -EINVAL, "match: -zone and -spread cannot be combined with -servers or -next-owner");
    }
    static struct batch batch;
    batch.options = options;
    batch.is_terminal = !options->json && rf_terminal(stdout).is_tty;
    batch.matches = options->json ? json_array() : nullptr;
    return options->servers != nullptr ? match_servers(&batch) : match_group(&batch);
}
