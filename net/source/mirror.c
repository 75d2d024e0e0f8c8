/* SPDX-License-Identifier: MIT
 *
 * A "put" changes one group (rf_mirror_put), and gets the next sequence number. A "confirmation"
 * says that the groups matched the data of the source's server at some time (rf_mirror_confirm). In
 * this file, "token" always means a fencing token. mirror.h has the details.
 *
 * The reconciler and the file each get the difference between a group's latest version and the
 * version that they took last. So several puts merge, and no queue of changes can overflow.
 */
#include "net/source/mirror.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>
#include <xxhash.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/grow.h"
#include "core/base/list.h"
#include "core/base/map.h"
#include "core/base/scope.h"
#include "core/base/text.h"
#include "net/source/group_file.h"
#include "net/store/log_file.h"

/* How many skipped objects are remembered. Further ones may be logged repeatedly. */
constexpr int SKIPPED_MAX = 4096;
/* How many error texts are remembered during an outage of the server, so that each is logged
 * only once. Further texts may be logged repeatedly. */
constexpr int FAILURES_MAX = 64;
/* Limits the log, because the server's error texts may all differ from each other. */
constexpr int LINES_PER_MINUTE = 60;

/* A changed group waits in a queue for each step: being reported, published and saved. */
enum queue {
    UNREPORTED,  /* the reconciler has not taken the change yet */
    UNPUBLISHED, /* the reconciler has taken the change, but lookups do not show it yet */
    UNSAVED,     /* the change is not saved in the data directory yet */
    SAVING,      /* the file's thread is reading the entry without the lock */
    QUEUES_COUNT,
};

/* The version of a group that the reconciler or the file has. */
struct base {
    struct rf_group_state group;
    bool is_valid; /* otherwise it needs the whole group */
};

struct entry {
    struct rf_map_key key;
    struct rf_list_link links[QUEUES_COUNT];
    /* For each queue, the sequence number of this group's oldest put in it; 0: it has none. */
    uint64_t sequences[QUEUES_COUNT];
    /* The latest version. If it is empty, the entry is freed as soon as it is in no queue. */
    struct rf_group_state group;
    struct base in_catalog, in_file;
    uint64_t highest_token;
    /* The number of the last listing (rf_mirror_begin_list) that included this group.
     * rf_mirror_end_list removes the groups that have an older number. */
    uint64_t list_number;
    struct rf_ring_wait wait; /* used while the entry is in the UNPUBLISHED queue */
};

/* A time at which the groups were current: see rf_mirror_confirm. */
struct confirmation {
    bool is_set;
    bool is_restored;
    bool is_partial; /* see rf_mirror_set_partial */
    int64_t at_ns;   /* rf_clock_ns; negative for a restored time from before the machine booted */
    uint64_t version;
    /* When each namespace becomes stale; 0 until it is first confirmed. */
    uint64_t namespace_stale_ns[RF_MIRROR_NAMESPACES_MAX];
};

struct skipped {
    struct rf_map_key key;
    uint64_t reported_ns;
    char text[RF_EXTERNAL_TEXT_SIZE];
};

struct rf_mirror {
    struct rf_source source;
    struct rf_mirror_config config;
    uint64_t scope_hash;
    uint64_t started_ns;
    int published_fd;
    struct rf_log_file *file; /* NULL without a data directory */
    struct rf_counter save_failing;

    pthread_mutex_t
        lock; /* guards the fields up to the next blank line, and all reference counts of trees */
    struct rf_map entries;
    struct rf_list queues[QUEUES_COUNT];
    uint64_t sequence; /* the sequence number of the last put */
    uint64_t list_number;
    struct confirmation confirmed;
    struct rf_external_status status;
    struct rf_map skipped;
    /* Hashes of the error texts that were logged since the last confirmation. */
    uint64_t failures[FAILURES_MAX];
    size_t failures_count;
    struct rf_log_limit log_limit;
    uint64_t removed_token; /* the highest fencing token of all entries that were freed */
    /* Whether encode() wrote a confirmation after the groups when it last ran. tick() uses this to
     * save the first confirmation even if no group has changed. */
    bool is_list_saved;

