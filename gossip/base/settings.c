/* SPDX-License-Identifier: MIT */
#include "gossip/base/settings.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"

#define INFO(kind, name, option, lan, wan, local, min, max, help) \
    {option, help, {lan, wan, local}, min, max, RF_SETTING_UNIT_##kind != 1},
const struct rf_gossip_setting_info rf_gossip_settings_info[RF_GOSSIP_SETTINGS_COUNT] = {
    RF_GOSSIP_SETTINGS(INFO)};
#undef INFO

const char *const rf_gossip_profile_names[] = {
    [RF_GOSSIP_LAN] = "lan", [RF_GOSSIP_WAN] = "wan", [RF_GOSSIP_LOCAL] = "local", nullptr};

int rf_gossip_profile_parse(const char *name, enum rf_gossip_profile *ret_profile,
                            struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    for (int i = 0; i < RF_GOSSIP_PROFILES_COUNT; i++) {
        if (strcmp(name, rf_gossip_profile_names[i]) == 0) {
            *ret_profile = (enum rf_gossip_profile)i;
            return 0;
        }
    }
    return rf_error_set(err, -EINVAL, "profile %s: expected lan, wan or local",
                        rf_text_quote(name, quoted));
}

static const char *format_value(uint64_t value, bool is_duration,
                                char ret_text[RF_DURATION_TEXT_SIZE])
{
    if (is_duration) {
        return rf_duration_format(value, ret_text);
    }
    snprintf(ret_text, RF_DURATION_TEXT_SIZE, "%" PRIu64, value);
    return ret_text;
}

const char *rf_setting_format(const struct rf_gossip_setting_info *info, uint64_t value,
                              char ret_text[RF_DURATION_TEXT_SIZE])
{
    return format_value(info->is_duration ? value * RF_MS : value, info->is_duration, ret_text);
}

int rf_settings_check(const struct rf_setting_range *ranges, size_t count, struct rf_error *err)
{
    for (size_t i = 0; i < count; i++) {
        const struct rf_setting_range *range = &ranges[i];
        if (range->value < range->min || range->value > range->max) {
            char texts[3][RF_DURATION_TEXT_SIZE];
            return rf_error_set(err, -EINVAL, "gossip option %s=%s: allowed %s..%s", range->option,
                                format_value(range->value, range->is_duration, texts[0]),
                                format_value(range->min, range->is_duration, texts[1]),
                                format_value(range->max, range->is_duration, texts[2]));
        }
    }
    return 0;
}
