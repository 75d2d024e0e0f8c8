/* SPDX-License-Identifier: MIT
 *
 * print.c - output shared by the commands: errors, tables and JSON.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/replica/member_list.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/value/meta.h"
#include "core/value/pins.h"
#include "tools/common/terminal.h"
#include "tools/regfast/program.h"

/* Escapes control characters, because names come from untrusted peers. */
static void RF_PRINTF(2, 0) print_escaped(FILE *stream, const char *format, va_list args)
{
    char *text = nullptr;
    char *escaped =
        RF_MUST(vasprintf(&text, format, args) < 0 ? nullptr : rf_text_escape(text, "\n\t"));
    fputs(escaped, stream); /* main checks for errors */
    free(escaped);
    free(text);
}

void rf_cli_print(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print_escaped(stdout, format, args);
    va_end(args);
}

int rf_cli_fail(int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)fflush(stdout); /* keep the order of the two streams */
    fputs("regfast: ", stderr);
    print_escaped(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
    switch (code) {
    case -EINVAL: /* also the library's code for an invalid name or key */
        return CLI_USAGE;
    case REGFAST_ENOTFOUND:
        return CLI_NOT_FOUND;
    case REGFAST_EUNAVAILABLE:
    case -ETIMEDOUT:
        return CLI_UNAVAILABLE;
    case REGFAST_EUNAUTHENTICATED:
    case REGFAST_EDENIED:
    case REGFAST_ETLS:
        return CLI_REFUSED;
    default:
        return CLI_FAILED;
    }
}

json_t *rf_cli_json_text(const void *text, size_t size)
{
    static const char replacement[] = "\xef\xbf\xbd"; /* U+FFFD */
    json_t *string = json_stringn(text, size);
    if (string != nullptr) {
        return string;
    }
    char *again = rf_alloc(3 * size);
    size_t used = 0;
    for (size_t i = 0; i < size; i++) {
        unsigned char byte = ((const unsigned char *)text)[i];
        if (byte < 0x80) {
            again[used++] = (char)byte;
        } else {
            memcpy(again + used, replacement, 3);
            used += 3;
        }
    }
    string = json_stringn(again, used);
    free(again);
    return string;
}

json_t *rf_cli_json_digest(uint64_t digest)
{
    return json_sprintf("%016" PRIx64, digest);
}

json_t *rf_cli_json_with_token(json_t *object, uint64_t token)
{
    if (token != 0) {
        (void)json_object_set_new(object, "fencing_token", json_integer((json_int_t)token));
    }
    return object;
}

json_t *rf_cli_json_name(const char *name)
{
    return rf_cli_json_text(name, strlen(name));
}

json_t *rf_cli_json_owner(const char *id, const char *addr)
{
    return json_pack("{s:o, s:o}", "id", rf_cli_json_name(id), "addr", rf_cli_json_name(addr));
}

/* As in the HTTP API, a time is text, under its name without "_ms". */
static void set_field(json_t *object, const struct rf_member *member, const struct rf_field *field)
{
    char text[RF_TIME_TEXT_SIZE];
    if (field->type == RF_FIELD_TIME) {
        (void)json_object_setn_new(
            object, field->name, strlen(field->name) - 3,
            json_string(rf_clock_format(rf_field_number(field, member), text)));
    } else if (field->type == RF_FIELD_TEXT || field->type == RF_FIELD_ENUM) {
        (void)json_object_set_new(object, field->name,
                                  rf_cli_json_name(rf_field_text(field, member)));
    } else {
        (void)json_object_set_new(object, field->name,
                                  json_integer((json_int_t)rf_field_number(field, member)));
    }
}

struct rf_member rf_cli_with_meta(const struct regfast_member *member, char meta[RF_META_TEXT_SIZE])
{
    struct rf_member whole = rf_member_from_public(member);
    char *at = meta;
    for (size_t i = 0; i < member->meta_count; i++) {
        at = stpcpy(stpcpy(at, member->meta[i].key), "="); /* the library has checked the size */
        at = stpcpy(stpcpy(at, member->meta[i].value), "\n");
    }
    whole.meta = at == meta ? nullptr : meta;
    return whole;
}

enum rf_handover_problem rf_cli_handover_problem_kind(const struct regfast_member *member)
{
    char meta[RF_META_TEXT_SIZE];
    const struct rf_member whole = rf_cli_with_meta(member, meta);
    return rf_member_handover_problem(&whole);
}

bool rf_cli_is_joining(const struct regfast_member *member)
{
    char meta[RF_META_TEXT_SIZE];
    const struct rf_member whole = rf_cli_with_meta(member, meta);
    return rf_member_is_joining(&whole);
}

const char *rf_cli_state(const struct regfast_member *member)
{
    return rf_cli_is_joining(member) ? "joining" : regfast_member_state_name(member->state);
}

const char *rf_cli_reason(const struct regfast_member *member)
{
    return rf_cli_is_joining(member) ? "joining" : regfast_reason_name(member->reason);
}

