/* SPDX-License-Identifier: MIT
 *
 * source.c - an external source with one fixed group. test_extending.py adds it to a copy of the
 * tree.
 */
#include <errno.h>

#include "core/base/clock.h"
#include "net/source/driver.h"
#include "net/source/mirror.h"

static unsigned count_fds(const void *)
{
    return 4;
}

static int open_source(const struct rf_driver_config *config, struct rf_external *ret,
                       struct rf_error *err)
{
    const struct rf_mirror_config settings = {.source = RF_MEMBER_FIXED,
                                              .stale_after_ms = UINT32_MAX,
                                              .scope = "",
                                              .data_dir_fd = config->data_dir_fd,
                                              .log = config->log};
    struct rf_mirror *mirror;
    const int code = rf_mirror_new(&settings, &mirror, err);
    if (code < 0) {
        return code;
    }
    *ret = (struct rf_external){mirror, rf_mirror_source(mirror)};
    const struct rf_member member = {.id = "db-1", .addr = "10.0.0.1:5432", .weight = 1000};
    const struct rf_source_group group = {
        .name = "db", .is_claimed = true, .members = &member, .count = 1, .fencing_token = 7};
    if (rf_mirror_put(mirror, &group) == 0) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    rf_mirror_confirm(mirror, rf_clock_ns(), 1);
    return 0;
}

static void free_source(void *mirror)
{
    rf_mirror_free(mirror);
}

const struct rf_driver rf_fixed_driver = {
    .count_fds = count_fds, .open = open_source, .free = free_source};
