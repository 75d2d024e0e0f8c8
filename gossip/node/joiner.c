/* SPDX-License-Identifier: MIT */
#include "gossip/node/joiner.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/os/own_address.h"
#include "gossip/codec/tags.h"

int rf_joiner_init(struct rf_joiner *joiner, const char *const *seeds, size_t seeds_count,
                   struct rf_error *err)
{
    *joiner = (struct rf_joiner){.known.next_ns = UINT64_MAX};
    if (seeds_count == 0) {
        return 0;
    }
    if (seeds_count > RF_GOSSIP_SEEDS_MAX) {
        return rf_error_set(err, RF_ELIMIT, "gossip: %zu seeds to join, allowed 0..%d", seeds_count,
                            RF_GOSSIP_SEEDS_MAX);
    }
    joiner->seeds = calloc(seeds_count, sizeof(joiner->seeds[0]));
    if (joiner->seeds == nullptr) {
        return rf_error_set(err, -ENOMEM, "gossip: out of memory for %zu seeds", seeds_count);
    }
    joiner->seeds_count = seeds_count;
    for (size_t i = 0; i < seeds_count; i++) {
        struct rf_host_port *host_port = &joiner->seeds[i].host_port;
        int code = rf_host_port_parse_entry(seeds[i], RF_GOSSIP_PORT_DEFAULT, host_port, err);
        if (code < 0) {
            return rf_error_prefix(err, code, "gossip: seed to join");
        }
        if (host_port->host[0] == '\0') {
            strcpy(host_port->host, "127.0.0.1"); /* ":7370" means the local host */
        }
        joiner->seeds[i].has_default_ports =
            rf_host_port_parse(seeds[i], 0, &(struct rf_host_port){}, nullptr) < 0;
        joiner->seeds[i].is_for_clients = host_port->port == RF_GOSSIP_CLIENTS_PORT;
    }
    return 0;
}

void rf_joiner_fini(struct rf_joiner *joiner)
{
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        rf_lookup_free(joiner->seeds[i].lookup);
        rf_lookup_free(joiner->seeds[i].name_lookup);
    }
    free(joiner->seeds);
    joiner->seeds = nullptr;
    joiner->seeds_count = 0;
}

void rf_joiner_begin(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_address *advertised,
                     const struct rf_address *bound, int wake_fd, const struct rf_log *log,
                     struct rf_gossip_counters *counters, struct rf_serf *serf, uint64_t seed)
{
    joiner->own[0] = *advertised;
    joiner->own[1] = *bound;
    joiner->own_count = 2;
    joiner->wake_fd = wake_fd;
    joiner->log = log;
    joiner->counters = counters;
    joiner->serf = serf;
    joiner->random.state = seed;
    joiner->recall_end_ns = now_ns + (rf_serf_rejoin_count(serf) > 0 ? RF_JOIN_RECALL_NS : 0);
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        joiner->seeds[i].next_ns = joiner->seeds[i].since_ns = now_ns;
    }
    joiner->known.count_max = RF_JOIN_KNOWN_MIN;
    joiner->known.since_ns = now_ns;
    bool has_anybody = joiner->seeds_count > 0 || rf_serf_rejoin_count(serf) > 0;
    joiner->known.next_ns = has_anybody ? now_ns : UINT64_MAX;
    joiner->has_joined = !has_anybody;
}

/* ---- the registries that the seeds name ---- */

static bool is_counted_before(const struct rf_joiner *joiner, const struct rf_seed *seed,
                              size_t index)
{
    const uint64_t id = seed->nodes.targets[index].registry_id;
    for (const struct rf_seed *other = joiner->seeds; other < seed; other++) {
        if (rf_seed_nodes_has(&other->nodes, other->nodes.targets_count, id)) {
            return true;
        }
    }
    return rf_seed_nodes_has(&seed->nodes, index, id);
}

/* The seed's name after its first label, with the dot. It is empty if the name has one label. */
static const char *domain_of(const struct rf_seed *seed)
{
    return seed->host_port.host + strcspn(seed->host_port.host, ".");
}

static bool has_own_label(const struct rf_joiner *joiner, const struct rf_seed *seed)
{
    const char *host = seed->host_port.host;
    return rf_slice_equal_text(rf_slice(host, strcspn(host, ".")), joiner->own_name);
}

/* Whether another seed has the same domain, as the names of a StatefulSet's pods do. */
static bool has_sibling(const struct rf_joiner *joiner, const struct rf_seed *seed)
{
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        const struct rf_seed *other = &joiner->seeds[i];
        if (other != seed && strcmp(domain_of(other), domain_of(seed)) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the seed that stands for this node by its name alone, or NULL; see seed_count.h. */
static const struct rf_seed *find_own_seed(const struct rf_joiner *joiner)
{
    const struct rf_seed *found = nullptr;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        const struct rf_seed *seed = &joiner->seeds[i];
        if (rf_seed_nodes_has(&seed->nodes, seed->nodes.targets_count, 0)) {
            return nullptr; /* this node may be behind that seed */
        }
        if (!has_own_label(joiner, seed)) {
            continue;
        }
        if (found != nullptr) {
            return nullptr;
        }
        found = seed;
    }
    if (found == nullptr || found->nodes.size > 1 || found->host_port.port != joiner->own[0].port) {
        return nullptr;
    }
    return has_sibling(joiner, found) ? found : nullptr;
}

static void recount(struct rf_joiner *joiner)
{
    const struct rf_seed *own = find_own_seed(joiner);
    size_t count = 0;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        const struct rf_seed *seed = &joiner->seeds[i];
        if (seed != own || seed->nodes.is_unresolved) {
            count += rf_seed_nodes_unknown_count(&seed->nodes);
        }
        for (size_t j = 0; j < seed->nodes.targets_count; j++) {
            count += seed->nodes.targets[j].registry_id != 0 && !is_counted_before(joiner, seed, j);
        }
    }
    joiner->registries_count = (uint32_t)count;
}

