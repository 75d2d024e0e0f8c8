/* SPDX-License-Identifier: MIT
 *
 * authorize.h - decides what a client may do. docs/reference/tokens.md has the rules.
 *
 * Each HTTP route, gRPC method and binary operation declares an `enum rf_access` in its table, and
 * its dispatcher calls rf_authorize. No decision reads the catalog, so a refusal does not tell
 * whether a group exists.
 *
 * A request's token is NULL if it has none. Lifetime: until the worker's next reload, which passes
 * each token that is in use to rf_token_after_reload.
 */
#pragma once

#include "core/base/log.h"
#include "core/security/tokens.h"
#include "net/service/context.h"

/* What a request needs. */
enum rf_access {
    RF_ACCESS_UNDECLARED, /* always refused */
    RF_ACCESS_HEALTH,     /* nothing, and not even TLS */
    RF_ACCESS_PUBLIC,     /* no token */
    RF_ACCESS_LIST,       /* any token; the reply has only the groups of rf_readable_groups */
    RF_ACCESS_READ,       /* read: for the group */
    RF_ACCESS_REGISTER,   /* register: for the group; without tokens, -allow-leases */
    RF_ACCESS_OPERATE, /* operate: for the group; without tokens, -allow-leases or the admin socket
                        */
    RF_ACCESS_MONITOR,
    RF_ACCESS_ADMIN, /* the admin socket */
};

static inline bool rf_access_is_write(enum rf_access access)
{
    return access == RF_ACCESS_REGISTER || access == RF_ACCESS_OPERATE;
}

/* Whether the grant depends on the request's group. */
static inline bool rf_access_has_group(enum rf_access access)
{
    return access == RF_ACCESS_READ || rf_access_is_write(access);
}

/* Lines per minute and worker that name a refused, plaintext or anonymous client. */
constexpr int RF_CLIENTS_LOGGED_MAX = 256;

/* The state of one worker. The context has it only if the registry has TLS or tokens. */
struct rf_authorizer {
    const struct rf_tokens *tokens; /* NULL: every client has all grants */
    bool has_tls;
    bool requires_tls;
    struct rf_token_hasher *hasher;
    const struct rf_log *log;
    uint32_t logged_minutes[RF_CLIENTS_LOGGED_MAX]; /* by a hash of the client */
};

/* Finds the token that a client has sent. An invalid one is not NULL either: rf_authorize refuses
 * it. Without a tokens file the result is NULL. */
const struct rf_token *rf_authenticate(const struct rf_service_context *context,
                                       struct rf_slice text);

/* Whether the result of rf_authenticate is a line of the tokens file. */
bool rf_token_is_valid(const struct rf_token *token);

/* The counterpart in the context's tokens of a token from the previous ones. */
const struct rf_token *rf_token_after_reload(const struct rf_service_context *context,
                                             const struct rf_token *token);

/*
 * Decides a request. If `group` is absent because it has not arrived yet, only what can be decided
 * without it is; the caller must ask again. A refusal is logged, at most once a minute per client.
 * Errors: RF_EAUTH a valid token is needed; -EACCES.
 */
[[nodiscard]] int rf_authorize(const struct rf_service_context *context,
                               const struct rf_token *token, enum rf_access access,
                               struct rf_slice group, struct rf_error *err);

/* Records what an authorized request shows about its connection, for a shortage of memory or of
 * connections. */
static inline void rf_note_access(struct rf_client_state *client_state,
                                  const struct rf_token *token, enum rf_access access)
{
    const bool is_monitor = access == RF_ACCESS_MONITOR;
    client_state->has_token |= access > RF_ACCESS_PUBLIC && token != nullptr;
    client_state->is_granted |= access > RF_ACCESS_PUBLIC && (token != nullptr || !is_monitor);
    client_state->is_writer |= access == RF_ACCESS_REGISTER;
    client_state->is_monitor |= is_monitor;
}

/*
 * Keeps other sites' web pages out, in addition to rf_authorize. A browser sends Origin with every
 * write, and only the web UI may write: it sets marks. After DNS rebinding a page reaches this port
 * under its own site's name, so the Host header must name this registry. That is not needed with
 * TLS, which the page's name would fail, or with a token, which the page does not know. Errors:
 * -EACCES.
 */
[[nodiscard]] int rf_authorize_page(const struct rf_service_context *context,
                                    const struct rf_token *token, enum rf_access access,
                                    struct rf_slice host, struct rf_slice origin,
                                    struct rf_error *err);

/* Whether DNS, which has no token, may serve a group. `tokens` may be NULL. */
bool rf_authorize_dns(const struct rf_tokens *tokens, const char *group);

/* The groups that an authorized list may show, for rf_patterns_match. Absent: all. */
struct rf_slice rf_readable_groups(const struct rf_service_context *context,
                                   const struct rf_token *token);

/* Whether the request could set a mark in a group. Unlike rf_authorize, it logs no refusal. */
bool rf_may_operate(const struct rf_service_context *context, const struct rf_token *token,
                    const char *group);

/* Counts authorized requests that are in plaintext beside TLS, or anonymous beside tokens, and
 * logs their client. */
void rf_count_insecure(const struct rf_service_context *context, const struct rf_token *token,
                       enum rf_access access, size_t count);
