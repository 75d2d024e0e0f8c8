/* SPDX-License-Identifier: MIT
 *
 * mirror.h - the registry's copy of what an external source, Kubernetes or etcd, has reported.
 *
 * The source's thread replaces whole groups, and says whether its server answers. The mirror passes
 * both to the reconciler, saves the groups in the data directory, and restores them as stale after
 * a restart. It never removes a group by itself. A group changes in one catalog, together with its
 * fencing token. If it is put faster than catalogs are published, only the newest value is.
 */
#ifndef RF_TOOLS_REGISTRY_SOURCE_MIRROR_H
#define RF_TOOLS_REGISTRY_SOURCE_MIRROR_H

#include "core/base/log.h"
#include "tools/registry/source/source.h"

struct rf_mirror_config {
    enum rf_member_source source; /* RF_MEMBER_ETCD or RF_MEMBER_KUBERNETES */
    uint32_t stale_after_ms;      /* without a confirmation */
    /* The options that select the data, such as the key prefix. Groups that were saved with another
     * text are not restored. Copied. */
    const char *scope;
    int data_dir_fd; /* borrowed; -1: nothing is saved */
    struct rf_log log;
};

struct rf_mirror;

/*
 * Restores the saved groups. A damaged file is ignored with a warning.
 * Ownership: the caller frees *ret_mirror with rf_mirror_free. Errors: -ENOMEM, -EMFILE, -EAGAIN.
 */
RF_NODISCARD int rf_mirror_new(const struct rf_mirror_config *config, struct rf_mirror **ret_mirror,
                               struct rf_error *err);

/* Call it after the source's thread and the reconciler thread have stopped. Accepts NULL. */
void rf_mirror_free(struct rf_mirror *mirror);

/* For rf_reconciler_thread_start. Valid as long as `mirror`. */
struct rf_source *rf_mirror_source(struct rf_mirror *mirror);

/* ---- for the source's thread. No function waits for the disk or for a publication. ---- */

/*
 * Replaces a group with a copy of `group`. One that is not claimed and has no drain marks is
 * removed. With since_ms 0, a member gets its time and reason from the change.
 * Returns a sequence number above 0, for rf_mirror_published; or 0 if out of memory, and then the
 * group is unchanged. Cost: O(members), here and on the reconciler thread.
 */
RF_NODISCARD uint64_t rf_mirror_put(struct rf_mirror *mirror, const struct rf_source_group *group);

/* Enclose the puts of a complete list. The end removes the groups, restored ones too, that were
 * neither put nor kept since the beginning. A list that fails needs no end. */
void rf_mirror_begin_list(struct rf_mirror *mirror);
void rf_mirror_keep(struct rf_mirror *mirror, const char *group);
void rf_mirror_end_list(struct rf_mirror *mirror);

/*
 * States that the groups were current at `at_ns` (rf_clock_ns), which is when the request that
 * proves it was sent. `version` is the server's revision, for operators; 0: unknown. Until the
 * first call the registry is unready, unless it has restored its groups.
 */
void rf_mirror_confirm(struct rf_mirror *mirror, uint64_t at_ns, uint64_t version);

/*
 * Records why the server cannot be used, with the remedy, for the log and for `regfast doctor`.
 * Each text is logged once between two confirmations. Only the lack of those makes groups stale.
 */
void rf_mirror_fail(struct rf_mirror *mirror, const char *text);

/* Counts a malformed object that the source leaves out, and logs it once per object and reason. */
void rf_mirror_skip(struct rf_mirror *mirror, const char *object, const char *reason);

/* The highest fencing token that was ever put or restored for a group; 0: none. To bound the
 * memory, all removed groups share one value, with which each new group starts. */
uint64_t rf_mirror_token(struct rf_mirror *mirror, const char *group);

/* Lookups in the published catalog reflect all puts up to this sequence number. */
uint64_t rf_mirror_published(struct rf_mirror *mirror);

/* A non-blocking eventfd that is signalled when that number rises. The caller reads it. */
int rf_mirror_published_fd(const struct rf_mirror *mirror);

#endif