/* `registry`: the name of the node at `address` if it has RF_PEER_TAG, else empty. */
static void identify(struct rf_joiner *joiner, struct rf_seed *seed,
                     const struct rf_address *address, struct rf_slice registry)
{
    if (joiner->own_name == nullptr) {
        return;
    }
    const bool is_other = registry.size > 0 && !rf_slice_equal_text(registry, joiner->own_name);
    rf_seed_nodes_identify(
        &seed->nodes,
        (struct rf_seed_target){*address, is_other ? rf_name_hash(0, registry) | 1 : 0});
    recount(joiner);
}

/* The same for an address that this attempt joins. A client address with several nodes behind it
 * yields the gossip address of only one, so those nodes are identified by their tag `addr`. */
static void identify_joined(struct rf_joiner *joiner, struct rf_seed *seed,
                            const struct rf_address *address, struct rf_slice registry)
{
    if (!seed->is_asked || seed->nodes.size <= 1) {
        identify(joiner, seed, address, registry);
    }
}

static struct rf_slice registry_name(const struct rf_serf_member_view *member)
{
    const bool is_peer =
        rf_tags_value(rf_slice(member->meta, member->meta_size), RF_PEER_TAG).size > 0;
    return rf_slice(member->name, is_peer ? member->name_size : 0);
}

/* Returns true if the member gossips or serves clients at that address. */
static bool is_at(const struct rf_serf_member_view *member, const struct rf_address *address)
{
    char text[RF_ADDRESS_TEXT_SIZE];
    const struct rf_slice meta = rf_slice(member->meta, member->meta_size);
    return member->status == RF_SERF_ALIVE &&
           (rf_address_equal(&member->address, address) ||
            (rf_slice_equal_text(rf_tags_value(meta, "group"), RF_REGISTRY_GROUP) &&
             rf_slice_equal_text(rf_tags_value(meta, "addr"), rf_address_format(address, text))));
}

static void identify_member(struct rf_joiner *joiner, struct rf_seed *seed,
                            const struct rf_serf_member_view *member)
{
    for (size_t i = 0; i < seed->nodes.addresses_count; i++) {
        if (is_at(member, &seed->nodes.addresses[i])) {
            identify(joiner, seed, &seed->nodes.addresses[i], registry_name(member));
        }
    }
}

void rf_joiner_member(struct rf_joiner *joiner, const struct rf_serf_member_view *member)
{
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        identify_member(joiner, &joiner->seeds[i], member);
    }
}

static bool has_remote(const struct rf_address *addresses, int count)
{
    for (int i = 0; i < count; i++) {
        if (rf_address_is_remote(&addresses[i])) {
            return true;
        }
    }
    return false;
}

/* A lookup has ended with `count` addresses, or an error. `is_name`: it resolved the seed's name,
 * and did not query it. */
static void count_found(struct rf_joiner *joiner, struct rf_seed *seed,
                        const struct rf_address *found, int count, bool is_name)
{
    if (joiner->own_name == nullptr) {
        return;
    }
    if (joiner->stays_on_host && has_remote(found, count)) {
        return; /* a counted address is dialed as a silent seed, and joined if it answers */
    }
    if (is_name) {
        rf_seed_nodes_resolved(&seed->nodes, found, count > 0 ? (size_t)count : 0);
    }
    struct rf_serf_member_view member;
    for (size_t cursor = 0; count > 0 && rf_serf_member_next(joiner->serf, &cursor, &member);) {
        if (is_name) {
            identify_member(joiner, seed, &member);
        } else if (is_at(&member, &found[0])) {
            identify_joined(joiner, seed, &found[0], registry_name(&member));
        }
    }
    recount(joiner);
}

static void name_lookup_poll(struct rf_joiner *joiner, struct rf_seed *seed)
{
    struct rf_address found[RF_LOOKUP_ADDRESSES_MAX];
    const int count = rf_lookup_take(seed->name_lookup, found, nullptr);
    if (count != -EINPROGRESS) {
        rf_lookup_free(seed->name_lookup);
        seed->name_lookup = nullptr;
        count_found(joiner, seed, found, count, true);
    }
}

void rf_joiner_count_registries(struct rf_joiner *joiner, const char *own_name)
{
    joiner->own_name = own_name;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        const char *host = joiner->seeds[i].host_port.host;
        uint8_t ip[16];
        joiner->seeds[i].nodes.is_unresolved = strcmp(host, "localhost") != 0 &&
                                               inet_pton(AF_INET, host, ip) != 1 &&
                                               inet_pton(AF_INET6, host, ip) != 1;
    }
    recount(joiner);
}

