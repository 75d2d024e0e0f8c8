/* SPDX-License-Identifier: MIT
 *
 * probe.c - failure detection: our own probes, as gossip/swim/README.md tells them.
 */
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

/* ---- our probes ---- */

enum {
    PHASE_PART = 10,  /* of an interval, in which all nodes begin their regular probes */
    EXTRA_PROBES = 2, /* for each that failed: while most fail, they grow in number */
    EXTRA_STEPS = 64, /* in the list of nodes, until a node for an extra probe is found */
    TCP_PINGS_MAX =
        RF_SWIM_EXCHANGES_MAX / 2, /* streams that leave room for push/pulls and joins */
    SWEEP_INTERVALS = 10,  /* probe intervals in which all are probed after many have died */
    MASS_FAILURE_MIN = 8,  /* extra probes that failed in an interval, and */
    MASS_FAILURE_PART = 3, /* at least a third of all did: most members may be dead */
    TCP_RETRY_PART = 50, /* part of a probe interval, after which a call looks for a stream again */
};

/* Sends the ping. The caller has set the moments of what follows. */
static void probe_start(struct rf_swim *swim, struct rf_swim_probe *probe, struct rf_node *node)
{
    RF_ASSERT(!probe->is_active && node != swim->self && rf_node_is_live(node));
    probe->is_active = true;
    probe->node = node;
    probe->seq_no = ++swim->seq_no;
    probe->incarnation = node->incarnation;
    struct rf_message ping = {.type = RF_MESSAGE_PING,
                              .ping = rf_swim_make_ping(swim, probe->seq_no, node->link.name)};
    if (probe->is_extra && node->state == RF_NODE_ALIVE) {
        rf_swim_send_direct(swim, rf_node_destination(node),
                            &ping); /* news would be lost on most of them */
        return;
    }
    if (node->state == RF_NODE_ALIVE) {
        rf_swim_send(swim, rf_node_destination(node), &ping);
        return;
    }
    /* A suspect is told what it is suspected of, so that it can refute at once. */
    const struct rf_message messages[] = {ping, rf_swim_accusation(swim, node)};
    rf_swim_send_together(swim, node, messages, 2);
}

static void start_regular(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node)
{
    RF_ASSERT(!swim->probe.is_active);
    const struct rf_swim_config *config = &swim->config;
    swim->probe = (struct rf_swim_probe){.tcp_ping_ns = now_ns + config->probe_timeout_ns / 2,
                                         .timeout_ns = now_ns + config->probe_timeout_ns,
                                         .expiry_ns = now_ns + config->probe_interval_ns *
                                                                   (swim->awareness + 1)};
    swim->stats.probes++;
    probe_start(swim, &swim->probe, node);
}

/*
 * The host has refused the TCP ping, so the node is probed a second time. Helpers say that they did
 * not reach it after a probe timeout of their own, so they are asked that much before the second
 * call, which comes a probe interval after the first refusal.
 */
static void start_recheck(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *recheck,
                          const struct rf_swim_probe *refused)
{
    RF_ASSERT(!recheck->is_active && refused->is_refused);
    const struct rf_swim_config *config = &swim->config;
    uint64_t tcp_ping_ns = refused->refused_ns + config->probe_interval_ns;
    *recheck = (struct rf_swim_probe){.is_recheck = true,
                                      .tcp_ping_ns = tcp_ping_ns > now_ns ? tcp_ping_ns : now_ns,
                                      .timeout_ns = now_ns};
    recheck->expiry_ns = recheck->tcp_ping_ns + config->probe_timeout_ns;
    probe_start(swim, recheck, refused->node);
}

