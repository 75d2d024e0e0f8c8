/* SPDX-License-Identifier: MIT */
#include "tools/regfast/ring/servers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/alloc.h"
#include "core/base/countof.h"
#include "core/base/entries.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/value/member.h"
#include "tools/common/options.h"

/* Above this weight, the ring would differ from that of the original program. */
static uint32_t weight_max(enum rf_placement placement)
{
    if (placement == RF_PLACEMENT_NGINX || placement == RF_PLACEMENT_UHASHRING) {
        return RF_REPLICAS_MAX / 160;
    }
    if (placement == RF_PLACEMENT_KETAMA_PLAIN) {
        return RF_REPLICAS_MAX / 100;
    }
    return rf_placement_is_haproxy(placement) ? 256 : RF_REPLICAS_MAX;
}

/* Ends `text` at its last `mark`, and returns what followed. Returns NULL if there is no mark. */
static char *cut_last(char *text, char mark)
{
    char *found = strrchr(text, mark);
    if (found != nullptr) {
        *found++ = '\0';
    }
    return found;
}

static bool is_name(const char *text)
{
    return text[0] != '\0' && strlen(text) <= RF_NAME_SIZE_MAX && rf_text_is_printable(text);
}

static bool has_hash_key(const struct cli_servers *servers, const char *hash_key)
{
    for (size_t i = 0; i < servers->count; i++) {
        if (rf_text_is_equal(servers->members[i].hash_key, hash_key)) {
            return true;
        }
    }
    return false;
}

/* Ends `text` before a final ":NUMBER", and returns that number. Returns -1 if there is none. */
static long cut_number(char *text)
{
    const char *colon = strrchr(text, ':');
    if (colon == nullptr || colon[1] == '\0' ||
        colon[1 + strspn(colon + 1, "0123456789")] != '\0') {
        return -1;
    }
    return strtol(cut_last(text, ':'), nullptr, 10);
}

/*
 * Whether `entry` begins like a server of twemproxy, as HOST:PORT:WEIGHT or PATH:WEIGHT. Names that
 * look similar are a hash key that ends in 11211, libmemcached's PATH:0, and HAProxy's IPv6:PORT.
 */
static bool has_weight_after_colon(enum rf_placement placement, const char *entry)
{
    char host[RF_NAME_SIZE_MAX + 1];
    snprintf(host, sizeof(host), "%.*s", (int)strcspn(entry, " =@"), entry);
    const long weight = cut_number(host);
    if (weight < 0 || weight == 11211) {
        return false;
    }
    if (host[0] == '/') {
        return placement == RF_PLACEMENT_KETAMA && weight > 0;
    }
    const long port = cut_number(host);
    if (host[0] != '[' && strchr(host, ':') != nullptr) {
        return placement == RF_PLACEMENT_KETAMA && rf_host_is_ip(host) && port >= IPPORT_RESERVED &&
               weight < IPPORT_RESERVED;
    }
    return port >= 0;
}

/* Refuses text from a proxy's configuration, which would become a name and give other owners. */
static int check_entry(enum rf_placement placement, const char *entry, struct rf_error *err)
{
    static const char *const separators[] = {" ",      "\t",     "\n",     ";",      "\"",
                                             "\u00a0", "\u3000", "\uff0c", "\u2018", "\u201c"};
    if (has_weight_after_colon(placement, entry)) {
        return rf_error_set(err, -EINVAL,
                            "server %s has its weight after a colon; write twemproxy's "
                            "HOST:PORT:WEIGHT NAME as HOST:PORT=WEIGHT@NAME",
                            RF_QUOTED(entry));
    }
    const bool is_bracketed =
        entry[0] == '[' && rf_ip_parse(entry + 1, strcspn(entry + 1, "]%"), (uint32_t[4]){}) == 0;
    if (entry[0] == '\'' || is_bracketed || rf_text_is_padded(entry)) {
        return rf_error_set(err, -EINVAL,
                            "server %s has a quote, a bracket or an invisible character at one "
                            "end; write only the servers, with commas between them",
                            RF_QUOTED(entry));
    }
    for (size_t i = 0; i < RF_COUNTOF(separators); i++) {
        if (strstr(entry, separators[i]) != nullptr) {
            return rf_error_set(err, -EINVAL,
                                "server %s contains %s; write each as SERVER[=WEIGHT][@HASH_KEY], "
                                "with commas between them",
                                RF_QUOTED(entry), i == 0 ? "a space" : RF_QUOTED(separators[i]));
        }
    }
    return 0;
}