/* ---- backoff ---- */

static bool is_registry(const struct rf_joiner *joiner)
{
    return joiner->own_name != nullptr;
}

/* Returns the time of the next attempt for a seed that was lost at `since_ns`. */
static uint64_t next_after(struct rf_joiner *joiner, uint64_t since_ns, bool is_urgent)
{
    uint64_t members = rf_serf_alive_count(joiner->serf);
    uint64_t min_ns = MAX(RF_JOIN_PAUSE_MIN_NS, members * RF_JOIN_SHARE_MIN_NS);
    uint64_t max_ns = MAX(is_urgent ? RF_JOIN_PAUSE_MIN_NS : RF_JOIN_PAUSE_MAX_NS,
                          members * RF_JOIN_SHARE_MAX_NS);
    uint64_t pause_ns = MAX(min_ns, (joiner->now_ns - since_ns) / 8);
    pause_ns = MIN(pause_ns, max_ns);
    return joiner->now_ns + pause_ns * 3 / 4 + rf_random_below(&joiner->random, pause_ns / 2);
}

static uint64_t seed_next_ns(struct rf_joiner *joiner, const struct rf_seed *seed)
{
    const bool is_urgent = !joiner->has_registry && !seed->is_own && !seed->has_success;
    return next_after(joiner, seed->since_ns, is_urgent);
}

/* Returns the time of the first attempt after a loss. All nodes learn of it at once, so the
 * attempts are spread in proportion to the cluster size. */
static uint64_t first_after_loss(struct rf_joiner *joiner)
{
    uint64_t spread_ns = rf_serf_alive_count(joiner->serf) * RF_JOIN_SHARE_MIN_NS;
    return joiner->now_ns + RF_JOIN_PAUSE_MIN_NS * 3 / 4 +
           rf_random_below(&joiner->random, MAX(RF_JOIN_PAUSE_MIN_NS / 2, spread_ns));
}

static void seed_rest(struct rf_joiner *joiner, struct rf_seed *seed)
{
    RF_ASSERT(seed->lookup == nullptr);
    seed->state = RF_SEED_IDLE;
    seed->next_ns = seed_next_ns(joiner, seed);
}

static void seed_lost(struct rf_joiner *joiner, struct rf_seed *seed)
{
    uint64_t at_ns = first_after_loss(joiner);
    seed->since_ns = joiner->now_ns;
    seed->next_ns = MIN(at_ns, seed->next_ns);
}

/* ---- outcomes ---- */

/* A join succeeded. We may still be alone, if the peer was a registry that is leaving. */
static void settle(struct rf_joiner *joiner)
{
    if (rf_serf_is_alone(joiner->serf)) {
        return;
    }
    joiner->is_settled = true;
    joiner->has_joined = true;
    joiner->known.count_max = RF_JOIN_KNOWN_MIN;
    joiner->known.is_exhausted = false;
    joiner->error[0] = '\0';
}

/* Only the first failure is a warning, since the seed is retried forever. */
static void seed_failed(struct rf_joiner *joiner, struct rf_seed *seed, const char *why)
{
    char name[RF_HOST_PORT_TEXT_SIZE];
    RF_ASSERT(seed->lookup == nullptr);
    rf_host_port_format(&seed->host_port, name);
    if (!joiner->is_settled) {
        snprintf(joiner->error, sizeof(joiner->error), "%s: %s", name, why);
    }
    rf_log(joiner->log, seed->is_failing ? RF_LOG_DEBUG : RF_LOG_WARN,
           "join_failed seed=%s error=\"%s\" next=\"retrying\"", name, why);
    seed->is_failing = true;
    seed_rest(joiner, seed);
}

static bool has_address(const struct rf_address *addresses, size_t count,
                        const struct rf_address *address)
{
    for (size_t i = 0; i < count; i++) {
        if (rf_address_equal(&addresses[i], address)) {
            return true;
        }
    }
    return false;
}

static bool is_own(const struct rf_joiner *joiner, const struct rf_address *address)
{
    return has_address(joiner->own, joiner->own_count, address);
}

static bool has_other_seed(const struct rf_joiner *joiner)
{
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        if (!joiner->seeds[i].is_own) {
            return true;
        }
    }
    return false;
}

/* A node without other seeds forms its own cluster once its previous nodes have been tried. This
 * needs no deadline: the next tick is soon enough. */
static void accept_being_first(struct rf_joiner *joiner)
{
    if (!joiner->has_joined && joiner->now_ns >= joiner->recall_end_ns) {
        joiner->has_joined = !has_other_seed(joiner);
    }
}

/* Each registry may be given the list of all registries, including itself. */
static void seed_is_own(struct rf_joiner *joiner, struct rf_seed *seed)
{
    seed->is_own = true;
    seed_rest(joiner, seed);
    accept_being_first(joiner);
    if (!has_other_seed(joiner)) {
        snprintf(joiner->error, sizeof(joiner->error), "every seed is this node's own address");
    }
}

