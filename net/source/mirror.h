/* SPDX-License-Identifier: MIT
 *
 * mirror.h - the registry's copy of what an external source, Kubernetes or etcd, has reported.
 *
 * The source's thread reports what has changed in a group, which is called a "put", and reports
 * whether its server answers. The mirror passes this information to the reconciler. It also saves
 * the groups in the data directory, and restores them as stale after a restart. It never removes a
 * group by itself.
 *
 * A fencing token is an increasing number that identifies a group's membership
 * (docs/reference/fencing-tokens.md). A group's members and its fencing token always change
 * together, in one catalog. If a group is put several times between two catalogs, only the newest
 * value is published.
 */
#pragma once

#include "core/base/log.h"
#include "core/reconcile/source.h"
#include "net/source/group.h"

constexpr int RF_MIRROR_NAMESPACES_MAX = 64;

struct rf_mirror_config {
    enum rf_member_source source; /* must be an external source */
    /* The groups become stale this long after the time last passed to rf_mirror_confirm. */
    uint32_t stale_after_ms;
    /* Identifies which data the source reads, for example by containing the etcd key prefix. Groups
     * that were saved with a different `scope` are not restored. The string is borrowed during
     * rf_mirror_new. */
    const char *scope;

    /* Optional: the names of up to RF_MIRROR_NAMESPACES_MAX namespaces that become stale separately
     * (rf_mirror_confirm_namespace). The names must outlive all catalogs. */
    const char *const *namespaces;

    size_t namespaces_count;
    int data_dir_fd; /* borrowed; -1: nothing is saved */
    struct rf_log log;
};

struct rf_mirror;

/*
 * Creates a mirror, and restores the saved groups. If their file is damaged, the part from the
 * damage onward is ignored with a warning.
 * Ownership: the caller frees *ret_mirror with rf_mirror_free. Errors: -ENOMEM, -EMFILE, -EAGAIN.
 */
[[nodiscard]] int rf_mirror_new(const struct rf_mirror_config *config,
                                struct rf_mirror **ret_mirror, struct rf_error *err);

/* Call it after the source's thread and the reconciler thread have stopped. Accepts NULL. */
void rf_mirror_free(struct rf_mirror *mirror);

/* Returns the source to pass to rf_reconciler_thread_start. It is valid as long as `mirror`. */
struct rf_source *rf_mirror_source(struct rf_mirror *mirror);

/* ---- for the source's thread. No function waits for the disk or for a publication. ---- */

/*
 * Applies a report to its group. A group without members and marks is removed, unless it is
 * claimed. If a member's `since_ms` is 0, the reconciler sets the member's
 * `since_ms` and `reason`.
 *
 * Returns a positive sequence number, to pass to rf_mirror_shows. Returns 0 if out of
 * memory, and leaves the group unchanged. Cost: O(log members) for each item of the report, here,
 * on the reconciler thread and for the file.
 */
[[nodiscard]] uint64_t rf_mirror_put(struct rf_mirror *mirror, const struct rf_source_group *group);

/* To load a complete list of groups, first call rf_mirror_begin_list. Then call rf_mirror_put for
 * each group, or rf_mirror_keep to leave the group as it is. Finally, rf_mirror_end_list removes
 * all groups that were neither put nor kept, including those restored from disk. If listing fails,
 * do not call rf_mirror_end_list. */
void rf_mirror_begin_list(struct rf_mirror *mirror);
void rf_mirror_keep(struct rf_mirror *mirror, const char *group);
void rf_mirror_end_list(struct rf_mirror *mirror);

/*
 * Declares that the groups matched the server's data at `at_ns` (rf_clock_ns). Pass the time at
 * which the confirming request was sent, not the time of its reply. `version` is the server's
 * revision, which is shown to operators, or 0 if unknown. The registry does not report itself as
 * ready before the first call of this function, unless the mirror has restored its groups from
 * disk.
 */
void rf_mirror_confirm(struct rf_mirror *mirror, uint64_t at_ns, uint64_t version);

/* Declares whether the server has groups that the source cannot put yet. While it has, lookups of
 * unknown groups fail as unavailable. The groups that were put are not affected. */
void rf_mirror_set_partial(struct rf_mirror *mirror, bool is_partial);

/* Declares whether the server refuses writes for lack of space. This only sets `is_full` in struct
 * rf_external_status. */
void rf_mirror_set_full(struct rf_mirror *mirror, bool is_full);

/* Declares the same as rf_mirror_confirm for the groups of one namespace (rf_is_in_namespace),
 * whose state depends on this call alone. The first call also acts as rf_mirror_end_list for these
 * groups. */
void rf_mirror_confirm_namespace(struct rf_mirror *mirror, size_t index, uint64_t at_ns);

/*
 * Records why the server cannot be used. `text` should include the remedy; it appears in the log
 * and in `regfast doctor`. The same text is logged again only after the next rf_mirror_confirm.
 * This call does not make the groups stale.
 */
void rf_mirror_fail(struct rf_mirror *mirror, const char *text);

/* Reports why the source ignores an object, such as an etcd key. This is logged once, and shown in
 * the status until a call with the `reason` NULL. `list` names the set that the object is in. */
void rf_mirror_skip(struct rf_mirror *mirror, const char *list, const char *object,
                    const char *reason);

/* Forgets the skipped objects of `list` that have not been reported since `since_ns`. */
void rf_mirror_sweep_skipped(struct rf_mirror *mirror, const char *list, uint64_t since_ns);

/* Returns a claimed group as it was last put or restored, or NULL. It is valid until this thread
 * changes or removes the group. */
const struct rf_group_state *rf_mirror_find(struct rf_mirror *mirror, const char *group);

/* Calls `visit` with the name of each claimed group. `visit` must not use the mirror. */
void rf_mirror_visit(struct rf_mirror *mirror, void (*visit)(void *context, const char *group),
                     void *context);

/* Returns a number that is at least as high as every fencing token that was put or restored for
 * `group`. To bound memory, the mirror forgets removed groups, and keeps only the highest of their
 * tokens (initially 0). The result for a new or unknown group is at least that token, because the
 * group may be one of the forgotten ones. */
uint64_t rf_mirror_token(struct rf_mirror *mirror, const char *group);

/* Returns whether the group's puts up to a sequence number (see rf_mirror_put) are visible to
 * lookups. A put counts as visible after 500 ms even if its group's large ring is still being
 * built. */
bool rf_mirror_shows(struct rf_mirror *mirror, const char *group, uint64_t sequence);

/* Returns a non-blocking eventfd that is signalled when a put has become visible. The caller must
 * read the eventfd to reset it. */
int rf_mirror_published_fd(const struct rf_mirror *mirror);