    bool is_encoded; /* encode() has run, which it does only after the first tick() */

    /* Only the reconciler thread uses the fields up to the next blank line. */
    struct rf_group_event event;
    const char **changed; /* for `event` */
    size_t changed_capacity;
    struct base replaced; /* has the removed ids of `event` */
    /* A copy of `confirmed`, made whenever the reconciler has taken all changes. Freshness is
     * computed from this copy, so that groups are not called current while changes are still
     * queued. */
    struct confirmation applied;
    enum rf_cluster_state logged_state;

    /* These two fields are used only while the saved groups are being loaded. */
    struct rf_group_decoder decoder;
    bool is_in_scope;
};

static void wake(int fd)
{
    (void)eventfd_write(fd, 1); /* fails only if the eventfd is readable already */
}

static const char *name_of(const struct rf_mirror *mirror)
{
    return rf_member_source_name(mirror->config.source);
}

/* ---- functions that need the lock held ---- */

static bool may_log(struct rf_mirror *mirror)
{
    return rf_log_admit(&mirror->log_limit, rf_clock_ns(), LINES_PER_MINUTE, 60);
}

static void raise_token(uint64_t *highest, uint64_t token)
{
    *highest = MAX(token, *highest);
}

static void free_entry(struct rf_mirror *mirror, struct entry *entry)
{
    raise_token(&mirror->removed_token, entry->highest_token);
    rf_group_state_release(&entry->group);
    rf_group_state_release(&entry->in_catalog.group);
    rf_group_state_release(&entry->in_file.group);
    rf_map_delete(&mirror->entries, entry);
}

static void enqueue(struct rf_mirror *mirror, enum queue queue, struct entry *entry,
                    uint64_t sequence)
{
    if (entry->sequences[queue] == 0) {
        entry->sequences[queue] = sequence;
        rf_list_append(&mirror->queues[queue], &entry->links[queue]);
    }
}

static struct entry *entry_of(struct rf_list_link *link, enum queue queue)
{
    return link != nullptr ? RF_CONTAINER(link - queue, struct entry, links) : nullptr;
}

static struct entry *first_of(const struct rf_mirror *mirror, enum queue queue)
{
    return entry_of(mirror->queues[queue].first, queue);
}

static void free_if_unused(struct rf_mirror *mirror, struct entry *entry)
{
    for (int queue = 0; queue < QUEUES_COUNT; queue++) {
        if (entry->sequences[queue] != 0) {
            return;
        }
    }
    if (rf_group_state_is_empty(&entry->group)) {
        free_entry(mirror, entry);
    }
}

/* May free the entry. */
static void dequeue(struct rf_mirror *mirror, enum queue queue, struct entry *entry)
{
    entry->sequences[queue] = 0;
    rf_list_remove(&mirror->queues[queue], &entry->links[queue]);
    free_if_unused(mirror, entry);
}

/* Moves `base` to the latest version, and returns what it was. The caller releases that. */
static struct base advance(struct base *base, const struct entry *entry)
{
    const struct base before = *base;
    *base = (struct base){rf_group_state_retain(&entry->group), true};
    return before;
}

/* Applies a report, and queues the change. Returns false if out of memory. */
static bool apply(struct rf_mirror *mirror, struct entry *entry,
                  const struct rf_source_group *report)
{
    const bool was_claimed = entry->group.is_claimed;
    if (!rf_group_state_apply(&entry->group, report, mirror->config.source)) {
        free_if_unused(mirror, entry);
        return false;
    }
    mirror->status.groups_count += entry->group.is_claimed;
    mirror->status.groups_count -= was_claimed;
    raise_token(&entry->highest_token, entry->group.fencing_token);
    entry->list_number = mirror->list_number;
    enqueue(mirror, UNREPORTED, entry, ++mirror->sequence);
    if (mirror->config.data_dir_fd >= 0) {
        enqueue(mirror, UNSAVED, entry, mirror->sequence);
    }
    return true;
}

/* ---- the source's thread ---- */

