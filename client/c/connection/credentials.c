/* SPDX-License-Identifier: MIT */
#include "client/c/connection/credentials.h"

#include <errno.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/c/connection/log.h"
#include "client/c/connection/tls.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/os/text_file.h"
#include "core/security/secure_dir.h"
#include "core/security/tls_files.h"

#define CA_VARIABLE "REGFAST_CA"
#define SERVER_NAME_VARIABLE "REGFAST_SERVER_NAME"
#define TOKEN_FILE_VARIABLE "REGFAST_TOKEN_FILE"
#define SYSTEM_CAS "system"

constexpr int POLL_INTERVAL_MS = 2000;

/* ---- files ---- */

/* Names the file, unless a token was given in place of its path. */
static int name_file(int code, const char *what, const char *path, struct rf_error *err)
{
    if (code == -ENOENT && strstr(path, RF_TOKEN_PREFIX) != nullptr) {
        return rf_error_set(err, code, "%s: no such file; expected a path, not a token", what);
    }
    return rf_error_prefix(err, code == RF_ELIMIT ? -EINVAL : code, "%s '%.128s'", what, path);
}

static int read_ca(struct rf_credentials *credentials, struct rf_error *err)
{
    struct rf_slice pem = {};
    int code = rf_pem_file_read(credentials->ca_file, &pem, err);
    if (code == 0 && !rf_slice_equal(pem, credentials->ca_pem)) {
        SSL_CTX *tls;
        code = rf_tls_client_context_new(pem, &tls, err);
        if (code == 0) {
            rf_tls_client_context_free(credentials->tls);
            rf_text_file_free(credentials->ca_pem);
            credentials->tls = tls;
            credentials->ca_pem = pem;
            return 0;
        }
    }
    rf_text_file_free(pem);
    return code < 0 ? name_file(code, "CA file", credentials->ca_file, err) : 0;
}

static int read_token(const char *path, char *ret_token, struct rf_error *err)
{
    const int code = rf_token_read(path, ret_token, err);
    return code < 0 ? name_file(code, "token file", path, err) : 0;
}

/* Reads both files, even if one fails. */
static void read_files(struct rf_credentials *credentials, char *ret_token)
{
    struct rf_error *ca = &credentials->ca_state.error;
    struct rf_error *token = &credentials->token_state.error;
    ca->code = credentials->ca_file != nullptr ? read_ca(credentials, ca) : 0;
    token->code = credentials->token_file != nullptr
                      ? read_token(credentials->token_file, ret_token, token)
                      : 0;
    if (credentials->token_file != nullptr && token->code == 0 &&
        strcmp(ret_token, credentials->refused_token) == 0) {
        (void)name_file(rf_error_set(token, RF_EAUTH, "a registry has refused its new token"),
                        "token file", credentials->token_file, token);
    }
}

void rf_credentials_refresh(struct rf_credentials *credentials)
{
    read_files(credentials, credentials->token);
}

/* Logs the file's state if it has changed. */
static void report(struct rf_credentials_file *file, const char *what)
{
    if (file->error.code == 0 && file->reported.code < 0) {
        rf_application_log("the %s is usable again", what);
    } else if (file->error.code < 0 &&
               (file->reported.code == 0 || strcmp(file->error.text, file->reported.text) != 0)) {
        rf_application_log("%s; the old contents stay in use", file->error.text);
    }
    file->reported = file->error;
}

uint64_t rf_credentials_poll(struct rf_credentials *credentials, uint64_t now_ns)
{
    if ((credentials->ca_file == nullptr && credentials->token_file == nullptr) ||
        !rf_application_log_is_set()) {
        return UINT64_MAX;
    }
    if (now_ns >= credentials->poll_ns) {
        /* rf_credentials_has_new_token must still see which token the connection has. */
        char token[sizeof(credentials->token)];
        read_files(credentials, token);
        OPENSSL_cleanse(token, sizeof(token));
        report(&credentials->token_state, "token file");
        report(&credentials->ca_state, "CA file");
        credentials->poll_ns = now_ns + POLL_INTERVAL_MS * RF_MS;
    }
    return credentials->poll_ns;
}

void rf_credentials_note_answer(struct rf_credentials *credentials, bool is_accepted)
{
    strcpy(credentials->refused_token, is_accepted ? "" : credentials->token);
}

bool rf_credentials_has_new_token(const struct rf_credentials *credentials)
{
    char token[sizeof(credentials->token)];
    const bool is_new = credentials->token_file != nullptr &&
                        rf_token_read(credentials->token_file, token, nullptr) == 0 &&
                        strcmp(token, credentials->token) != 0;
    OPENSSL_cleanse(token, sizeof(token));
    return is_new;
}

int rf_credentials_check_plaintext(const struct rf_credentials *credentials,
                                   const struct rf_address *peer, struct rf_error *err)
{
    if (credentials->token[0] != '\0' && !rf_address_is_loopback(peer)) {
        return rf_error_set(err, RF_ETLS,
                            "a token is sent in plaintext only to loopback; set the CA file "
                            "(REGFAST_CA) to the ca.pem of this cluster");
    }
    return 0;
}

