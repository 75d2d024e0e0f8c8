/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/c/calls/match.h"
#include "client/c/calls/open.h"
#include "client/c/connection/log.h"
#include "client/c/connection/watches.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"
#include "core/base/random.h"

constexpr int CONNECT_TIMEOUT_MS_DEFAULT = 1000;
constexpr int CALL_TIMEOUT_MS_DEFAULT = 3000;
constexpr int HEARTBEAT_MS_DEFAULT = 2000;

static_assert(REGFAST_EMALFORMED == RF_EMALFORMED, "public codes are the internal ones");
static_assert(REGFAST_EVERSION == RF_EVERSION, "must match the internal value");
static_assert(REGFAST_ELIMIT == RF_ELIMIT, "must match the internal value");
static_assert(REGFAST_ENOTFOUND == RF_ENOTFOUND, "must match the internal value");
static_assert(REGFAST_EUNAVAILABLE == RF_EUNAVAILABLE, "must match the internal value");
static_assert(REGFAST_EUNSUPPORTED == RF_EUNSUPPORTED, "must match the internal value");
static_assert(REGFAST_EUNAUTHENTICATED == RF_EAUTH, "must match the internal value");
static_assert(REGFAST_EDENIED == RF_EDENIED, "must match the internal value");
static_assert(REGFAST_ETLS == RF_ETLS, "must match the internal value");
static_assert(REGFAST_ERROR_SIZE == RF_ERROR_TEXT_SIZE, "an errbuf holds any text");
static_assert(REGFAST_NAME_SIZE == RF_NAME_SIZE_MAX + 1, "an owner holds any name");
static_assert(REGFAST_OWNERS_MAX == RF_WIRE_OWNERS_MAX, "must match the internal value");
static_assert(REGFAST_KEY_SIZE_MAX ==
                  RF_WIRE_REQUEST_SIZE_MAX - RF_WIRE_HEADER_SIZE - 1 - RF_NAME_SIZE_MAX - 2 - 2,
              "a key of the largest size fits MATCH_MANY with the longest group name");

static_assert(REGFAST_MEMBER_DRAINING == (int)RF_MEMBER_DRAINING,
              "the states are the internal ones");

const char *regfast_version(void)
{
    return RF_VERSION;
}

const char *regfast_member_state_name(enum regfast_member_state state)
{
    return rf_member_state_name(state);
}

const char *regfast_health_name(enum regfast_health health)
{
    return (unsigned)health <= REGFAST_UNHEALTHY
               ? rf_member_health_name(health == REGFAST_UNHEALTHY)
               : "unknown";
}

/* Copies the options and applies the defaults. */
static int read_options(const struct regfast_options *options, struct regfast_options *ret,
                        struct rf_error *err)
{
    struct regfast_options known;
    const int code =
        rf_client_read_options("options", options, RF_OPTIONS_SIZE_MIN, &known, sizeof(known), err);
    if (code < 0) {
        return code;
    }
    if (known.background > 1 || known.in_order > 1 || known.no_discovery > 1) {
        return rf_error_set(err, -EINVAL, "option %s %u: allowed 0, 1",
                            known.background > 1 ? "background"
                            : known.in_order > 1 ? "in_order"
                                                 : "no_discovery",
                            known.background > 1 ? known.background
                            : known.in_order > 1 ? known.in_order
                                                 : known.no_discovery);
    }
    if (known.connect_timeout_ms == 0) {
        known.connect_timeout_ms = CONNECT_TIMEOUT_MS_DEFAULT;
    }
    if (known.call_timeout_ms == 0) {
        known.call_timeout_ms = CALL_TIMEOUT_MS_DEFAULT;
    }
    if (known.heartbeat_ms == 0) {
        known.heartbeat_ms = HEARTBEAT_MS_DEFAULT;
    }
    if (known.max_copy_memory == 0) {
        known.max_copy_memory = RF_REPLICA_SIZE_MAX_DEFAULT;
    }
    *ret = known;
    return 0;
}

