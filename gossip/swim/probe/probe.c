/* SPDX-License-Identifier: MIT
 *
 * probe.c - failure detection: this node's own probes. See docs/internals/gossip.md.
 */
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/swim/private.h"

/* ---- our probes ---- */

/* all nodes start their regular probes in this fraction of an interval */
constexpr int PHASE_PART = 10;
constexpr int EXTRA_PROBES = 2; /* started for each failed probe */
constexpr int EXTRA_STEPS = 64; /* list entries searched for the target of an extra probe */
/* leaves streams for push/pulls and joins */
constexpr int TCP_PINGS_MAX = RF_SWIM_EXCHANGES_MAX / 2;
/* probe intervals in which all nodes are probed after a mass failure */
constexpr int SWEEP_INTERVALS = 10;
/* failed extra probes per interval that indicate a mass failure, */
constexpr int MASS_FAILURE_MIN = 8;
constexpr int MASS_FAILURE_PART = 3; /* if they are at least 1/n of all extra probes */
/* push/pulls, and probes of suspects, per interval while UDP is blocked */
constexpr int WITHOUT_UDP_MAX = 8;
/* a TCP ping without a free stream is retried after 1/n of an interval */
constexpr int TCP_RETRY_PART = 50;

/* Sends the ping. The caller has set the probe's deadlines. */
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
                            &ping); /* most targets are dead: piggyback nothing */
        return;
    }
    if (node->state == RF_NODE_ALIVE) {
        rf_swim_send(swim, rf_node_destination(node), &ping);
        return;
    }
    /* Attach the suspicion, so that the node can refute it at once. */
    const struct rf_message messages[] = {ping, rf_swim_accusation(swim, node)};
    rf_swim_send_together(swim, node, messages, 2);
}

static void start_regular(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node)
{
    RF_ASSERT(!swim->probe.is_active);
    const struct rf_swim_config *config = &swim->config;
    swim->probe = (struct rf_swim_probe){.tcp_ping_ns = now_ns + config->probe_timeout_ns / 2,
                                         .indirect_at_ns = now_ns + config->probe_timeout_ns,
                                         .expiry_ns = now_ns + config->probe_interval_ns *
                                                                   (swim->awareness + 1)};
    swim->stats.probes++;
    probe_start(swim, &swim->probe, node);
}

/* Probes a node again after its host refused the TCP ping. The second TCP ping follows the refusal
 * by one probe interval. Helpers take a probe timeout to send their nacks, so the indirect pings go
 * out first. */
static void start_recheck(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *recheck,
                          const struct rf_swim_probe *refused)
{
    RF_ASSERT(!recheck->is_active && refused->is_refused);
    const struct rf_swim_config *config = &swim->config;
    uint64_t tcp_ping_ns = refused->refused_ns + config->probe_interval_ns;
    *recheck = (struct rf_swim_probe){
        .is_recheck = true, .tcp_ping_ns = MAX(tcp_ping_ns, now_ns), .indirect_at_ns = now_ns};
    recheck->expiry_ns = recheck->tcp_ping_ns + config->probe_timeout_ns;
    probe_start(swim, recheck, refused->node);
}

/* Sends the indirect pings. */
static void probe_indirect(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->is_active && !probe->is_indirect);
    struct rf_node *helpers[RF_SWIM_GOSSIP_NODES_MAX + 1];
    size_t helpers_count =
        rf_swim_choose_helpers(swim, now_ns, probe->node, helpers, &probe->nacks_needed);
    probe->is_indirect = true;
    for (size_t i = 0; i < helpers_count; i++) {
        bool nack = helpers[i]->vsn[RF_VSN_PMAX] >= 4;
        probe->nacks_expected += nack;
        rf_swim_ping_indirect(swim, helpers[i], &probe->node->address, probe->node->link.name,
                              probe->seq_no, nack);
    }
}

/* Sends the TCP fallback ping: UDP may be blocked, and a host refuses it if the process has
 * exited. */
static void probe_tcp_ping(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->is_active && !probe->has_tcp_ping);
    if (probe != &swim->probe && rf_swim_exchanges_count(swim) >= TCP_PINGS_MAX) {
        probe->tcp_ping_ns = now_ns + swim->config.probe_interval_ns / TCP_RETRY_PART;
        return;
    }
    probe->has_tcp_ping = true;
    if (swim->config.tcp_pings && probe->node->vsn[RF_VSN_PMAX] >= 3) {
        probe->exchange_id = /* 0 if too many streams are open */
            rf_swim_ping_by_tcp(swim, rf_node_destination(probe->node), probe->node->link.name,
                                probe->seq_no, probe->expiry_ns);
    }
    if (probe->is_recheck) { /* it may have restarted since the first ping */
        rf_swim_ping_direct(swim, rf_node_destination(probe->node), probe->node->link.name,
                            probe->seq_no);
    }
}

