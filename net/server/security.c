/* SPDX-License-Identifier: MIT */
#include "net/server/security.h"

#include <stdlib.h>

#include "core/base/alloc.h"

int rf_security_load(const struct rf_security_config *config, struct rf_security **ret_security,
                     struct rf_error *err)
{
    struct rf_security *security = rf_alloc(sizeof(*security));
    atomic_init(&security->references, 1);
    security->requires_tls = config->tls.cert != nullptr && !config->allows_plaintext;
    int code =
        config->tls.cert != nullptr ? rf_tls_context_new(&config->tls, &security->tls, err) : 0;
    if (code == 0 && config->tokens != nullptr) {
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
    security->tls = for_tls->tls != nullptr ? rf_tls_context_share(for_tls->tls) : nullptr;
    security->tokens =
        for_tokens->tokens != nullptr ? rf_tokens_share(for_tokens->tokens) : nullptr;
    security->requires_tls = security->tls != nullptr && !allows_plaintext;
    return security;
}

void rf_security_release(struct rf_security *security)
{
    if (security != nullptr && atomic_fetch_sub(&security->references, 1) == 1) {
        rf_tls_context_free(security->tls);
        rf_tokens_free(security->tokens);
        free(security);
    }
}

void rf_security_offer(struct rf_security_slot *slot, struct rf_security *security)
{
    if (security != nullptr) {
        atomic_fetch_add(&security->references, 1);
        rf_security_release(atomic_exchange(&slot->offered, security));
    }
}

bool rf_security_adopt(struct rf_security_slot *slot, struct rf_security **ret_previous)
{
    if (atomic_load_explicit(&slot->offered, memory_order_relaxed) == nullptr) {
        return false;
    }
    *ret_previous = slot->current;
    slot->current = atomic_exchange(&slot->offered, nullptr);
    return true;
}

void rf_security_slot_fini(struct rf_security_slot *slot)
{
    rf_security_release(atomic_exchange(&slot->offered, nullptr));
    rf_security_release(slot->current);
    slot->current = nullptr;
}
