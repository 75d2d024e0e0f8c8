/* SPDX-License-Identifier: MIT
 *
 * check_registries.c - what doctor concludes from the status of each registry.
 *
 * Gossip ports are judged by what the registries report about one another. A probe from here would
 * test the wrong path: firewalls rightly keep an operator's host away from those ports.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/c/connection/credentials.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/value/source.h"
#include "tools/regfast/cluster/checks.h"

constexpr int DAY_S = 24 * 3600;
constexpr int CLOCK_SKEW_MS_MAX = 5000;
constexpr int USED_PERCENT_MAX = 80;
constexpr int PROBES_WITHOUT_UDP_MIN = 3; /* fewer can be packet loss, or one member's firewall */

#define RESTART "systemctl restart regfast"
#define RELOAD "systemctl reload regfast"
#define WARNINGS "journalctl -u regfast -p warning -n 20"
#define FIREWALL "nft list ruleset"
#define RENEW "regfast secure renew cluster"
#define RENEW_ADVICE                                                                            \
    "Renew it, and copy cluster/registry/cert.pem to each registry. If the date is that of an " \
    "old issuer, remove that from the file."
#define KEYS_WAIT                                                                            \
    ". With the exclusive handover, the keys of failed members wait until their new owners " \
    "reach a registry that has a majority"

struct round {
    const struct cli_cluster *cluster;
    struct cli_findings *findings;
    size_t running_count; /* of the registries that are not listed as failed */
    /* Of the registries that have sent their status, except those that could not join. */
    size_t answered_count;
    uint64_t size;          /* the largest cluster size */
    uint64_t connected_max; /* the most peer streams, plus one */
};

/* Adds a finding whose subject is a registry, and whose command runs on that registry's host. */
static void report(const struct round *round, const struct cli_registry *registry,
                   enum cli_severity severity, enum cli_check check, const char *problem,
                   const char *advice, const char *command)
{
    rf_cli_findings_add(
        round->findings,
        (struct cli_finding){.severity = severity,
                             .check = check,
                             .subject = registry->id,
                             .problem = CLI_TEXT("Registry '%s' %s.", registry->id, problem),
                             .advice = advice,
                             .command = command,
                             .host = registry->addr});
}

/* Whether it has sent its status, and its address does not lead to another registry. */
static bool has_status(const struct cli_registry *registry)
{
    const char *node = rf_cli_info_text(registry, "node");
    return node != nullptr && strcmp(node, registry->id) == 0;
}

/* ---- registries without a status ---- */

static void check_refusal(const struct round *round, const struct cli_registry *registry)
{
    const char *problem = CLI_TEXT("cannot be queried: %s", registry->error);
    if (registry->has_wrong_name) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_CERTIFICATE, problem,
               "If each host has its own certificate, set no server name, and list all registries "
               "by those names in -registries. Or set its -advertise to a name in its certificate.",
               "registry -print-config | grep -E 'advertise|tls-cert|secure-dir'");
    } else if (registry->code == REGFAST_ETLS) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_CERTIFICATE, problem,
               "Give it a valid certificate of this cluster (" RENEW
               "). If its CA is new, add that to this client's CA file.",
               WARNINGS);
    } else {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_TOKENS, problem,
               "Other registries accept this client. Copy their tokens file to it, and reload it.",
               RELOAD);
    }
}

/* The other registries hear it, so the way in which the connection failed narrows the cause. */
static void check_client_port(const struct round *round, const struct cli_registry *registry,
                              const char *problem)
{
    if (strstr(registry->error, "connection lost") != nullptr ||
        strstr(registry->error, "cannot send") != nullptr) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_DESCRIPTORS, problem,
               "It runs, but closes new connections. If its log has connection_refused, it is at "
               "its connection limit: raise -max-connections and LimitNOFILE. Otherwise it has no "
               "TLS, or a proxy or another program has its address.",
               WARNINGS);
    } else if (strstr(registry->error, "no reply in time") != nullptr ||
               strstr(registry->error, "no TLS handshake") != nullptr) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_PORTS, problem,
               "Its port is open, and the others reach it by gossip. Possible causes: it is out of "
               "file descriptors (accept_paused in its log), it is overloaded, or the network "
               "loses packets.",
               WARNINGS);
    } else if (strstr(registry->error, rf_strerror(-ECONNREFUSED)) != nullptr) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_PORTS, problem,
               CLI_TEXT("It runs, since the others reach it by gossip, but probably does not "
                        "listen at %s. Compare its -addr with its -advertise.",
                        registry->addr),
               "ss -ltn");
    } else {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_PORTS, problem,
               CLI_TEXT("It runs, since the others reach it by gossip. Possible causes: its "
                        "-addr or -advertise is wrong, a firewall or a missing route blocks TCP "
                        "to %s, or its listen queue is full.",
                        registry->addr),
               "ss -ltn; " FIREWALL);
    }
}