void rf_swim_probe_shift(struct rf_swim *swim, uint64_t pause_ns)
{
    swim->probe.tcp_ping_ns += pause_ns;
    swim->probe.indirect_at_ns += pause_ns;
    swim->probe.refused_ns += pause_ns;
    swim->probe.expiry_ns += pause_ns;
    for (size_t i = 1; i < rf_swim_probes_end(swim); i++) {
        if (rf_swim_probe_at(swim, i)->is_active) {
            rf_swim_probe_end(swim,
                              rf_swim_probe_at(swim, i)); /* the node may have restarted since */
        }
    }
}

static void probe_succeed(struct rf_swim *swim, struct rf_swim_probe *probe)
{
    swim->extra_ended += probe->is_extra;
    probe->node->is_unverified &= probe == &swim->probe; /* only that one outlasts a pause */
    rf_swim_awareness_add(swim, -1);
    rf_swim_probe_end(swim, probe);
}

/* Returns true if the host or a helper responded, which rules out a local fault. */
static bool is_certain(const struct rf_swim_probe *probe)
{
    return probe->is_refused || probe->nacks > 0;
}

/* A refusal is a response, so it does not raise the awareness score. */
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
        return; /* only regular probes affect awareness */
    }
    int64_t missed = 1;
    if (probe->nacks_expected > 0) {
        missed = (int64_t)probe->nacks_expected - (int64_t)probe->nacks;
    }
    rf_swim_awareness_add(swim, missed);
}

/* ---- mass failures ---- */

static bool is_being_probed(struct rf_swim *swim, const struct rf_node *node)
{
    for (size_t i = 0; i < rf_swim_probes_end(swim); i++) {
        if (rf_swim_probe_at(swim, i)->is_active && rf_swim_probe_at(swim, i)->node == node) {
            return true;
        }
    }
    return false;
}

/* Returns true if the node is neither being probed nor already suspected by us. */
static bool is_worth_a_probe(struct rf_swim *swim, const struct rf_node *node)
{
    return node != swim->self && rf_node_is_live(node) && !rf_swim_is_accuser(swim, node) &&
           !is_being_probed(swim, node);
}

/* Returns the next candidate in the list, whose order differs on each node; NULL if none is
 * near. */
static struct rf_node *extra_target(struct rf_swim *swim)
{
    for (size_t i = 0; i < EXTRA_STEPS && i < swim->nodes.count; i++) {
        swim->extra_next = (swim->extra_next + 1) % swim->nodes.count;
        struct rf_node *node = swim->nodes.list[swim->extra_next];
        if (is_worth_a_probe(swim, node)) {
            return node;
        }
    }
    return nullptr;
}

/* Returns false if no slot is free. */
static bool start_extra_at(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node)
{
    const uint64_t timeout_ns = swim->config.probe_timeout_ns;
    struct rf_swim_probe *probe = rf_swim_probe_slot(swim);
    if (probe == nullptr) {
        return false;
    }
    *probe = (struct rf_swim_probe){.is_extra = true,
                                    .tcp_ping_ns = now_ns + timeout_ns / 2,
                                    .indirect_at_ns = now_ns + timeout_ns,
                                    .expiry_ns = now_ns + 5 * timeout_ns / 2};
    swim->stats.probes++;
    probe_start(swim, probe, node);
    return true;
}

bool rf_swim_probe_soon(struct rf_swim *swim, uint64_t now_ns, struct rf_node *node)
{
    size_t active_count = 0;
    for (size_t i = 0; i < rf_swim_probes_end(swim); i++) {
        active_count += rf_swim_probe_at(swim, i)->is_active;
    }
    /* The remaining slots are for rechecks, and each probe may need a stream. */
    return is_being_probed(swim, node) ||
           (active_count < TCP_PINGS_MAX && start_extra_at(swim, now_ns, node));
}

/*
 * Deviation from memberlist, which probes one node per interval and takes minutes to detect
 * hundreds of simultaneous failures. Each failed probe starts two extra probes, so their number
 * doubles while all fail, and a single failure costs only two. Their timeouts do not scale with the
 * awareness score, so they start and raise suspicions only if the host refused or a helper
 * responded, which shows that our network works.
 */