json_t *rf_cli_json_member(const struct regfast_member *member)
{
    json_t *object = json_pack(
        "{s:o, s:o, s:I, s:o*, s:s, s:s, s:b}", "id", rf_cli_json_name(member->id), "addr",
        rf_cli_json_name(member->addr), "weight", (json_int_t)member->weight, "next_weight",
        member->next_weight >= 0 ? json_integer(member->next_weight) : nullptr, "state",
        regfast_member_state_name(member->state), "health", regfast_health_name(member->health),
        "in_ring", member->in_ring);
    const struct rf_member fields = rf_member_from_public(member);
    RF_FIELD_EACH(field, rf_member_fields, RF_FIELD_LISTED) {
        if (rf_member_shows(&fields, field)) {
            set_field(object, &fields, field);
        }
    }
    if (member->pins != nullptr) {
        json_t *pins = json_array();
        for (const char *at = member->pins; *at != '\0'; at += RF_PIN_DIGITS) {
            (void)json_array_append_new(pins, json_stringn(at, RF_PIN_DIGITS));
        }
        (void)json_object_set_new(object, "pins", pins);
    }
    const char *problem = rf_handover_problem_name(rf_cli_handover_problem_kind(member));
    if (problem != nullptr) {
        (void)json_object_set_new(object, "handover_problem", json_string(problem));
    }
    json_t *meta = json_object();
    for (size_t i = 0; i < member->meta_count; i++) {
        (void)json_object_set_new(meta, member->meta[i].key,
                                  rf_cli_json_name(member->meta[i].value));
    }
    (void)json_object_set_new(object, "meta", meta);
    return object;
}

void rf_cli_add_reason(struct rf_table *table, const struct regfast_member *member)
{
    char next[sizeof(", next weight 2147483647")] = "";
    if (member->next_weight >= 0) {
        snprintf(next, sizeof(next), ", next weight %d", member->next_weight);
    }
    rf_table_add(table, "%s%s%s%s%s%s", rf_cli_reason(member), next,
                 member->marked_weight != 0 ? ", weight set" : "",
                 member->pins != nullptr ? ", pins" : "", member->output != nullptr ? ": " : "",
                 member->output != nullptr ? member->output : "");
}

/* The labels of the exclusive handover are meant for the libraries. Scripts still get them. */
static bool is_shown(const char *key)
{
    static const char *const internal[] = {RF_HANDOVER_KEY, RF_HANDOVER_PROBLEM_KEY,
                                           "exclusive-secret", "exclusive-version"};
    for (size_t i = 0; i < RF_COUNTOF(internal); i++) {
        if (strcmp(key, internal[i]) == 0) {
            return !rf_terminal(stdout).is_tty;
        }
    }
    return true;
}

bool rf_cli_shows_meta(const struct regfast_member *member)
{
    for (size_t i = 0; i < member->meta_count; i++) {
        if (is_shown(member->meta[i].key)) {
            return true;
        }
    }
    return false;
}

void rf_cli_add_meta(struct rf_table *table, const struct regfast_member *member)
{
    char text[RF_META_TEXT_SIZE] = "-";
    char *at = text;
    for (size_t i = 0; i < member->meta_count; i++) { /* the library has checked the size */
        if (is_shown(member->meta[i].key)) {
            at = stpcpy(at, at == text ? "" : ",");
            at = stpcpy(stpcpy(stpcpy(at, member->meta[i].key), "="), member->meta[i].value);
        }
    }
    rf_table_add(table, "%s", text);
}

const char *rf_cli_zone(const struct regfast_member *member)
{
    return rf_public_meta_zone(member->meta, member->meta_count);
}

const char *rf_cli_health(const struct regfast_member *member)
{
    const bool is_running =
        member->state != REGFAST_MEMBER_LEFT && member->state != REGFAST_MEMBER_FAILED;
    return is_running ? regfast_health_name(member->health) : "-";
}

void rf_cli_add_since(struct rf_table *table, uint64_t since_ms)
{
    static const struct {
        uint64_t s;
        const char *name;
    } units[] = {{86400, "d"}, {3600, "h"}, {60, "m"}, {1, "s"}};
    char text[RF_TIME_TEXT_SIZE];
    if (!rf_terminal(stdout).is_tty) {
        rf_table_add(table, "%s", rf_clock_format(since_ms, text));
        return;
    }
    const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
    const uint64_t age_s = (now_ms - rf_earlier(now_ms, since_ms)) / 1000;
    size_t i = 0;
    while (units[i].s > 1 && age_s < units[i].s) {
        i++;
    }
    rf_table_add(table, "%" PRIu64 "%s", age_s / units[i].s, units[i].name);
}

int rf_cli_print_json(json_t *document)
{
    if (document == nullptr) {
        return rf_cli_fail(-EIO, "cannot print the result as JSON");
    }
    (void)json_dumpf(document, stdout, CLI_JSON_FLAGS); /* main checks for errors */
    json_decref(document);
    putchar('\n');
    return CLI_OK;
}
