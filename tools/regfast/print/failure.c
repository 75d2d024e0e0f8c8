/* SPDX-License-Identifier: MIT */
#include "tools/regfast/print/failure.h"

#include <errno.h>
#include <string.h>

#include "core/base/entries.h"
#include "core/base/text.h"
#include "tools/common/suggest.h"
#include "tools/regfast/print/gossip_port.h"
#include "tools/regfast/print/sentence.h"

constexpr int GROUPS_NAMED_MAX = 5; /* a longer list does not help */
constexpr int NAMES_SIZE = 256;
constexpr int ADDRESS_SIZE = RF_HOST_SIZE_MAX + 16; /* HOST:PORT */

/* ---- no such group ---- */

/* "'a', 'b' and 'c'". */
static void join_names(const struct regfast_group_list *list, char ret_names[NAMES_SIZE])
{
    size_t used = 0;
    for (size_t i = 0; i < list->count; i++) {
        const char *before = i == 0 ? "" : i + 1 == list->count ? " and " : ", ";
        used += (size_t)snprintf(ret_names + used, NAMES_SIZE - used, "%s%s", before,
                                 RF_QUOTED(list->groups[i]->name));
        if (used >= NAMES_SIZE) {
            return; /* truncated */
        }
    }
}

static int fail_no_group(const char *server, const char *group,
                         const struct regfast_group_list *list)
{
    char names[NAMES_SIZE] = "";
    const char **known = rf_alloc(list->count * sizeof(known[0]));
    for (size_t i = 0; i < list->count; i++) {
        known[i] = list->groups[i]->name;
    }
    const char *meant = rf_suggest(group, known, list->count, sizeof(known[0]));
    free(known);
    const char *quoted = RF_QUOTED(group);
    if (meant != nullptr) {
        return rf_cli_fail(REGFAST_ENOTFOUND, "%s has no group %s; did you mean '%s'?", server,
                           quoted, meant);
    }
    if (list->count == 0 || list->count > GROUPS_NAMED_MAX) {
        return rf_cli_fail(REGFAST_ENOTFOUND, "%s has no group %s; regfast groups lists all %zu",
                           server, quoted, list->count);
    }
    join_names(list, names);
    return rf_cli_fail(REGFAST_ENOTFOUND, "%s has no group %s; its groups are %s", server, quoted,
                       names);
}

/* The group does not exist, or its ring is empty. */
static int fail_group(struct regfast_client *client, const char *group, const char *error)
{
    struct regfast_group_list *list;
    if (regfast_groups(client, &list, nullptr, 0) < 0) {
        return rf_cli_fail(REGFAST_ENOTFOUND, "%s", error);
    }
    bool exists = false;
    for (size_t i = 0; i < list->count; i++) {
        exists = exists || strcmp(list->groups[i]->name, group) == 0;
    }
    const char *server = regfast_last_registry(client);
    int status =
        exists
            ? rf_cli_fail(
                  REGFAST_ENOTFOUND,
                  "group '%s' has no member in its ring; regfast members %s%s shows their states",
                  group, group[0] == '-' ? "-- " : "", CLI_WORD(group))
            : fail_no_group(server, group, list);
    regfast_group_list_free(list);
    return status;
}

/* ---- no registry ---- */

/*
 * Probes each entry of -registries until one speaks gossip. `ret_address` is the last one probed.
 */
static enum cli_listener find_gossip(const char *servers, char ret_address[ADDRESS_SIZE])
{
    enum cli_listener listener = CLI_LISTENER_UNKNOWN;
    struct rf_entries entries = rf_entries(servers);
    const char *entry;
    size_t size;
    while (listener != CLI_LISTENER_GOSSIP &&
           rf_entries_next(&entries, &entry, &size, nullptr) == 1) {
        struct rf_host_port host_port;
        snprintf(ret_address, ADDRESS_SIZE, "%.*s", (int)size, entry);
        listener = rf_host_port_parse(ret_address, CLI_PORT_DEFAULT, &host_port, nullptr) < 0
                       ? CLI_LISTENER_UNKNOWN
                       : rf_cli_find_listener(&host_port);
    }
    return listener;
}

static int fail_registry(const struct cli_options *options, int code, const char *error)
{
    char address[ADDRESS_SIZE];
    switch (find_gossip(options->server, address)) {
    case CLI_LISTENER_GOSSIP:
        return rf_cli_fail(
            REGFAST_EUNAVAILABLE,
            "%s is a gossip address; clients use port %d, or the port of the registry's -addr",
            address, CLI_PORT_DEFAULT);
    case CLI_LISTENER_NONE:
        return rf_cli_fail(
            code,
            "%s; is a registry running there? 'registry' starts one, -registries selects another",
            error);
    case CLI_LISTENER_UNKNOWN:
        break;
    }
    if (code == -ETIMEDOUT) {
        return rf_cli_fail(code,
                           "%s; is the registry suspended or overloaded, or out of file "
                           "descriptors? -registries selects another",
                           error);
    }
    return rf_cli_fail(code, "%s", error);
}

int rf_cli_fail_call(const struct cli_options *options, const char *group, int code,
                     const char *error)
{
    if (code == REGFAST_ENOTFOUND && group != nullptr) {
        return fail_group(options->client, group, error);
    }
    if (code == REGFAST_EUNAVAILABLE || code == -ETIMEDOUT || code == REGFAST_EMALFORMED) {
        return fail_registry(options, code, error);
    }
    return rf_cli_fail(code, "%s", error);
}