/* Appends the server `id`, which is still followed by its weight and hash key. */
static int add_server(struct cli_servers *servers, char *id, struct rf_error *err)
{
    const enum rf_placement placement = servers->spec.placement;
    if (check_entry(placement, id, err) < 0) {
        return -EINVAL;
    }
    const char *hash_key = cut_last(id, '@');
    const char *weight_text = cut_last(id, '=');
    uint64_t weight = rf_placement_is_by_id(placement) ? RF_REPLICAS_DEFAULT : 1;
    if (weight_text != nullptr &&
        rf_options_parse_number("weight", weight_text, 0, weight_max(placement), &weight, err) <
            0) {
        return -EINVAL;
    }
    if (weight_text == nullptr && hash_key != nullptr && strchr(hash_key, '=') != nullptr) {
        return rf_error_set(err, -EINVAL, "server %s: write =WEIGHT before @HASH_KEY",
                            RF_QUOTED(id));
    }
    if (!is_name(id) || (hash_key != nullptr && !is_name(hash_key))) {
        return rf_error_set(err, -EINVAL, "server %s: name and hash key need 1..%d printable bytes",
                            RF_QUOTED(id), RF_NAME_SIZE_MAX);
    }
    if (rf_cli_servers_find(servers, id) < servers->count) {
        return rf_error_set(err, -EINVAL, "server %s is listed twice", RF_QUOTED(id));
    }
    const bool needs_number =
        (placement == RF_PLACEMENT_HAPROXY || placement == RF_PLACEMENT_HAPROXY_3_0) &&
        id[strspn(id, "0123456789")] != '\0';
    if (hash_key == nullptr && !needs_number) {
        hash_key = id;
    }
    if (hash_key != nullptr && has_hash_key(servers, hash_key)) {
        return rf_error_set(err, -EINVAL,
                            "server %s: another server has the hash key %s. List a name with "
                            "several addresses only once",
                            RF_QUOTED(id), RF_QUOTED(hash_key));
    }
    servers->members[servers->count++] =
        (struct rf_weighted_member){id, hash_key, (uint32_t)weight, nullptr, nullptr};
    return 0;
}

/* Numbers the servers without a hash key as HAProxy does: by position, skipping numbers in use. */
static void number_servers(struct cli_servers *servers)
{
    size_t number = 0;
    for (size_t i = 0; i < servers->count; i++) {
        do {
            snprintf(servers->numbers[i], sizeof(servers->numbers[i]), "%zu", ++number);
        } while (servers->members[i].hash_key == nullptr &&
                 has_hash_key(servers, servers->numbers[i]));
        if (servers->members[i].hash_key == nullptr) {
            servers->members[i].hash_key = servers->numbers[i];
        }
    }
}