static bool is_up_at(const struct rf_joiner *joiner, const struct rf_address *address)
{
    return rf_serf_is_alive_at(joiner->serf, address) &&
           (is_registry(joiner) || rf_serf_is_healthy_at(joiner->serf, address));
}

/* Returns true if a live member is at every address that the seed was joined through. */
static bool is_connected(const struct rf_joiner *joiner, const struct rf_seed *seed)
{
    for (size_t i = 0; i < seed->joined_count; i++) {
        if (!is_up_at(joiner, &seed->joined[i])) {
            return false;
        }
    }
    return seed->joined_count > 0 || seed->is_own;
}

/* ---- seeds ---- */

/* A registry does not query a name that stands for several registries. It could get its own answer,
 * and conclude that it has no other seed. */
static bool tries_both_ports(const struct rf_seed *seed)
{
    return seed->has_default_ports && seed->nodes.size <= 1;
}

/* Starts to resolve the seed, or to query it for its gossip address. */
static void seed_begin(struct rf_joiner *joiner, struct rf_seed *seed)
{
    struct rf_error err = {};
    RF_ASSERT(seed->lookup == nullptr);
    if (seed->is_asked && joiner->own_name != nullptr && seed->name_lookup == nullptr &&
        rf_lookup_start(&seed->host_port, joiner->wake_fd, &seed->name_lookup, nullptr) < 0) {
        seed_failed(joiner, seed, "no resources to resolve its name");
        return;
    }
    struct rf_host_port clients = seed->host_port;
    clients.port = tries_both_ports(seed) ? RF_GOSSIP_CLIENTS_PORT : clients.port;
    int code = seed->is_asked
                   ? rf_lookup_start_by(joiner->find_gossip, &clients, joiner->wake_fd,
                                        &seed->lookup, &err)
                   : rf_lookup_start(&seed->host_port, joiner->wake_fd, &seed->lookup, &err);
    if (code < 0) {
        seed_failed(joiner, seed, err.text);
    } else {
        seed->state = RF_SEED_RESOLVING;
        seed->last.next_ns = joiner->now_ns + RF_JOIN_PAUSE_MIN_NS;
    }
}

/* The seed speaks another protocol than expected. Tries the other one, once per attempt. */
static void seed_try_other_protocol(struct rf_joiner *joiner, struct rf_seed *seed)
{
    RF_ASSERT(seed->state != RF_SEED_IDLE);
    if (joiner->find_gossip == nullptr) {
        seed_failed(joiner, seed, seed->why);
        return;
    }
    if (!seed->is_other_tried) {
        seed->is_other_tried = true;
        seed->is_asked = !seed->is_asked;
        seed_begin(joiner, seed);
        return;
    }
    char why[2 * RF_ERROR_TEXT_SIZE];
    snprintf(why, sizeof(why),
             "%s (is the port right? by default a registry has %d for gossip and %d for "
             "clients)",
             seed->why, RF_GOSSIP_PORT_DEFAULT, RF_GOSSIP_CLIENTS_PORT);
    seed_failed(joiner, seed, why);
}

/* Selects the resolved addresses to join, and drops those that the name no longer resolves to. Once
 * settled, addresses of live members are skipped. */
static size_t seed_pick(struct rf_joiner *joiner, struct rf_seed *seed,
                        const struct rf_address *found, size_t found_count,
                        struct rf_address *ret_addresses)
{
    RF_ASSERT(found_count <= RF_LOOKUP_ADDRESSES_MAX);
    struct rf_address joined[RF_LOOKUP_ADDRESSES_MAX];
    size_t joined_count = 0;
    size_t count = 0;
    for (size_t i = 0; i < found_count; i++) {
        if (is_own(joiner, &found[i])) {
            identify_joined(joiner, seed, &found[i], rf_slice(nullptr, 0));
            continue;
        }
        bool is_live = joiner->is_settled && is_up_at(joiner, &found[i]);
        if (is_live || has_address(seed->joined, seed->joined_count, &found[i])) {
            joined[joined_count++] = found[i];
        }
        if (!is_live) {
            ret_addresses[count++] = found[i];
        }
    }
    memcpy(seed->joined, joined, joined_count * sizeof(joined[0]));
    seed->joined_count = joined_count;
    return count;
}

/* The route to a seed decides the advertised address, and more nodes can reach an IPv4 one. */
static const struct rf_address *prefer_ipv4(const struct rf_address *addresses, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (addresses[i].ip_size == 4) {
            return &addresses[i];
        }
    }
    return &addresses[0];
}

/* Returns false also if the name is not resolved by `end_ns`. */
static bool is_remote_seed(const struct rf_seed *seed, uint64_t end_ns)
{
    struct rf_address found[RF_LOOKUP_ADDRESSES_MAX];
    if (rf_host_is_ip(seed->host_port.host)) { /* this does not block */
        return has_remote(found, rf_host_port_resolve(&seed->host_port, found, 1, nullptr));
    }
    struct rf_lookup *lookup;
    if (rf_lookup_start(&seed->host_port, -1, &lookup, nullptr) < 0) {
        return false;
    }
    int count;
    while ((count = rf_lookup_take(lookup, found, nullptr)) == -EINPROGRESS &&
           rf_clock_ns() < end_ns) {
        rf_clock_sleep(RF_MS);
    }
    rf_lookup_free(lookup);
    return has_remote(found, count);
}

