/* SPDX-License-Identifier: MIT
 *
 * findings.h - the problems that doctor has found: their order, their persistence and their output.
 */
#pragma once

#include "tools/regfast/cluster/registries.h"
#include "tools/regfast/print/sentence.h"

/* From worst to best. A notice tells what was not checked, or may be intended. */
enum cli_severity { CLI_CRITICAL, CLI_WARNING, CLI_NOTICE };

/*
 * X(constant, name in JSON, section of the runbook, whether it must last). Within a severity,
 * findings are printed in this order: causes before their effects. Members change all the time, so
 * a finding about one must last through all rounds. A check that can be critical needs an alert,
 * whose name is that of its section.
 */
#define CLI_CHECKS(X)                                                    \
    X(REACHABLE, "reachable", "RegfastRegistryDown", false)              \
    X(CERTIFICATE, "certificate", "RegfastCertificateExpires", false)    \
    X(PUBLICATION, "publication", "RegfastPublicationOverdue", false)    \
    X(THREADS, "threads", "RegfastRegistryDown", false)                  \
    X(MAJORITY, "majority", "RegfastNoMajority", false)                  \
    X(SOURCE, "source", "RegfastSourceAway", false)                      \
    X(ETCD_FULL, "etcd_full", "RegfastEtcdFull", false)                  \
    X(HOLDS, "lease_holds", "RegfastMembersSilent", false)               \
    X(SOURCES, "sources", "RegfastRegistriesDisagree", false)            \
    X(PLACEMENT, "placement", "RegfastRegistriesDisagree", false)        \
    X(AGREEMENT, "agreement", "RegfastRegistriesDisagree", true)         \
    X(GROUP_DOWN, "group_down", "RegfastGroupDown", true)                \
    X(PANIC, "panic", "RegfastGroupPanic", true)                         \
    X(PORTS, "ports", "RegfastRegistryDown", false)                      \
    X(PEER_STREAMS, "peer_streams", "RegfastPeerStreamMissing", false)   \
    X(UDP, "udp", "RegfastUdpBlocked", false)                            \
    X(CLUSTER_SIZE, "cluster_size", "RegfastClusterTooSmall", false)     \
    X(RELOAD, "reload", "RegfastReloadFailed", false)                    \
    X(TOKENS, "tokens", "RegfastTokensDiffer", false)                    \
    X(DATA_DIR, "data_dir", "RegfastDataDirFailing", false)              \
    X(KEPT_FILES, "kept_files", "RegfastFilesKept", false)               \
    X(DESCRIPTORS, "descriptors", "RegfastConnectionsNearLimit", false)  \
    X(MEMORY, "memory", "RegfastMemoryShortage", false)                  \
    X(RING_MEMORY, "ring_memory", "RegfastRingsEvicted", false)          \
    X(CLOCK, "clock", "RegfastClockSkew", false)                         \
    X(HOST_PROBES, "host_probes", nullptr, false)                        \
    X(UNPROVEN_HOSTS, "unproven_hosts", nullptr, true)                   \
    X(HOST_TIMEOUT, "host_timeout", nullptr, true)                       \
    X(QUOTA, "quota", "RegfastMembersRefused", false)                    \
    X(DISPLACED, "displaced_members", "RegfastMembersRefused", false)    \
    X(MALFORMED, "malformed_objects", "RegfastMembersRefused", false)    \
    X(FENCING_TOKEN, "fencing_token", "RegfastSourceAway", true)         \
    X(KEYS_LOST, "keys_lost", "RegfastKeysLost", true)                   \
    X(CANNOT_RECEIVE, "cannot_receive", "RegfastMemberCannotJoin", true) \
    X(STUCK_MOVE, "stuck_move", "RegfastMoveStuck", true)                \
    X(UNREACHABLE, "unreachable_member", nullptr, true)                  \
    X(FAILED, "failed_members", "RegfastMembersFailed", true)            \
    X(UNHEALTHY, "unhealthy_members", "RegfastMembersUnhealthy", true)   \
    X(DRAINED, "drained_members", "RegfastDrainForgotten", true)         \
    X(LOOPBACK, "loopback_members", nullptr, true)                       \
    X(HANDOVER_SECRET, "handover_secret", nullptr, true)                 \
    X(PADDED_NAME, "padded_name", nullptr, true)                         \
    X(SHARES, "shares", "RegfastSharesUneven", true)                     \
    X(LOAD, "load", nullptr, true)                                       \
    X(PINS, "pins", nullptr, true)                                       \
    X(ZONES, "zones", nullptr, true)                                     \
    X(EMPTY, "empty_group", "RegfastRequestsFailing", true)              \
    X(VERSIONS, "versions", "RegfastVersionsDiffer", false)              \
    X(WARM_UP, "warm_up", nullptr, false)                                \
    X(NAMES, "certificate_names", nullptr, false)                        \
    X(GRANTS, "grants", nullptr, false)                                  \
    X(COVERAGE, "coverage", nullptr, false)

#define CLI_CHECK_CONSTANT(constant, name, runbook, must_last) CLI_CHECK_##constant,
enum cli_check { CLI_CHECKS(CLI_CHECK_CONSTANT) };

struct cli_finding {
    enum cli_severity severity;
    enum cli_check check;
    const char *subject; /* a registry or group; "" for the cluster. Only one finding is printed for
                            each check and subject, except for unreachable members. */
    const char *member;  /* tells findings about one subject apart; NULL: none */
    const char *problem;
    const char *advice;
    const char *command; /* for a shell */
    const char *host;    /* a client address of the host on which to run it; NULL: here */
    char *texts;         /* private: holds all the strings of a stored finding */
};

/* Zero it, and free it with rf_cli_findings_clear. */
struct cli_findings {
    struct cli_finding *items; /* private; their `host` has no port */
    size_t count;
    size_t capacity;
};

#define CLI_ADMIN_OPTION "-admin /var/lib/regfast/admin.sock" /* of the package */

/* Copies the strings. */
void rf_cli_findings_add(struct cli_findings *findings, struct cli_finding finding);

/*
 * Sorts the findings of a round, and removes those that must last and are not in `earlier`, the
 * result of the previous round. NULL: this is the first round. The functions below need this order.
 */
void rf_cli_findings_settle(struct cli_findings *findings, const struct cli_findings *earlier);

/* Whether there is a critical finding or warning, besides missing grants; and one that must last.
 */
bool rf_cli_findings_have_problem(const struct cli_findings *findings);
bool rf_cli_findings_must_last(const struct cli_findings *findings);

/* Whether there is a finding of this check; about `subject`, unless that is NULL. */
bool rf_cli_findings_have(const struct cli_findings *findings, enum cli_check check,
                          const char *subject);

/* Whether there is a finding with the severity, check, subject and member of `wanted`. */
bool rf_cli_findings_contain(const struct cli_findings *findings, const struct cli_finding *wanted);

/* Print to standard output, worst first. JSON returns an exit code. */
void rf_cli_findings_print(const struct cli_findings *findings, const struct cli_cluster *cluster);
int rf_cli_findings_print_json(const struct cli_findings *findings,
                               const struct cli_cluster *cluster);

void rf_cli_findings_clear(struct cli_findings *findings);