/* One of the registries has just sent their list, so it is only their advertised addresses that
 * do not work from here. */
static bool are_all_silent(const struct cli_cluster *cluster)
{
    for (size_t i = 0; i < cluster->count; i++) {
        if (cluster->registries[i].info != nullptr || cluster->registries[i].groups != nullptr) {
            return false;
        }
    }
    return true;
}

static void check_silent(const struct round *round, const struct cli_registry *registry)
{
    const char *problem = CLI_TEXT("does not answer: %s", registry->error);
    const bool is_failed = registry->state == REGFAST_MEMBER_FAILED;
    const bool is_complete = round->answered_count > 0 && round->answered_count >= round->size;
    if (!is_failed && are_all_silent(round->cluster)) {
        rf_cli_findings_add(
            round->findings,
            (struct cli_finding){
                .severity = CLI_WARNING,
                .check = CLI_CHECK_PORTS,
                .subject = "",
                .member = registry->id,
                .problem = CLI_TEXT("Nothing was checked: %s answers, but no registry does at its "
                                    "advertised address. '%s' is listed as running, and %s.",
                                    registry->listed_by, registry->id, problem),
                .advice = "Behind a tunnel or a load balancer, run regfast doctor in the network "
                          "of the registries; docs/operations/kubernetes.md has the command for "
                          "Kubernetes. Otherwise check their -advertise and the firewall.",
                .command = "regfast members " CLI_REGISTRY_GROUP});
    } else if (is_complete && is_failed) {
        rf_cli_findings_add(
            round->findings,
            (struct cli_finding){
                .severity = CLI_WARNING,
                .check = CLI_CHECK_REACHABLE,
                .subject = registry->id,
                .problem =
                    CLI_TEXT("Registry '%s' has failed, and the cluster is complete without it.",
                             registry->id),
                .advice = "If it was replaced, remove it.",
                .host = registry->listed_by,
                .command = CLI_TEXT("regfast force-leave " CLI_ADMIN_OPTION " -- %s",
                                    CLI_WORD(registry->id))});
    } else if (is_complete) {
        report(round, registry, CLI_NOTICE, CLI_CHECK_COVERAGE, problem,
               "It gossips, but does not count toward the cluster size. A Go registry cannot be "
               "checked. Any other should have peer streams.",
               WARNINGS);
    } else if (!is_failed && round->size > 0 &&
               round->connected_max >= MIN(round->size, round->running_count)) {
        check_client_port(round, registry, problem);
    } else {
        const bool is_last = round->size > 0 && round->answered_count == round->size / 2 + 1;
        report(
            round, registry, CLI_CRITICAL, CLI_CHECK_REACHABLE,
            CLI_TEXT("%s%s", problem, is_last ? ". No further failure is tolerated" : ""),
            CLI_TEXT(
                "It has crashed, is suspended, or is cut off. If its host is up, restart it. If it "
                "is gone for good, lower the cluster size with regfast force-leave%s.",
                round->size > 3 ? CLI_TEXT(" or regfast cluster-size %" PRIu64, round->size - 1)
                                : ""),
            RESTART);
    }
}

static void check_without_status(const struct round *round, const struct cli_registry *registry)
{
    if (registry->info != nullptr) {
        const char *node = rf_cli_info_text(registry, "node");
        report(round, registry, CLI_CRITICAL, CLI_CHECK_PORTS,
               CLI_TEXT("advertises %s, but '%s' answers there", registry->addr,
                        node != nullptr ? node : ""),
               "Set its -advertise to an address at which clients reach it, and restart it. If it "
               "no longer exists, use regfast force-leave.",
               RESTART);
    } else if (registry->groups != nullptr) {
        rf_cli_findings_add(
            round->findings,
            (struct cli_finding){
                .severity = CLI_WARNING,
                .check = CLI_CHECK_GRANTS,
                .subject = "monitor",
                .problem = "The token lacks the grant monitor, so peer streams, clocks, ports, "
                           "descriptors, versions and certificates were not checked.",
                .advice = "Use a token that has it.",
                .command = "regfast secure token cluster operator 'read:*' monitor"});
    } else if (rf_is_refusal(registry->code)) {
        check_refusal(round, registry);
    } else {
        check_silent(round, registry);
    }
}

