/* SPDX-License-Identifier: MIT
 *
 * source.h - the kinds of source from which members come, and what sets each kind apart.
 *
 * Every source but gossip and leases is external: it follows another server and reports whole
 * groups. Gossip, leases and imports share their groups, and the other sources do not.
 * docs/internals/extending.md explains how to add one.
 */
#pragma once

#include <stdint.h>

#include "core/value/field.h"

/* How a member has registered. The values are those of the binary protocol. */
enum rf_member_source : uint8_t {
    RF_MEMBER_GOSSIP,
    RF_MEMBER_LEASE,
    RF_MEMBER_ETCD, /* by a lease that is stored in etcd, or by a key of its own */
    RF_MEMBER_KUBERNETES,
    RF_MEMBER_ETCD_IMPORT, /* by a key under a prefix of -etcd-import */
    RF_MEMBER_SOURCES_COUNT,
};

constexpr int RF_FIRST_EXTERNAL_SOURCE = RF_MEMBER_LEASE + 1;
constexpr int RF_EXTERNAL_SOURCES_COUNT = RF_MEMBER_SOURCES_COUNT - RF_FIRST_EXTERNAL_SOURCE;

/* X(value, name, server, precedence, has_fencing_tokens): see struct rf_source_kind. The registry
 * runs each source by its `rf_NAME_driver` (net/source/driver.h). */
#define RF_EXTERNAL_SOURCES(X)                                  \
    X(RF_MEMBER_ETCD, etcd, "etcd", 2, true)                    \
    X(RF_MEMBER_KUBERNETES, kubernetes, "Kubernetes", 3, false) \
    X(RF_MEMBER_ETCD_IMPORT, etcd_import, "etcd", 0, false)

struct rf_source_kind {
    const char *server;  /* that an external source follows, for messages */
    const char *file;    /* in the data directory, for the groups of an external source */
    unsigned precedence; /* decides between equal claims to a group (claims.h); 0: it shares */
    /* Its groups have fencing tokens. Their owners must then depend on nothing but the source, so
     * the registries' panic threshold, drain marks and memory limits do not change them. */
    bool has_fencing_tokens;
};

/* Both are indexed by enum rf_member_source. */
extern const struct rf_source_kind rf_source_kinds[RF_MEMBER_SOURCES_COUNT];
extern const char *const rf_member_source_names[RF_MEMBER_SOURCES_COUNT];

/* "gossip", "lease", the name of an external source, or "unknown". */
const char *rf_member_source_name(unsigned source);

/* Also true for a source of a later release. */
static inline bool rf_source_is_external(enum rf_member_source source)
{
    return source > RF_MEMBER_LEASE;
}

constexpr int RF_EXTERNAL_TEXT_SIZE = 512;

/* The status of an external source, up to a second old. It is all zeros if the source is off. The
 * texts are printable. */
struct rf_external_status {
    bool is_on;
    bool is_save_failing; /* its groups cannot be saved in the data directory */
    bool is_full;         /* its server refuses writes for lack of space; only for etcd */

    /* The time since its groups were last known to be current, or else since the start. */
    uint64_t age_ms;

    uint64_t version; /* etcd's revision, or Kubernetes' resource version; 0: unknown */
    uint64_t groups_count;
    char error[RF_EXTERNAL_TEXT_SIZE];   /* why the server cannot be used; empty if it can */
    uint64_t skipped_total;              /* objects, such as etcd keys, ignored since the start */
    uint64_t skipped_count;              /* objects that it ignores now */
    char skipped[RF_EXTERNAL_TEXT_SIZE]; /* the last ignored object, with the reason */

    /* Running members that are left out because another source owns their group. It covers the
     * groups that this source owns, or has lost to gossip and leases. */
    uint64_t displaced_count;

    char displaced[RF_EXTERNAL_TEXT_SIZE]; /* one displaced member, as an example */
};
