/* SPDX-License-Identifier: MIT */
#include "net/service/authorize.h"

#include <errno.h>
#include <xxhash.h>

#include "core/base/clock.h"
#include "net/base/scan.h"
#include "net/service/write/write_queue.h"

#define SEND_TOKEN                                                                        \
    "send the header Authorization: Bearer TOKEN, or set REGFAST_TOKEN_FILE for regfast " \
    "and its libraries"

/* Results of rf_authenticate that are not lines of the file. */
static const struct rf_token unknown_token, exposed_token;

static bool has_tokens(const struct rf_service_context *context)
{
    return context->authorizer != nullptr && context->authorizer->tokens != nullptr;
}

static const struct rf_token *find(const struct rf_service_context *context, const uint8_t *hash)
{
    const struct rf_token *token = rf_tokens_find(context->authorizer->tokens, hash);
    return token != nullptr ? token : &unknown_token;
}

const struct rf_token *rf_authenticate(const struct rf_service_context *context,
                                       struct rf_slice text)
{
    if (!has_tokens(context)) {
        return nullptr;
    }
    if (!context->principal.is_tls && !rf_address_is_loopback(&context->principal.address)) {
        return &exposed_token;
    }
    uint8_t hash[RF_TOKEN_HASH_SIZE];
    return text.size > 0 && text.size <= RF_TOKEN_SIZE_MAX &&
                   rf_token_hash(context->authorizer->hasher, text, hash)
               ? find(context, hash)
               : &unknown_token;
}

bool rf_token_is_valid(const struct rf_token *token)
{
    return token != nullptr && token != &unknown_token && token != &exposed_token;
}

const struct rf_token *rf_token_after_reload(const struct rf_service_context *context,
                                             const struct rf_token *token)
{
    return rf_token_is_valid(token) ? find(context, token->hash) : token;
}

/* ---- the log ---- */

/* Whether to log this event of the client now. Two clients can share a slot, so the slots change
 * each minute. */
static bool is_log_due(const struct rf_service_context *context, const char *event)
{
    const struct rf_address *address = &context->principal.address;
    const uint32_t minute = (uint32_t)(context->now_ns / (60 * RF_S)) + 1;
    const uint64_t hash =
        XXH3_64bits_withSeed(address->ip, address->ip_size, (uintptr_t)event + minute);
    uint32_t *logged = &context->authorizer->logged_minutes[hash % RF_CLIENTS_LOGGED_MAX];
    const bool is_due = *logged != minute;
    *logged = minute;
    return is_due;
}

static void log_client(const struct rf_service_context *context, enum rf_log_level level,
                       const char *event, const struct rf_token *token, const char *text)
{
    char from[RF_ADDRESS_TEXT_SIZE];
    rf_log(context->authorizer->log, level, "%s from=%s token=%s text=\"%s\"", event,
           rf_address_format(&context->principal.address, from),
           rf_token_is_valid(token) ? token->name : "-", text);
}

void rf_count_insecure(const struct rf_service_context *context, const struct rf_token *token,
                       enum rf_access access, size_t count)
{
    static const char plaintext[] = "plaintext_client";
    static const char anonymous[] = "anonymous_client";
    const struct rf_authorizer *authorizer = context->authorizer;
    if (authorizer == nullptr || access == RF_ACCESS_HEALTH || count == 0) {
        return;
    }
    if (authorizer->has_tls && !context->principal.is_tls) {
        rf_counter_add(&context->counters->requests_plaintext, count);
        if (is_log_due(context, plaintext)) {
            log_client(context, RF_LOG_INFO, plaintext, token, "this client does not use TLS yet");
        }
    }
    if (authorizer->tokens != nullptr && token == nullptr && access != RF_ACCESS_PUBLIC) {
        rf_counter_add(&context->counters->requests_anonymous, count);
        if (is_log_due(context, anonymous)) {
            log_client(context, RF_LOG_INFO, anonymous, token, "this client has no token yet");
        }
    }
}

/* ---- grants ---- */

static bool is_granted(const struct rf_token *line, enum rf_access access, struct rf_slice group)
{
    if (access == RF_ACCESS_MONITOR) {
        return line->may_monitor;
    }
    const struct rf_slice patterns = line->patterns[access == RF_ACCESS_REGISTER ? RF_GRANT_REGISTER
                                                    : access == RF_ACCESS_OPERATE ? RF_GRANT_OPERATE
                                                                                  : RF_GRANT_READ];
    return group.data == nullptr ? patterns.size > 0 : rf_patterns_match(patterns, group);
}

