/* SPDX-License-Identifier: MIT
 *
 * conflict.c - resolves a conflict over this node's name.
 *
 * As in Serf, the other members vote first, and a majority of the live members decides. The loser
 * exits only after its rival has answered a ping, because the rival may be its own previous run.
 * Without a majority the older node keeps the name. That happens when the two nodes are alone, and
 * for a newcomer, to which regfast nodes do not respond because its address is not a member's.
 *
 * One node sends its age in a TCP ping and the other replies with its own, so both compare the same
 * two numbers. The node with the greater address asks at once, the other only if it is not asked in
 * time. The reply is measured slightly later than the request, and on a tie the smaller address
 * wins. The younger node exits, but only after the other has responded. A node that has a majority
 * reports the maximum age.
 *
 * A Serf agent ignores the age and replies without one. It exits by itself if it gets no votes, so
 * it counts as the younger, unless this node is a newcomer that no member knows by this name.
 */
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "gossip/serf/private.h"

constexpr int CONFLICT_NOTICE_S = 10; /* between notices; a conflict recurs with each broadcast */
constexpr int TIMEOUT_MULT = 3;       /* probe timeouts that the rival has to respond */
constexpr int AGE_QUERY_DELAY = 2;    /* probe intervals after the vote, for the smaller address */

static bool is_majority(const struct rf_name_conflict *conflict, uint32_t votes)
{
    return 2 * votes > conflict->eligible_voters_count;
}

/* ---- comparing ages ---- */

static uint64_t age_ms(const struct rf_serf *serf)
{
    return (serf->now_ns - serf->start_ns) / RF_MS + 1; /* 0 means absent */
}

/* Orders addresses by length, then by bytes, then by port. */
static bool is_address_smaller(const struct rf_address *a, const struct rf_address *b)
{
    struct rf_address x = rf_address_unmapped(a);
    struct rf_address y = rf_address_unmapped(b);
    int order = x.ip_size != y.ip_size ? x.ip_size - y.ip_size : memcmp(x.ip, y.ip, x.ip_size);
    return order != 0 ? order < 0 : x.port < y.port;
}

static bool is_younger(const struct rf_serf *serf, uint64_t own_ms, uint64_t other_ms)
{
    return own_ms != other_ms
               ? own_ms < other_ms
               : is_address_smaller(&serf->conflict.rival, &rf_swim_self(serf->swim)->address);
}

/* A node with `waits_for_name` waits after one lost vote. It votes again only if a member has
 * pinged it since, and that member would go on listing it for as long as it answers. So it then
 * ends. */
static void name_lost(struct rf_serf *serf, const char *why)
{
    if (serf->config.waits_for_name && !rf_address_is_same(&serf->lost_to, &serf->conflict.rival)) {
        serf->lost_to = serf->conflict.rival;
        rf_serf_wait_for_name(serf);
        return;
    }
    struct rf_output output = {.type = RF_OUTPUT_NAME_LOST,
                               .name = rf_swim_self(serf->swim)->name,
                               .name_size = rf_swim_self(serf->swim)->link.name.size,
                               .address = serf->conflict.rival,
                               .text = why};
    (void)rf_output_put(&serf->out, &output); /* if lost, the conflict recurs */
}

/* Pings the rival: to query its age, or to confirm that it is alive before this node exits. */
static void ping_rival(struct rf_serf *serf, uint64_t own_ms)
{
    struct rf_name_conflict *conflict = &serf->conflict;
    RF_ASSERT(!conflict->is_voting); /* the vote comes first */
    uint64_t timeout_ns = TIMEOUT_MULT * serf->config.swim.probe_timeout_ns;
    conflict->sent_age_ms = own_ms;
    conflict->ping_until_ns = serf->now_ns + timeout_ns;
    conflict->ping_id = rf_swim_ping_with_age(serf->swim, &conflict->rival, own_ms,
                                              conflict->ping_until_ns); /* 0: too many streams */
}

static bool is_pinging(const struct rf_serf *serf)
{
    return serf->conflict.ping_id != 0 && serf->now_ns < serf->conflict.ping_until_ns;
}

/* There is no majority. */
static void compare_ages(struct rf_serf *serf)
{
    struct rf_name_conflict *conflict = &serf->conflict;
    RF_ASSERT(!conflict->is_voting && conflict->deadline_ns == UINT64_MAX);
    conflict->is_undecided = true;
    if (conflict->is_younger) {
        ping_rival(serf, 0);
    } else if (!conflict->is_asked) {
        bool is_first = is_address_smaller(&conflict->rival, &rf_swim_self(serf->swim)->address);
        conflict->deadline_ns =
            serf->now_ns + (is_first ? 0 : AGE_QUERY_DELAY * serf->config.swim.probe_interval_ns);
    }
}

