/* SPDX-License-Identifier: MIT
 *
 * register.h - what the command line needs of a registration beyond the public API.
 */
#pragma once

#include "client/c/regfast.h"
#include "core/value/member.h"

/* As regfast_set_unhealthy, with the kind of failure. */
int rf_registration_set_failure(struct regfast_registration *registration, enum rf_failure failure,
                                const char *output, char *errbuf, size_t errbuf_size);

/*
 * Reports that the service has crashed, so that registries list it as failed at once. Only
 * regfast_registration_free may follow. Errors: as regfast_leave; registries then find out by
 * themselves that the registration has ended.
 */
int rf_registration_report_crash(struct regfast_registration *registration, uint32_t timeout_ms);

/* Whether no change of the member still waits for a registry's answer. Gossip has no such answer.
 */
bool rf_registration_is_published(struct regfast_registration *registration);