/* ---- the network between registries ---- */

static const char *gossip_of(const struct cli_registry *registry)
{
    const char *gossip = rf_cli_info_text(registry, "gossip");
    return gossip != nullptr ? gossip : "its gossip port";
}

static bool lacks_majority(const struct cli_registry *registry)
{
    return 2 * rf_cli_info_number(registry, "registries_heard") <=
           rf_cli_info_number(registry, "cluster_size");
}

static bool has_rejected_gossip(const struct cli_registry *registry)
{
    return rf_cli_info_number(registry, "peer_streams_rejected") > 0 ||
           rf_cli_info_number(registry, "gossip_packets_rejected") > 0 ||
           rf_cli_info_number(registry, "gossip_streams_rejected") > 0;
}

/* Whether it has tried its seeds, and has heard from no other node. */
static bool is_unjoined(const struct cli_registry *registry)
{
    return rf_cli_info_number(registry, "serf_members") == 1 &&
           rf_cli_info_number(registry, "gossip_join_attempts") > 0 && lacks_majority(registry) &&
           !has_rejected_gossip(registry);
}

static void check_majority(const struct round *round, const struct cli_registry *registry,
                           const char *state)
{
    const uint64_t heard = rf_cli_info_number(registry, "registries_heard");
    const uint64_t size = rf_cli_info_number(registry, "cluster_size");
    const char *problem = CLI_TEXT("is %s: it reaches %" PRIu64 " of %" PRIu64 " registries%s",
                                   state, heard, size, lacks_majority(registry) ? KEYS_WAIT : "");
    const bool has_saved_ring = strcmp(state, "unavailable") != 0; /* it may be the last survivor */
    if (is_unjoined(registry) && (round->cluster->count > 1 || !has_saved_ring)) {
        report(
            round, registry, CLI_CRITICAL, CLI_CHECK_MAJORITY,
            "has not joined the cluster: no address in its -registries answers",
            "If those hosts are gone, list running registries there, and restart it. Other "
            "possible causes: they are stopped, a name or port is wrong, the gossip key or -label "
            "differs, or the gossip port is blocked. Its log has the error for each "
            "address" KEYS_WAIT ".",
            "journalctl -u regfast -p warning | grep join_failed");
    } else if (2 * heard > size) {
        report(round, registry, CLI_WARNING, CLI_CHECK_MAJORITY, problem,
               "That is normal for a few seconds after a start. If it lasts, read its log, and "
               "check that large packets reach it: the MTU may be wrong.",
               WARNINGS);
    } else if (2 * round->answered_count <= size) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_MAJORITY, problem,
               "Start or reconnect the others. Only if they are gone for good, and never during a "
               "partition, lower the size.",
               CLI_TEXT("regfast cluster-size " CLI_ADMIN_OPTION " %zu",
                        MAX(round->answered_count, 1)));
    } else if (has_rejected_gossip(registry)) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_MAJORITY, problem,
               "The others run, and it has rejected gossip. Compare its gossip key and -label with "
               "theirs, copy what differs, "
               "and restart it. If they are equal, check the firewall.",
               "sha256sum /var/lib/regfast/secure/keyring.json; grep ^label "
               "/etc/regfast/registry.conf");
    } else {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_MAJORITY, problem,
               CLI_TEXT("The others run. Possible causes: a firewall or the network blocks TCP and "
                        "UDP between them and %s, the MTU or its -bind-advertise is wrong, or its "
                        "-registries "
                        "lists none of them.",
                        gossip_of(registry)),
               FIREWALL);
    }
}

