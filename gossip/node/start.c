/* SPDX-License-Identifier: MIT */
#include "gossip/node/node.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/entries.h"
#include "core/base/random.h"
#include "core/base/text.h"
#include "core/base/thread.h"
#include "core/os/own_address.h"
#include "gossip/disk/keyring_file.h"
#include "gossip/node/config.h"

static_assert((int)RF_GOSSIP_META_SIZE_MAX == (int)RF_META_SIZE_MAX, "one limit, two layers");
static_assert((int)RF_GOSSIP_LABEL_SIZE_MAX == (int)RF_LABEL_SIZE_MAX, "one limit, two layers");
static_assert((int)RF_GOSSIP_OWN_NAME_SIZE_MAX == (int)RF_SWIM_OWN_NAME_SIZE_MAX, "likewise");
static_assert((int)RF_GOSSIP_KEYS_MAX == (int)RF_KEYS_MAX, "one limit, two layers");

/* ---- configuration ---- */

int rf_gossip_name_check(const char *name, struct rf_error *err)
{
    return rf_swim_name_check(name, err);
}

static int keys_set(struct rf_gossip *gossip, const struct rf_gossip_config *config,
                    struct rf_error *err)
{
    if (config->keyring_file != nullptr && config->keys_count > 0) {
        return rf_error_set(err, -EINVAL,
                            "gossip: both a key and a keyring file are set: use only one of them");
    }
    int code = config->keyring_file == nullptr
                   ? rf_keyring_new(&gossip->keyring, err)
                   : rf_keyring_file_load(config->keyring_file, &gossip->keyring, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "gossip");
    }
    for (size_t i = 0; code == 0 && i < config->keys_count; i++) {
        code = rf_keyring_add(gossip->keyring,
                              rf_slice(config->keys[i].bytes, config->keys[i].size), err);
        if (code < 0) {
            return rf_error_prefix(err, code, "gossip: key %zu", i + 1);
        }
    }
    if (config->encryption != RF_ENCRYPTION_REQUIRE && rf_keyring_count(gossip->keyring) == 0) {
        return rf_error_set(err, -EINVAL,
                            "gossip: encryption '%s' needs a key: give a keyring file",
                            rf_encryption_names[config->encryption]);
    }
    rf_counter_set(&gossip->counters.keys, rf_keyring_count(gossip->keyring));
    size_t label_size = config->label == nullptr ? 0 : strlen(config->label);
    if (label_size > RF_LABEL_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "gossip: label of %zu bytes, allowed 0..%d", label_size,
                            RF_LABEL_SIZE_MAX);
    }
    if (label_size > 0) {
        memcpy(gossip->label, config->label, label_size);
    }
    gossip->envelope = (struct rf_envelope){
        .keyring = gossip->keyring,
        .label = rf_slice(gossip->label, label_size),
    };
    return 0;
}

/* ---- addresses ---- */

static int sockets_open(struct rf_gossip *gossip, const struct rf_gossip_config *config,
                        struct rf_error *err)
{
    struct rf_host_port host_port;
    struct rf_address address;
    int code = config->bind == nullptr
                   ? rf_error_set(err, -EINVAL, "gossip: no address to bind, expected HOST:PORT")
                   : rf_host_port_parse_bind(config->bind, RF_GOSSIP_PORT_DEFAULT, &host_port, err);
    if (code == 0) {
        code = rf_resolve_own(&host_port, &address, err);
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "gossip: bind");
    }
    if (rf_address_is_wildcard(&address) && !rf_host_is_any(host_port.host)) {
        rf_log(&gossip->log, RF_LOG_INFO,
               "bind_all host=%s text=\"this name resolves to 127.0.1.1, which other hosts cannot "
               "reach: "
               "gossip is bound to all IPv4 addresses; give -bind an address to choose one\"",
               host_port.host);
    }
    code = rf_gossip_sockets_open(&address, &gossip->sockets, err);
    if (code == 0) {
        gossip->bound = gossip->sockets.bound;
        gossip->is_open = true;
    }
    return code;
}

