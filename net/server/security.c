/* SPDX-License-Identifier: MIT */
#include "net/server/security.h"

#include <stdlib.h>

#include "core/base/alloc.h"

int rf_security_load(const struct rf_security_config *config, struct rf_security **ret_security,
                     struct rf_error *err)
{
    struct rf_security *security = rf_alloc(sizeof(*security));
    atomic_init(&security->references, 1);
    security->requires_tls = config->tls.cert != NULL && !config->allows_plaintext;
    int code = config->tls.cert != NULL ? rf_tls_context_new(&config->tls, &security->tls, err) : 0;
    if (code == 0 && config->tokens != NULL) {
        code = rf_tokens_load(config->tokens, &security->tokens, err);
    }
    if (code < 0) {
        rf_security_release(security);
        return code;
    }
    *ret_security = security;
    return 0;
}

struct rf_security *rf_security_combine(const struct rf_security *for_tls,
                                        const struct rf_security *for_tokens, bool allows_plaintext)
{
    struct rf_security *security = rf_alloc(sizeof(*security));
    atomic_init(&security->references, 1);
    security->tls = for_tls->tls != NULL ? rf_tls_context_share(for_tls->tls) : NULL;
    security->tokens = for_tokens->tokens != NULL ? rf_tokens_share(for_tokens->tokens) : NULL;
    security->requires_tls = security->tls != NULL && !allows_plaintext;
    return security;
}

void rf_security_release(struct rf_security *security)
{
    if (security != NULL && atomic_fetch_sub(&security->references, 1) == 1) {
        rf_tls_context_free(security->tls);
        rf_tokens_free(security->tokens);
        free(security);
    }
}

void rf_security_offer(struct rf_security_slot *slot, struct rf_security *security)
{
    if (security != NULL) {
        atomic_fetch_add(&security->references, 1);
        rf_security_release(atomic_exchange(&slot->offered, security));
    }
}

bool rf_security_adopt(struct rf_security_slot *slot, struct rf_security **ret_previous)
{
    if (atomic_load_explicit(&slot->offered, memory_order_relaxed) == NULL) {
        return false;
    }
    *ret_previous = slot->current;
    slot->current = atomic_exchange(&slot->offered, NULL);
    return true;
}

void rf_security_slot_fini(struct rf_security_slot *slot)
{
    rf_security_release(atomic_exchange(&slot->offered, NULL));
    rf_security_release(slot->current);
    slot->current = NULL;
}