static void check_network(const struct round *round, const struct cli_registry *registry)
{
    const char *state = rf_cli_info_text(registry, "cluster_state");
    if (rf_cli_info_number(registry, "publication_stalled") != 0 && !lacks_majority(registry)) {
        return; /* that explains its state */
    }
    if (state != nullptr && strcmp(state, "current") != 0) {
        check_majority(round, registry, state);
        return;
    }
    uint64_t expected = 0; /* the absence of the others is reported as their problem */
    for (size_t i = 0; i < round->cluster->count; i++) {
        const struct cli_registry *other = &round->cluster->registries[i];
        expected += has_status(other) && !lacks_majority(other);
    }
    const uint64_t connected = rf_cli_info_number(registry, "registries_connected");
    if (connected > 0 && connected < expected) {
        const bool is_split = rf_cli_info_number(registry, "cluster_size") < expected;
        report(round, registry, is_split ? CLI_CRITICAL : CLI_WARNING, CLI_CHECK_PEER_STREAMS,
               CLI_TEXT("has peer streams to %" PRIu64 " of the %" PRIu64 " others that run%s",
                        connected - 1, expected - 1,
                        is_split ? ", and mistakes its side of the partition for the whole cluster"
                                 : ""),
               CLI_TEXT(
                   "Possible causes: TCP is blocked between %s and the gossip ports of the others, "
                   "the MTU is wrong, the gossip keys or -label differ, or they lack one another "
                   "in -registries.",
                   gossip_of(registry)),
               FIREWALL);
    }
    const uint64_t probes = rf_cli_info_number(registry, "swim_probes_without_udp");
    if (probes >= PROBES_WITHOUT_UDP_MIN) {
        report(round, registry, CLI_WARNING, CLI_CHECK_UDP,
               CLI_TEXT("gets no gossip by UDP: its last %" PRIu64
                        " probes were answered only over TCP",
                        probes),
               CLI_TEXT("Possible causes: a firewall blocks UDP to or from %s, or a port mapping "
                        "covers only TCP.",
                        gossip_of(registry)),
               FIREWALL);
    }
}

static void check_size(const struct round *round, const char *stopped_id)
{
    const struct cli_cluster *cluster = round->cluster;
    if (round->answered_count < cluster->count || round->connected_max < cluster->count) {
        return; /* that is the problem */
    }
    struct cli_finding finding = {
        .severity = CLI_WARNING, .check = CLI_CHECK_CLUSTER_SIZE, .subject = ""};
    char problem[CLI_TEXT_SIZE];
    char command[CLI_TEXT_SIZE];
    if (round->size > cluster->count) {
        finding.problem = rf_cli_text(
            problem, "The cluster size is %" PRIu64 ", but the number of registries is %zu.",
            round->size, cluster->count);
        finding.advice = "Start the missing ones. If they are gone for good, lower the size, and "
                         "remove them from -registries.";
        finding.command =
            rf_cli_text(command, "regfast cluster-size " CLI_ADMIN_OPTION " %zu", cluster->count);
        finding.host = cluster->registries[0].addr;
    } else if (round->size == 2 || (round->size == 1 && stopped_id != nullptr)) {
        finding.problem = rf_cli_text(
            problem, "The cluster size is %" PRIu64 ", so no registry may fail.%s", round->size,
            stopped_id != nullptr ? CLI_TEXT(" Registry '%s' was stopped.", stopped_id) : "");
        finding.advice = "Run three registries. On the host of each missing one:";
        finding.command = "systemctl start regfast";
    } else {
        return;
    }
    rf_cli_findings_add(round->findings, finding);
}

/* ---- external sources ---- */

/* Every registry reports the same objects, so these findings are about the source. */
static void check_ignored(const struct round *round, const struct cli_registry *registry,
                          const char *source)
{
    const char *displaced = rf_cli_info_text(registry, CLI_TEXT("%s_first_displaced", source));
    const char *malformed = rf_cli_info_text(registry, CLI_TEXT("%s_last_malformed", source));
    struct cli_finding finding = {
        .severity = CLI_WARNING, .subject = source, .command = WARNINGS, .host = registry->addr};
    char problem[CLI_TEXT_SIZE];
    if (displaced != nullptr) {
        /* The example ends with the member's source. A source does not displace its own members. */
        const char *from = strrchr(displaced, ' ');
        const bool has_lost = from != nullptr && strcmp(from + 1, source) == 0;
        finding.check = CLI_CHECK_DISPLACED;
        finding.problem = rf_cli_text(
            problem,
            "Members get no keys because their group belongs to %s: %" PRIu64 ", such as %s.",
            has_lost ? "gossip or leases" : source,
            rf_cli_info_number(registry, CLI_TEXT("%s_displaced", source)), displaced);
        finding.advice = "Groups of Kubernetes or etcd, and those with the exclusive handover, are "
                         "not shared. Register the members there, or in another group.";
        rf_cli_findings_add(round->findings, finding);
    }
    if (malformed != nullptr) {
        finding.check = CLI_CHECK_MALFORMED;
        finding.problem =
            rf_cli_text(problem, "Objects from %s are skipped: %" PRIu64 ", such as %s.", source,
                        rf_cli_info_number(registry, CLI_TEXT("%s_malformed", source)), malformed);
        finding.advice = "Correct or delete them. The log has the reason for each.";
        rf_cli_findings_add(round->findings, finding);
    }
}

