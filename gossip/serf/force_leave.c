/* SPDX-License-Identifier: MIT
 *
 * force_leave.c - force-leave: broadcasts a leave intent on behalf of a failed member.
 */
#include <errno.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "gossip/serf/private.h"

static int check_target(const struct rf_serf *serf, struct rf_slice name, bool prune,
                        struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    const struct rf_member_entry *member = rf_serf_member(serf, name);
    (void)rf_text_quote((const char *)name.data, quoted);
    if (name.size == 0 || name.size > RF_GOSSIP_NAME_SIZE_MAX) {
        return rf_error_set(err, RF_ENOTFOUND, "no member has a name of %zu bytes", name.size);
    }
    if (member == nullptr && !prune) {
        return rf_error_set(err, RF_ENOTFOUND, "no member %s", quoted);
    }
    if (rf_swim_is_self(serf->swim, name)) {
        return rf_error_set(err, -EINVAL, "member %s is this node: stop it to make it leave",
                            quoted);
    }
    if (prune && member != nullptr && member->status == RF_SERF_ALIVE) {
        return rf_error_set(err, -EINVAL,
                            "member %s is alive and cannot be pruned: stop it first, or omit prune",
                            quoted);
    }
    if (serf->leave_step != RF_LEAVE_NOT) {
        return rf_error_set(err, -ESHUTDOWN, "this node is leaving");
    }
    if (serf->force_leave_until_ns != UINT64_MAX) {
        return rf_error_set(err, -EBUSY, "another force-leave is in progress, try again shortly");
    }
    return 0;
}

int rf_serf_force_leave(struct rf_serf *serf, uint64_t now_ns, const char *name, bool prune,
                        struct rf_error *err)
{
    struct rf_slice target = rf_slice_text(name);
    int code = check_target(serf, target, prune, err);
    if (code < 0) {
        return code;
    }
    rf_serf_begin(serf, now_ns);
    uint64_t ltime = rf_serf_proxy_ltime(serf);
    struct rf_serf_message message = {.type = RF_SERF_LEAVE,
                                      .leave = {.ltime = ltime, .node = target, .prune = prune}};
    (void)rf_serf_leave_intent(serf, ltime, target, prune); /* broadcast below */
    if (rf_serf_others_alive(serf) > 0) {
        /* Clear a completion flag left by an earlier force-leave that timed out. */
        (void)rf_swim_broadcast_finished(serf->swim, RF_QUEUE_INTENTS, RF_BROADCAST_FORCE_LEAVE);
        if (!rf_serf_queue_intent(serf, &message, RF_BROADCAST_FORCE_LEAVE)) {
            char quoted[RF_QUOTE_SIZE];
            rf_serf_end(serf);
            return rf_error_set(err, -ENOMEM,
                                "member %s: applied locally, but not broadcast: out of memory",
                                rf_text_quote(name, quoted));
        }
        RF_ASSERT(serf->force_leave_until_ns == UINT64_MAX);
        serf->force_leave_until_ns = now_ns + serf->config.broadcast_timeout_ns;
    }
    serf->force_leave_timed_out = false;
    serf->stats.force_leaves++;
    rf_serf_end(serf);
    return 0;
}

enum rf_serf_force_leave_state rf_serf_force_leave_state(const struct rf_serf *serf)
{
    if (serf->force_leave_until_ns != UINT64_MAX) {
        return RF_SERF_FORCE_LEAVE_PENDING;
    }
    return serf->force_leave_timed_out ? RF_SERF_FORCE_LEAVE_TIMED_OUT : RF_SERF_FORCE_LEAVE_SENT;
}
