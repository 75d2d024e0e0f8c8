/* SPDX-License-Identifier: MIT */
#include "client/c/connection/registries.h"

#include <errno.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/backoff.h"
#include "core/base/clock.h"
#include "core/base/entries.h"
#include "core/base/text.h"

constexpr int SERVER_PORT_DEFAULT = 9800; /* the registry's default client port */
/* Upper limits. Jitter shortens a delay by up to half, so the means are near 50 ms and 2 s. */
constexpr int BACKOFF_MS_FIRST = RF_REGISTRY_BACKOFF_MS_MIN * 3 / 2;
constexpr int BACKOFF_MS_LAST = RF_REGISTRY_BACKOFF_MS_MAX * 3 / 2;

/* Its times keep a free entry from being chosen. */
static const struct rf_registry free_entry = {.failed_ns = UINT64_MAX, .backoff_ns = UINT64_MAX};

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
    int code = rf_host_port_parse_entry(entry->text, SERVER_PORT_DEFAULT, &entry->host_port, err);
    return code < 0 ? rf_error_prefix(err, code, "registry") : 0;
}

static void entry_add(struct rf_registries *registries, const struct rf_registry *from)
{
    RF_ASSERT(registries->count < RF_REGISTRIES_MAX);
    struct rf_registry *entry = registries->entries;
    while (entry->text[0] != '\0') {
        entry++;
    }
    *entry = *from;
    registries->count++;
    entry->rank =
        registries->in_order ? registries->ranked++ : rf_random_next(&registries->random) >> 1;
    entry->name.shuffle_seed = registries->in_order ? 0 : entry->rank;
    if (entry->is_configured) {
        entry->trusted_host =
            entry->host_port.host[0] != '\0' ? entry->host_port.host : "localhost";
        registries->configured_count++;
    } else {
        entry->rank |= UINT64_C(1) << 63; /* after all configured registries */
    }
}

int rf_registries_init(struct rf_registries *registries, const char *text, bool in_order,
                       uint64_t seed, struct rf_error *err)
{
    *registries = (struct rf_registries){.random = {seed}, .in_order = in_order};
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        registries->entries[i] = free_entry;
    }
    if (text == nullptr || text[0] == '\0') {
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

void rf_registries_fini(struct rf_registries *registries)
{
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        rf_name_end_lookup(&registries->entries[i].name);
    }
}

/* Parses the next valid line of `list`. Returns false at its end. */
static bool take_listed(struct rf_slice *list, struct rf_registry *ret_entry)
{
    const uint8_t *end;
    while (list->size > 0 && (end = memchr(list->data, '\n', list->size)) != nullptr) {
        const char *line = (const char *)list->data;
        const size_t size = (size_t)(end - list->data);
        *list = rf_slice_after(*list, size + 1);
        if (size < RF_REGISTRY_TEXT_SIZE && entry_init(ret_entry, line, size, nullptr) == 0 &&
            !rf_host_is_any(ret_entry->host_port.host)) {
            return true;
        }
    }
    return false;
}

/* The spelling may differ: an entry may lack the port, or be a name for the listed address. */
static bool is_same(const struct rf_registry *entry, const struct rf_registry *listed)
{
    char resolved[RF_ADDRESS_TEXT_SIZE];
    return (entry->host_port.port == listed->host_port.port &&
            strcmp(entry->host_port.host, listed->host_port.host) == 0) ||
           (entry->first.ip_size > 0 &&
            strcmp(rf_address_format(&entry->first, resolved), listed->text) == 0);
}

/* A configured address that was never listed may be a load balancer. It counts as gone only if the
 * client has had to move to a discovered one. */
static void remove_unlisted(struct rf_registries *registries, const struct rf_registry *current,
                            struct rf_slice list)
{
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        struct rf_registry *entry = &registries->entries[i];
        struct rf_registry listed;
        bool is_kept = entry == current || entry->text[0] == '\0';
        for (struct rf_slice rest = list; !is_kept && take_listed(&rest, &listed);) {
            is_kept = is_same(entry, &listed);
        }
        entry->is_gone = !is_kept && (entry->is_discovered || !current->is_configured);
        if (entry->is_gone && !entry->is_configured && !entry->is_in_use) {
            rf_name_end_lookup(&entry->name);
            *entry = free_entry;
            registries->count--;
        }
    }
}

void rf_registries_discover(struct rf_registries *registries, struct rf_registry *current,
                            struct rf_slice list, bool is_complete)
{
    current->has_answered = true;
    if (is_complete) {
        remove_unlisted(registries, current, list);
    }
    for (struct rf_registry listed; take_listed(&list, &listed);) {
        size_t i = 0;
        while (i < RF_REGISTRIES_MAX && !is_same(&registries->entries[i], &listed)) {
            i++;
        }
        if (i < RF_REGISTRIES_MAX) {
            registries->entries[i].is_discovered = true;
        } else if (registries->count < RF_REGISTRIES_MAX) {
            listed.is_configured = false;
            listed.is_discovered = true;
            listed.trusted_host = current->trusted_host;
            entry_add(registries, &listed);
        }
    }
}

const struct rf_registry *rf_registries_next_const(const struct rf_registries *registries)
{
    RF_ASSERT(registries->count > 0);
    const struct rf_registry *next = &registries->entries[0];
    for (size_t i = 1; i < RF_REGISTRIES_MAX; i++) {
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
    return registry >= registries->entries && registry < registries->entries + RF_REGISTRIES_MAX;
}

bool rf_registries_mark_incomplete(const struct rf_registries *registries,
                                   struct rf_registry *registry, uint64_t now_ns)
{
    RF_ASSERT(is_listed(registries, registry));
    registry->avoid_until_ns = now_ns + RF_REGISTRY_AVOID_MS * RF_MS;
    registry->state = RF_CLUSTER_UNAVAILABLE;
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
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
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        const struct rf_registry *other = &registries->entries[i];
        if (other->avoid_until_ns > now_ns && other->state != RF_CLUSTER_CURRENT &&
            other->state < state) {
            return true;
        }
    }
    return false;
}

void rf_registries_postpone(struct rf_registries *registries, bool includes_unproven,
                            uint64_t now_ns)
{
    for (size_t i = 0; i < RF_REGISTRIES_MAX; i++) {
        struct rf_registry *entry = &registries->entries[i];
        if (entry->is_gone) {
            entry->failed_ns = now_ns + 2;
        } else if (includes_unproven && entry->is_discovered && rf_registry_is_unproven(entry)) {
            entry->failed_ns = now_ns + 1;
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