static void check_sources(const struct round *round, const struct cli_registry *registry)
{
    for (enum regfast_source i = 0; i < (int)RF_MEMBER_SOURCES_COUNT; i++) {
        const char *source = regfast_source_name(i);
        const char *state = rf_cli_info_text(registry, CLI_TEXT("%s_state", source));
        const char *error = rf_cli_info_text(registry, CLI_TEXT("%s_error", source));
        if (state != nullptr && strcmp(state, "current") != 0) {
            const uint64_t age_ms = rf_cli_info_number(registry, CLI_TEXT("%s_age_ms", source));
            report(round, registry, CLI_CRITICAL, CLI_CHECK_SOURCE,
                   CLI_TEXT("has had no contact with %s for %" PRIu64 " s: %s", source,
                            age_ms / 1000, error != nullptr ? error : "it does not answer"),
                   strcmp(state, "stale") == 0
                       ? "It serves the last members, marked stale. Repair the server, the network "
                         "or the credentials; the registry needs no restart."
                       : "It is not ready until it has listed the members. Check the server, and "
                         "the registry's URL and credentials.",
                   WARNINGS);
        }
        check_ignored(round, registry, source);
    }
    if (rf_cli_info_number(registry, "etcd_full") != 0) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_ETCD_FULL,
               "cannot write to etcd, whose database has reached its quota",
               "Members cannot register, and those that fail their health checks keep their keys. "
               "Compact and defragment etcd, and then run etcdctl alarm disarm.",
               "etcdctl alarm list");
    }
}

static void check_holds(const struct round *round, const struct cli_registry *registry)
{
    if (rf_cli_info_number(registry, "lease_holds") == 0) {
        return;
    }
    report(round, registry, CLI_CRITICAL, CLI_CHECK_HOLDS,
           "keeps expired members listed, because nearly all members have stopped renewing",
           "Check that the members can reach the registries. They keep their keys for up to 15 "
           "minutes. If they are really gone, start their replacements.",
           FIREWALL);
}

static void check_host_probes(const struct round *round, const struct cli_registry *registry)
{
    const uint64_t port = rf_cli_info_number(registry, "host_probe_port");
    const uint64_t others_port = rf_cli_host_probe_port(round->cluster);
    if (port == 0 && others_port != 0) {
        report(round, registry, CLI_WARNING, CLI_CHECK_HOST_PROBES,
               "does not probe hosts, so the members of a dead host stay for their whole TTL",
               CLI_TEXT("All registries must agree that a host is silent. Give this one "
                        "-host-probe-port %" PRIu64 ".",
                        others_port),
               RESTART);
    }
    const char *names = rf_cli_info_text(registry, "first_unproven_hosts");
    if (names != nullptr) {
        report(round, registry, CLI_WARNING, CLI_CHECK_UNPROVEN_HOSTS,
               CLI_TEXT("gets no answer from %" PRIu64 " of the %" PRIu64
                        " hosts that it probes: %s",
                        rf_cli_info_number(registry, "unproven_hosts"),
                        rf_cli_info_number(registry, "hosts"), names),
               CLI_TEXT("If such a host dies, its members stay for their whole TTL. Allow TCP from "
                        "the registries to port %" PRIu64
                        " of those hosts, where nothing must listen.",
                        port),
               FIREWALL);
    }
}

static void check_quotas(const struct round *round, const struct cli_registry *registry)
{
    constexpr int RECENT_S = 300;
    const char *error = rf_cli_info_text(registry, "last_over_quota");
    const uint64_t age_s = rf_cli_info_number(registry, "over_quota_age_s");
    if (error == nullptr || age_s >= RECENT_S) {
        return;
    }
    report(round, registry, CLI_WARNING, CLI_CHECK_QUOTA,
           CLI_TEXT("refused a registration %" PRIu64 " s ago, and %" PRIu64 " since its start: %s",
                    age_s, rf_cli_info_number(registry, "members_over_quota"), error),
           "A token has two quotas, members= and points=. Raise them on every registry, and reload "
           "it.",
           RELOAD);
}