static int refuse_grant(const struct rf_token *token, enum rf_access access, struct rf_slice group,
                        struct rf_error *err)
{
    if (token == nullptr) {
        return rf_error_set(err, RF_EAUTH, "this request needs a token; " SEND_TOKEN);
    }
    return rf_error_set(err, -EACCES,
                        "the token '%s' lacks the grant %s%s%s; add it to the token's line in the "
                        "tokens file of the registries, and send them SIGHUP",
                        token->name,
                        access == RF_ACCESS_MONITOR    ? "monitor"
                        : access == RF_ACCESS_REGISTER ? "register"
                        : access == RF_ACCESS_OPERATE  ? "operate"
                                                       : "read",
                        group.data != nullptr ? " for the group " : "",
                        group.data != nullptr ? RF_SCAN_QUOTED(group) : "");
}

static int decide(const struct rf_service_context *context, const struct rf_token *token,
                  enum rf_access access, struct rf_slice group, struct rf_error *err)
{
    const struct rf_authorizer *authorizer = context->authorizer;
    if (authorizer->requires_tls && !context->principal.is_tls) {
        return rf_error_set(err, -EACCES,
                            "this registry requires TLS; use https:// or a secure gRPC channel "
                            "with the cluster's ca.pem, or set REGFAST_CA for regfast and its "
                            "libraries");
    }
    if (token == &exposed_token) {
        return rf_error_set(err, -EACCES,
                            "a token is accepted only over TLS or from loopback; connect with TLS, "
                            "and replace this token if the network is not trusted");
    }
    if (authorizer->tokens == nullptr || access == RF_ACCESS_PUBLIC) {
        return 0;
    }
    if (token == &unknown_token) {
        return rf_error_set(err, RF_EAUTH,
                            "the token is unknown or revoked; create one with regfast secure "
                            "token, copy the tokens file to the registries, and send them SIGHUP");
    }
    const struct rf_token *line =
        token != nullptr ? token : rf_tokens_anonymous(authorizer->tokens);
    return line != nullptr && is_granted(line, access, group)
               ? 0
               : refuse_grant(token, access, group, err);
}

static int check_writable(const struct rf_service_context *context, enum rf_access access,
                          struct rf_error *err)
{
    const struct rf_write_queue *queue = context->info->writes;
    const bool is_mark = access == RF_ACCESS_OPERATE;
    if (queue != nullptr && (!queue->is_admin_only || (is_mark && context->principal.is_admin))) {
        return 0;
    }
    return rf_error_set(
        err, -EACCES, "%s start the registry with -allow-leases, or with -secure-dir and a token",
        is_mark ? "drains, weights and pins are disabled on the client port; add -admin "
                  "DIR/admin.sock to the command if the registry has -data-dir DIR, or"
                : "registration by lease is disabled;");
}

int rf_authorize(const struct rf_service_context *context, const struct rf_token *token,
                 enum rf_access access, struct rf_slice group, struct rf_error *err)
{
    static const char denied[] = "request_denied";
    if (access == RF_ACCESS_UNDECLARED) {
        return rf_error_set(err, -EACCES, "this request declares no grant; report this as a bug");
    }
    if (access == RF_ACCESS_ADMIN && !context->principal.is_admin) {
        return rf_error_set(err, -EACCES,
                            "the admin API is served only on the admin socket; use curl "
                            "--unix-socket DATA_DIR/admin.sock");
    }
    if (context->authorizer != nullptr && access != RF_ACCESS_HEALTH) {
        struct rf_error why; /* not cleared, which would cost more than a lookup */
        const int code = decide(context, token, access, group, &why);
        if (code < 0 && is_log_due(context, denied)) {
            log_client(context, RF_LOG_WARN, denied, token, why.text);
        }
        if (code < 0) {
            return rf_error_set(err, code, "%s", why.text);
        }
    }
    return rf_access_is_write(access) ? check_writable(context, access, err) : 0;
}

