/* SPDX-License-Identifier: MIT
 *
 * calls.h - makes the recorded calls, through the same functions as the real host.
 */
#pragma once

#include "tests/sim/handover/host.h"

/* Reads the name and the arguments of a call, makes the call, and adds to the host's results. */
void make_call(struct host *host, struct reader *in);
