/* SPDX-License-Identifier: MIT
 *
 * credentials.h - the CAs that a client trusts, and the token that it sends.
 *
 * Their files are read again for each connection, so that a rotation needs no restart. No message
 * includes the token.
 */
#pragma once

#include <openssl/types.h>

#include "core/base/error.h"
#include "core/encoding/address.h"
#include "core/security/tokens.h"

/* As in struct regfast_options. NULL: the variable of the environment, if it is set. */
struct rf_credentials_options {
    const char *ca_file;
    const char *server_name;
    const char *token_file;
    const char *token;
};

/* Takes them from either of the public option structs. */
#define RF_CREDENTIALS_OPTIONS(options) \
    {(options)->ca_file, (options)->server_name, (options)->token_file, (options)->token}

/* The state of the CA file or the token file since it was first read. */
struct rf_credentials_file {
    struct rf_error error;    /* why older contents are in use; code 0: the file is usable */
    struct rf_error reported; /* `error`, as the application's log knows it */
};

/* All zero means plaintext without a token. */
struct rf_credentials {
    SSL_CTX *tls;                           /* NULL: plaintext */
    char token[RF_TOKEN_SIZE_MAX + 1];      /* "": none */
    char server_name[RF_HOST_SIZE_MAX + 1]; /* "": the host of each address */
    bool accepts_host;                      /* no name was set, so the given host is accepted too */
    char *ca_file;                          /* absolute; NULL: the system's CAs, or no TLS */

    /* private */
    char *token_file;       /* absolute, or NULL */
    struct rf_slice ca_pem; /* from which `tls` was made */
    struct rf_credentials_file ca_state;
    struct rf_credentials_file token_state;
    char refused_token[RF_TOKEN_SIZE_MAX + 1]; /* "": none */
    uint64_t poll_ns;                          /* when rf_credentials_poll next reads the files */
};

/* Whether these options or the environment name a token, even an invalid one. */
bool rf_credentials_have_token(const struct rf_credentials_options *options);

/*
 * Reads the files into `credentials`, which is all zero. Call rf_credentials_fini in any case.
 * Errors: -EINVAL a value or file is empty or invalid; -ENOENT, -EACCES and others from a file.
 */
[[nodiscard]] int rf_credentials_init(struct rf_credentials *credentials,
                                      const struct rf_credentials_options *options,
                                      struct rf_error *err);
void rf_credentials_fini(struct rf_credentials *credentials);

/* Copies the present values. The copy never reads a file, and needs rf_credentials_fini. */
void rf_credentials_copy(struct rf_credentials *copy, const struct rf_credentials *credentials);

/*
 * Reads the files again. One that has become unreadable keeps its last contents: it may be half
 * written, or the process may have dropped privileges.
 */
void rf_credentials_refresh(struct rf_credentials *credentials);

/*
 * Reads the files if that is due, so that an unusable one is logged before a connection needs it.
 * It leaves `token` unchanged. Returns when the next poll is due, or UINT64_MAX.
 */
uint64_t rf_credentials_poll(struct rf_credentials *credentials, uint64_t now_ns);

/* Notes a registry's answer to `token`. A file counts as unusable while it has a refused token. */
void rf_credentials_note_answer(struct rf_credentials *credentials, bool is_accepted);

/* Whether the next refresh would change the token. Reads its file. */
bool rf_credentials_has_new_token(const struct rf_credentials *credentials);

/* Checks a connection to `peer` without TLS. Errors: RF_ETLS it would carry a token off this host.
 */
[[nodiscard]] int rf_credentials_check_plaintext(const struct rf_credentials *credentials,
                                                 const struct rf_address *peer,
                                                 struct rf_error *err);

/* Adds to the message of a refusal that a file could not be read again, if so. */
void rf_credentials_explain(const struct rf_credentials *credentials, struct rf_error *refusal);

/* Whether `code` is about TLS, a token or a grant. Another registry may decide otherwise. */
static inline bool rf_is_refusal(int code)
{
    return code == RF_EAUTH || code == RF_EDENIED || code == RF_ETLS;
}

/* Whether discovered addresses may be used. Without TLS, nothing proves that one deserves the
 * token. */
static inline bool rf_credentials_allow_discovery(const struct rf_credentials *credentials)
{
    return credentials->tls != nullptr || credentials->token[0] == '\0';
}