static void start_extra(struct rf_swim *swim, uint64_t now_ns, size_t count)
{
    if (swim->nodes.count <= MASS_FAILURE_MIN) {
        return; /* regular probes cover all nodes within seconds */
    }
    for (size_t i = 0; i < count; i++) {
        struct rf_node *node = extra_target(swim);
        if (node == nullptr || !start_extra_at(swim, now_ns, node)) {
            break;
        }
    }
}

/* Runs once per interval. During a mass failure gossip loses some dead messages, and regular probes
 * would detect those failures late. So all members are probed over the next few seconds. */
static void sweep_after_mass_failure(struct rf_swim *swim, uint64_t now_ns)
{
    RF_ASSERT(swim->extra_failed <= swim->extra_ended);
    bool has_failed = swim->extra_failed >= MASS_FAILURE_MIN &&
                      MASS_FAILURE_PART * swim->extra_failed >= swim->extra_ended;
    if (has_failed || swim->deaths_count >= MASS_FAILURE_MIN) {
        swim->mass_failure_until_ns = now_ns + SWEEP_INTERVALS * swim->config.probe_interval_ns;
    }
    swim->extra_ended = 0;
    swim->extra_failed = 0;
    swim->deaths_count = 0;
    if (now_ns < swim->mass_failure_until_ns) {
        start_extra(swim, now_ns, 1 + swim->nodes.count / SWEEP_INTERVALS);
        rf_swim_accuse_again(swim);
    }
}

/*
 * Not in memberlist. If only TCP works there is no gossip, and registries would disagree until
 * their periodic push/pulls meet. So a registry sends each change to the others by push/pull. A
 * death arrives there as a suspicion, so suspects are probed at once.
 */
static void replace_gossip(struct rf_swim *swim, uint64_t now_ns)
{
    if (!swim->self->is_registry || !rf_swim_all_peers_silent(swim, now_ns)) {
        return;
    }
    size_t left = swim->has_unsynced_changes ? WITHOUT_UDP_MAX : 0;
    swim->has_unsynced_changes = false;
    for (size_t i = 0;
         i < swim->nodes.count && left > 0 && rf_swim_exchanges_count(swim) < TCP_PINGS_MAX; i++) {
        const struct rf_node *node = swim->nodes.list[i];
        if (rf_node_is_alive_other(node, swim->self) && node->is_registry) {
            (void)rf_swim_push_pull(swim, now_ns, rf_node_destination(node), node->link.name,
                                    RF_EXCHANGE_PERIODIC, 0);
            left--;
        }
    }
    for (size_t i = 0; i < swim->suspects.count && i < WITHOUT_UDP_MAX; i++) {
        if (!is_being_probed(swim, swim->suspects.list[i])) {
            (void)start_extra_at(swim, now_ns, swim->suspects.list[i]);
        }
    }
}

/* The probe expired without an ack over UDP. */
static void probe_expire(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *expired)
{
    RF_ASSERT(expired->is_active && expired->expiry_ns <= now_ns);
    struct rf_swim_probe probe = *expired;
    if (probe.tcp_acked) {
        swim->stats.probes_tcp++;
        swim->stats.probes_without_udp++;
        rf_swim_notice(swim, RF_NOTICE_UDP_BROKEN, probe.node, nullptr);
        probe_succeed(swim, expired);
        if (probe.node->state == RF_NODE_SUSPECT) { /* it can refute only in a push/pull */
            (void)rf_swim_push_pull(swim, now_ns, rf_node_destination(probe.node),
                                    probe.node->link.name, RF_EXCHANGE_PERIODIC, 0);
        }
        if (expired == &swim->probe) {
            replace_gossip(swim, now_ns);
        }
        return;
    }
    count_failure(swim, &probe);
    rf_swim_probe_end(swim, expired);
    struct rf_swim_probe *recheck = probe.is_refused ? rf_swim_probe_slot(swim) : nullptr;
    if ((recheck == nullptr || probe.is_recheck) && (!probe.is_extra || is_certain(&probe))) {
        struct rf_suspect suspect = {.incarnation = probe.incarnation,
                                     .node = probe.node->link.name,
                                     .from = swim->self->link.name};
        rf_swim_suspect(swim, now_ns, &suspect);
        struct rf_suspicion *suspicion = probe.node->suspicion;
        if (probe.node->is_unverified && is_certain(&probe) && suspicion != nullptr) {
            /* Nodes that have long known of its death confirm nothing. */
            rf_suspicion_limit(suspicion, now_ns + suspicion->params.min_ns);
            rf_suspects_decrease(&swim->suspects, probe.node);
        }
    }
    if (recheck != nullptr && rf_node_is_live(probe.node)) {
        start_recheck(swim, now_ns, recheck, &probe);
    }
}