static void check_warm_up(const struct round *round)
{
    uint64_t remaining_s = 0;
    for (size_t i = 0; i < round->cluster->count; i++) {
        remaining_s = MAX(
            remaining_s, rf_cli_info_number(&round->cluster->registries[i], "warm_up_remaining_s"));
    }
    if (remaining_s == 0) {
        return;
    }
    rf_cli_findings_add(
        round->findings,
        (struct cli_finding){
            .severity = CLI_NOTICE,
            .check = CLI_CHECK_WARM_UP,
            .subject = "",
            .problem =
                CLI_TEXT("Some groups are marked stale for another %" PRIu64 " s.", remaining_s),
            .advice = "That is normal after a start or an outage: the registries wait until every "
                      "member has had time to renew its lease.",
            .command = "regfast groups"});
}

/* ---- the host of a registry ---- */

static void check_publication(const struct round *round, const struct cli_registry *registry)
{
    const char *thread = rf_cli_info_text(registry, "hung_thread");
    if (thread != nullptr) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_THREADS,
               CLI_TEXT("has a %s thread that hangs", thread), "Restart it, and report a bug.",
               RESTART);
    }
    const uint64_t count = rf_cli_info_number(registry, "overdue_groups");
    if (rf_cli_info_number(registry, "publication_stalled") != 0) {
        report(round, registry, CLI_CRITICAL, CLI_CHECK_PUBLICATION,
               "cannot publish changes, so all its answers are stale",
               "If it is short of memory or CPU, give it more. Otherwise restart it.", WARNINGS);
    } else if (count > 0) {
        report(
            round, registry, CLI_CRITICAL, CLI_CHECK_PUBLICATION,
            CLI_TEXT("has not published the changes of %" PRIu64 " of its groups", count),
            "Their answers are stale, and its log names them. Give it more memory or CPU time, or "
            "lower their weights.",
            WARNINGS);
    }
}

static void check_descriptors(const struct round *round, const struct cli_registry *registry)
{
    static const struct {
        const char *used, *limit, *what, *advice;
    } resources[] = {
        {"connections_open", "connections_max", "connections",
         "Stop the client that holds the most, or raise -max-connections and LimitNOFILE."},
        {"process_open_fds", "process_max_fds", "file descriptors",
         "Stop the client that holds the most, or raise LimitNOFILE."},
    };
    const char *port = strrchr(registry->addr, ':');
    for (size_t i = 0; i < RF_COUNTOF(resources); i++) {
        const uint64_t used = rf_cli_info_number(registry, resources[i].used);
        const uint64_t limit = rf_cli_info_number(registry, resources[i].limit);
        if (limit > 0 && (double)used * 100 > (double)limit * USED_PERCENT_MAX) {
            report(round, registry, CLI_WARNING, CLI_CHECK_DESCRIPTORS,
                   CLI_TEXT("uses %" PRIu64 " of %" PRIu64 " %s", used, limit, resources[i].what),
                   resources[i].advice,
                   CLI_TEXT("ss -Htn sport = %s | awk '{sub(/:[0-9]+$/, \"\", $5); print $5}' | "
                            "sort | uniq -c",
                            CLI_WORD(port != nullptr ? port : ":" CLI_PORT_DEFAULT_TEXT)));
            return;
        }
    }
}

static void check_memory(const struct round *round, const struct cli_registry *registry)
{
    constexpr int RECENT_S = 3600;
    const uint64_t age_s = rf_cli_info_number(registry, "memory_shortage_age_s");
    if (rf_cli_info_number(registry, "memory_shortages") > 0 && age_s < RECENT_S) {
        report(round, registry, CLI_WARNING, CLI_CHECK_MEMORY,
               CLI_TEXT("had a shortage of buffer memory %" PRIu64 " s ago. Since its start it has "
                        "closed %" PRIu64 " connections and refused %" PRIu64 " writes for that",
                        age_s, rf_cli_info_number(registry, "connections_closed_memory"),
                        rf_cli_info_number(registry, "writes_refused")),
               "Stop the clients that its log names, or raise -max-buffer-memory.", WARNINGS);
    }
}

static void check_ring_memory(const struct round *round, const struct cli_registry *registry)
{
    constexpr int RECENT_S = 300;
    const uint64_t count = rf_cli_info_number(registry, "ring_rebuilds");
    const uint64_t age_s = rf_cli_info_number(registry, "ring_rebuild_age_s");
    if (count == 0 || age_s >= RECENT_S) {
        return;
    }
    report(round, registry, CLI_WARNING, CLI_CHECK_RING_MEMORY,
           CLI_TEXT("has too little memory for its lookup tables. A lookup waited for an evicted "
                    "table %" PRIu64 " s ago. Rebuilds since its start: %" PRIu64,
                    age_s, count),
           "Raise -max-ring-memory on all registries, and restart one at a time.", RESTART);
}