static int client_init(struct regfast_client *client, const char *registries,
                       const struct regfast_options *options, struct rf_error *err)
{
    atomic_init(&client->server_state, RF_CLUSTER_UNAVAILABLE);
    client->call_timeout_ns = options->call_timeout_ms * RF_MS;
    int code =
        rf_link_init(&client->link, &client->credentials, options->connect_timeout_ms * RF_MS, err);
    if (code == 0) {
        code = rf_registries_init(&client->registries, registries, options->in_order == 1,
                                  rf_random_seed(), err);
    }
    client->max_copy_memory = options->max_copy_memory;
    client->discovers = options->no_discovery == 0;
    if (code == 0 && options->background == 1) {
        code = rf_client_start_thread(client, err);
    }
    return code;
}

static int open_client(const char *registries, const struct regfast_options *options,
                       bool has_credentials, struct regfast_client **ret_client,
                       struct rf_error *err)
{
    struct regfast_options known;
    int code = read_options(options, &known, err);
    if (code < 0) {
        return code;
    }
    struct regfast_client *client = calloc(1, sizeof(*client));
    if (client == nullptr) {
        return rf_error_set(err, -ENOMEM, "no memory for a client");
    }
    /* From here on, the client can be closed at any stage. */
    client->link = (struct rf_link){.epoll_fd = -1, .event_fd = -1, .fd = -1};
    client->process = getpid();
    rf_session_init(&client->session, known.heartbeat_ms * RF_MS);
    if (has_credentials) {
        const struct rf_credentials_options credentials = RF_CREDENTIALS_OPTIONS(&known);
        code = rf_credentials_init(&client->credentials, &credentials, err);
    }
    if (code >= 0) {
        code = client_init(client, registries, &known, err);
    }
    if (code < 0) {
        regfast_close(client);
        return code;
    }
    *ret_client = client;
    return 0;
}

int regfast_open(const char *registries, const struct regfast_options *options,
                 struct regfast_client **ret_client, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    const int code = ret_client == nullptr
                         ? rf_error_set(&err, -EINVAL, "ret_client is NULL")
                         : open_client(registries, options, true, ret_client, &err);
    return rf_client_report(code, &err, errbuf, errbuf_size);
}

int rf_client_open_plaintext(const char *registries, struct regfast_client **ret_client,
                             struct rf_error *err)
{
    const struct regfast_options options = {.size = sizeof(options), .no_discovery = 1};
    return open_client(registries, &options, false, ret_client, err);
}

void regfast_close(struct regfast_client *client)
{
    RF_DEFER_CANCELLATION();
    if (client == nullptr) {
        return;
    }
    const bool is_inherited = client->process != getpid();
    if (is_inherited) {
        rf_link_drop(&client->link);
    }
    if (client->lock != nullptr) {
        if (is_inherited) {
            /* The fork may have interrupted the background thread anywhere, so only the
             * descriptor numbers can be trusted. */
            return;
        }
        rf_client_stop_thread(client);
    }
    rf_client_watches_free(client);
    rf_client_drop_submissions(client);
    rf_link_fini(&client->link);
    rf_registries_fini(&client->registries);
    rf_session_fini(&client->session);
    rf_credentials_fini(&client->credentials);
    free(client);
}

void regfast_set_log(void (*log)(const char *line))
{
    rf_application_log_set(log);
}

const char *regfast_last_registry(const struct regfast_client *client)
{
    return client != nullptr ? client->server : "";
}

enum regfast_cluster_state regfast_last_cluster_state(const struct regfast_client *client)
{
    return client != nullptr ? (enum regfast_cluster_state)atomic_load(&client->server_state)
                             : REGFAST_CLUSTER_UNAVAILABLE;
}

const char *regfast_cluster_state_name(enum regfast_cluster_state state)
{
    return (unsigned)state < RF_FRESHNESS_STATES_COUNT
               ? rf_cluster_state_name((enum rf_cluster_state)state)
               : "unknown";
}