uint64_t rf_mirror_put(struct rf_mirror *mirror, const struct rf_source_group *group)
{
    pthread_mutex_lock(&mirror->lock);
    struct entry *entry = rf_map_find(&mirror->entries, group->name, nullptr);
    if (entry == nullptr &&
        (entry = rf_map_add(&mirror->entries, sizeof(*entry), group->name, nullptr)) != nullptr) {
        entry->highest_token = mirror->removed_token;
    }
    const uint64_t sequence =
        entry != nullptr && apply(mirror, entry, group) ? mirror->sequence : 0;
    pthread_mutex_unlock(&mirror->lock);
    wake(mirror->source.fd);
    return sequence;
}

void rf_mirror_begin_list(struct rf_mirror *mirror)
{
    RF_LOCK(&mirror->lock);
    mirror->list_number++;
}

void rf_mirror_keep(struct rf_mirror *mirror, const char *group)
{
    RF_LOCK(&mirror->lock);
    struct entry *entry = rf_map_find(&mirror->entries, group, nullptr);
    if (entry != nullptr) {
        entry->list_number = mirror->list_number;
    }
}

/* Needs the lock. `namespace` NULL stands for all groups. */
static void remove_unlisted(struct rf_mirror *mirror, const char *namespace)
{
    RF_MAP_EACH(entry, &mirror->entries, struct entry) {
        if (entry->list_number != mirror->list_number && !rf_group_state_is_empty(&entry->group) &&
            rf_is_in_namespace(rf_slice_text(entry->key.name), namespace)) {
            /* An empty report needs no memory. */
            (void)apply(mirror, entry, &(struct rf_source_group){.name = entry->key.name});
        }
    }
}

void rf_mirror_end_list(struct rf_mirror *mirror)
{
    pthread_mutex_lock(&mirror->lock);
    remove_unlisted(mirror, nullptr);
    pthread_mutex_unlock(&mirror->lock);
    wake(mirror->source.fd);
}

void rf_mirror_confirm_namespace(struct rf_mirror *mirror, size_t index, uint64_t at_ns)
{
    pthread_mutex_lock(&mirror->lock);
    if (mirror->confirmed.namespace_stale_ns[index] == 0) {
        remove_unlisted(mirror, mirror->config.namespaces[index]);
    }
    mirror->confirmed.namespace_stale_ns[index] = at_ns + mirror->config.stale_after_ms * RF_MS;
    pthread_mutex_unlock(&mirror->lock);
    wake(mirror->source.fd);
}

void rf_mirror_confirm(struct rf_mirror *mirror, uint64_t at_ns, uint64_t version)
{
    pthread_mutex_lock(&mirror->lock);
    struct confirmation *confirmed = &mirror->confirmed;
    if (!confirmed->is_set || confirmed->is_restored || (int64_t)at_ns >= confirmed->at_ns) {
        confirmed->is_set = true;
        confirmed->is_restored = false;
        confirmed->at_ns = (int64_t)at_ns;
        confirmed->version = version;
    }
    mirror->status.error[0] = '\0';
    mirror->failures_count = 0;
    pthread_mutex_unlock(&mirror->lock);
    wake(mirror->source.fd);
}

void rf_mirror_set_partial(struct rf_mirror *mirror, bool is_partial)
{
    pthread_mutex_lock(&mirror->lock);
    const bool is_changed = mirror->confirmed.is_partial != is_partial;
    mirror->confirmed.is_partial = is_partial;
    pthread_mutex_unlock(&mirror->lock);
    if (is_changed) {
        wake(mirror->source.fd);
    }
}

void rf_mirror_set_full(struct rf_mirror *mirror, bool is_full)
{
    RF_LOCK(&mirror->lock);
    mirror->status.is_full = is_full;
}

