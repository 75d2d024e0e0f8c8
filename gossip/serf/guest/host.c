/* SPDX-License-Identifier: MIT
 *
 * host.c - this node speaks for a guest.
 */
#include <errno.h>

#include "gossip/serf/private.h"

enum {
    /* A former host may refute some accusations before it hears of the new one. It still loses. */
    TAKEOVER_STEP = 256,
    NEW_INTERVALS = 3, /* of probes: others have told of an earlier life by then */
    TAGS_MAX = 16,
};

static uint32_t raised(uint32_t incarnation, uint32_t step)
{
    return incarnation > UINT32_MAX - step ? UINT32_MAX : incarnation + step;
}

static uint32_t next_incarnation(const struct rf_serf *serf, struct rf_slice name)
{
    const struct rf_leased *guest = rf_leased_table_find(serf->leased_table, name);
    if (guest != NULL) {
        return raised(guest->incarnation, guest->is_hosted ? 1 : TAKEOVER_STEP);
    }
    const struct rf_node *former = rf_node_table_find(rf_swim_nodes(serf->swim), name);
    return raised(former == NULL ? 0 : former->incarnation, 1);
}

/* Copies `meta`, with this node as `via` and with that health. False: it does not fit. */
static bool stamp(const struct rf_serf *serf, struct rf_slice meta, bool is_unhealthy,
                  struct rf_packer *packer)
{
    struct rf_tag tags[TAGS_MAX + 2];
    size_t count = 0;
    struct rf_tags_cursor cursor = rf_tags_begin(meta);
    while (count < TAGS_MAX && rf_tags_next(&cursor, &tags[count])) {
        count += !rf_slice_equal_text(tags[count].name, "via") &&
                 !rf_slice_equal_text(tags[count].name, RF_CHECK_TAG);
    }
    tags[count++] = (struct rf_tag){rf_slice_text("via"), rf_swim_self(serf->swim)->link.name};
    tags[count] = (struct rf_tag){rf_slice_text(RF_CHECK_TAG), rf_slice_text(RF_CHECK_FAILED)};
    struct rf_packer counter = rf_packer_counting(); /* a failed check must fit in later */
    return rf_tags_encode(tags, count + 1, &counter) > 0 &&
           rf_tags_encode(tags, count + is_unhealthy, packer) > 0 &&
           rf_leased_is_meta(rf_packer_slice(packer));
}

/* Announces the guest as this node's, unless that is no news. Errors: as rf_serf_host_do. */
static int speak(struct rf_serf *serf, struct rf_slice name, struct rf_slice meta,
                 bool is_unhealthy)
{
    uint8_t bytes[RF_META_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    if (!stamp(serf, meta, is_unhealthy, &packer)) {
        return -EINVAL;
    }
    const struct rf_alive alive = {.incarnation = next_incarnation(serf, name),
                                   .node = name,
                                   .address = rf_swim_self(serf->swim)->address,
                                   .meta = rf_packer_slice(&packer)};
    struct rf_leased *guest = rf_leased_table_find_hosted(serf->leased_table, name);
    if (guest != NULL && rf_slice_equal(guest->meta, alive.meta)) {
        return 0;
    }
    if (guest == NULL && serf->leased_table->hosted_count == RF_GUESTS_HOSTED_MAX) {
        serf->stats.serf_dropped_limit++;
        return RF_ELIMIT;
    }
    guest = rf_serf_leased_accept(serf, &alive, true);
    if (guest == NULL) {
        return serf->leased_table->count == RF_GUESTS_MAX ? RF_ELIMIT : -ENOMEM;
    }
    rf_serf_leased_announce(serf, guest);
    return 0;
}

static bool has_same_tag(const struct rf_leased *guest, struct rf_slice meta, const char *name)
{
    return rf_slice_equal(rf_tags_value(guest->meta, name), rf_tags_value(meta, name));
}

static int put(struct rf_serf *serf, struct rf_slice name, struct rf_slice meta)
{
    struct rf_leased *guest = rf_leased_table_find(serf->leased_table, name);
    const bool is_new = guest == NULL || guest->state != RF_NODE_ALIVE;
    /* Only a name that has left needs an intent. Many intents would keep queries waiting. */
    const bool is_back = is_new && (guest != NULL || rf_serf_member(serf, name) != NULL);
    const bool stays_unhealthy = !is_new && rf_tags_value(guest->meta, RF_CHECK_TAG).size > 0 &&
                                 has_same_tag(guest, meta, "addr") &&
                                 has_same_tag(guest, meta, RF_GUEST_CHECK_TAG);
    int code = speak(serf, name, meta, stays_unhealthy);
    if (code < 0) {
        return code;
    }
    guest = rf_leased_table_find(serf->leased_table, name);
    rf_serf_leased_keep(serf, guest, guest->ttl_s);
    if (is_new) {
        guest->new_until_ns = serf->now_ns + NEW_INTERVALS * serf->config.swim.probe_interval_ns;
    }
    if (is_back) {
        rf_serf_announce_leased_intent(serf, guest);
    }
    return 0;
}

void rf_serf_host_set_unhealthy(struct rf_serf *serf, const struct rf_leased *guest,
                                bool is_unhealthy)
{
    (void)speak(serf, guest->link.name, guest->meta, is_unhealthy); /* the checker says it again */
}

void rf_serf_host_refute(struct rf_serf *serf, struct rf_leased *guest, uint32_t accused)
{
    guest->incarnation = raised(accused, 1);
    guest->address = rf_swim_self(serf->swim)->address;
    rf_serf_leased_gossip(serf, guest);
}

void rf_serf_host_delete(struct rf_serf *serf, struct rf_leased *guest)
{
    guest->incarnation = next_incarnation(serf, guest->link.name);
    rf_serf_leased_end(serf, guest, RF_NODE_LEFT);
    rf_serf_announce_leased_intent(serf, guest);
    rf_serf_leased_announce(serf, guest);
}

int rf_serf_host_do(struct rf_serf *serf, enum rf_guest_op op, struct rf_slice name,
                    struct rf_slice meta)
{
    struct rf_leased *guest = rf_leased_table_find(serf->leased_table, name);
    if (op == RF_GUEST_DELETE) {
        rf_serf_host_delete(serf, guest);
        return 0;
    }
    return put(serf, name, op == RF_GUEST_PUT ? meta : guest->meta);
}