static const char remote_seed_text[] =
    "it is on another host, which cannot reach this registry's loopback address for gossip; remove "
    "it from -registries, or give -bind an address of the network";

int rf_joiner_stay_on_host(struct rf_joiner *joiner, struct rf_error *err)
{
    joiner->stays_on_host = true;
    const uint64_t end_ns = rf_clock_ns() + RF_S;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        if (is_remote_seed(&joiner->seeds[i], end_ns)) {
            return rf_error_set(err, -EXDEV, "seed %s: %s", joiner->seeds[i].host_port.host,
                                remote_seed_text);
        }
    }
    return 0;
}

static void remember_last(struct rf_seed *seed, const struct rf_output *output)
{
    struct rf_seed_last *last = &seed->last;
    if (rf_host_is_ip(seed->host_port.host) || output->name_size == 0 ||
        output->name_size > sizeof(last->name)) {
        return;
    }
    last->address = output->address;
    last->name_size = output->name_size;
    memcpy(last->name, output->name, output->name_size);
}

/* Runs beside the seed's own attempt. A newer answer without that address has taken it out of
 * `joined`. */
static void rejoin_last(struct rf_joiner *joiner, struct rf_seed *seed)
{
    struct rf_seed_last *last = &seed->last;
    if (!has_address(seed->joined, seed->joined_count, &last->address) ||
        (joiner->is_settled && rf_serf_is_alive_at(joiner->serf, &last->address))) {
        return;
    }
    last->next_ns = seed_next_ns(joiner, seed);
    const struct rf_slice name = rf_slice(last->name, last->name_size);
    struct rf_error err = {};
    uint64_t join_id;
    if (rf_serf_rejoin(joiner->serf, joiner->now_ns, &last->address, &name, 1, &join_id, &err) <
        0) {
        rf_log(joiner->log, RF_LOG_DEBUG, "rejoin_failed error=\"%s\"", err.text);
    }
}

/* Joins the resolved addresses, if the lookup is complete. */
static void seed_resolved(struct rf_joiner *joiner, struct rf_seed *seed)
{
    RF_ASSERT(seed->state == RF_SEED_RESOLVING);
    struct rf_address found[RF_LOOKUP_ADDRESSES_MAX];
    struct rf_address addresses[RF_LOOKUP_ADDRESSES_MAX];
    struct rf_error err = {};
    int found_count = rf_lookup_take(seed->lookup, found, &err);
    if (found_count == -EINPROGRESS) {
        if (joiner->now_ns >= seed->last.next_ns) { /* the next tick is soon enough */
            rejoin_last(joiner, seed);
        }
        return;
    }
    rf_lookup_free(seed->lookup);
    seed->lookup = nullptr;
    count_found(joiner, seed, found, found_count, !seed->is_asked);
    if (found_count == RF_ENOTFOUND && seed->is_asked) {
        seed_try_other_protocol(joiner, seed);
        return;
    }
    if (found_count < 0) {
        rejoin_last(joiner, seed);
        seed_failed(joiner, seed, err.text);
        return;
    }
    if (joiner->stays_on_host && has_remote(found, found_count)) {
        seed_failed(joiner, seed, remote_seed_text);
        return;
    }
    const struct rf_address *first = prefer_ipv4(found, (size_t)found_count);
    if (seed == joiner->seeds && !rf_address_is_loopback(first)) {
        joiner->first = *first;
    }
    size_t count = seed_pick(joiner, seed, found, (size_t)found_count, addresses);
    if (count == 0 && seed->joined_count == 0) {
        seed_is_own(joiner, seed);
    } else if (count == 0) {
        seed->is_failing = false;
        seed_rest(joiner, seed);
    } else if (rf_serf_join(joiner->serf, joiner->now_ns, addresses, count, &seed->join_id, &err) <
               0) {
        seed_failed(joiner, seed, err.text);
    } else {
        seed->state = RF_SEED_JOINING;
        seed->next_ns = seed_next_ns(joiner, seed);
    }
}

static void count_try(struct rf_joiner *joiner)
{
    joiner->tries_count++;
    rf_counter_add(&joiner->counters->join_attempts, 1);
}

/* Prepares an attempt. */
static void seed_reset(struct rf_joiner *joiner, struct rf_seed *seed)
{
    count_try(joiner);
    seed->has_success = false;
    seed->is_own = false;
    seed->is_other_tried = false;
    seed->is_foreign = false;
    seed->why[0] = '\0';
    /* A registry must reach all registries behind a name, so it tries their gossip port first. A
     * member needs only one, and its name may be a load balancer that has only the client port. */
    const bool asks_first =
        seed->has_default_ports ? joiner->own_name == nullptr : seed->is_for_clients;
    seed->is_asked = asks_first && joiner->find_gossip != nullptr;
}

/* Starts an attempt, unless the seed is connected. */
static void seed_due(struct rf_joiner *joiner, struct rf_seed *seed)
{
    RF_ASSERT(seed->state == RF_SEED_IDLE);
    if (joiner->is_settled && is_connected(joiner, seed)) {
        seed->is_failing = false;
        seed->next_ns = joiner->now_ns + RF_JOIN_PAUSE_MAX_NS;
        return;
    }
    seed_reset(joiner, seed);
    seed_begin(joiner, seed);
}