void rf_mirror_fail(struct rf_mirror *mirror, const char *text)
{
    char clean[RF_EXTERNAL_TEXT_SIZE];
    snprintf(clean, sizeof(clean), "%s", text);
    rf_text_clean(clean);
    const uint64_t hash = XXH3_64bits(clean, strlen(clean));
    pthread_mutex_lock(&mirror->lock);
    bool is_new = strcmp(mirror->status.error, clean) != 0;
    /* The source may try several server addresses in turn, and get a different error text from
     * each. So compare the text with all texts logged during this outage, not only with the
     * previous one. */
    for (size_t i = 0; i < mirror->failures_count; i++) {
        is_new &= mirror->failures[i] != hash;
    }
    strcpy(mirror->status.error, clean);
    const bool should_log = is_new && may_log(mirror);
    if (should_log && mirror->failures_count < FAILURES_MAX) {
        mirror->failures[mirror->failures_count++] = hash;
    }
    pthread_mutex_unlock(&mirror->lock);
    if (should_log) {
        rf_log(&mirror->config.log, RF_LOG_WARN, "source_failed source=%s error=\"%s\"",
               name_of(mirror), clean);
    }
}

void rf_mirror_skip(struct rf_mirror *mirror, const char *list, const char *object,
                    const char *reason)
{
    char text[RF_EXTERNAL_TEXT_SIZE] = "";
    if (reason != nullptr) {
        snprintf(text, sizeof(text), "%.255s: %s", object, reason);
        rf_text_clean(text);
    }
    pthread_mutex_lock(&mirror->lock);
    struct skipped *item = rf_map_find(&mirror->skipped, object, list);
    const bool is_new = reason != nullptr && (item == nullptr || strcmp(item->text, text) != 0);
    if (is_new && item == nullptr && mirror->skipped.table.count < SKIPPED_MAX) {
        item = rf_map_add(&mirror->skipped, sizeof(*item), object, list);
    }
    if (item != nullptr && reason == nullptr) {
        rf_map_delete(&mirror->skipped, item);
    } else if (item != nullptr) {
        item->reported_ns = rf_clock_ns();
        strcpy(item->text, text);
    }
    mirror->status.skipped_total += is_new;
    const bool should_log = is_new && may_log(mirror);
    pthread_mutex_unlock(&mirror->lock);
    if (should_log) {
        rf_log(&mirror->config.log, RF_LOG_WARN,
               "object_skipped source=%s error=\"%s\" text=\"correct it in its source\"",
               name_of(mirror), text);
    }
}

void rf_mirror_sweep_skipped(struct rf_mirror *mirror, const char *list, uint64_t since_ns)
{
    RF_LOCK(&mirror->lock);
    RF_MAP_EACH(item, &mirror->skipped, struct skipped) {
        if (item->reported_ns < since_ns && strcmp(item->key.group, list) == 0) {
            rf_map_delete(&mirror->skipped, item);
        }
    }
}

const struct rf_group_state *rf_mirror_find(struct rf_mirror *mirror, const char *group)
{
    RF_LOCK(&mirror->lock);
    const struct entry *entry = rf_map_find(&mirror->entries, group, nullptr);
    return entry != nullptr && entry->group.is_claimed ? &entry->group : nullptr;
}

void rf_mirror_visit(struct rf_mirror *mirror, void (*visit)(void *context, const char *group),
                     void *context)
{
    RF_LOCK(&mirror->lock);
    RF_MAP_EACH(entry, &mirror->entries, struct entry) {
        if (entry->group.is_claimed) {
            visit(context, entry->key.name);
        }
    }
}

uint64_t rf_mirror_token(struct rf_mirror *mirror, const char *group)
{
    RF_LOCK(&mirror->lock);
    const struct entry *entry = rf_map_find(&mirror->entries, group, nullptr);
    return entry != nullptr ? entry->highest_token : mirror->removed_token;
}

/* Whether a put up to `sequence` is in the queue. */
static bool is_waiting(const struct entry *entry, enum queue queue, uint64_t sequence)
{
    return entry != nullptr && entry->sequences[queue] != 0 && entry->sequences[queue] <= sequence;
}

bool rf_mirror_shows(struct rf_mirror *mirror, const char *group, uint64_t sequence)
{
    RF_LOCK(&mirror->lock);
    const struct entry *entry = rf_map_find(&mirror->entries, group, nullptr);
    return !is_waiting(entry, UNREPORTED, sequence) && !is_waiting(entry, UNPUBLISHED, sequence);
}