/* Peers use the advertised bytes as they are, so an IPv4 address must be in 4-byte form. */
static int advertised_set(struct rf_gossip *gossip, const struct rf_gossip_config *config,
                          struct rf_error *err)
{
    struct rf_address address = gossip->bound;
    if (config->advertise != nullptr && config->advertise[0] != '\0') {
        struct rf_host_port host_port;
        int code = rf_host_port_parse_bind(config->advertise, gossip->bound.port, &host_port, err);
        if (code == 0) {
            code = rf_resolve_own(&host_port, &address, err);
        }
        if (code < 0) {
            return rf_error_prefix(err, code, "gossip: advertise");
        }
        if (address.port == 0) {
            address.port = gossip->bound.port;
        }
    }
    if (rf_address_is_wildcard(&address)) {
        rf_advertise_auto_gossip(&gossip->advertise, address.port, gossip->bound.ip_size == 4,
                                 &gossip->log);
        address = gossip->advertise.gossip.address;
    }
    gossip->advertised = address;
    gossip->advertise_at_ns =
        gossip->advertise.gossip.is_auto || gossip->advertise.clients.is_auto ? 0 : UINT64_MAX;
    if (gossip->has_consumer && !gossip->advertise.gossip.is_auto &&
        rf_address_is_loopback(&address)) {
        return rf_joiner_stay_on_host(&gossip->joiner, err);
    }
    return 0;
}

/* ---- startup and shutdown ---- */

/* A peer stream would count a registry toward the cluster's size that may yet be refused. */
static void accept_peer_stream(void *context, int fd)
{
    struct rf_gossip *gossip = context;
    rf_driver_show_if_due(gossip, rf_clock_boot_ns(), true);
    if (rf_serf_is_hidden(gossip->serf) || gossip->refusal.code < 0) {
        (void)close(fd);
        return;
    }
    gossip->on_peer_stream(gossip->on_peer_stream_context, fd);
}

static int serf_start(struct rf_gossip *gossip, const struct rf_gossip_config *config,
                      const uint8_t *meta, size_t meta_size, const struct rf_snapshot *restore,
                      struct rf_error *err)
{
    uint64_t now_ns = rf_clock_boot_ns();
    struct rf_serf_config serf_config;
    rf_serf_config_init(&serf_config, config->profile);
    int code = rf_gossip_settings_apply(&config->settings, config->profile, &serf_config, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "gossip");
    }
    serf_config.swim.name = gossip->name;
    serf_config.swim.address = gossip->advertised;
    serf_config.swim.meta = meta;
    serf_config.swim.meta_size = meta_size;
    serf_config.swim.packet_overhead = rf_packet_overhead(&gossip->envelope);
    serf_config.swim.wall_ns = rf_clock_wall_ns();
    serf_config.is_encrypted = rf_keyring_count(gossip->keyring) > 0;
    serf_config.waits_for_name = config->waits_for_name;
    serf_config.starts_hidden = config->checks_weight || config->is_established != nullptr;
    serf_config.restore = restore;
    code = rf_serf_new(&serf_config, rf_random_seed(), now_ns, &gossip->serf, err);
    if (code < 0) {
        return code;
    }
    rf_driver_keys_configure(gossip); /* only now: packet_overhead must leave room to encrypt */
    rf_replay_init(&gossip->packets_replay, RF_REPLAY_PACKETS_MAX, rf_random_seed());
    rf_replay_init(&gossip->streams_replay, RF_REPLAY_STREAMS_MAX, rf_random_seed());
    struct rf_streams_config streams_config = {
        .epoll_fd = gossip->epoll_fd,
        .envelope = &gossip->envelope,
        .workspace = &gossip->workspace,
        .counters = &gossip->counters,
        .replay = &gossip->streams_replay,
        .timeout_ns = serf_config.swim.tcp_timeout_ns,
        .on_peer_stream = config->on_peer_stream != nullptr ? accept_peer_stream : nullptr,
        .on_peer_stream_context = gossip,
        .peer_byte = RF_GOSSIP_PEER_STREAM_BYTE,
    };
    code = rf_streams_new(&streams_config, &gossip->streams, err);
    if (code == 0) {
        rf_joiner_begin(&gossip->joiner, now_ns, &gossip->advertised, &gossip->bound,
                        gossip->wake_fd, &gossip->log, &gossip->counters, gossip->serf,
                        rf_random_seed());
    }
    return code;
}

