/* SPDX-License-Identifier: MIT
 *
 * config.h - from what may be set (gossip/base/settings.h) to the configuration of the machines.
 */
#ifndef RF_GOSSIP_NODE_CONFIG_H
#define RF_GOSSIP_NODE_CONFIG_H

#include "gossip/codec/tags.h"
#include "gossip/gossip.h"
#include "gossip/serf/serf.h"

/*
 * Fills in `config` what the table of settings has: the profile's values, and in their place those
 * that are set.
 * Errors: as rf_gossip_settings_check.
 */
RF_NODISCARD int rf_gossip_settings_apply(const struct rf_gossip_settings *settings,
                                          enum rf_gossip_profile profile,
                                          struct rf_serf_config *config, struct rf_error *err);

/* Encodes tags into a Meta. Returns its size. Errors: -EINVAL a name that is empty or there twice;
 * RF_ELIMIT more than RF_META_SIZE_MAX bytes. */
RF_NODISCARD int rf_driver_tags_encode(const struct rf_gossip_tag *tags, size_t tags_count,
                                       uint8_t meta[RF_META_SIZE_MAX], struct rf_error *err);

/* Copies `tags` with one changed, as rf_tags_replace does. Returns the size. Errors: RF_ELIMIT. */
RF_NODISCARD int rf_driver_tags_with(struct rf_slice tags, struct rf_gossip_tag tag,
                                     uint8_t ret_tags[RF_META_SIZE_MAX], struct rf_error *err);

#endif