int rf_mirror_published_fd(const struct rf_mirror *mirror)
{
    return mirror->published_fd;
}

/* ---- the reconciler thread ---- */

static struct rf_mirror *mirror_of(const struct rf_source *source)
{
    return RF_CONTAINER(source, struct rf_mirror, source);
}

static void add_changed(struct rf_mirror *mirror, const char *id)
{
    struct rf_group_event *event = &mirror->event;
    if (RF_GROW(mirror->changed, event->changed_count, mirror->changed_capacity)) {
        mirror->changed[event->changed_count++] = id;
        event->changed = mirror->changed;
    } else {
        event->is_whole = true;
    }
}

/* Notes the members that a mark concerns. `item` is one of `marks`, or NULL. */
static void add_marked(struct rf_mirror *mirror, const struct rf_mark_item *item,
                       const struct rf_tree *marks)
{
    if (item == nullptr) {
        return;
    }
    const struct rf_mark *mark = &item->mark;
    mirror->event.has_changed_marks = true;
    /* Beyond the limit, one pin decides whether another applies. */
    mirror->event.is_whole |= mark->kind == RF_MARK_REBALANCING_OFF ||
                              (mark->kind == RF_MARK_PIN && rf_tree_count(marks) > RF_PINS_MAX);
    add_changed(mirror, mark->id);
}

/* Sets `event`. It borrows from the entry, which stays until its change has been published. */
static void make_event(struct rf_mirror *mirror, const struct entry *entry)
{
    const struct rf_group_state *before = &mirror->replaced.group;
    const struct rf_group_state *after = &entry->in_catalog.group;
    struct rf_group_event *event = &mirror->event;
    *event = (struct rf_group_event){.name = entry->key.name,
                                     .is_claimed = after->is_claimed,
                                     .fencing_token = after->fencing_token,
                                     .is_whole = !mirror->replaced.is_valid,
                                     .members = after->members,
                                     .marks = after->marks};
    struct rf_tree_diff diff = rf_tree_compare(before->members, after->members);
    while (!event->is_whole && rf_tree_diff_next(&diff)) {
        const struct rf_member *member = diff.after != nullptr ? diff.after : diff.before;
        add_changed(mirror, member->id);
    }
    diff = rf_tree_compare(before->marks, after->marks);
    while (!event->is_whole && rf_tree_diff_next(&diff)) {
        add_marked(mirror, diff.before, before->marks);
        add_marked(mirror, diff.after, after->marks);
    }
}

static int next(struct rf_source *source, struct rf_source_event *ret_event)
{
    struct rf_mirror *mirror = mirror_of(source);
    pthread_mutex_lock(&mirror->lock);
    rf_group_state_release(&mirror->replaced.group);
    struct entry *entry = first_of(mirror, UNREPORTED);
    if (entry != nullptr) {
        mirror->replaced = advance(&entry->in_catalog, entry);
        make_event(mirror, entry);
        entry->wait = (struct rf_ring_wait){};
        enqueue(mirror, UNPUBLISHED, entry, entry->sequences[UNREPORTED]);
        dequeue(mirror, UNREPORTED, entry);
    } else {
        /* Resetting the eventfd here loses no wake-up: a later put or confirmation has to take the
         * lock first, and signals the eventfd afterwards. */
        eventfd_t count;
        (void)eventfd_read(source->fd, &count);
        mirror->applied = mirror->confirmed;
    }
    pthread_mutex_unlock(&mirror->lock);
    *ret_event = (struct rf_source_event){.kind = RF_SOURCE_GROUP, .group = &mirror->event};
    return entry != nullptr;
}

static int snapshot(struct rf_source *source, struct rf_source_event *ret_event)
{
    struct rf_mirror *mirror = mirror_of(source);
    pthread_mutex_lock(&mirror->lock);
    RF_MAP_EACH(entry, &mirror->entries, struct entry) {
        entry->in_catalog.is_valid = false;
        enqueue(mirror, UNREPORTED, entry, mirror->sequence + 1);
    }
    pthread_mutex_unlock(&mirror->lock);
    wake(source->fd);
    *ret_event = (struct rf_source_event){.kind = RF_SOURCE_SNAPSHOT};
    return 0;
}