static int check_previous_are_local(const struct rf_previous_nodes *previous, struct rf_error *err)
{
    for (size_t i = 0; i < previous->count; i++) {
        if (rf_address_is_remote(&previous->list[i]->address)) {
            char text[RF_ADDRESS_TEXT_SIZE];
            return rf_error_set(err, -EXDEV,
                                "the saved member at %s is on another host; add -addr :9800 to "
                                "serve other hosts, or -addr 127.0.0.1 -bind 127.0.0.1 not to",
                                rf_address_format(&previous->list[i]->address, text));
        }
    }
    return 0;
}

/* Creates the state machine, from the snapshot if there is a data directory. */
static int serf_restore(struct rf_gossip *gossip, const struct rf_gossip_config *config,
                        const uint8_t *meta, size_t meta_size, struct rf_error *err)
{
    if (config->data_dir == nullptr) {
        return serf_start(gossip, config, meta, meta_size, nullptr, err);
    }
    struct rf_snapshot restore;
    int code = rf_snapshot_file_open(config->data_dir, &gossip->log, &gossip->counters,
                                     rf_random_seed(), &restore, &gossip->snapshot.file, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "gossip");
    }
    /* The directory may be a copy from another cluster. Without seeds, it is the only way to join.
     */
    if (config->seeds_count > 0 && restore.name[0] != '\0' &&
        strcmp(restore.name, gossip->name) != 0) {
        rf_log(&gossip->log, RF_LOG_WARN,
               "saved_addresses_ignored written_by=%s count=%zu text=\"another id has written this "
               "-data-dir, so only -registries is joined\"",
               RF_QUOTED(restore.name), restore.previous.count);
        rf_previous_nodes_fini(&restore.previous);
        rf_previous_nodes_init(&restore.previous, rf_random_seed());
    }
    code = config->is_local_by_default ? check_previous_are_local(&restore.previous, err) : 0;
    if (code == 0) {
        code = serf_start(gossip, config, meta, meta_size, &restore, err);
    }
    rf_snapshot_fini(&restore);
    return code;
}

static int descriptors_open(struct rf_gossip *gossip, struct rf_error *err)
{
    gossip->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    gossip->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (gossip->epoll_fd < 0 || gossip->wake_fd < 0) {
        int code = -errno;
        return rf_error_set(err, code, "gossip: no descriptors: %s", rf_strerror(code));
    }
    return gossip->has_consumer ? rf_events_init(&gossip->events, err) : 0;
}

