/* SPDX-License-Identifier: MIT
 *
 * order.c - what the program wants for a guest: whether that is allowed, and which node does it.
 */
#include <errno.h>
#include <stdio.h>

#include "core/base/text.h"
#include "gossip/serf/private.h"
#include "gossip/table/weight_stats.h"

enum { NUMBER_SIZE = sizeof("4294967295"), CENSUS_GUESTS_MAX = 512 };

static const char *text_of(struct rf_slice slice, char text[RF_NAME_SIZE_MAX + 1])
{
    (void)snprintf(text, RF_NAME_SIZE_MAX + 1, "%.*s", (int)slice.size, (const char *)slice.data);
    return text;
}

/* In this file `guest` is the living guest that has the order's id, or NULL. */
static int check(const struct rf_serf *serf, const struct rf_guest_order *order,
                 const struct rf_leased *guest, struct rf_error *err)
{
    if (serf->leave_step != RF_LEAVE_NOT) {
        return rf_error_set(err, -ESHUTDOWN, "this registry is leaving; ask another one");
    }
    if (rf_serf_is_node_live(serf, rf_slice_text(order->id))) {
        return rf_error_set(
            err, -EEXIST,
            "id %s belongs to a process that gossips itself; stop it, or choose another id",
            RF_QUOTED(order->id));
    }
    const struct rf_slice group =
        guest == NULL ? rf_slice_text("") : rf_tags_value(guest->meta, "group");
    if (guest != NULL && !rf_slice_equal_text(group, order->group)) {
        char text[RF_NAME_SIZE_MAX + 1];
        return rf_error_set(err, -EEXIST,
                            "id %s is in the group %s; delete it there, or choose another id",
                            RF_QUOTED(order->id), RF_QUOTED(text_of(group, text)));
    }
    if (guest == NULL && order->op != RF_GUEST_PUT) {
        return rf_error_set(err, RF_ENOTFOUND, "member %s is not registered", RF_QUOTED(order->id));
    }
    return rf_swim_name_check(order->id, err);
}

/* The rules of a service that joins (census.h). A renewal keeps what was chosen. */
static int choose_replicas(const struct rf_serf *serf, const struct rf_guest_order *order,
                           const struct rf_leased *guest, struct rf_slice *replicas,
                           struct rf_error *err)
{
    if (guest != NULL && rf_slice_equal(rf_tags_value(guest->meta, "weight"),
                                        order->has_weight ? *replicas : rf_slice_text(""))) {
        *replicas = rf_tags_value(guest->meta, "replicas");
        return 0;
    }
    struct rf_weight_stats census = {.group = rf_slice_text(order->group), .replicas = *replicas};
    struct rf_serf_member_view member;
    /* Guests come last in the list. Some are enough: thousands may register at once. */
    const size_t end = rf_serf_members_count(serf) + (order->has_weight ? 0 : CENSUS_GUESTS_MAX);
    for (size_t cursor = 0; cursor < end && rf_serf_member_next(serf, &cursor, &member);) {
        if (member.status == RF_SERF_ALIVE) {
            rf_weight_stats_add(&census, rf_slice(member.name, member.name_size),
                                rf_slice(member.meta, member.meta_size));
        }
    }
    if (!order->has_weight && rf_weight_stats_wants_go_weight(&census)) {
        *replicas = rf_slice_text(RF_REPLICAS_GO_TEXT);
        return 0;
    }
    return rf_weight_stats_check(&census, err);
}

static int explain(int code, const struct rf_guest_order *order, struct rf_error *err)
{
    if (code == -EINVAL) {
        return rf_error_set(err, code,
                            "member %s: its tags need more than the %d bytes that gossip carries; "
                            "shorten group, addr, check or hash_key",
                            RF_QUOTED(order->id), RF_META_SIZE_MAX);
    }
    if (code == RF_ELIMIT) {
        return rf_error_set(err, code,
                            "member %s: a registry takes %d members by HTTP, and a cluster %d; ask "
                            "another registry, or use regfast register",
                            RF_QUOTED(order->id), RF_GUESTS_HOSTED_MAX, RF_GUESTS_MAX);
    }
    return rf_error_set(err, code, "member %s: %s", RF_QUOTED(order->id), rf_strerror(code));
}