static uint64_t stale_at_ns(const struct rf_mirror *mirror)
{
    return mirror->applied.is_set && !mirror->applied.is_restored
               ? (uint64_t)mirror->applied.at_ns + mirror->config.stale_after_ms * RF_MS
               : 0;
}

static struct rf_freshness freshness(const struct rf_source *source)
{
    const struct rf_mirror *mirror = mirror_of(source);
    struct rf_freshness result = rf_freshness_of(RF_CLUSTER_CURRENT);
    const uint64_t now_ns = rf_clock_ns();
    uint64_t stale = 0;
    for (size_t i = 0; i < mirror->config.namespaces_count; i++) {
        stale |= (uint64_t)(now_ns >= mirror->applied.namespace_stale_ns[i]) << i;
    }
    result.awaits_hold = mirror->applied.is_partial;
    result.namespaces[source->external] = mirror->config.namespaces;
    result.stale_namespaces[source->external] = stale;
    if (stale != 0 || now_ns >= stale_at_ns(mirror)) {
        result.external_states[source->external] =
            mirror->applied.is_set ? RF_CLUSTER_STALE : RF_CLUSTER_UNAVAILABLE;
    }
    return result;
}

static void log_state(struct rf_mirror *mirror, enum rf_cluster_state state)
{
    if (state == mirror->logged_state) {
        return;
    }
    const bool is_current = state == RF_CLUSTER_CURRENT;
    rf_log(
        &mirror->config.log, mirror->logged_state == RF_CLUSTER_CURRENT ? RF_LOG_WARN : RF_LOG_INFO,
        "source_state=%s source=%s text=\"%s\"", rf_cluster_state_name(state), name_of(mirror),
        is_current ? "its groups are synchronized" : "serving its last members until it answers");
    mirror->logged_state = state;
}

static uint64_t published(struct rf_source *source, const struct rf_catalog *catalog,
                          bool is_complete)
{
    struct rf_mirror *mirror = mirror_of(source);
    const uint64_t now_ns = rf_clock_ns();
    uint64_t next_ns = stale_at_ns(mirror) > now_ns ? stale_at_ns(mirror) : UINT64_MAX;
    pthread_mutex_lock(&mirror->lock);
    bool has_shown = false;
    struct entry *entry;
    for (struct entry *later = first_of(mirror, UNPUBLISHED); (entry = later) != nullptr;) {
        later = entry_of(entry->links[UNPUBLISHED].next, UNPUBLISHED);
        if (is_complete && rf_catalog_shows(catalog, entry->key.name, &entry->wait, now_ns)) {
            dequeue(mirror, UNPUBLISHED, entry);
            has_shown = true;
        } else {
            next_ns = is_complete ? rf_earlier(next_ns, entry->wait.end_ns) : next_ns;
        }
    }
    pthread_mutex_unlock(&mirror->lock);
    if (has_shown) {
        wake(mirror->published_fd);
    }
    log_state(mirror, catalog->freshness.external_states[source->external]);
    return next_ns;
}

/* Starts saving the changed groups. Doing that only once a second merges their changes. */
static void tick(struct rf_source *source)
{
    struct rf_mirror *mirror = mirror_of(source);
    pthread_mutex_lock(&mirror->lock);
    const bool is_unsaved = !mirror->is_encoded || first_of(mirror, UNSAVED) != nullptr ||
                            mirror->confirmed.is_set != mirror->is_list_saved;
    pthread_mutex_unlock(&mirror->lock);
    if (is_unsaved) {
        rf_log_file_wake(mirror->file);
    }
}