/* Asks other members to ping the node. */
static void probe_indirect(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->is_active && !probe->is_indirect);
    struct rf_node *helpers[RF_SWIM_GOSSIP_NODES_MAX + 1];
    size_t helpers_count =
        rf_swim_choose_helpers(swim, now_ns, probe->node, helpers, &probe->nacks_needed);
    probe->is_indirect = true;
    for (size_t i = 0; i < helpers_count; i++) {
        bool nack = helpers[i]->vsn[RF_VSN_PMAX] >= 4;
        struct rf_message message = {.type = RF_MESSAGE_INDIRECT_PING,
                                     .indirect_ping = {.seq_no = probe->seq_no,
                                                       .target = probe->node->address,
                                                       .node = probe->node->link.name,
                                                       .nack = nack,
                                                       .source = swim->config.address,
                                                       .source_node = swim->self->link.name}};
        probe->nacks_expected += nack;
        rf_swim_send(swim, rf_node_destination(helpers[i]), &message);
    }
}

/* Pings by TCP too: UDP may be broken, and a host where the process has ended refuses. */
static void probe_tcp_ping(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->is_active && !probe->has_tcp_ping);
    if (probe != &swim->probe && rf_swim_exchanges_count(swim) >= TCP_PINGS_MAX) {
        probe->tcp_ping_ns = now_ns + swim->config.probe_interval_ns / TCP_RETRY_PART;
        return;
    }
    probe->has_tcp_ping = true;
    if (swim->config.tcp_pings && probe->node->vsn[RF_VSN_PMAX] >= 3) {
        probe->exchange_id = /* 0: too many streams, this probe goes without */
            rf_swim_ping_by_tcp(swim, rf_node_destination(probe->node), probe->node->link.name,
                                probe->seq_no, probe->expiry_ns);
    }
    if (probe->is_recheck) { /* it may be back since the first ping */
        rf_swim_ping_direct(swim, rf_node_destination(probe->node), probe->node->link.name,
                            probe->seq_no);
    }
}

void rf_swim_probe_shift(struct rf_swim *swim, uint64_t pause_ns)
{
    swim->probe.tcp_ping_ns += pause_ns;
    swim->probe.timeout_ns += pause_ns;
    swim->probe.refused_ns += pause_ns;
    swim->probe.expiry_ns += pause_ns;
    for (size_t i = 1; i < rf_swim_probes_end(swim); i++) {
        if (rf_swim_probe_at(swim, i)->is_active) {
            rf_swim_probe_end(
                swim, rf_swim_probe_at(swim, i)); /* the node may be back since it was refused */
        }
    }
}

static void probe_succeed(struct rf_swim *swim, struct rf_swim_probe *probe)
{
    swim->extra_ended += probe->is_extra;
    rf_swim_awareness_add(swim, -1);
    rf_swim_probe_end(swim, probe);
}

/* Whether the failure is not our own fault: the host or a helper has answered. */
static bool is_certain(const struct rf_swim_probe *probe)
{
    return probe->is_refused || probe->nacks > 0;
}

/* Who refuses has answered, so that is no sign that we are slow. */
static void count_failure(struct rf_swim *swim, const struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->nacks <= probe->nacks_expected);
    swim->extra_ended += probe->is_extra;
    swim->extra_failed += probe->is_extra && is_certain(probe);
    if (probe->is_refused) {
        swim->stats.probes_refused++;
        return;
    }
    swim->stats.probes_failed++;
    if (probe->is_extra) {
        return; /* the regular probes tell enough about us */
    }
    int64_t missed = 1;
    if (probe->nacks_expected > 0) {
        missed = (int64_t)probe->nacks_expected - (int64_t)probe->nacks;
    }
    rf_swim_awareness_add(swim, missed);
}

/* ---- many that died at once ---- */

/* Whether an extra probe may tell something new of it. */
static bool is_worth_a_probe(struct rf_swim *swim, const struct rf_node *node)
{
    if (node == swim->self || !rf_node_is_live(node) || rf_swim_is_accuser(swim, node)) {
        return false;
    }
    for (size_t i = 0; i < rf_swim_probes_end(swim); i++) {
        if (rf_swim_probe_at(swim, i)->is_active && rf_swim_probe_at(swim, i)->node == node) {
            return false;
        }
    }
    return true;
}