void rf_serf_on_age_reply(struct rf_serf *serf, uint64_t exchange_id, const struct rf_ack *ack)
{
    struct rf_name_conflict *conflict = &serf->conflict;
    if (conflict->ping_id == 0 || conflict->ping_id != exchange_id) {
        return;
    }
    conflict->ping_id = 0;
    if (serf->leave_step != RF_LEAVE_NOT || !conflict->is_undecided) {
        return;
    }
    if (ack == nullptr) {
        rf_output_notice(&serf->out, RF_NOTICE_NAME_KEPT, rf_swim_self(serf->swim)->link.name,
                         nullptr, nullptr);
        return;
    }
    uint64_t other_ms = 0;
    struct rf_unpacker unpacker = rf_unpacker(ack->payload);
    bool has_age = ack->payload.size > 0 && rf_unpack_uint(&unpacker, UINT64_MAX, &other_ms) == 0;
    bool is_newcomer =
        conflict->eligible_voters_count > 0 && rf_swim_pinged_by_name_ns(serf->swim) == 0;
    bool ends = has_age ? is_younger(serf, conflict->sent_age_ms, other_ms) : is_newcomer;
    if (conflict->sent_age_ms == 0 || ends) {
        conflict->is_undecided = false;
        name_lost(serf, is_majority(conflict, conflict->votes_for_others)
                            ? "most members voted for another node with this name"
                            : "an older node has this name");
    }
}

/* ---- the vote ---- */

/* Members that share an address have one vote, cast by the first live one. */
static bool has_vote(const struct rf_serf *serf, const struct rf_node *node)
{
    if (node == rf_swim_self(serf->swim) || !rf_node_is_live(node)) {
        return false;
    }
    const struct rf_node *other = nullptr;
    for (int i = 0; i < RF_NODES_AT_MAX; i++) {
        other = rf_node_table_at(rf_swim_nodes(serf->swim), &node->address, other);
        if (rf_node_is_live(other)) { /* `node` itself at the latest */
            return other == node;
        }
    }
    return false;
}

static uint32_t votes_count(const struct rf_serf *serf)
{
    const struct rf_node_table *table = rf_swim_nodes(serf->swim);
    uint32_t count = 0;
    for (size_t i = 0; i < table->count && count < RF_SERF_VOTERS_MAX; i++) {
        count += has_vote(serf, table->list[i]);
    }
    return count;
}

static void vote_end(struct rf_name_conflict *conflict)
{
    RF_ASSERT(conflict->is_voting);
    conflict->is_voting = false;
    free(conflict->voters);
    conflict->voters = nullptr;
}