static void describe(struct rf_source *source, struct rf_external_status *ret_status)
{
    struct rf_mirror *mirror = mirror_of(source);
    pthread_mutex_lock(&mirror->lock);
    const uint64_t now_ns = rf_clock_ns();
    *ret_status = mirror->status;
    ret_status->skipped_count = mirror->skipped.table.count;
    uint64_t last_ns = 0;
    RF_MAP_EACH(item, &mirror->skipped, struct skipped) {
        if (item->reported_ns >= last_ns) {
            last_ns = item->reported_ns;
            strcpy(ret_status->skipped, item->text);
        }
    }
    pthread_mutex_unlock(&mirror->lock);
    const int64_t since_ns =
        mirror->applied.is_set ? mirror->applied.at_ns : (int64_t)mirror->started_ns;
    ret_status->is_on = true;
    ret_status->age_ms = (uint64_t)((int64_t)now_ns - since_ns) / RF_MS;
    ret_status->version = mirror->applied.version;
    ret_status->is_save_failing = rf_counter_get(&mirror->save_failing) != 0;
}

struct rf_source *rf_mirror_source(struct rf_mirror *mirror)
{
    return &mirror->source;
}

/* ---- the file ---- */

/* Needs the lock, and releases it meanwhile. May free the entry. */
static void encode_entry(struct rf_mirror *mirror, struct entry *entry, struct rf_log_output *out)
{
    struct base before = advance(&entry->in_file, entry);
    const uint64_t highest_token = entry->highest_token;
    const bool is_difference = before.is_valid && !rf_group_state_is_empty(&entry->group);
    enqueue(mirror, SAVING, entry, UINT64_MAX);
    dequeue(mirror, UNSAVED, entry);
    pthread_mutex_unlock(&mirror->lock);
    rf_group_encode(entry->key.name, is_difference ? &before.group : nullptr, &entry->in_file.group,
                    highest_token, out);
    pthread_mutex_lock(&mirror->lock);
    rf_group_state_release(&before.group);
    dequeue(mirror, SAVING, entry);
}

/* Writes the unsaved changes to `out`, or all groups if *version is 0. The lock is released while
 * each group is encoded. A group that enters the UNSAVED queue during that time is saved by the
 * next call. */
static void encode(void *context, uint64_t *version, struct rf_log_output *out)
{
    struct rf_mirror *mirror = context;
    RfGroups__Head head = RF_GROUPS__HEAD__INIT;
    pthread_mutex_lock(&mirror->lock);
    if (*version == 0) {
        RF_MAP_EACH(entry, &mirror->entries, struct entry) {
            entry->in_file.is_valid = false;
            enqueue(mirror, UNSAVED, entry, UINT64_MAX);
        }
    }
    *version = 1;
    mirror->is_encoded = true;
    const struct confirmation confirmed = mirror->confirmed;
    mirror->is_list_saved = confirmed.is_set;
    head.scope_hash = mirror->scope_hash;
    head.removed_token = mirror->removed_token;
    RfGroups__Entry first = RF_GROUPS__ENTRY__INIT;
    first.head = &head;
    rf_log_file_put(out, &first.base);
    const struct entry *last = entry_of(mirror->queues[UNSAVED].last, UNSAVED);
    struct entry *entry;
    for (bool is_done = false; !is_done && (entry = first_of(mirror, UNSAVED)) != nullptr;) {
        is_done = entry == last;
        encode_entry(mirror, entry, out);
    }
    pthread_mutex_unlock(&mirror->lock);
    if (confirmed.is_set) {
        const uint64_t age_ns = (uint64_t)((int64_t)rf_clock_ns() - confirmed.at_ns);
        RfGroups__Confirmation saved = RF_GROUPS__CONFIRMATION__INIT;
        saved.at_ms = (rf_clock_wall_ns() - age_ns) / RF_MS;
        saved.version = confirmed.version;
        RfGroups__Entry end = RF_GROUPS__ENTRY__INIT;
        end.confirmation = &saved;
        rf_log_file_put(out, &end.base);
    }
}