/* The next in the list, whose order is another one at each node; NULL: none is near. */
static struct rf_node *extra_target(struct rf_swim *swim)
{
    for (size_t i = 0; i < EXTRA_STEPS && i < swim->nodes.count; i++) {
        swim->extra_next = (swim->extra_next + 1) % swim->nodes.count;
        struct rf_node *node = swim->nodes.list[swim->extra_next];
        if (is_worth_a_probe(swim, node)) {
            return node;
        }
    }
    return NULL;
}

/*
 * Ours, not memberlist's, which probes one node in an interval and needs minutes to notice that
 * hundreds died at once. For each probe that has failed two more begin: their number doubles as
 * long as all fail, and one death among the living has no consequence. Their time does not grow
 * with our awareness score, so they begin only, and accuse only, if the network works for us: the
 * host has refused, or a helper has answered.
 */
static void start_extra(struct rf_swim *swim, uint64_t now_ns, size_t count)
{
    const struct rf_swim_config *config = &swim->config;
    if (swim->nodes.count <= MASS_FAILURE_MIN) {
        return; /* all have their turn within seconds */
    }
    for (size_t i = 0; i < count; i++) {
        struct rf_node *node = extra_target(swim);
        struct rf_swim_probe *probe = node == NULL ? NULL : rf_swim_probe_slot(swim);
        if (probe == NULL) {
            break;
        }
        *probe = (struct rf_swim_probe){.is_extra = true,
                                        .tcp_ping_ns = now_ns + config->probe_timeout_ns / 2,
                                        .timeout_ns = now_ns + config->probe_timeout_ns,
                                        .expiry_ns = now_ns + 5 * config->probe_timeout_ns / 2};
        swim->stats.probes++;
        probe_start(swim, probe, node);
    }
}

/*
 * Once in each interval. While many are dying, gossip misses some deaths, and the regular
 * probes would find those late. So for some seconds all members are probed, whether the probes fail
 * or not.
 */
static void sweep_after_mass_failure(struct rf_swim *swim, uint64_t now_ns)
{
    RF_ASSERT(swim->extra_failed <= swim->extra_ended);
    bool has_failed = swim->extra_failed >= MASS_FAILURE_MIN &&
                      MASS_FAILURE_PART * swim->extra_failed >= swim->extra_ended;
    if (has_failed || swim->died >= MASS_FAILURE_MIN) {
        swim->mass_failure_until_ns = now_ns + SWEEP_INTERVALS * swim->config.probe_interval_ns;
    }
    swim->extra_ended = 0;
    swim->extra_failed = 0;
    swim->died = 0;
    if (now_ns < swim->mass_failure_until_ns) {
        start_extra(swim, now_ns, 1 + swim->nodes.count / SWEEP_INTERVALS);
        rf_swim_accuse_again(swim);
    }
}

/* Its time has passed without an ack by UDP. */
static void probe_expire(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *expired)
{
    RF_ASSERT(expired->is_active && expired->expiry_ns <= now_ns);
    struct rf_swim_probe probe = *expired;
    if (probe.tcp_acked) {
        swim->stats.probes_tcp++;
        rf_swim_notice(swim, RF_NOTICE_UDP_BROKEN, probe.node, NULL);
        probe_succeed(swim, expired);
        return;
    }
    count_failure(swim, &probe);
    rf_swim_probe_end(swim, expired);
    struct rf_swim_probe *recheck = probe.is_refused ? rf_swim_probe_slot(swim) : NULL;
    if ((recheck == NULL || probe.is_recheck) && (!probe.is_extra || is_certain(&probe))) {
        struct rf_suspect suspect = {.incarnation = probe.incarnation,
                                     .node = probe.node->link.name,
                                     .from = swim->self->link.name};
        rf_swim_suspect(swim, now_ns, &suspect);
    }
    if (recheck != NULL && rf_node_is_live(probe.node)) {
        start_recheck(swim, now_ns, recheck, &probe);
    }
}