/* ---- previous nodes and failed members ---- */

static void known_rest(struct rf_joiner *joiner)
{
    struct rf_joiner_known *known = &joiner->known;
    known->is_joining = false;
    if (known->is_exhausted) {
        joiner->recall_end_ns = joiner->now_ns;
        accept_being_first(joiner);
    } else {
        known->since_ns = joiner->now_ns;
    }
    known->next_ns = next_after(joiner, known->since_ns, false);
}

/* Tries the next batch, while no join has succeeded. */
static void known_begin(struct rf_joiner *joiner)
{
    struct rf_joiner_known *known = &joiner->known;
    struct rf_address picked[RF_JOIN_KNOWN_MAX];
    struct rf_address addresses[RF_JOIN_KNOWN_MAX];
    struct rf_slice names[RF_JOIN_KNOWN_MAX];
    bool is_last = false;
    RF_ASSERT(!known->is_joining && !joiner->is_settled);
    RF_ASSERT(known->count_max <= RF_JOIN_KNOWN_MAX);
    size_t picked_count =
        rf_serf_rejoin_pick(joiner->serf, picked, names, known->count_max, &is_last);
    known->is_exhausted = known->is_exhausted || is_last;
    known->has_success = false;
    known->count_max = MIN(2 * known->count_max, RF_JOIN_KNOWN_MAX);
    size_t count = 0;
    for (size_t i = 0; i < picked_count; i++) {
        if (!is_own(joiner, &picked[i])) {
            names[count] = names[i];
            addresses[count++] = picked[i];
        }
    }
    struct rf_error err = {};
    if (count == 0) {
        known_rest(joiner);
        return;
    }
    count_try(joiner);
    if (rf_serf_rejoin(joiner->serf, joiner->now_ns, addresses, names, count, &known->join_id,
                       &err) < 0) {
        rf_log(joiner->log, RF_LOG_DEBUG, "rejoin_failed error=\"%s\"", err.text);
        known_rest(joiner);
    } else {
        known->is_joining = true;
    }
}

/* ---- timers ---- */

/* No other member responds: retry all seeds and previous nodes. */
static void unsettle(struct rf_joiner *joiner)
{
    RF_ASSERT(joiner->is_settled && joiner->has_joined);
    rf_log(joiner->log, RF_LOG_WARN, "alone seeds=%zu next=\"no other member responds: rejoining\"",
           joiner->seeds_count);
    joiner->is_settled = false;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        seed_lost(joiner, &joiner->seeds[i]);
    }
    joiner->known.since_ns = joiner->now_ns;
    joiner->known.next_ns = first_after_loss(joiner);
}

/* Whether the seed's next attempt begins at `next_ns` even if this one has no result by then. A
 * late success still counts. Half of the streams stay free for probes. */
static bool may_overlap(const struct rf_joiner *joiner, const struct rf_seed *seed)
{
    return seed->state == RF_SEED_JOINING && joiner->has_joined && !is_registry(joiner) &&
           rf_serf_exchanges_count(joiner->serf) < RF_SWIM_EXCHANGES_MAX / 2;
}

void rf_joiner_tick(struct rf_joiner *joiner, uint64_t now_ns)
{
    joiner->now_ns = now_ns;
    if (joiner->is_settled && rf_serf_is_alone(joiner->serf)) {
        unsettle(joiner);
    }
    const bool had_registry = joiner->has_registry;
    joiner->has_registry = is_registry(joiner) || rf_serf_has_healthy_registry(joiner->serf);
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        struct rf_seed *seed = &joiner->seeds[i];
        if (had_registry && !joiner->has_registry) {
            seed_lost(joiner, seed); /* also one that has been failing for long */
        }
        RF_ASSERT((seed->lookup != nullptr) == (seed->state == RF_SEED_RESOLVING));
        if (seed->next_ns <= now_ns && may_overlap(joiner, seed)) {
            if (seed->has_success) {
                seed_rest(joiner, seed);
            } else {
                seed_failed(joiner, seed, "no reply in time");
                seed->next_ns = now_ns;
            }
        }
        if (seed->state == RF_SEED_IDLE && seed->next_ns <= now_ns) {
            seed_due(joiner, seed);
        }
        if (seed->name_lookup != nullptr) {
            name_lookup_poll(joiner, seed);
        }
        if (seed->state == RF_SEED_RESOLVING) {
            seed_resolved(joiner, seed);
        }
    }
    if (!joiner->is_settled && !joiner->known.is_joining && joiner->known.next_ns <= now_ns) {
        known_begin(joiner);
    }
    accept_being_first(joiner);
}

uint64_t rf_joiner_deadline_ns(const struct rf_joiner *joiner)
{
    /* Lookups and exchanges wake the thread by themselves. */
    bool is_waiting = !joiner->is_settled && !joiner->known.is_joining;
    uint64_t deadline_ns = is_waiting ? joiner->known.next_ns : UINT64_MAX;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        const struct rf_seed *seed = &joiner->seeds[i];
        if ((seed->state == RF_SEED_IDLE || may_overlap(joiner, seed)) &&
            seed->next_ns < deadline_ns) {
            deadline_ns = seed->next_ns;
        }
    }
    return deadline_ns;
}