static void check_certificate(const struct round *round, const struct cli_registry *registry)
{
    const uint64_t end_s = rf_cli_info_number(registry, "certificate_expiry_s");
    const uint64_t overdue_s = rf_cli_info_number(registry, "certificate_overdue_s");
    const uint64_t now_s = registry->answered_ms / 1000;
    char time[RF_TIME_TEXT_SIZE];
    if (end_s != 0 && overdue_s <= now_s) {
        const uint64_t critical_s = MIN(DAY_S, (end_s - overdue_s) / 4);
        rf_cli_findings_add(
            round->findings,
            (struct cli_finding){
                .severity = end_s < now_s + critical_s ? CLI_CRITICAL : CLI_WARNING,
                .check = CLI_CHECK_CERTIFICATE,
                .subject = registry->id,
                .problem = CLI_TEXT("Registry '%s' has a certificate that expires at %.19sZ.",
                                    registry->id, rf_clock_format(end_s * 1000, time)),
                .advice = RENEW_ADVICE,
                .command = RENEW});
    }
    if (registry->is_uncertified) {
        rf_cli_findings_add(
            round->findings,
            (struct cli_finding){
                .severity = CLI_NOTICE,
                .check = CLI_CHECK_NAMES,
                .subject = registry->id,
                .problem = CLI_TEXT("The certificate at %s lacks that address.", registry->addr),
                .advice = "If curl or browsers use it, renew the certificate with all hosts.",
                .command = RENEW " -hosts HOST,..."});
    }
}

static void check_files(const struct round *round, const struct cli_registry *registry)
{
    if (rf_cli_info_number(registry, "last_reload_failed") != 0) {
        report(round, registry, CLI_WARNING, CLI_CHECK_RELOAD,
               "failed to reload a file, and keeps using its old contents",
               "Correct the file that its log names. A certificate is then loaded by itself. After "
               "a failed SIGHUP, run " RELOAD " again.",
               WARNINGS);
    }
    if (rf_cli_info_number(registry, "kept_files") != 0) {
        report(round, registry, CLI_WARNING, CLI_CHECK_KEPT_FILES,
               "has kept a file in its -data-dir that was damaged, was of a newer release, or had "
               "expired drains, weights or pins",
               "Drains, weights and pins may be missing. Set them again, and delete the kept "
               "file.",
               "ls -l /var/lib/regfast/*.kept.*");
    }
    if (rf_cli_info_number(registry, "gossip_snapshot_failing") +
            rf_cli_info_number(registry, "ring_snapshot_failing") +
            rf_cli_info_number(registry, "drains_failing") +
            rf_cli_info_number(registry, "etcd_file_failing") +
            rf_cli_info_number(registry, "etcd_import_file_failing") +
            rf_cli_info_number(registry, "kubernetes_file_failing") +
            rf_cli_info_number(registry, "history_failing") >
        0) {
        report(round, registry, CLI_WARNING, CLI_CHECK_DATA_DIR, "cannot write to its -data-dir",
               "Free space there, or repair the disk or the permissions. It retries by itself.",
               "df -h /var/lib/regfast; " WARNINGS);
    }
}

/* How far the registry's clock is ahead of this host's. Its sample is up to a second old. */
static int64_t clock_offset_ms(const struct cli_registry *registry)
{
    return (int64_t)(rf_cli_info_number(registry, "time_ms") -
                     (registry->asked_ms + registry->answered_ms) / 2);
}

static bool has_clock(const struct cli_registry *registry)
{
    return has_status(registry) && rf_cli_info_number(registry, "time_ms") != 0;
}

/* The duration of the requests is the uncertainty, so a slow answer is not taken for skew. */
static bool clocks_agree(const struct cli_registry *a, const struct cli_registry *b)
{
    const double skew_ms = (double)clock_offset_ms(a) - (double)clock_offset_ms(b);
    const double limit_ms =
        CLOCK_SKEW_MS_MAX +
        (double)(a->answered_ms - a->asked_ms + b->answered_ms - b->asked_ms) / 2;
    return skew_ms <= limit_ms && -skew_ms <= limit_ms;
}

