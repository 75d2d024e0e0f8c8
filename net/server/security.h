/* SPDX-License-Identifier: MIT
 *
 * security.h - the certificate and tokens in force, and how a reload reaches the serving threads.
 *
 * One immutable, reference-counted object holds everything, and a reload replaces it.
 */
#pragma once

#include <stdatomic.h>

#include "core/security/tokens.h"
#include "net/transport/tls.h"

struct rf_security_config {
    struct rf_tls_config tls; /* `cert` is NULL: no TLS */
    const char *tokens;       /* path of the tokens file; NULL: every client may do everything */
    bool allows_plaintext;    /* beside TLS */
};

struct rf_security {
    struct rf_tls_context *tls; /* may be NULL */
    struct rf_tokens *tokens;   /* may be NULL */
    bool requires_tls;
    atomic_uint references; /* private */
};

/*
 * Reads the files.
 * Ownership: the caller has one reference to *ret_security.
 * Errors:    those of rf_tls_context_new and rf_tokens_load.
 */
[[nodiscard]] int rf_security_load(const struct rf_security_config *config,
                                   struct rf_security **ret_security, struct rf_error *err);

/* Returns a new object with the certificate of `for_tls` and the tokens of `for_tokens`.
 * Ownership: the caller has one reference to it. */
struct rf_security *rf_security_combine(const struct rf_security *for_tls,
                                        const struct rf_security *for_tokens,
                                        bool allows_plaintext);

/* Drops a reference. NULL is allowed. Threads: any. */
void rf_security_release(struct rf_security *security);

/* The security of one serving thread. Zeroed: no TLS and no tokens. */
struct rf_security_slot {
    struct rf_security *current; /* the thread's own; may be NULL */
    _Atomic(struct rf_security *) offered;
};

/* Leaves a new reference for the slot's thread. NULL does nothing. Threads: any. */
void rf_security_offer(struct rf_security_slot *slot, struct rf_security *security);

/* Makes the last offer current. Returns whether there was one. The caller then releases
 * *ret_previous, when it has no more pointers into it. */
bool rf_security_adopt(struct rf_security_slot *slot, struct rf_security **ret_previous);

void rf_security_slot_fini(struct rf_security_slot *slot);