/*
 * The host refuses: nobody listens there. So helpers are asked at once, and the probe ends in time
 * for the second look.
 */
static void on_refused(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->is_refused && !probe->is_recheck);
    uint64_t end_ns = now_ns + swim->config.probe_interval_ns - swim->config.probe_timeout_ns;
    end_ns = end_ns > probe->timeout_ns ? end_ns : probe->timeout_ns;
    probe->expiry_ns = rf_earlier(probe->expiry_ns, end_ns);
    if (!probe->is_indirect) {
        probe_indirect(swim, now_ns, probe);
    }
}

/*
 * Whether the process has ended: its host has refused twice, and no helper reaches it either.
 * Helpers that say nothing may have died with it: those that were heard a moment before must
 * answer, or no member is heard any more.
 */
static bool has_ended(const struct rf_swim *swim, uint64_t now_ns,
                      const struct rf_swim_probe *probe)
{
    if (!probe->is_recheck || !probe->is_refused) {
        return false;
    }
    return probe->nacks == probe->nacks_expected ||
           (probe->nacks > 0 && probe->nacks >= probe->nacks_needed) ||
           rf_swim_all_peers_silent(swim, now_ns);
}

static void declare_dead(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->is_recheck && probe->is_refused); /* one refusal is not enough */
    struct rf_dead dead = {.incarnation = probe->incarnation,
                           .node = probe->node->link.name,
                           .from = swim->self->link.name};
    count_failure(swim, probe);
    rf_swim_probe_end(swim, probe);
    rf_swim_dead(swim, now_ns, &dead);
    start_extra(swim, now_ns, EXTRA_PROBES); /* the second looks may have taken every place */
}

static void probe_step(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(swim->nodes.list[probe->node->list_index] == probe->node);
    if (probe->is_recheck && !rf_node_is_live(probe->node)) {
        rf_swim_probe_end(swim, probe); /* others were faster */
        return;
    }
    if (!probe->is_indirect && probe->timeout_ns <= now_ns) {
        probe_indirect(swim, now_ns, probe);
    }
    if (!probe->has_tcp_ping && probe->tcp_ping_ns <= now_ns) {
        probe_tcp_ping(swim, now_ns, probe);
    }
    if (has_ended(swim, now_ns, probe)) {
        declare_dead(swim, now_ns, probe);
    } else if (probe->expiry_ns <= now_ns) {
        probe_expire(swim, now_ns, probe);
    }
}

static uint64_t probe_step_ns(const struct rf_swim *swim, const struct rf_swim_probe *probe)
{
    uint64_t step_ns = has_ended(swim, swim->seen_ns, probe) ? 0 : probe->expiry_ns;
    step_ns = probe->is_indirect ? step_ns : rf_earlier(step_ns, probe->timeout_ns);
    return probe->has_tcp_ping ? step_ns : rf_earlier(step_ns, probe->tcp_ping_ns);
}

/* ---- timers ---- */

struct rf_node *rf_swim_probe_target(struct rf_swim *swim, uint64_t now_ns)
{
    uint64_t interval = (now_ns + swim->clock_offset_ns) / swim->config.probe_interval_ns;
    uint64_t round = interval / swim->nodes.count;
    if (round != swim->round) {
        swim->round = round;
        rf_swim_purge(swim, now_ns);
    }
    return rf_probe_schedule_target(&swim->schedule, &swim->nodes, swim->self, interval);
}

/*
 * All nodes take their turns in the first tenth of an interval by the wall clock, each at a moment
 * of its own: so who is probed by one node now is probed by the next an interval later, not two.
 */