void rf_credentials_explain(const struct rf_credentials *credentials, struct rf_error *refusal)
{
    const struct rf_error *ca = &credentials->ca_state.error;
    const struct rf_error *token = &credentials->token_state.error;
    /* A message has room for only one file. */
    const struct rf_error *cause =
        token->code == 0 || (refusal->code == RF_ETLS && ca->code < 0) ? ca : token;
    if (cause->code < 0) {
        (void)rf_error_prefix(refusal, refusal->code, "%s%s", cause->text,
                              cause->code == RF_EAUTH ? "" : "; with its old contents");
    }
}

/* ---- options ---- */

/* An empty value usually comes from a missing secret, and must not turn security off. */
static int choose(const char **value, const char *what, const char *variable, struct rf_error *err)
{
    if (*value != nullptr) {
        return **value == '\0' ? rf_error_set(err, -EINVAL, "the option for the %s is empty", what)
                               : 0;
    }
    *value = secure_getenv(variable);
    return *value != nullptr && **value == '\0'
               ? rf_error_set(err, -EINVAL, "%s is set but empty; set it to the %s, or unset it",
                              variable, what)
               : 0;
}

/* A daemon changes its directory. Links stay unresolved, since a rotation may replace them. */
static int copy_path(const char *path, char **ret_path, struct rf_error *err)
{
    char *directory = path[0] == '/' ? nullptr : getcwd(nullptr, 0);
    const int size = directory != nullptr ? asprintf(ret_path, "%s/%s", directory, path)
                                          : asprintf(ret_path, "%s", path);
    free(directory);
    if (size < 0) {
        *ret_path = nullptr;
        return rf_error_set(err, -ENOMEM, "no memory for a path");
    }
    return 0;
}

static int set_server_name(struct rf_credentials *credentials, const char *name,
                           struct rf_error *err)
{
    /* With a leading dot, OpenSSL would accept every name in that domain. */
    if (strlen(name) >= sizeof(credentials->server_name) || name[0] == '.') {
        return rf_error_set(err, -EINVAL, "server name %s: expected a host name or an IP address",
                            RF_QUOTED(name));
    }
    strcpy(credentials->server_name, name);
    return 0;
}

static int set_tls(struct rf_credentials *credentials, const char *ca_file, const char *name,
                   struct rf_error *err)
{
    int code;
    if ((code = choose(&ca_file, "CA file", CA_VARIABLE, err)) < 0 ||
        (code = choose(&name, "server name", SERVER_NAME_VARIABLE, err)) < 0) {
        return code;
    }
    if (ca_file == nullptr) {
        return name == nullptr
                   ? 0
                   : rf_error_set(err, -EINVAL,
                                  "a server name needs TLS: set the CA file (" CA_VARIABLE
                                  ") to a ca.pem, or to " SYSTEM_CAS);
    }
    /* No public CA issues a certificate for the fixed name. */
    const bool is_system = strcmp(ca_file, SYSTEM_CAS) == 0;
    const char *default_name = is_system ? "" : RF_TLS_SERVER_NAME;
    credentials->accepts_host = name == nullptr;
    code = set_server_name(credentials, name != nullptr ? name : default_name, err);
    if (code < 0) {
        return code;
    }
    return is_system ? rf_tls_client_context_new((struct rf_slice){}, &credentials->tls, err)
                     : copy_path(ca_file, &credentials->ca_file, err);
}

static int set_token(struct rf_credentials *credentials, const char *file, const char *token,
                     struct rf_error *err)
{
    if (token == nullptr) {
        const int code = choose(&file, "token file", TOKEN_FILE_VARIABLE, err);
        if (code < 0 || file == nullptr) {
            return code;
        }
        return copy_path(file, &credentials->token_file, err);
    }
    if (file != nullptr) {
        return rf_error_set(err, -EINVAL, "options token and token_file: set only one");
    }
    const int code = rf_token_check(rf_slice_text(token), err);
    if (code < 0) {
        return rf_error_prefix(err, code, "option token");
    }
    strcpy(credentials->token, token);
    return 0;
}

bool rf_credentials_have_token(const struct rf_credentials_options *options)
{
    return options->token != nullptr || options->token_file != nullptr ||
           secure_getenv(TOKEN_FILE_VARIABLE) != nullptr;
}

int rf_credentials_init(struct rf_credentials *credentials,
                        const struct rf_credentials_options *options, struct rf_error *err)
{
    int code;
    if ((code = set_tls(credentials, options->ca_file, options->server_name, err)) < 0 ||
        (code = set_token(credentials, options->token_file, options->token, err)) < 0) {
        return code;
    }
    rf_credentials_refresh(credentials);
    credentials->poll_ns = rf_clock_ns() + POLL_INTERVAL_MS * RF_MS;
    const struct rf_error *token = &credentials->token_state.error;
    const struct rf_error *failure = token->code < 0 ? token : &credentials->ca_state.error;
    return failure->code < 0 ? rf_error_set(err, failure->code, "%s", failure->text) : 0;
}

void rf_credentials_copy(struct rf_credentials *copy, const struct rf_credentials *credentials)
{
    *copy = (struct rf_credentials){.tls = rf_tls_client_context_retain(credentials->tls),
                                    .accepts_host = credentials->accepts_host};
    strcpy(copy->token, credentials->token);
    strcpy(copy->server_name, credentials->server_name);
}

void rf_credentials_fini(struct rf_credentials *credentials)
{
    rf_tls_client_context_free(credentials->tls);
    rf_text_file_free(credentials->ca_pem);
    free(credentials->ca_file);
    free(credentials->token_file);
    OPENSSL_cleanse(credentials, sizeof(*credentials));
}