/* ---- results ---- */

/* Returns true if the error suggests a listener that does not speak gossip. A key mismatch does
 * not. */
static bool may_be_foreign(int code)
{
    return code == -ECONNRESET || code == -ETIMEDOUT || code == RF_EMALFORMED ||
           code == RF_EUNSUPPORTED || code == RF_EUNAVAILABLE;
}

/* Handles the result for one address of the seed. */
static void address_done(struct rf_joiner *joiner, struct rf_seed *seed,
                         const struct rf_output *output)
{
    RF_ASSERT(seed->state == RF_SEED_JOINING && seed->join_id == output->join_id);
    if (output->code == 0 || output->code == -ELOOP) {
        identify_joined(joiner, seed, &output->address, rf_slice(output->name, output->name_size));
    }
    if (output->code == -ELOOP) {
        if (joiner->own_count < RF_JOIN_OWN_MAX) {
            joiner->own[joiner->own_count++] = output->address;
        }
        return;
    }
    char address[RF_ADDRESS_TEXT_SIZE];
    char name[RF_HOST_PORT_TEXT_SIZE];
    rf_address_format(&output->address, address);
    rf_host_port_format(&seed->host_port, name);
    if (output->code < 0) {
        const char *why = output->text != nullptr ? output->text : rf_strerror(output->code);
        /* Add the address only if it differs from the seed's name. */
        bool is_named = !seed->is_asked && strcmp(name, address) == 0;
        snprintf(seed->why, sizeof(seed->why), "%s%s%s%s",
                 seed->is_asked ? "its gossip address " : "", is_named ? "" : address,
                 is_named ? "" : ": ", why);
        seed->is_foreign = seed->is_foreign || may_be_foreign(output->code) ||
                           (tries_both_ports(seed) && output->code == -ECONNREFUSED);
        return;
    }
    bool is_new = !has_address(seed->joined, seed->joined_count, &output->address);
    if (is_new && seed->joined_count < RF_LOOKUP_ADDRESSES_MAX) {
        seed->joined[seed->joined_count++] = output->address;
    }
    rf_log(joiner->log, is_new || seed->is_failing ? RF_LOG_INFO : RF_LOG_DEBUG,
           "joined seed=%s address=%s members=%zu", name, address,
           rf_serf_members_count(joiner->serf));
    remember_last(seed, output);
    seed->has_success = true;
    seed->is_failing = false;
    settle(joiner);
}

/* All addresses of the seed have a result. One success is enough. */
static void seed_done(struct rf_joiner *joiner, struct rf_seed *seed)
{
    RF_ASSERT(seed->state == RF_SEED_JOINING);
    if (seed->has_success) {
        seed->is_for_clients = seed->is_asked && !seed->has_default_ports;
        seed_rest(joiner, seed);
    } else if (seed->why[0] == '\0') {
        seed_is_own(joiner, seed);
    } else if (seed->is_foreign && !seed->is_asked) {
        seed_try_other_protocol(joiner, seed);
    } else {
        seed_failed(joiner, seed, seed->why);
    }
}

/* Handles the result for one previous node. */
static void known_done(struct rf_joiner *joiner, const struct rf_output *output)
{
    struct rf_joiner_known *known = &joiner->known;
    RF_ASSERT(known->is_joining && known->join_id == output->join_id);
    char address[RF_ADDRESS_TEXT_SIZE];
    rf_address_format(&output->address, address);
    if (output->code == 0) {
        rf_log(joiner->log, RF_LOG_INFO, "rejoined address=%s members=%zu", address,
               rf_serf_members_count(joiner->serf));
        known->has_success = true;
        known->is_failing = false;
        settle(joiner);
    } else if (!joiner->is_settled) {
        const char *why = output->text != nullptr ? output->text : rf_strerror(output->code);
        snprintf(joiner->error, sizeof(joiner->error), "%s: %s", address, why);
    }
    if (output->pending_count > 0) {
        return;
    }
    if (!known->has_success) {
        rf_log(joiner->log, known->is_failing ? RF_LOG_DEBUG : RF_LOG_WARN,
               "rejoin_failed known=%zu error=\"%s\" next=\"trying other known members\"",
               rf_serf_rejoin_count(joiner->serf), joiner->error);
        known->is_failing = true;
    }
    known_rest(joiner);
}

void rf_joiner_result(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_output *output)
{
    joiner->now_ns = now_ns;
    if (joiner->known.is_joining && joiner->known.join_id == output->join_id) {
        known_done(joiner, output);
        return;
    }
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        struct rf_seed *seed = &joiner->seeds[i];
        if (seed->state == RF_SEED_JOINING && seed->join_id == output->join_id) {
            address_done(joiner, seed, output);
            if (output->pending_count == 0) {
                seed_done(joiner, seed);
            }
            return;
        }
    }
    if (output->code == 0) {
        settle(joiner); /* started by rf_joiner_heard or rejoin_last */
    }
}