/* The clock that most others agree with is right. This host's only breaks a tie. */
static void check_clocks(const struct round *round)
{
    const struct cli_cluster *cluster = round->cluster;
    const struct cli_registry *best = nullptr;
    size_t best_count = 0;
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        size_t count = 0;
        for (size_t k = 0; has_clock(registry) && k < cluster->count; k++) {
            count += has_clock(&cluster->registries[k]) &&
                     clocks_agree(registry, &cluster->registries[k]);
        }
        if (count > best_count ||
            (best != nullptr && count == best_count &&
             llabs(clock_offset_ms(registry)) < llabs(clock_offset_ms(best)))) {
            best = registry;
            best_count = count;
        }
    }
    for (size_t i = 0; best != nullptr && i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        if (has_clock(registry) && !clocks_agree(registry, best)) {
            const double skew_s =
                ((double)clock_offset_ms(registry) - (double)clock_offset_ms(best)) / 1000;
            report(round, registry, CLI_WARNING, CLI_CHECK_CLOCK,
                   CLI_TEXT("has a clock that is %.0f s %s that of '%s'",
                            skew_s < 0 ? -skew_s : skew_s, skew_s < 0 ? "behind" : "ahead of",
                            best->id),
                   "Synchronize its clock.", "timedatectl set-ntp true");
        }
    }
}

/* ---- settings that must be equal ---- */

static void check_settings(const struct round *round)
{
    static const struct {
        const char *entry, *what;
        enum cli_severity severity;
        enum cli_check check;
        const char *advice, *command;
    } settings[] = {
        {"placement", "default placements, so they name different owners for a key", CLI_CRITICAL,
         CLI_CHECK_PLACEMENT,
         "Give all the same placement in /etc/regfast/registry.conf. As root on each changed host:",
         RESTART},
        {"tokens_digest", "tokens files; their SHA-256 begins with", CLI_WARNING, CLI_CHECK_TOKENS,
         "Copy the current file to every registry. As root on each host:", RELOAD},
        {"sources", "sources of members", CLI_CRITICAL, CLI_CHECK_SOURCES,
         "Give all the same -etcd, -lease-store, -etcd-import and -kubernetes, and restart those "
         "that you change.",
         RESTART},
        {"program_version", "versions", CLI_WARNING, CLI_CHECK_VERSIONS,
         "Finish the upgrade, one registry at a time. As root on each host that is behind:",
         "apt install ./regfast*_$(dpkg --print-architecture).deb"},
    };
    for (size_t i = 0; i < RF_COUNTOF(settings); i++) {
        const struct cli_registry *pair[2];
        if (!rf_cli_cluster_find_pair(round->cluster, settings[i].entry, pair)) {
            continue;
        }
        char values[CLI_TEXT_SIZE] = "";
        for (size_t k = 0; k < round->cluster->count; k++) {
            const struct cli_registry *registry = &round->cluster->registries[k];
            const char *value = rf_cli_info_text(registry, settings[i].entry);
            const size_t used = strlen(values);
            if (value != nullptr) {
                snprintf(values + used, sizeof(values) - used, "%s%s on '%s'", used > 0 ? ", " : "",
                         value, registry->id);
            }
        }
        rf_cli_findings_add(
            round->findings,
            (struct cli_finding){.severity = settings[i].severity,
                                 .check = settings[i].check,
                                 .subject = "",
                                 .problem = CLI_TEXT("The registries have different %s: %s.",
                                                     settings[i].what, values),
                                 .advice = settings[i].advice,
                                 .command = settings[i].command});
    }
}

void rf_cli_check_registries(const struct cli_cluster *cluster, const char *stopped_id,
                             struct cli_findings *findings)
{
    struct round round = {.cluster = cluster, .findings = findings};
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        round.running_count += registry->state != REGFAST_MEMBER_FAILED;
        if (has_status(registry) && !is_unjoined(registry)) {
            round.answered_count++;
            round.size = MAX(round.size, rf_cli_info_number(registry, "cluster_size"));
            round.connected_max =
                MAX(round.connected_max, rf_cli_info_number(registry, "registries_connected"));
        }
    }
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        if (!has_status(registry)) {
            check_without_status(&round, registry);
            continue;
        }
        check_publication(&round, registry);
        check_network(&round, registry);
        check_sources(&round, registry);
        check_holds(&round, registry);
        check_quotas(&round, registry);
        check_host_probes(&round, registry);
        check_descriptors(&round, registry);
        check_memory(&round, registry);
        check_ring_memory(&round, registry);
        check_certificate(&round, registry);
        check_files(&round, registry);
    }
    check_size(&round, stopped_id);
    check_warm_up(&round);
    check_clocks(&round);
    check_settings(&round);
}