/* The host refused the connection. Send the indirect pings now, and end the probe in time for the
 * recheck. */
static void on_refused(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(probe->is_refused && !probe->is_recheck);
    uint64_t end_ns = now_ns + swim->config.probe_interval_ns - swim->config.probe_timeout_ns;
    end_ns = MAX(end_ns, probe->indirect_at_ns);
    probe->expiry_ns = rf_earlier(probe->expiry_ns, end_ns);
    if (!probe->is_indirect) {
        probe_indirect(swim, now_ns, probe);
    }
}

/* Returns true if the process has exited: its host refused twice, and no helper reaches it. Silent
 * helpers may have died with it, so only recent senders must nack, and none if all members are
 * silent. A firewall can refuse too, so an isolation check must have succeeded. */
static bool has_ended(const struct rf_swim *swim, uint64_t now_ns,
                      const struct rf_swim_probe *probe)
{
    if (!probe->is_recheck || !probe->is_refused || !rf_swim_is_reached(swim, now_ns)) {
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
    start_extra(swim, now_ns, EXTRA_PROBES); /* rechecks may have occupied every slot */
}

static void probe_step(struct rf_swim *swim, uint64_t now_ns, struct rf_swim_probe *probe)
{
    RF_ASSERT(swim->nodes.list[probe->node->list_index] == probe->node);
    if (probe->is_recheck && !rf_node_is_live(probe->node)) {
        rf_swim_probe_end(swim, probe); /* another node declared it dead first */
        return;
    }
    if (!probe->is_indirect && probe->indirect_at_ns <= now_ns) {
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
    uint64_t step_ns = has_ended(swim, swim->last_input_ns, probe) ? 0 : probe->expiry_ns;
    step_ns = probe->is_indirect ? step_ns : rf_earlier(step_ns, probe->indirect_at_ns);
    return probe->has_tcp_ping ? step_ns : rf_earlier(step_ns, probe->tcp_ping_ns);
}

/* ---- timers ---- */

struct rf_node *rf_swim_probe_target(struct rf_swim *swim, uint64_t now_ns)
{
    uint64_t interval = (now_ns + swim->clock_offset_ns) / swim->config.probe_interval_ns;
    uint64_t round = interval / swim->nodes.count;
    if (round != swim->purged_round) {
        swim->purged_round = round;
        rf_swim_purge(swim, now_ns);
    }
    return rf_probe_schedule_target(&swim->schedule, &swim->nodes, swim->self, interval);
}

/* Each node probes at a fixed offset within the first tenth of a wall-clock interval. Successive
 * probes of one target are then one interval apart, not up to two. */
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
        swim->probe_at_ns = swim->probe.expiry_ns; /* the probe started late and is about to end */
    }
    if (swim->probe_at_ns <= now_ns) {
        swim->probe_at_ns = rf_swim_next_probe_ns(swim, now_ns);
        rf_swim_notify_suspects(swim);
        rf_swim_notify_one_dead(swim, now_ns);
        sweep_after_mass_failure(swim, now_ns);
        struct rf_node *target =
            swim->probe.is_active ? nullptr : rf_swim_probe_target(swim, now_ns);
        if (target != nullptr) {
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
    if (probe == nullptr) {
        return false;
    }
    swim->stats.probes_indirect += probe->is_indirect;
    swim->stats.probes_without_udp = 0;
    probe_succeed(swim, probe);
    return true;
}

void rf_swim_on_nack(struct rf_swim *swim, uint64_t now_ns, const struct rf_nack *nack)
{
    struct rf_swim_probe *probe = rf_swim_probe_find(swim, nack->seq_no);
    if (probe != nullptr && probe->nacks < probe->nacks_expected) {
        probe->nacks++;
        if (probe->nacks == 1 && !probe->is_refused && !probe->is_recheck) {
            start_extra(swim, now_ns, EXTRA_PROBES);
        }
    }
}

void rf_swim_ping_acked(struct rf_swim *swim, uint64_t exchange_id, uint32_t seq_no)
{
    struct rf_swim_probe *probe = rf_swim_probe_find(swim, seq_no);
    if (probe != nullptr && probe->exchange_id == exchange_id) {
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
            swim->isolation.refusal_death_ns =
                now_ns + swim->config.probe_interval_ns + swim->config.probe_timeout_ns;
            if (!probe->is_recheck) {
                on_refused(swim, now_ns, probe);
                start_extra(swim, now_ns, EXTRA_PROBES);
            }
        }
    }
}
