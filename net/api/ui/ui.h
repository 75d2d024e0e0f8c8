/* SPDX-License-Identifier: MIT
 *
 * ui.h - the web UI at /, and the routes that it polls.
 */
#pragma once

#include "net/rpc/router.h"

rf_handler rf_ui_html, rf_ui_status, rf_ui_ring, rf_ui_registries;

/* Redirects a plaintext GET to the page at https://, if the registry requires TLS. Returns whether
 * that has ended the call. */
bool rf_ui_redirect(const struct rf_request *request);