uint64_t rf_swim_next_probe_ns(const struct rf_swim *swim, uint64_t now_ns)
{
    uint64_t interval_ns = swim->config.probe_interval_ns;
    uint64_t moment_ns = swim->probe_phase % (interval_ns / PHASE_PART);
    uint64_t since_ns = (now_ns + swim->clock_offset_ns - moment_ns) % interval_ns;
    return now_ns + interval_ns - since_ns;
}

void rf_swim_probe_tick(struct rf_swim *swim, uint64_t now_ns)
{
    rf_swim_relays_tick(swim, now_ns);
    for (size_t i = 0; i < rf_swim_probes_end(swim); i++) {
        if (rf_swim_probe_at(swim, i)->is_active) {
            probe_step(swim, now_ns, rf_swim_probe_at(swim, i));
        }
    }
    if (swim->probe_at_ns <= now_ns && swim->probe.is_active &&
        swim->probe.expiry_ns - now_ns < swim->config.probe_interval_ns / PHASE_PART) {
        swim->probe_at_ns = swim->probe.expiry_ns; /* it began a moment late, and is nearly over */
    }
    if (swim->probe_at_ns <= now_ns) {
        swim->probe_at_ns = rf_swim_next_probe_ns(swim, now_ns);
        rf_swim_notify_suspects(swim);
        rf_swim_notify_one_dead(swim, now_ns);
        sweep_after_mass_failure(swim, now_ns);
        struct rf_node *target = swim->probe.is_active ? NULL : rf_swim_probe_target(swim, now_ns);
        if (target != NULL) {
            start_regular(swim, now_ns, target);
        }
    }
}

uint64_t rf_swim_probe_deadline_ns(const struct rf_swim *swim)
{
    uint64_t deadline_ns = swim->probe_at_ns;
    for (size_t i = 0; i < rf_swim_probes_end(swim); i++) {
        const struct rf_swim_probe *probe = i == 0 ? &swim->probe : &swim->more_probes[i - 1];
        deadline_ns =
            probe->is_active ? rf_earlier(deadline_ns, probe_step_ns(swim, probe)) : deadline_ns;
    }
    return rf_earlier(deadline_ns, rf_swim_relays_deadline_ns(swim));
}

/* ---- messages ---- */

bool rf_swim_probe_acked(struct rf_swim *swim, const struct rf_ack *ack)
{
    struct rf_swim_probe *probe = rf_swim_probe_find(swim, ack->seq_no);
    if (probe == NULL) {
        return false;
    }
    swim->stats.probes_indirect += probe->is_indirect;
    probe_succeed(swim, probe);
    return true;
}

void rf_swim_on_nack(struct rf_swim *swim, uint64_t now_ns, const struct rf_nack *nack)
{
    struct rf_swim_probe *probe = rf_swim_probe_find(swim, nack->seq_no);
    if (probe != NULL && probe->nacks < probe->nacks_expected) {
        probe->nacks++;
        if (probe->nacks == 1 && !probe->is_refused && !probe->is_recheck) {
            start_extra(swim, now_ns, EXTRA_PROBES);
        }
    }
}

void rf_swim_ping_acked(struct rf_swim *swim, uint64_t exchange_id, uint32_t seq_no)
{
    struct rf_swim_probe *probe = rf_swim_probe_find(swim, seq_no);
    if (probe != NULL && probe->exchange_id == exchange_id) {
        probe->tcp_acked = true;
    }
}

void rf_swim_ping_refused(struct rf_swim *swim, uint64_t now_ns, uint64_t exchange_id)
{
    for (size_t i = 0; i < rf_swim_probes_end(swim); i++) {
        struct rf_swim_probe *probe = rf_swim_probe_at(swim, i);
        if (probe->is_active && probe->exchange_id == exchange_id) {
            probe->is_refused = true;
            probe->refused_ns = now_ns;
            if (!probe->is_recheck) {
                on_refused(swim, now_ns, probe);
                start_extra(swim, now_ns, EXTRA_PROBES);
            }
        }
    }
}
