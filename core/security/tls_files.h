/* SPDX-License-Identifier: MIT
 *
 * tls_files.h - follows the files of a CA, a certificate and its key while they are replaced.
 *
 * It polls their contents, which works the same for writes in place, renames and swapped symbolic
 * links. Polling blocks on the disk. Threads: one.
 */
#pragma once

#include <openssl/x509.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/base/slice.h"

typedef STACK_OF(X509) rf_certificates;

/* Reads a file of certificates or a key, of at most 4 MiB, as rf_text_file_read does. */
[[nodiscard]] int rf_pem_file_read(const char *path, struct rf_slice *ret_pem,
                                   struct rf_error *err);

/* Parse one or more certificates, and the private key of `certificate`. The caller frees the result
 * with sk_X509_pop_free or EVP_PKEY_free. NULL: `err` has -EINVAL. */
rf_certificates *rf_pem_certificates(struct rf_slice pem, struct rf_error *err);
EVP_PKEY *rf_pem_key(struct rf_slice pem, const X509 *certificate, struct rf_error *err);

/* Whether the certificate at `index` is the chain's first (leaf) certificate, or on the leaf's path
 * of issuers. Clients ignore the others, such as a former CA. */
bool rf_chain_is_on_path(rf_certificates *chain, int index);

/* Whether it is the leaf, or the intermediate certificate that has issued the leaf. A client may
 * have a root of its own in place of any other certificate on the path. */
bool rf_chain_is_required(rf_certificates *chain, int index);

enum rf_tls_file { RF_TLS_CA, RF_TLS_CERT, RF_TLS_KEY, RF_TLS_FILES_COUNT };

/* Set the first group of fields, and zero the rest. Their pointers are borrowed. */
struct rf_tls_files {
    const char *user; /* what the files are for, such as "etcd"; only for the log */
    const char *paths[RF_TLS_FILES_COUNT]; /* NULL: not used; a certificate needs a key */
    bool checks_issuers; /* also refuse a chain in which a required issuer has expired */
    const struct rf_log *log;

    /* Called for a valid change, before `contents` is updated. It can still refuse the change with
     * an error. May be NULL. */
    int (*apply)(void *context, struct rf_error *err);

    void *context;

    struct rf_slice contents[RF_TLS_FILES_COUNT]; /* the files in use; empty if never read */
    struct rf_error refusal; /* why the files on disk are not used; code 0: no refusal */

    struct rf_slice polled[RF_TLS_FILES_COUNT]; /* the files as they were last read */
    uint64_t next_ns;                           /* when the files are read next */
};

/* Reads the files into `contents` without checking them. */
void rf_tls_files_init(struct rf_tls_files *files);
void rf_tls_files_fini(struct rf_tls_files *files);

/* For a caller that loads the files itself. If they differ from `contents`, validates them as
 * rf_tls_files_poll does, but does not apply them. Without rf_tls_files_init, they always count as
 * different. Errors: -EINVAL; those of rf_text_file_read. */
[[nodiscard]] int rf_tls_files_check(struct rf_tls_files *files, struct rf_error *err);

/*
 * Call it at least once a second. Changed files take effect together, once they have stayed the
 * same for a second, and only if they are complete, the key matches, and the certificate is valid
 * now. Otherwise the reason is logged once, and they are checked again every second.
 */
void rf_tls_files_poll(struct rf_tls_files *files, uint64_t now_ns);
