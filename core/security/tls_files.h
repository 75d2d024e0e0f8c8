/* SPDX-License-Identifier: MIT
 *
 * tls_files.h - follows the files of a CA, a certificate and its key while they are replaced.
 *
 * It polls their contents, which works alike for writes in place, renames and swapped symbolic
 * links. Polling blocks on the disk. Threads: one.
 */
#ifndef RF_CORE_SECURITY_TLS_FILES_H
#define RF_CORE_SECURITY_TLS_FILES_H

#include <openssl/x509.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/base/slice.h"

typedef STACK_OF(X509) rf_certificates;

/* Parse one or more certificates, and the private key of `certificate`. The caller frees the result
 * with sk_X509_pop_free or EVP_PKEY_free. NULL: `err` has -EINVAL. */
rf_certificates *rf_pem_certificates(struct rf_slice pem, struct rf_error *err);
EVP_PKEY *rf_pem_key(struct rf_slice pem, const X509 *certificate, struct rf_error *err);

/* Whether the certificate at `index` is the first one, or on its path of issuers. Clients ignore
 * the others, such as a former CA. */
bool rf_chain_needs(rf_certificates *chain, int index);

enum rf_tls_file { RF_TLS_CA, RF_TLS_CERT, RF_TLS_KEY, RF_TLS_FILES_COUNT };

/* Set the first group of fields, and zero the rest. Their pointers are borrowed. */
struct rf_tls_files {
    const char *user;                      /* for the log, such as "etcd" */
    const char *paths[RF_TLS_FILES_COUNT]; /* NULL: not used; a certificate needs a key */
    bool checks_issuers;                   /* a chain with an expired issuer is refused too */
    const struct rf_log *log;
    /* Called for a valid change, which it can still refuse with an error. May be NULL. */
    int (*apply)(void *context, struct rf_error *err);
    void *context;

    struct rf_slice contents[RF_TLS_FILES_COUNT]; /* in force; absent if never read */
    struct rf_error refusal;                      /* of the files on disk; code 0: none */

    /* private */
    struct rf_slice polled[RF_TLS_FILES_COUNT];
    uint64_t next_ns;
};

/* Takes the present contents without checking them. */
void rf_tls_files_init(struct rf_tls_files *files);
void rf_tls_files_fini(struct rf_tls_files *files);

/* For a reload by other means: makes the checks of rf_tls_files_poll, if the files have changed.
 * Without rf_tls_files_init, they count as changed.
 * Errors: -EINVAL; those of rf_secret_file_read. */
RF_NODISCARD int rf_tls_files_check(struct rf_tls_files *files, struct rf_error *err);

/*
 * Call it at least once a second. Changed files take effect together, once they have stayed the
 * same for a second, and only if they are complete, the key matches, and the certificate is valid
 * now. Otherwise the reason is logged once, and they are checked again every second.
 */
void rf_tls_files_poll(struct rf_tls_files *files, uint64_t now_ns);

#endif
