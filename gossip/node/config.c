/* SPDX-License-Identifier: MIT */
#include "gossip/node/config.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/countof.h"
#include "core/base/text.h"

static int check_ranges(const struct rf_gossip_settings *settings, struct rf_error *err)
{
    struct rf_setting_range ranges[RF_GOSSIP_SETTINGS_COUNT];
    size_t count = 0;
    for (size_t i = 0; i < RF_GOSSIP_SETTINGS_COUNT; i++) {
        const struct rf_gossip_setting_info *info = &rf_gossip_settings_info[i];
        if (settings->is_set[i]) {
            const uint64_t unit = info->is_duration ? RF_SETTING_UNIT_NS : 1;
            const uint64_t value =
                settings->values[i] < UINT64_MAX / unit ? settings->values[i] * unit : UINT64_MAX;
            ranges[count++] = (struct rf_setting_range){info->option, value, info->min * unit,
                                                        info->max * unit, info->is_duration};
        }
    }
    return rf_settings_check(ranges, count, err);
}

static uint64_t value_of(const struct rf_gossip_settings *settings, enum rf_gossip_profile profile,
                         enum rf_gossip_setting setting)
{
    return settings->is_set[setting] ? settings->values[setting]
                                     : rf_gossip_settings_info[setting].defaults[profile];
}

int rf_gossip_settings_apply(const struct rf_gossip_settings *settings,
                             enum rf_gossip_profile profile, struct rf_serf_config *config,
                             struct rf_error *err)
{
    int code = check_ranges(settings, err);
    if (code < 0) {
        return code;
    }
    struct rf_serf_config applied = *config;
    /* The ranges keep durations within 64 bits, and counts within 32. */
#define SWIM_FIELD(kind, name, ...)              \
    applied.swim.RF_SETTING_FIELD_##kind(name) = \
        value_of(settings, profile, RF_SETTING_##name) * RF_SETTING_UNIT_##kind;
#define SERF_FIELD(kind, name, ...)         \
    applied.RF_SETTING_FIELD_##kind(name) = \
        value_of(settings, profile, RF_SETTING_##name) * RF_SETTING_UNIT_##kind;
    RF_SWIM_SETTINGS(SWIM_FIELD)
    RF_SERF_SETTINGS(SERF_FIELD)
#undef SWIM_FIELD
#undef SERF_FIELD
    applied.reap_interval_ns = MIN(applied.reap_interval_ns, applied.tombstone_timeout_ns);
    code = rf_swim_check_settings(&applied.swim, err);
    if (code == 0) {
        code = rf_serf_check_settings(&applied, err);
    }
    if (code == 0) {
        *config = applied;
    }
    return code;
}

int rf_gossip_settings_check(const struct rf_gossip_settings *settings,
                             enum rf_gossip_profile profile, struct rf_error *err)
{
    struct rf_serf_config config = {};
    return rf_gossip_settings_apply(settings, profile, &config, err);
}

/* Two broadcast timeouts, the propagation delay, and one second of slack. */
uint32_t rf_gossip_settings_leave_ms(const struct rf_gossip_settings *settings,
                                     enum rf_gossip_profile profile)
{
    return (uint32_t)(2 * value_of(settings, profile, RF_SETTING_broadcast_timeout) +
                      value_of(settings, profile, RF_SETTING_leave_propagate) + 1000);
}

int rf_driver_tags_encode(const struct rf_gossip_tag *tags, size_t tags_count,
                          uint8_t meta[RF_META_SIZE_MAX], struct rf_error *err)
{
    /* A tag takes at least 3 bytes, which bounds this array. */
    struct rf_tag slices[RF_META_SIZE_MAX / 3] = {};
    if (tags_count > RF_COUNTOF(slices)) {
        return rf_error_set(err, RF_ELIMIT, "gossip: %zu tags do not fit into the allowed %d bytes",
                            tags_count, RF_META_SIZE_MAX);
    }
    for (size_t i = 0; i < tags_count; i++) {
        char quoted[RF_QUOTE_SIZE];
        if (tags[i].name == nullptr || tags[i].name[0] == '\0' || tags[i].value == nullptr) {
            return rf_error_set(err, -EINVAL, "gossip: tag %zu has no name or no value", i + 1);
        }
        for (size_t j = 0; j < i; j++) {
            if (strcmp(tags[i].name, tags[j].name) == 0) {
                return rf_error_set(err, -EINVAL, "gossip: duplicate tag %s",
                                    rf_text_quote(tags[i].name, quoted));
            }
        }
        slices[i] = (struct rf_tag){rf_slice_text(tags[i].name), rf_slice_text(tags[i].value)};
    }
    struct rf_packer packer = rf_packer(meta, RF_META_SIZE_MAX);
    int size = rf_tags_encode(slices, tags_count, &packer);
    if (size < 0) {
        size_t text_size = 0;
        for (size_t i = 0; i < tags_count; i++) {
            text_size += slices[i].name.size + slices[i].value.size;
        }
        return rf_error_set(err, RF_ELIMIT,
                            "gossip: tags: names and values of %zu bytes do not fit into the "
                            "allowed %d bytes, encoded",
                            text_size, RF_META_SIZE_MAX);
    }
    return size;
}

int rf_driver_tags_with(struct rf_slice tags, struct rf_gossip_tag tag,
                        uint8_t ret_tags[RF_META_SIZE_MAX], struct rf_error *err)
{
    struct rf_packer packer = rf_packer(ret_tags, RF_META_SIZE_MAX);
    int size = rf_tags_replace(tags, tag.name, rf_slice_text(tag.value), &packer);
    if (size < 0) {
        return rf_error_set(err, RF_ELIMIT,
                            "gossip: with %s=%s the tags do not fit into the allowed %d bytes",
                            tag.name, tag.value, RF_META_SIZE_MAX);
    }
    return size;
}

int rf_driver_tags_with_health(struct rf_slice tags, const struct rf_gossip_health *health,
                               size_t count, uint8_t ret_tags[RF_META_SIZE_MAX],
                               struct rf_error *err)
{
    const char *check = health->is_unhealthy ? RF_CHECK_FAILED : "";
    const struct rf_gossip_tag wanted[RF_HEALTH_TAGS_COUNT] = {
        {RF_CHECK_TAG, health->has_exited ? RF_CHECK_EXITED : check},
        {RF_CHECK_FAILURE_TAG,
         health->failure != RF_FAILURE_ERROR ? rf_failure_name(health->failure) : ""},
        {RF_CHECK_OUTPUT_TAG, health->output},
    };
    uint8_t bytes[RF_META_SIZE_MAX];
    int size = 0;
    for (size_t i = RF_HEALTH_TAGS_COUNT; i-- > 0 && size >= 0;) { /* removals come first */
        const struct rf_gossip_tag tag = {wanted[i].name, i < count ? wanted[i].value : ""};
        size = rf_driver_tags_with(tags, tag, ret_tags, err);
        if (size >= 0) {
            tags = rf_slice(memcpy(bytes, ret_tags, (size_t)size), (size_t)size);
        }
    }
    return size;
}
