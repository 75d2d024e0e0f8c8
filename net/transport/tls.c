/* SPDX-License-Identifier: MIT */
#include "net/transport/tls.h"

#include <stdlib.h>

int rf_tls_context_new(const struct rf_tls_config *config, struct rf_tls_context **ret_context,
                       struct rf_error *err)
{
    (void)config;
    (void)err;
    *ret_context = malloc(1);
    return 0;
}

void rf_tls_context_free(struct rf_tls_context *context)
{
    free(context);
}