/* Encodes the guest's tags. The host adds its own later. */
static int encode(const struct rf_serf *serf, const struct rf_guest_order *order,
                  const struct rf_leased *guest, struct rf_packer *packer, struct rf_error *err)
{
    char ttl[NUMBER_SIZE];
    char weight[NUMBER_SIZE];
    (void)snprintf(ttl, sizeof(ttl), "%u", order->ttl_s);
    (void)snprintf(weight, sizeof(weight), "%u",
                   order->has_weight ? order->weight : RF_REPLICAS_DEFAULT);
    const char *const rows[][2] = {
        {"group", order->group},
        {"addr", order->addr},
        {"weight", order->has_weight ? weight : ""},
        {"placement", order->placement},
        {"hash-key", order->hash_key},
        {"ttl", ttl},
        {RF_GUEST_CHECK_TAG, order->check},
        {RF_LEASED_MARK_TAG, RF_LEASED_MARK},
    };
    enum { ROWS_COUNT = sizeof(rows) / sizeof(rows[0]) };
    struct rf_tag tags[1 + ROWS_COUNT] = {{rf_slice_text("replicas"), rf_slice_text(weight)}};
    size_t count = 1;
    for (size_t i = 0; i < ROWS_COUNT; i++) {
        if (rows[i][1][0] != '\0') {
            tags[count++] = (struct rf_tag){rf_slice_text(rows[i][0]), rf_slice_text(rows[i][1])};
        }
    }
    int code = choose_replicas(serf, order, guest, &tags[0].value, err);
    return code == 0 && rf_tags_encode(tags, count, packer) < 0 ? explain(-EINVAL, order, err)
                                                                : code;
}

static int carry_out(struct rf_serf *serf, struct rf_guest_order *order,
                     const struct rf_leased *guest, struct rf_error *err)
{
    uint8_t bytes[RF_META_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    int code = check(serf, order, guest, err);
    if (code == 0 && order->op == RF_GUEST_PUT) {
        code = encode(serf, order, guest, &packer, err);
    }
    if (code < 0) {
        return code;
    }
    const struct rf_slice meta = rf_packer_slice(&packer);
    const bool is_elsewhere = guest != NULL && !guest->is_hosted;
    if (is_elsewhere && rf_serf_forward(serf, order, guest, meta) == -EINPROGRESS) {
        return -EINPROGRESS;
    }
    code = rf_serf_host_do(serf, order->op, rf_slice_text(order->id), meta);
    serf->stats.leases_taken_over += code == 0 && is_elsewhere;
    return code < 0 ? explain(code, order, err) : 0;
}

/* A later order of the same kind stands for this one: it would have overwritten it. */
static bool is_done_by_host(const struct rf_guest_order *order, const struct rf_leased *known)
{
    return order->forward.id != 0 && known != NULL &&
           (known->done_ids[order->op] >= order->forward.id ||
            (order->op == RF_GUEST_DELETE && known->state != RF_NODE_ALIVE));
}

int rf_serf_leased_request(struct rf_serf *serf, uint64_t now_ns, struct rf_guest_order *order,
                           struct rf_error *err)
{
    rf_serf_begin(serf, now_ns);
    const struct rf_leased *known =
        rf_leased_table_find(serf->leased_table, rf_slice_text(order->id));
    const struct rf_leased *guest = known != NULL && known->state == RF_NODE_ALIVE ? known : NULL;
    int code = is_done_by_host(order, known) ? 0 : carry_out(serf, order, guest, err);
    if (code == 0) {
        known = rf_leased_table_find(serf->leased_table, rf_slice_text(order->id));
        order->ttl_s = known->ttl_s;
        (void)text_of(known->via, order->via);
    }
    rf_serf_end(serf);
    return code;
}

void rf_serf_leased_set_unhealthy(struct rf_serf *serf, uint64_t now_ns, const char *name,
                                  bool is_unhealthy)
{
    rf_serf_begin(serf, now_ns);
    const struct rf_leased *guest =
        rf_leased_table_find_hosted(serf->leased_table, rf_slice_text(name));
    if (guest != NULL && rf_tags_value(guest->meta, RF_GUEST_CHECK_TAG).size > 0) {
        rf_serf_host_set_unhealthy(serf, guest, is_unhealthy);
    }
    rf_serf_end(serf);
}