static void vote_start(struct rf_serf *serf, const struct rf_address *other)
{
    struct rf_name_conflict *conflict = &serf->conflict;
    RF_ASSERT(!conflict->is_voting && conflict->voters == nullptr);
    RF_ASSERT(serf->leave_step == RF_LEAVE_NOT && !serf->is_waiting);
    uint64_t *voters = calloc(RF_SERF_VOTERS_MAX, sizeof(voters[0]));
    if (voters == nullptr) {
        serf->stats.serf_dropped_memory++;
        return; /* the conflict will recur */
    }
    uint64_t timeout_ns = rf_serf_query_timeout_ns(serf);
    *conflict = (struct rf_name_conflict){
        .is_voting = true,
        .rival = *other,
        .eligible_voters_count = votes_count(serf),
        .ltime = serf->query_time,
        .id = (uint32_t)rf_random_below(rf_swim_random(serf->swim), 1u << 31),
        .deadline_ns = serf->now_ns + timeout_ns,
        .voters = voters};
    struct rf_serf_message message = {.type = RF_SERF_QUERY,
                                      .query = {.ltime = conflict->ltime,
                                                .id = conflict->id,
                                                .address = rf_swim_self(serf->swim)->address,
                                                .source_node = rf_swim_self(serf->swim)->link.name,
                                                .timeout_ns = timeout_ns,
                                                .name = rf_slice_text("_serf_conflict"),
                                                .payload = rf_swim_self(serf->swim)->link.name}};
    uint8_t bytes[RF_QUERY_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    int size = rf_serf_message_encode(&message, &packer);
    RF_ASSERT(size > 0); /* our name is at most 128 bytes */
    if (!rf_serf_query_new(serf, conflict->ltime, conflict->id) ||
        !rf_swim_queue_user(serf->swim, RF_QUEUE_QUERIES, rf_packer_slice(&packer),
                            RF_BROADCAST_QUIET)) {
        vote_end(conflict); /* out of memory; the conflict will recur */
        conflict->deadline_ns = UINT64_MAX;
    }
}

/* A conflict is reported repeatedly. Only one is resolved at a time. */
static bool is_deciding(const struct rf_serf *serf)
{
    return serf->conflict.deadline_ns != UINT64_MAX || is_pinging(serf);
}

void rf_serf_on_conflict(struct rf_serf *serf, struct rf_slice name, const struct rf_address *other)
{
    bool is_ours = rf_swim_is_self(serf->swim, name);
    if (serf->now_ns >= serf->conflict_notice_at_ns) {
        serf->conflict_notice_at_ns = serf->now_ns + CONFLICT_NOTICE_S * RF_S;
        rf_output_notice(&serf->out, is_ours ? RF_NOTICE_OWN_CONFLICT : RF_NOTICE_CONFLICT, name,
                         other, nullptr);
    }
    if (!is_ours || serf->leave_step != RF_LEAVE_NOT) {
        return;
    }
    serf->name_holder = *other;
    if (serf->config.waits_for_name && rf_swim_pinged_by_name_ns(serf->swim) == 0) {
        rf_serf_wait_for_name(serf); /* no member knows us yet, so there is nothing to vote about */
    } else if (!is_deciding(serf) && !serf->is_waiting) {
        vote_start(serf, other);
    }
}

static bool is_new_voter(struct rf_serf *serf, struct rf_slice from)
{
    struct rf_name_conflict *conflict = &serf->conflict;
    RF_ASSERT(conflict->is_voting);
    const struct rf_node *node = rf_node_table_find(rf_swim_nodes(serf->swim), from);
    if (node == nullptr || !has_vote(serf, node)) {
        return false;
    }
    uint64_t hash = rf_name_hash(serf->members.seed, from);
    for (uint32_t i = 0; i < conflict->voters_count; i++) {
        if (conflict->voters[i] == hash) {
            return false;
        }
    }
    if (conflict->voters_count == RF_SERF_VOTERS_MAX) {
        serf->stats.serf_dropped_limit++;
        return false;
    }
    conflict->voters[conflict->voters_count++] = hash;
    return true;
}

void rf_serf_on_vote(struct rf_serf *serf, const struct rf_serf_query_response *response)
{
    struct rf_name_conflict *conflict = &serf->conflict;
    if (!conflict->is_voting || response->ltime != conflict->ltime ||
        response->id != conflict->id || (response->flags & RF_SERF_RESPONSE_ACK) != 0 ||
        !is_new_voter(serf, response->from)) {
        return;
    }
    struct rf_serf_message message;
    if (rf_serf_message_decode(response->payload, &message) < 0 ||
        message.type != RF_SERF_CONFLICT_RESPONSE) {
        serf->stats.serf_dropped_malformed++;
        return;
    }
    if (!message.member.is_nil) { /* nil: the voter knows neither node */
        bool is_for_us =
            rf_address_is_same(&message.member.address, &rf_swim_self(serf->swim)->address);
        conflict->votes_for_us += is_for_us;
        conflict->votes_for_others += !is_for_us;
    }
    RF_ASSERT(conflict->votes_for_us + conflict->votes_for_others <= conflict->voters_count);
}

void rf_serf_conflict_tick(struct rf_serf *serf)
{
    struct rf_name_conflict *conflict = &serf->conflict;
    RF_ASSERT((conflict->voters != nullptr) == conflict->is_voting);
    if (serf->now_ns < conflict->deadline_ns) {
        return;
    }
    conflict->deadline_ns = UINT64_MAX;
    if (!conflict->is_voting) {
        ping_rival(serf, age_ms(serf));
        return;
    }
    vote_end(conflict);
    conflict->eligible_voters_count =
        votes_count(serf); /* a newcomer may have learned of more members */
    if (is_majority(conflict, conflict->votes_for_us)) {
        if (conflict->is_younger) { /* we replied as the younger before the votes were in */
            ping_rival(serf, UINT64_MAX);
        }
        return;
    }
    if (is_majority(conflict, conflict->votes_for_others)) {
        conflict->is_undecided = true; /* Serf members also vote for a process that has ended */
        ping_rival(serf, 0);
    } else {
        compare_ages(serf);
    }
}

/* ---- the rival's age query ---- */

uint64_t rf_serf_answer_age(struct rf_serf *serf, const struct rf_ping *ping)
{
    struct rf_name_conflict *conflict = &serf->conflict;
    if (ping->age_ms == 0) {
        return 0;
    }
    if (!rf_address_is_same(&ping->source, &conflict->rival)) {
        rf_serf_on_conflict(serf, rf_swim_self(serf->swim)->link.name,
                            &ping->source); /* a new conflict */
    }
    if (serf->is_waiting) {
        return 0; /* a waiting node has no claim to the name */
    }
    uint64_t own_ms = is_majority(conflict, conflict->votes_for_us) ? UINT64_MAX : age_ms(serf);
    if (!rf_address_is_same(&ping->source, &conflict->rival)) {
        return own_ms; /* another conflict is being resolved */
    }
    conflict->is_asked = true;
    conflict->is_younger = is_younger(serf, own_ms, ping->age_ms);
    if (!conflict->is_voting) {
        conflict->deadline_ns = UINT64_MAX; /* no need to query its age */
    }
    if (conflict->is_undecided && conflict->is_younger && !is_pinging(serf)) {
        ping_rival(serf, 0);
    }
    return own_ms;
}