static bool load(void *context, const void *message)
{
    struct rf_mirror *mirror = context;
    const RfGroups__Entry *saved = message;
    if (saved->head != nullptr) {
        mirror->is_in_scope = saved->head->scope_hash == mirror->scope_hash;
        raise_token(&mirror->removed_token, mirror->is_in_scope ? saved->head->removed_token : 0);
    }
    if (!mirror->is_in_scope) {
        return true;
    }
    if (saved->confirmation != nullptr) {
        const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
        const uint64_t age_ms = now_ms - rf_earlier(now_ms, saved->confirmation->at_ms);
        mirror->confirmed =
            (struct confirmation){.is_set = true,
                                  .is_restored = true,
                                  .at_ns = (int64_t)rf_clock_ns() - (int64_t)(age_ms * RF_MS),
                                  .version = saved->confirmation->version};
    }
    const int code = rf_group_decode(&mirror->decoder, saved);
    const struct rf_source_group *report = &mirror->decoder.report.group;
    if (code == 1 && rf_mirror_put(mirror, report) != 0) {
        /* Restore the group's saved `highest_token`, because rf_mirror_put may have chosen a higher
         * value. With a higher value, the etcd source would reject the group's fencing token as too
         * low, and issue a new token after every restart. */
        struct entry *entry = rf_map_find(&mirror->entries, report->name, nullptr);
        entry->highest_token = mirror->decoder.highest_token;
        return true;
    }
    return code == 0;
}

static bool load_first(void *context, const void *message)
{
    const RfGroups__FirstMember *saved = ((const RfGroups__FirstEntry *)message)->member;
    if (saved == nullptr) {
        return true;
    }
    RfPeer__Record member = rf_group_convert_member(saved);
    RfGroups__Entry entry = RF_GROUPS__ENTRY__INIT;
    entry.member = &member;
    return load(context, &entry);
}

static int open_file(struct rf_mirror *mirror, struct rf_error *err)
{
    const struct rf_log_file_config config = {.dir_fd = mirror->config.data_dir_fd,
                                              .name = rf_source_kinds[mirror->config.source].file,
                                              .type = &rf_groups__entry__descriptor,
                                              .log = mirror->config.log,
                                              .failing = &mirror->save_failing,
                                              .load = load,
                                              .first_type = &rf_groups__first_entry__descriptor,
                                              .load_first = load_first,
                                              .encode = encode,
                                              .context = mirror};
    const int code = rf_log_file_open(&config, &mirror->file, err);
    rf_group_decoder_fini(&mirror->decoder);
    return code;
}

/* ---- start and end ---- */

int rf_mirror_new(const struct rf_mirror_config *config, struct rf_mirror **ret_mirror,
                  struct rf_error *err)
{
    struct rf_mirror *mirror = rf_alloc(sizeof(*mirror));
    mirror->source = (struct rf_source){.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                                        .external = config->source,
                                        .describe = describe,
                                        .next = next,
                                        .snapshot = snapshot,
                                        .freshness = freshness,
                                        .tick = tick,
                                        .published = published};
    mirror->published_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    mirror->config = *config;
    mirror->config.scope = nullptr;
    mirror->scope_hash = XXH3_64bits(config->scope, strlen(config->scope));
    mirror->started_ns = rf_clock_ns();
    mirror->logged_state = RF_CLUSTER_UNAVAILABLE;
    pthread_mutex_init(&mirror->lock, nullptr); /* cannot fail without attributes */
    int code = 0;
    if (mirror->source.fd < 0 || mirror->published_fd < 0) {
        code = rf_error_set(err, -EMFILE, "%s: eventfd: %s", name_of(mirror), strerror(errno));
    } else if (config->data_dir_fd >= 0) {
        code = open_file(mirror, err);
    }
    if (code < 0) {
        rf_mirror_free(mirror);
        return code;
    }
    *ret_mirror = mirror;
    return 0;
}

void rf_mirror_free(struct rf_mirror *mirror)
{
    if (mirror == nullptr) {
        return;
    }
    rf_log_file_close(mirror->file);
    rf_group_state_release(&mirror->replaced.group);
    free((void *)mirror->changed);
    RF_MAP_EACH(entry, &mirror->entries, struct entry) {
        free_entry(mirror, entry);
    }
    rf_map_fini(&mirror->entries);
    rf_map_fini(&mirror->skipped);
    (void)close(mirror->source.fd); /* either descriptor may be -1 */
    (void)close(mirror->published_fd);
    pthread_mutex_destroy(&mirror->lock);
    free(mirror);
}
