/* SPDX-License-Identifier: MIT
 *
 * config.h - converts the settings (gossip/base/settings.h) and tags for the state machines.
 */
#pragma once

#include "gossip/codec/tags.h"
#include "gossip/gossip.h"
#include "gossip/serf/serf.h"

/*
 * Fills in `config` from the profile and the overrides in `settings`.
 * Errors: as rf_gossip_settings_check.
 */
[[nodiscard]] int rf_gossip_settings_apply(const struct rf_gossip_settings *settings,
                                           enum rf_gossip_profile profile,
                                           struct rf_serf_config *config, struct rf_error *err);

/*
 * Encodes tags as metadata and returns its size.
 * Errors: -EINVAL an empty or duplicate name; RF_ELIMIT more than RF_META_SIZE_MAX bytes.
 */
[[nodiscard]] int rf_driver_tags_encode(const struct rf_gossip_tag *tags, size_t tags_count,
                                        uint8_t meta[RF_META_SIZE_MAX], struct rf_error *err);

/* Copies `tags` with one replaced, as rf_tags_replace does. Returns the size. Errors: RF_ELIMIT. */
[[nodiscard]] int rf_driver_tags_with(struct rf_slice tags, struct rf_gossip_tag tag,
                                      uint8_t ret_tags[RF_META_SIZE_MAX], struct rf_error *err);

constexpr int RF_HEALTH_TAGS_COUNT = 3;

/*
 * Copies `tags` with the first `count` of check, check-failure and check-output set for `health`,
 * and the others removed. Returns the size. Errors: RF_ELIMIT.
 */
[[nodiscard]] int rf_driver_tags_with_health(struct rf_slice tags,
                                             const struct rf_gossip_health *health, size_t count,
                                             uint8_t ret_tags[RF_META_SIZE_MAX],
                                             struct rf_error *err);
