/* SPDX-License-Identifier: MIT */
#include "client/connection/registries.h"

#include <errno.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/backoff.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/value/entries.h"

enum {
    SERVER_PORT_DEFAULT = 9800, /* the registry's default client port */
    /* Upper limits. Jitter shortens a delay by up to half, so the means are near 50 ms and 2 s. */
    BACKOFF_MS_FIRST = RF_REGISTRY_BACKOFF_MS_MIN * 3 / 2,
    BACKOFF_MS_LAST = RF_REGISTRY_BACKOFF_MS_MAX * 3 / 2,
};

static int entry_init(struct rf_registry *entry, const char *text, size_t size,
                      struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    *entry = (struct rf_registry){.is_configured = true};
    if (size >= sizeof(entry->text)) {
        return rf_error_set(err, -EINVAL, "registry %s: %zu bytes, allowed %zu",
                            rf_text_quote(text, quoted), size, sizeof(entry->text) - 1);
    }
    memcpy(entry->text, text, size);
    entry->text[size] = '\0';
    int code = rf_host_port_parse(entry->text, SERVER_PORT_DEFAULT, &entry->host_port, err);
    return code < 0 ? rf_error_prefix(err, code, "registry") : 0;
}

static void entry_add(struct rf_registries *registries, const struct rf_registry *from)
{
    RF_ASSERT(registries->count < RF_REGISTRIES_MAX);
    struct rf_registry *entry = &registries->entries[registries->count++];
    *entry = *from;
    entry->rank =
        registries->in_order ? registries->ranked++ : rf_random_next(&registries->random) >> 1;
    if (!entry->is_configured) {
        entry->rank |= UINT64_C(1) << 63; /* after all configured registries */
    }
}

int rf_registries_init(struct rf_registries *registries, const char *text, bool in_order,
                       uint64_t seed, struct rf_error *err)
{
    registries->random = (struct rf_random){seed};
    registries->in_order = in_order;
    registries->ranked = 0;
    registries->count = 0;
    if (text == NULL || text[0] == '\0') {
        return rf_error_set(err, -EINVAL, "no registry given: expected HOST:PORT,...");
    }
    struct rf_entries entries = rf_entries(text);
    const char *entry;
    size_t size;
    int code;
    while ((code = rf_entries_next(&entries, &entry, &size, err)) == 1) {
        if (registries->count == RF_REGISTRIES_CONFIGURED_MAX) {
            return rf_error_set(err, -EINVAL, "more than %d registries",
                                RF_REGISTRIES_CONFIGURED_MAX);
        }
        struct rf_registry given;
        code = entry_init(&given, entry, size, err);
        if (code < 0) {
            return code;
        }
        entry_add(registries, &given);
    }
    return code < 0 ? rf_error_prefix(err, code, "registries") : 0;
}

void rf_registries_discovery_begin(struct rf_registries *registries)
{
    for (size_t i = 0; i < registries->count; i++) {
        registries->entries[i].is_discovered = false;
    }
}

void rf_registries_discovery_add(struct rf_registries *registries, const char *text)
{
    struct rf_registry discovered;
    if (entry_init(&discovered, text, strlen(text), NULL) < 0) {
        return;
    }
    for (size_t i = 0; i < registries->count; i++) {
        const struct rf_host_port *known = &registries->entries[i].host_port;
        if (known->port == discovered.host_port.port &&
            strcmp(known->host, discovered.host_port.host) == 0) {
            registries->entries[i].is_discovered =
                true; /* the spelling may differ, e.g. without the port */
            return;
        }
    }
    if (registries->count < RF_REGISTRIES_MAX) {
        discovered.is_configured = false;
        discovered.is_discovered = true;
        entry_add(registries, &discovered);
    }
}

struct rf_registry *rf_registries_discovery_end(struct rf_registries *registries,
                                                struct rf_registry *current)
{
    struct rf_registry *ret = NULL;
    size_t count = registries->count;
    registries->count = 0;
    for (size_t i = 0; i < count; i++) {
        struct rf_registry *from = &registries->entries[i];
        if (!from->is_configured && !from->is_discovered && from != current) {
            continue;
        }
        struct rf_registry *to = &registries->entries[registries->count++];
        if (from == current) {
            ret = to;
        }
        if (from != to) {
            *to = *from;
        }
    }
    RF_ASSERT((ret == NULL) == (current == NULL)); /* the current entry is kept */
    RF_ASSERT(registries->count > 0);              /* configured entries are kept too */
    return ret;
}

const struct rf_registry *rf_registries_next_const(const struct rf_registries *registries)
{
    RF_ASSERT(registries->count > 0);
    const struct rf_registry *next = &registries->entries[0];
    for (size_t i = 1; i < registries->count; i++) {
        const struct rf_registry *entry = &registries->entries[i];
        if (entry->failed_ns < next->failed_ns ||
            (entry->failed_ns == next->failed_ns && entry->rank < next->rank)) {
            next = entry;
        }
    }
    return next;
}

struct rf_registry *rf_registries_next(struct rf_registries *registries)
{
    return (struct rf_registry *)rf_registries_next_const(registries);
}

static bool is_listed(const struct rf_registries *registries, const struct rf_registry *registry)
{
    return registry >= registries->entries && registry < registries->entries + registries->count;
}

bool rf_registries_mark_incomplete(const struct rf_registries *registries,
                                   struct rf_registry *registry, uint64_t now_ns)
{
    RF_ASSERT(is_listed(registries, registry));
    registry->avoid_until_ns = now_ns + RF_REGISTRY_AVOID_MS * RF_MS;
    registry->state = RF_CLUSTER_UNAVAILABLE;
    for (size_t i = 0; i < registries->count; i++) {
        const struct rf_registry *other = &registries->entries[i];
        if (other != registry && other->avoid_until_ns <= now_ns && other->backoff_ns <= now_ns) {
            return true;
        }
    }
    return false;
}

bool rf_registries_mark_state(const struct rf_registries *registries, struct rf_registry *registry,
                              enum rf_cluster_state state, uint64_t now_ns)
{
    RF_ASSERT(is_listed(registries, registry) && state != RF_CLUSTER_CURRENT);
    registry->state = state;
    if (registry->avoid_until_ns <= now_ns) {
        registry->avoid_until_ns = now_ns + RF_REGISTRY_AVOID_MS * RF_MS;
        return true;
    }
    for (size_t i = 0; i < registries->count; i++) {
        const struct rf_registry *other = &registries->entries[i];
        if (other->avoid_until_ns > now_ns && other->state != RF_CLUSTER_CURRENT &&
            other->state < state) {
            return true;
        }
    }
    return false;
}

void rf_registries_postpone_unproven(struct rf_registries *registries, uint64_t now_ns)
{
    for (size_t i = 0; i < registries->count; i++) {
        struct rf_registry *entry = &registries->entries[i];
        if (!entry->is_configured && !entry->has_answered) {
            entry->failed_ns = now_ns + 1; /* after the registry that is failing now */
        }
    }
}

void rf_registries_failed(struct rf_registries *registries, struct rf_registry *registry,
                          uint64_t up_ns, uint64_t now_ns)
{
    RF_ASSERT(is_listed(registries, registry));
    if (up_ns > 0 && now_ns - up_ns >= RF_REGISTRY_BACKOFF_MS_MAX * RF_MS) {
        registry->failures = 0;
    }
    registry->failed_ns = now_ns;
    registry->backoff_ns = now_ns + rf_backoff_ns(registry->failures++, BACKOFF_MS_FIRST * RF_MS,
                                                  BACKOFF_MS_LAST * RF_MS, &registries->random);
}