int rf_cli_servers_init(struct cli_servers *servers, struct rf_placement_spec spec,
                        const char *list, struct rf_error *err)
{
    const size_t count_max = strlen(list) / 2 + 1; /* an entry and its comma take two bytes */
    *servers = (struct cli_servers){.spec = spec,
                                    .members = rf_alloc(count_max * sizeof(*servers->members)),
                                    .text = rf_strdup(list),
                                    .numbers = rf_alloc(count_max * sizeof(*servers->numbers))};
    struct rf_entries entries = rf_entries(list);
    const char *entry;
    size_t size;
    int code = 0;
    while (code == 0 && (code = rf_entries_next(&entries, &entry, &size, err)) > 0) {
        char *copy = servers->text + (entry - list);
        copy[size] = '\0';
        code = add_server(servers, copy, err);
    }
    if (code < 0) {
        return code;
    }
    number_servers(servers);
    code = rf_weighted_ring_init(spec, servers->members, servers->count, &servers->placed, err);
    return code == 0 && servers->placed.ring == nullptr
               ? rf_error_set(err, -EINVAL, "all weights are 0; at least one must be positive")
               : code;
}

/* Writes another hash key that the proxy may have for `member`. Returns its kind, or 0 if none. */
static unsigned vary_port(enum rf_placement placement, const struct rf_weighted_member *member,
                          char ret_key[CLI_PORT_KEY_SIZE])
{
    const char *name = member->hash_key;
    char *end = stpcpy(ret_key, name);
    const long port = cut_number(ret_key);
    if ((placement == RF_PLACEMENT_KETAMA || placement == RF_PLACEMENT_KETAMA_PLAIN) &&
        port == 11211) {
        (void)stpcpy(stpcpy(ret_key, name), ":11211");
        return name == member->id ? 1 : 2;
    }
    if (placement != RF_PLACEMENT_NGINX || port >= 0) {
        return placement == RF_PLACEMENT_NGINX && port == 80 ? 1 : 0;
    }
    char id[RF_NAME_SIZE_MAX + 1];
    const long id_port = cut_number(strcpy(id, member->id));
    if (id_port < 0 || id_port > UINT16_MAX) {
        return 0;
    }
    snprintf(end, sizeof(":65535"), ":%u", (uint16_t)id_port);
    return id_port == 80 ? 2 : 4;
}

/* As vary_port, for the servers whose hash key matters and stays valid. */
static unsigned port_kind(const struct cli_servers *servers, size_t index,
                          char ret_key[CLI_PORT_KEY_SIZE])
{
    const unsigned kind = vary_port(servers->spec.placement, &servers->members[index], ret_key);
    return servers->members[index].weight > 0 && is_name(ret_key) ? kind : 0;
}

unsigned rf_cli_servers_port_kinds(const struct cli_servers *servers)
{
    unsigned kinds = 0;
    for (size_t i = 0; i < servers->count; i++) {
        kinds |= port_kind(servers, i, (char[CLI_PORT_KEY_SIZE]){""});
    }
    return kinds;
}

int rf_cli_servers_vary_ports(struct cli_servers *servers, unsigned kinds, struct rf_error *err)
{
    servers->port_keys = rf_alloc(servers->count * sizeof(*servers->port_keys));
    for (size_t i = 0; i < servers->count; i++) {
        if ((kinds & port_kind(servers, i, servers->port_keys[i])) != 0) {
            servers->members[i].hash_key = servers->port_keys[i];
        }
    }
    rf_weighted_ring_fini(&servers->placed);
    return rf_weighted_ring_init(servers->spec, servers->members, servers->count, &servers->placed,
                                 err);
}

void rf_cli_servers_fini(struct cli_servers *servers)
{
    rf_weighted_ring_fini(&servers->placed);
    free(servers->members);
    free(servers->text);
    free(servers->numbers);
    free(servers->port_keys);
}

size_t rf_cli_servers_find(const struct cli_servers *servers, const char *id)
{
    size_t index = 0;
    while (index < servers->count && strcmp(servers->members[index].id, id) != 0) {
        index++;
    }
    return index;
}

const char *rf_cli_servers_owner(const struct cli_servers *servers, const void *key, size_t size)
{
    const uint64_t hash = rf_placement_spec_hash(servers->spec, key, size);
    return rf_ring_member(servers->placed.ring, rf_ring_owner(servers->placed.ring, hash))->id;
}