static bool is_silent(const struct rf_joiner *joiner, const struct rf_seed *seed,
                      const struct rf_address *address)
{
    const struct rf_seed_nodes *nodes = &seed->nodes;
    for (size_t i = 0; i < nodes->targets_count; i++) {
        if (rf_address_equal(&nodes->targets[i].address, address)) {
            return false;
        }
    }
    return rf_seed_nodes_unknown_count(nodes) > 0 && !is_own(joiner, address) &&
           has_address(nodes->addresses, nodes->addresses_count, address);
}

size_t rf_joiner_silent_seeds(const struct rf_joiner *joiner,
                              struct rf_address ret_addresses[RF_GOSSIP_SILENT_SEEDS_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        const struct rf_seed *seed = &joiner->seeds[i];
        for (size_t j = 0; j < seed->nodes.addresses_count; j++) {
            if (count < RF_GOSSIP_SILENT_SEEDS_MAX &&
                is_silent(joiner, seed, &seed->nodes.addresses[j])) {
                ret_addresses[count++] = seed->nodes.addresses[j];
            }
        }
    }
    return count;
}

/* A client address cannot be joined. If this is one, queries it in place of its seed's attempt and
 * returns true. The seed's name would not do: it may lead to this node. */
static bool query_again(struct rf_joiner *joiner, const struct rf_address *address)
{
    for (size_t i = 0; joiner->find_gossip != nullptr && i < joiner->seeds_count; i++) {
        struct rf_seed *seed = &joiner->seeds[i];
        char text[RF_ADDRESS_TEXT_SIZE];
        struct rf_host_port target;
        struct rf_lookup *lookup = nullptr;
        if (seed->is_for_clients && is_silent(joiner, seed, address) &&
            rf_host_port_parse(rf_address_format(address, text), 0, &target, nullptr) == 0 &&
            rf_lookup_start_by(joiner->find_gossip, &target, joiner->wake_fd, &lookup, nullptr) ==
                0) {
            rf_lookup_free(seed->lookup);
            seed_reset(joiner, seed);
            seed->lookup = lookup;
            seed->state = RF_SEED_RESOLVING;
            return true;
        }
    }
    return false;
}

void rf_joiner_heard(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_address *address)
{
    if (is_own(joiner, address) || (joiner->has_joined && rf_serf_isolated_ns(joiner->serf) == 0 &&
                                    rf_serf_is_healthy_at(joiner->serf, address))) {
        return;
    }
    struct rf_joiner_heard *slot = nullptr;
    for (size_t i = 0; i < RF_JOIN_HEARD_MAX; i++) {
        if (joiner->heard[i].until_ns <= now_ns) {
            slot = &joiner->heard[i];
        } else if (rf_address_equal(&joiner->heard[i].address, address)) {
            return;
        }
    }
    uint64_t join_id;
    joiner->now_ns = now_ns;
    if (slot != nullptr &&
        (query_again(joiner, address) ||
         rf_serf_join(joiner->serf, now_ns, address, 1, &join_id, nullptr) == 0)) {
        *slot = (struct rf_joiner_heard){*address, now_ns + RF_JOIN_PAUSE_MIN_NS};
    }
}

/* ---- departures ---- */

/* Returns true if the seed may be the member at `address`. A seed behind NAT may be any member with
 * the same port, which port forwarding usually preserves. */
static bool may_have_been(const struct rf_joiner *joiner, const struct rf_seed *seed,
                          const struct rf_address *address)
{
    for (size_t i = 0; i < seed->joined_count; i++) {
        const struct rf_address *joined = &seed->joined[i];
        if (rf_address_equal(joined, address) ||
            (joined->port == address->port && !seed->is_failing &&
             !rf_serf_is_alive_at(joiner->serf, joined))) {
            return true;
        }
    }
    return false;
}

void rf_joiner_gone(struct rf_joiner *joiner, uint64_t now_ns, const struct rf_address *address)
{
    joiner->now_ns = now_ns;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        if (may_have_been(joiner, &joiner->seeds[i], address)) {
            seed_lost(joiner, &joiner->seeds[i]);
        }
    }
}

void rf_joiner_suspected(struct rf_joiner *joiner, uint64_t now_ns,
                         const struct rf_address *address)
{
    const uint64_t spread_ns = rf_serf_alive_count(joiner->serf) * RF_JOIN_SHARE_MIN_NS;
    for (size_t i = 0; i < joiner->seeds_count && !is_registry(joiner); i++) {
        struct rf_seed *seed = &joiner->seeds[i];
        if (may_have_been(joiner, seed, address)) {
            seed->since_ns = now_ns;
            seed->next_ns =
                rf_earlier(seed->next_ns, now_ns + rf_random_below(&joiner->random, spread_ns + 1));
        }
    }
}

void rf_joiner_lost(struct rf_joiner *joiner, uint64_t now_ns)
{
    joiner->now_ns = now_ns;
    for (size_t i = 0; i < joiner->seeds_count; i++) {
        struct rf_seed *seed = &joiner->seeds[i];
        if (seed->state == RF_SEED_JOINING) {
            seed_failed(joiner, seed, "out of memory");
        } else if (!seed->is_failing && !is_connected(joiner, seed)) {
            seed_lost(joiner, seed);
        }
    }
    if (joiner->known.is_joining) {
        known_rest(joiner);
    }
}