bool rf_authorize_dns(const struct rf_tokens *tokens, const char *group)
{
    const struct rf_token *line = tokens != nullptr ? rf_tokens_dns(tokens) : nullptr;
    return tokens == nullptr ||
           (line != nullptr && is_granted(line, RF_ACCESS_READ, rf_slice_text(group)));
}

bool rf_may_operate(const struct rf_service_context *context, const struct rf_token *token,
                    const char *group)
{
    return (context->authorizer == nullptr ||
            decide(context, token, RF_ACCESS_OPERATE, rf_slice_text(group), nullptr) == 0) &&
           check_writable(context, RF_ACCESS_OPERATE, nullptr) == 0;
}

struct rf_slice rf_readable_groups(const struct rf_service_context *context,
                                   const struct rf_token *token)
{
    if (!has_tokens(context)) {
        return (struct rf_slice){};
    }
    const struct rf_token *line =
        token != nullptr ? token : rf_tokens_anonymous(context->authorizer->tokens);
    return line->reads_all ? (struct rf_slice){} : line->patterns[RF_GRANT_READ];
}

/* ---- web pages ---- */

/* `list` is NULL, or comma-separated items of the form HOST or HOST:PORT. */
static bool is_listed(const char *list, const char *host)
{
    struct rf_slice rest = rf_slice_text(list);
    while (rest.size > 0) {
        struct rf_slice item = rf_scan_trim(rf_scan_until(&rest, ','));
        if (rf_scan_is_nocase(rf_scan_until(&item, ':'), host)) {
            return true;
        }
    }
    return false;
}

static bool is_own_host(const struct rf_info_source *info, struct rf_slice header)
{
    char text[RF_HOST_PORT_TEXT_SIZE] = "";
    if (header.size == 0 || header.size >= sizeof(text)) {
        return false;
    }
    memcpy(text, header.data, header.size);
    struct rf_host_port address;
    return rf_host_port_parse(text, 80, &address, nullptr) == 0 && address.host[0] != '\0' &&
           (rf_host_is_ip(address.host) || is_listed("localhost", address.host) ||
            is_listed(info->advertise, address.host) || is_listed(info->http_hosts, address.host));
}

/* The name of a site has a dot and a letter; nginx sends the name of its upstream, which usually
 * has no dot. This spares most lookups the parsing. */
static bool may_be_site(struct rf_slice host)
{
    bool has_dot = false;
    bool has_letter = false;
    for (size_t i = 0; i < host.size; i++) {
        has_dot |= host.data[i] == '.';
        has_letter |= host.data[i] > ':';
    }
    return has_dot && has_letter;
}

/* Only the web UI may write. It has a token, or its origin is the request's host. */
static int check_origin(const struct rf_token *token, enum rf_access access, struct rf_slice host,
                        struct rf_slice origin, struct rf_error *err)
{
    if (access == RF_ACCESS_OPERATE && token != nullptr) {
        return 0; /* a proxy may have changed Host */
    }
    struct rf_slice site = origin;
    const bool is_site = rf_scan_skip(&site, "http://") || rf_scan_skip(&site, "https://");
    if (access != RF_ACCESS_OPERATE || !is_site) {
        return rf_error_set(err, -EACCES,
                            "writes from web pages are not allowed; do not send the Origin header");
    }
    if (host.size == 0 || !rf_slice_equal(site, host)) {
        return rf_error_set(err, -EACCES,
                            "Origin %s does not match Host %s; a proxy must pass on the browser's "
                            "Host header, with its port",
                            RF_SCAN_QUOTED(origin), RF_SCAN_QUOTED(host));
    }
    return 0;
}

int rf_authorize_page(const struct rf_service_context *context, const struct rf_token *token,
                      enum rf_access access, struct rf_slice host, struct rf_slice origin,
                      struct rf_error *err)
{
    const int code = origin.data != nullptr ? check_origin(token, access, host, origin, err) : 0;
    if (code < 0) {
        return code;
    }
    if (context->principal.is_tls || token != nullptr || access == RF_ACCESS_HEALTH) {
        return 0;
    }
    if ((rf_access_is_write(access) || may_be_site(host)) && !is_own_host(context->info, host)) {
        return rf_error_set(err, -EACCES,
                            "Host %s is not a name of this registry; use its IP address, or add "
                            "the name to its -http-hosts",
                            RF_SCAN_QUOTED(host));
    }
    return 0;
}
