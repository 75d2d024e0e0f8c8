/* SPDX-License-Identifier: MIT
 *
 * assets.h - the files that are compiled into the registry.
 */
#pragma once

#include "core/base/slice.h"

extern const struct rf_slice rf_openapi;

/* The web UI and its Content-Security-Policy, from ui/bundle.py. */
extern const struct rf_slice rf_ui_file;
extern const char rf_ui_policy[];

/* A FileDescriptorSet of each .proto file, for gRPC's reflection. */
extern const struct rf_slice rf_r_descriptors, rf_regfast_descriptors, rf_health_descriptors;
