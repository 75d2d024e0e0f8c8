/* SPDX-License-Identifier: MIT
 *
 * Debian's ccache does not notice that an embedded file has changed, unless it runs the
 * preprocessor. It does that for a source that contains the word __TIME__, as this one now does.
 */
#include "net/api/assets.h"

static const uint8_t openapi[] = {
#embed "v1/openapi.json"
};
const struct rf_slice rf_openapi = {openapi, sizeof(openapi)};

static const uint8_t ui_file[] = {
#embed "ui.html"
};
const struct rf_slice rf_ui_file = {ui_file, sizeof(ui_file)};

static const uint8_t r_descriptors[] = {
#embed "r.set"
};
const struct rf_slice rf_r_descriptors = {r_descriptors, sizeof(r_descriptors)};

static const uint8_t regfast_descriptors[] = {
#embed "regfast.set"
};
const struct rf_slice rf_regfast_descriptors = {regfast_descriptors, sizeof(regfast_descriptors)};

static const uint8_t health_descriptors[] = {
#embed "health.set"
};
const struct rf_slice rf_health_descriptors = {health_descriptors, sizeof(health_descriptors)};

const char rf_ui_policy[] = {
#embed "ui_policy.txt" suffix(, 0)
};