static struct rf_gossip *gossip_new(const struct rf_gossip_config *config)
{
    size_t alignment = alignof(struct rf_gossip);
    size_t size = (sizeof(struct rf_gossip) + alignment - 1) / alignment * alignment;
    struct rf_gossip *gossip = aligned_alloc(alignment, size);
    if (gossip == nullptr) {
        return nullptr;
    }
    memset(gossip, 0, size);
    gossip->log = config->log;
    gossip->has_consumer = config->has_consumer;
    gossip->checks_weight = config->checks_weight;
    gossip->placement_check =
        (struct rf_placement_check){.is_established = config->is_established,
                                    .has_had_members = config->has_had_members,
                                    .context = config->is_established_context,
                                    .is_pending = config->is_established != nullptr,
                                    .started_ns = rf_clock_boot_ns()};
    gossip->locks_keys = config->locks_keys;
    atomic_init(&gossip->encryption_wanted, config->encryption);
    gossip->starts_draining = config->starts_draining;
    gossip->widens_bind = config->widens_bind;
    gossip->on_peer_stream = config->on_peer_stream;
    gossip->on_peer_stream_context = config->on_peer_stream_context;
    gossip->on_state = config->on_state;
    gossip->on_server = config->on_server;
    gossip->on_state_context = config->on_state_context;
    gossip->wake_fd = -1;
    gossip->epoll_fd = -1;
    gossip->events.event_fd = -1;
    gossip->sockets = (struct rf_gossip_sockets){.udp_fd = -1, .tcp_fd = -1};
    gossip->accept_resume_ns = UINT64_MAX;
    gossip->resync_retry_ns = UINT64_MAX;
    pthread_mutex_init(&gossip->call_mutex, nullptr);
    pthread_mutex_init(&gossip->shared_mutex, nullptr);
    gossip->keyring_generation = 1;
    sem_init(&gossip->left, 0, 0);
    return gossip;
}

static void log_started(const struct rf_gossip *gossip)
{
    char bound[RF_ADDRESS_TEXT_SIZE];
    char advertised[RF_ADDRESS_TEXT_SIZE];
    rf_log(&gossip->log, RF_LOG_INFO,
           "gossip_started name=%s bind=%s advertise=%s seeds=%zu encrypted=%s udp_buffer=%d",
           gossip->name, rf_address_format(&gossip->bound, bound),
           rf_address_format(&gossip->advertised, advertised), gossip->joiner.seeds_count,
           rf_keyring_encrypts_outgoing(gossip->keyring) ? "yes" : "no",
           gossip->sockets.udp_buffer_size);
}

/* Sets the initial tags. Returns the size of the metadata to advertise. */
static int first_tags(struct rf_gossip *gossip, const struct rf_gossip_config *config,
                      uint8_t ret_meta[RF_META_SIZE_MAX], struct rf_error *err)
{
    uint8_t given[RF_META_SIZE_MAX];
    const int given_size = rf_driver_tags_encode(config->tags, config->tags_count, given, err);
    if (given_size < 0) {
        return given_size;
    }
    const struct rf_slice tags = rf_slice(given, (size_t)given_size);
    if (!config->starts_unhealthy) {
        return rf_advertise_set_tags(&gossip->advertise, tags, ret_meta, &gossip->log, err);
    }
    gossip->health =
        (struct rf_gossip_health){.is_unhealthy = true, .failure = RF_FAILURE_NEVER_PASSED};
    int size = RF_ELIMIT;
    for (size_t count = RF_HEALTH_TAGS_COUNT; count > 0 && size == RF_ELIMIT; count--) {
        uint8_t bytes[RF_META_SIZE_MAX];
        size = rf_driver_tags_with_health(tags, &gossip->health, count, bytes, err);
        if (size >= 0) {
            size = rf_advertise_set_tags(&gossip->advertise, rf_slice(bytes, (size_t)size),
                                         ret_meta, &gossip->log, err);
        }
    }
    return size;
}

static int start(struct rf_gossip *gossip, const struct rf_gossip_config *config,
                 struct rf_error *err)
{
    uint8_t meta[RF_META_SIZE_MAX];
    int code = rf_swim_name_check(config->name, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "gossip");
    }
    strcpy(gossip->name, config->name);
    gossip->advertise.finds_server = config->finds_server;
    gossip->advertise.is_cluster_on_loopback =
        config->finds_server && config->bind != nullptr && rf_entry_is_loopback(config->bind);
    gossip->advertise.peer = rf_first_peer(config->seeds, config->seeds_count);
    const int meta_size = first_tags(gossip, config, meta, err);
    if (meta_size < 0) {
        return meta_size;
    }
    if ((code = keys_set(gossip, config, err)) < 0 ||
        (code = rf_joiner_init(&gossip->joiner, config->seeds, config->seeds_count, err)) < 0 ||
        (code = descriptors_open(gossip, err)) < 0 ||
        (code = rf_receiver_new(&gossip->receiver, err)) < 0 ||
        (code = sockets_open(gossip, config, err)) < 0 ||
        (code = advertised_set(gossip, config, err)) < 0 ||
        (code = serf_restore(gossip, config, meta, (size_t)meta_size, err)) < 0) {
        return code;
    }
    gossip->fork_guard =
        (struct rf_fork_guard){.sockets = &gossip->sockets, .streams = gossip->streams};
    code = rf_fork_guard_add(&gossip->fork_guard, err);
    if (code == 0 && config->keyring_file != nullptr) {
        code = rf_keyring_thread_new(config->keyring_file, gossip->wake_fd, &gossip->keyring_thread,
                                     err);
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "gossip");
    }
    gossip->joiner.find_gossip = config->find_gossip;
    if (gossip->has_consumer) {
        rf_joiner_count_registries(&gossip->joiner, gossip->name);
        gossip->seed_registries_count = gossip->joiner.registries_count;
    }
    code = rf_driver_listen(gossip);
    if (code < 0) {
        return rf_error_set(err, code, "gossip: cannot watch the sockets: %s", rf_strerror(code));
    }
    log_started(gossip);
    code = rf_thread_start(&gossip->thread, rf_driver_run, gossip);
    gossip->has_thread = code == 0;
    return code < 0 ? rf_error_set(err, code, "gossip: no thread: %s", rf_strerror(code)) : 0;
}

int rf_gossip_start(const struct rf_gossip_config *config, struct rf_gossip **ret_gossip,
                    struct rf_error *err)
{
    struct rf_gossip *gossip = gossip_new(config);
    if (gossip == nullptr) {
        return rf_error_set(err, -ENOMEM, "gossip: out of memory for the node");
    }
    int code = start(gossip, config, err);
    if (code < 0) {
        rf_gossip_free(gossip);
        return code;
    }
    *ret_gossip = gossip;
    return 0;
}

void rf_gossip_free(struct rf_gossip *gossip)
{
    if (gossip == nullptr) {
        return;
    }
    if (gossip->has_thread) {
        atomic_store_explicit(&gossip->stop_wanted, true, memory_order_release);
        rf_driver_wake(gossip);
        pthread_join(gossip->thread, nullptr);
    }
    rf_fork_guard_remove(&gossip->fork_guard);
    rf_driver_snapshot_end(gossip);
    rf_streams_free(gossip->streams);
    rf_gossip_sockets_close(&gossip->sockets);
    rf_joiner_fini(&gossip->joiner);
    rf_serf_free(gossip->serf);
    rf_receiver_free(gossip->receiver);
    rf_replay_fini(&gossip->packets_replay);
    rf_replay_fini(&gossip->streams_replay);
    rf_driver_key_queries_close(gossip); /* these two free calls whose callers timed out */
    rf_driver_keys_fini(gossip);
    rf_events_fini(&gossip->events);
    if (gossip->wake_fd >= 0) {
        close(gossip->wake_fd);
    }
    if (gossip->epoll_fd >= 0) {
        close(gossip->epoll_fd);
    }
    sem_destroy(&gossip->left);
    pthread_mutex_destroy(&gossip->call_mutex);
    pthread_mutex_destroy(&gossip->shared_mutex);
    free(gossip);
}

const struct rf_address *rf_gossip_bound(const struct rf_gossip *gossip)
{
    return &gossip->bound;
}

struct rf_slice rf_gossip_label(const struct rf_gossip *gossip)
{
    return gossip->envelope.label;
}

const struct rf_gossip_counters *rf_gossip_counters(const struct rf_gossip *gossip)
{
    return &gossip->counters;
}
