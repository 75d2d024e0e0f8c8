/* SPDX-License-Identifier: MIT
 *
 * what_if.c - regfast what-if previews which keys a change to a group would move.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/c/replica/member_list.h"
#include "core/base/grow.h"
#include "core/ring/arcs.h"
#include "core/value/member.h"
#include "tools/common/table.h"
#include "tools/regfast/query/load.h"
#include "tools/regfast/ring/group.h"

constexpr int ROWS_SHOWN_MAX = 10; /* in each table, without -all */

/* A member before and after. */
struct row {
    const char *id;
    uint32_t weight_before, weight_after; /* 0: not in the ring */
    unsigned __int128 before, after;
};

struct plan {
    struct cli_ring ring;
    /* From -remove, -weight and -add. The weight is 0 for -remove, and for -add until it is known.
     */
    struct rf_weighted_member *changes;
    size_t changes_count, changes_capacity;
    struct cli_pin *pins; /* from -pin and -unpin */
    size_t pins_count;
    const char **keys; /* whose owners are shown: those of `pins`, and then those of -key */
    size_t keys_count;
    struct cli_next_ring after;
    struct rf_ring_move *moves;
    size_t moves_count;
    struct row *rows; /* sorted by id */
    size_t rows_count;
};

static int fail_usage(const char *option, const char *text, const char *why)
{
    return rf_cli_fail(-EINVAL, "what-if: -%s '%s': %s", option, text, why);
}

/* ---- parsing the changes ---- */

static int add_change(struct plan *plan, const char *option, const char *text, size_t id_size,
                      struct rf_weighted_member change)
{
    if (id_size == 0 || id_size > RF_NAME_SIZE_MAX) {
        return fail_usage(option, text, "expected an ID of 1 to 255 bytes");
    }
    change.id = RF_MUST(strndup(text, id_size));
    RF_MUST_GROW(plan->changes, plan->changes_count, plan->changes_capacity);
    plan->changes[plan->changes_count++] = change;
    for (size_t i = 0; i + 1 < plan->changes_count; i++) {
        if (strcmp(plan->changes[i].id, change.id) == 0) {
            return fail_usage(option, text, "this member is named twice");
        }
    }
    return CLI_OK;
}

static int parse_weight(const char *option, const char *text, uint32_t *ret_weight)
{
    char name[64];
    struct rf_error err;
    uint64_t number;
    snprintf(name, sizeof(name), "what-if: weight of -%s", option);
    if (rf_options_parse_number(name, text, 1, RF_REPLICAS_MAX, &number, &err) < 0) {
        return rf_cli_fail(-EINVAL, "%s", err.text);
    }
    *ret_weight = (uint32_t)number;
    return CLI_OK;
}

/* ID[:WEIGHT][@HASH_KEY]. An id may contain colons, so the weight follows the last one. */
static int add_added(struct plan *plan, const char *text)
{
    const char *at = strrchr(text, '@');
    const char *end = at != nullptr ? at : text + strlen(text);
    const char *colon = memrchr(text, ':', (size_t)(end - text));
    struct rf_weighted_member change = {.hash_key =
                                            at != nullptr && at[1] != '\0' ? at + 1 : nullptr};
    if (colon != nullptr) {
        char weight[REGFAST_NAME_SIZE];
        snprintf(weight, sizeof(weight), "%.*s", (int)(end - colon - 1), colon + 1);
        int status = parse_weight("add", weight, &change.weight);
        if (status != CLI_OK) {
            return status;
        }
    }
    return add_change(plan, "add", text, (size_t)((colon != nullptr ? colon : end) - text), change);
}

/* ID=N. */
static int add_weighted(struct plan *plan, const char *text)
{
    const char *equals = strrchr(text, '=');
    struct rf_weighted_member change = {};
    if (equals == nullptr) {
        return fail_usage("weight", text, "expected ID=N");
    }
    int status = parse_weight("weight", equals + 1, &change.weight);
    if (status != CLI_OK) {
        return status;
    }
    return add_change(plan, "weight", text, (size_t)(equals - text), change);
}

/* ---- validating the changes ---- */

static int check_present(const struct plan *plan, const char *id)
{
    const struct regfast_member *member = rf_cli_ring_find(&plan->ring, id);
    if (member == nullptr) {
        return rf_cli_fail(REGFAST_ENOTFOUND, "group '%s': no member '%s'", plan->ring.group, id);
    }
    if (!member->in_ring) {
        return rf_cli_fail(REGFAST_ENOTFOUND, "group '%s': member '%s' is %s and not in the ring",
                           plan->ring.group, id,
                           rf_member_state_is_active((enum rf_member_state)member->state)
                               ? regfast_health_name(member->health)
                               : rf_cli_state(member));
    }
    return CLI_OK;
}

static int check_absent(const struct plan *plan, struct rf_weighted_member *change)
{
    const struct regfast_member *member = rf_cli_ring_find(&plan->ring, change->id);
    if (member != nullptr && member->in_ring) {
        return rf_cli_fail(
            -EEXIST,
            "group '%s': member '%s' is already in the ring; -weight %s=N changes its weight",
            plan->ring.group, change->id, change->id);
    }
    if (change->weight == 0 && member != nullptr) { /* it rejoins with its old weight */
        change->weight = member->weight;
    }
    if (change->weight == 0) { /* it is new, or was draining */
        change->weight = rf_public_default_weight(plan->ring.list);
    }
    return CLI_OK;
}

/* A known member keeps its hash key. A new one needs one, unless the placement hashes ids. */
static int check_hash_key(const struct plan *plan, struct rf_weighted_member *change)
{
    const struct regfast_member *member = rf_cli_ring_find(&plan->ring, change->id);
    const char *placement = plan->ring.list->placement;
    if (change->hash_key == nullptr && member != nullptr) {
        change->hash_key = member->hash_key;
    }
    const bool is_by_id = rf_placement_is_by_id(plan->ring.spec.placement);
    if (is_by_id && change->hash_key != nullptr) {
        return rf_cli_fail(-EINVAL,
                           "what-if: placement %s hashes ids: leave out '@%s', or add a last @ if "
                           "it is a part of the id",
                           placement, change->hash_key);
    }
    if (!is_by_id && change->hash_key == nullptr) {
        return rf_cli_fail(
            -EINVAL,
            "what-if: placement %s hashes a member's address or hash key: write -add %s@HASH_KEY",
            placement, change->id);
    }
    return CLI_OK;
}

static int read_changes(struct plan *plan, const struct cli_options *options)
{
    const struct rf_option_list *removed = &options->remove;
    const struct rf_option_list *added = &options->add;
    const struct rf_option_list *weighted = &options->weight;
    int status = CLI_OK;
    for (size_t i = 0; status == CLI_OK && i < removed->count; i++) {
        const char *text = removed->texts[i];
        status = add_change(plan, "remove", text, strlen(text), (struct rf_weighted_member){});
    }
    for (size_t i = 0; status == CLI_OK && i < weighted->count; i++) {
        status = add_weighted(plan, weighted->texts[i]);
    }
    for (size_t i = 0; status == CLI_OK && i < added->count; i++) {
        status = add_added(plan, added->texts[i]);
    }
    return status;
}

static int check_changes(struct plan *plan, const struct cli_options *options)
{
    size_t added_first = plan->changes_count - options->add.count;
    int status = CLI_OK;
    for (size_t i = 0; status == CLI_OK && i < plan->changes_count; i++) {
        status = i < added_first ? check_present(plan, plan->changes[i].id)
                                 : check_absent(plan, &plan->changes[i]);
        if (status != CLI_OK) {
            return status;
        }
        status = check_hash_key(plan, &plan->changes[i]);
    }
    return status;
}

/* This overrides the other changes to the zone's members. */
static int remove_zone(struct plan *plan, const char *zone)
{
    const size_t count_before = plan->changes_count;
    for (size_t i = 0; i < plan->ring.list->count; i++) {
        const struct regfast_member *member = plan->ring.list->members[i];
        if (strcmp(rf_cli_zone(member), zone) == 0) {
            RF_MUST_GROW(plan->changes, plan->changes_count, plan->changes_capacity);
            plan->changes[plan->changes_count++] = (struct rf_weighted_member){.id = member->id};
        }
    }
    return plan->changes_count > count_before
               ? CLI_OK
               : rf_cli_fail(
                     REGFAST_ENOTFOUND,
                     "group '%s': no member is in the zone '%s'; regfast members shows the zones",
                     plan->ring.group, zone);
}

/* ---- keys ---- */

static uint64_t hash_of(const struct plan *plan, const char *key)
{
    return rf_placement_spec_hash(plan->ring.spec, key, strlen(key));
}

static bool has_key(const struct plan *plan, const char *key)
{
    for (size_t i = 0; i < plan->keys_count; i++) {
        if (strcmp(plan->keys[i], key) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_known(const struct plan *plan, const char *id)
{
    for (size_t i = 0; i < plan->changes_count; i++) {
        if (strcmp(plan->changes[i].id, id) == 0) {
            return true;
        }
    }
    return rf_cli_ring_find(&plan->ring, id) != nullptr;
}

/* `id` is NULL for -unpin. */
static int add_pin(struct plan *plan, const char *key, const char *id)
{
    const char *option = id != nullptr ? "pin" : "unpin";
    if (plan->ring.spec.placement != RF_PLACEMENT_V2) {
        return rf_cli_fail(-EINVAL,
                           "what-if: -%s: group '%s' has the placement %s, but only v2 has pins",
                           option, plan->ring.group, plan->ring.list->placement);
    }
    if (has_key(plan, key)) {
        return fail_usage(option, key, "this key is named twice");
    }
    if (id != nullptr && !is_known(plan, id)) {
        return rf_cli_fail(REGFAST_ENOTFOUND, "group '%s': no member '%s'", plan->ring.group, id);
    }
    plan->pins[plan->pins_count++] = (struct cli_pin){hash_of(plan, key), id};
    plan->keys[plan->keys_count++] = key;
    return CLI_OK;
}

static int read_keys(struct plan *plan, const struct cli_options *options)
{
    const size_t pins_count = options->pin.count + options->unpin.count;
    plan->pins = rf_alloc(pins_count * sizeof(plan->pins[0]));
    plan->keys = rf_alloc((pins_count + options->keys.count) * sizeof(plan->keys[0]));
    int status = CLI_OK;
    for (size_t i = 0; status == CLI_OK && i < options->pin.count; i++) {
        const char *text = options->pin.texts[i];
        const char *equals = strrchr(text, '=');
        if (equals == nullptr) {
            return fail_usage("pin", text, "expected KEY=ID");
        }
        /* The plan keeps the key also if it is refused. */
        plan->keys[plan->keys_count] = RF_MUST(strndup(text, (size_t)(equals - text)));
        status = add_pin(plan, plan->keys[plan->keys_count], equals + 1);
    }
    for (size_t i = 0; status == CLI_OK && i < options->unpin.count; i++) {
        status = add_pin(plan, options->unpin.texts[i], nullptr);
    }
    for (size_t i = 0; status == CLI_OK && i < options->keys.count; i++) {
        if (!has_key(plan, options->keys.texts[i])) {
            plan->keys[plan->keys_count++] = options->keys.texts[i];
        }
    }
    return status;
}

/* ---- the new ring ---- */

static bool has_next_weights(const struct regfast_member_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->members[i]->next_weight >= 0) {
            return true;
        }
    }
    return false;
}

static int make_after(struct plan *plan)
{
    if (plan->changes_count == 0 && plan->pins_count == 0 && !has_next_weights(plan->ring.list)) {
        return rf_cli_fail(-EINVAL,
                           "what-if: no change given, and no member of '%s' has a next weight; use "
                           "-remove ID, -add ID[:WEIGHT], -weight ID=N or -pin KEY=ID",
                           plan->ring.group);
    }
    const struct cli_ring_changes changes = {plan->changes, plan->changes_count, plan->pins,
                                             plan->pins_count};
    const int status = rf_cli_next_ring_build(&plan->ring, &changes, &plan->after);
    struct rf_error err;
    if (status == CLI_OK && (rf_ring_add_shares(plan->ring.placed.ring, &err) < 0 ||
                             rf_ring_add_shares(plan->after.placed.ring, &err) < 0 ||
                             rf_ring_diff(plan->ring.placed.ring, plan->after.placed.ring,
                                          &plan->moves, &plan->moves_count, &err) < 0)) {
        return rf_cli_fail(err.code, "what-if: %s", err.text);
    }
    return status;
}

/* ---- shares ---- */

static int compare_rows(const void *a, const void *b)
{
    const struct row *x = a;
    const struct row *y = b;
    return strcmp(x->id, y->id);
}

/* Fills in the rows of one ring's members, and appends the missing ones. */
static void add_rows(struct plan *plan, bool is_after)
{
    size_t known = plan->rows_count; /* sorted */
    const struct rf_weighted_member *members = is_after ? plan->after.members : plan->ring.members;
    const size_t count = is_after ? plan->after.members_count : plan->ring.members_count;
    const struct rf_weighted_ring *placed = is_after ? &plan->after.placed : &plan->ring.placed;
    for (size_t i = 0; i < count; i++) {
        const struct rf_weighted_member *member = &members[i];
        struct row wanted = {.id = member->id};
        struct row *row = known == 0
                              ? nullptr
                              : bsearch(&wanted, plan->rows, known, sizeof(wanted), compare_rows);
        if (row == nullptr) {
            row = &plan->rows[plan->rows_count++];
            *row = wanted;
        }
        *(is_after ? &row->weight_after : &row->weight_before) = member->weight;
        *(is_after ? &row->after : &row->before) = rf_weighted_ring_share(placed, i);
    }
}

static void make_rows(struct plan *plan)
{
    size_t most = plan->ring.members_count + plan->after.members_count;
    plan->rows = rf_alloc(most * sizeof(plan->rows[0]));
    /* The rows of the first ring are sorted, because a registry lists members by id. */
    add_rows(plan, false);
    add_rows(plan, true);
    qsort(plan->rows, plan->rows_count, sizeof(plan->rows[0]), compare_rows);
}

/* ---- printing ---- */

static unsigned __int128 sum_of(const struct plan *plan)
{
    unsigned __int128 sum = 0;
    for (size_t i = 0; i < plan->moves_count; i++) {
        sum += plan->moves[i].positions;
    }
    return sum;
}

static const char *id_of(const struct rf_ring *ring, uint16_t slot)
{
    return ring == nullptr ? nullptr : rf_ring_member(ring, slot)->id;
}

static const char *id_or_none(const struct rf_ring *ring, uint16_t slot)
{
    const char *id = id_of(ring, slot);
    return id != nullptr ? id : "(none)";
}

static void print_moves(const struct plan *plan, size_t rows_max)
{
    static const struct rf_column columns[] = {
        {"FROM", RF_TEXT}, {"TO", RF_TEXT}, {"KEYS", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns)};
    size_t shown = MIN(plan->moves_count, rows_max);
    unsigned __int128 rest = sum_of(plan);
    for (size_t i = 0; i < shown; i++) {
        const struct rf_ring_move *move = &plan->moves[i];
        rf_table_add(&table, "%s", id_or_none(plan->ring.placed.ring, move->from));
        rf_table_add(&table, "%s", id_or_none(plan->after.placed.ring, move->to));
        rf_table_add(&table, "%.1f %%", 100 * rf_cli_share(move->positions));
        rest -= move->positions;
    }
    putchar('\n');
    rf_table_print(&table, stdout);
    if (shown < plan->moves_count) {
        printf("%zu more, together %.1f %%; -all shows them\n", plan->moves_count - shown,
               100 * rf_cli_share(rest));
    }
}

static void add_weight_and_share(struct rf_table *table, uint32_t weight,
                                 unsigned __int128 positions)
{
    if (weight == 0) {
        rf_table_add(table, "-");
        rf_table_add(table, "-");
        return;
    }
    rf_table_add(table, "%" PRIu32, weight);
    rf_table_add(table, "%.1f %%", 100 * rf_cli_share(positions));
}

static unsigned __int128 change_of(const struct row *row)
{
    return row->after > row->before ? row->after - row->before : row->before - row->after;
}

static int compare_naturally(const void *a, const void *b)
{
    return strverscmp(((const struct row *)a)->id, ((const struct row *)b)->id);
}

static int compare_changes(const void *a, const void *b)
{
    if (change_of(a) == change_of(b)) {
        return compare_naturally(a, b);
    }
    return change_of(a) > change_of(b) ? -1 : 1;
}

/* Reorders the rows. */
static void print_rows(struct plan *plan, size_t rows_max)
{
    static const struct rf_column columns[] = {{"MEMBER", RF_TEXT},
                                               {"WEIGHT", RF_NUMBER},
                                               {"SHARE", RF_NUMBER},
                                               {"WEIGHT AFTER", RF_NUMBER},
                                               {"SHARE AFTER", RF_NUMBER}};
    struct rf_table table = {RF_TABLE(columns)};
    const size_t shown = MIN(plan->rows_count, rows_max);
    qsort(plan->rows, plan->rows_count, sizeof(plan->rows[0]), compare_changes);
    qsort(plan->rows, shown, sizeof(plan->rows[0]), compare_naturally);
    for (size_t i = 0; i < shown; i++) {
        const struct row *row = &plan->rows[i];
        rf_table_add(&table, "%s", row->id);
        add_weight_and_share(&table, row->weight_before, row->before);
        add_weight_and_share(&table, row->weight_after, row->after);
    }
    putchar('\n');
    rf_table_print(&table, stdout);
    if (shown < plan->rows_count) {
        printf("%zu more with smaller changes; -all shows them\n", plan->rows_count - shown);
    }
}

/* Returns NULL if the ring is empty. */
static const char *owner_of(const struct plan *plan, const struct rf_ring *ring, const char *key)
{
    return ring == nullptr ? nullptr : id_of(ring, rf_ring_owner(ring, hash_of(plan, key)));
}

static void print_keys(const struct plan *plan)
{
    static const struct rf_column columns[] = {
        {"KEY", RF_TEXT}, {"OWNER", RF_TEXT}, {"OWNER AFTER", RF_TEXT}};
    struct rf_table table = {RF_TABLE(columns)};
    for (size_t i = 0; i < plan->keys_count; i++) {
        const char *before = owner_of(plan, plan->ring.placed.ring, plan->keys[i]);
        const char *after = owner_of(plan, plan->after.placed.ring, plan->keys[i]);
        rf_table_add(&table, "%s", plan->keys[i]);
        rf_table_add(&table, "%s", before != nullptr ? before : "(none)");
        rf_table_add(&table, "%s", after != nullptr ? after : "(none)");
    }
    putchar('\n');
    rf_table_print(&table, stdout);
}

static int print_text(struct plan *plan, size_t rows_max)
{
    rf_cli_print("%.1f %% of the keys of '%s' move.\n", 100 * rf_cli_share(sum_of(plan)),
                 plan->ring.group);
    if (rf_cli_load_mean(plan->ring.list, 0) > 0) {
        rf_cli_print("These shares ignore load. A single key can carry much of it.\n");
    }
    if (plan->moves_count > 0) {
        print_moves(plan, rows_max);
    }
    print_rows(plan, rows_max);
    if (plan->keys_count > 0) {
        print_keys(plan);
    }
    return CLI_OK;
}

static json_t *json_id(const char *id)
{
    return id == nullptr ? json_null() : rf_cli_json_name(id);
}

static json_t *json_moves(const struct plan *plan)
{
    json_t *list = json_array();
    for (size_t i = 0; i < plan->moves_count; i++) {
        const struct rf_ring_move *move = &plan->moves[i];
        (void)json_array_append_new(
            list, json_pack("{s:o, s:o, s:f, s:o}", "from",
                            json_id(id_of(plan->ring.placed.ring, move->from)), "to",
                            json_id(id_of(plan->after.placed.ring, move->to)), "share",
                            rf_cli_share(move->positions), "positions",
                            rf_cli_json_positions(move->positions)));
    }
    return list;
}

/* NULL if no key is followed. */
static json_t *json_keys(const struct plan *plan)
{
    json_t *list = plan->keys_count > 0 ? json_array() : nullptr;
    for (size_t i = 0; i < plan->keys_count; i++) {
        const char *key = plan->keys[i];
        (void)json_array_append_new(
            list, json_pack("{s:o, s:o, s:o}", "key", rf_cli_json_name(key), "before",
                            json_id(owner_of(plan, plan->ring.placed.ring, key)), "after",
                            json_id(owner_of(plan, plan->after.placed.ring, key))));
    }
    return list;
}

/* JSON null for a member that is not in the ring. */
static json_t *json_state(uint32_t weight, unsigned __int128 positions)
{
    return weight == 0
               ? json_null()
               : json_pack("{s:I, s:f, s:o}", "weight", (json_int_t)weight, "share",
                           rf_cli_share(positions), "positions", rf_cli_json_positions(positions));
}

static int print_json(const struct plan *plan)
{
    json_t *members = json_array();
    for (size_t i = 0; i < plan->rows_count; i++) {
        const struct row *row = &plan->rows[i];
        (void)json_array_append_new(members,
                                    json_pack("{s:o, s:o, s:o}", "id", json_id(row->id), "before",
                                              json_state(row->weight_before, row->before), "after",
                                              json_state(row->weight_after, row->after)));
    }
    unsigned __int128 sum = sum_of(plan);
    return rf_cli_print_json(
        json_pack("{s:o, s:s, s:I, s:s, s:f, s:o, s:o, s:o, s:o*}", "group",
                  json_id(plan->ring.group), "server", plan->ring.server, "version",
                  (json_int_t)plan->ring.list->version, "placement", plan->ring.list->placement,
                  "moves_share", rf_cli_share(sum), "moves_positions", rf_cli_json_positions(sum),
                  "moves", json_moves(plan), "members", members, "keys", json_keys(plan)));
}

int rf_cli_what_if(const struct cli_options *options)
{
    static struct plan plan;
    int status = read_changes(&plan, options);
    if (status != CLI_OK) {
        return status;
    }
    status = rf_cli_ring_load(options, options->arguments[0], &plan.ring);
    if (status != CLI_OK) {
        return status;
    }
    status = check_changes(&plan, options);
    for (size_t i = 0; status == CLI_OK && i < options->remove_zone.count; i++) {
        status = remove_zone(&plan, options->remove_zone.texts[i]);
    }
    if (status != CLI_OK) {
        return status;
    }
    status = read_keys(&plan, options);
    if (status != CLI_OK) {
        return status;
    }
    status = make_after(&plan);
    if (status != CLI_OK) {
        return status;
    }
    make_rows(&plan);
    return options->json ? print_json(&plan)
                         : print_text(&plan, options->all ? SIZE_MAX : ROWS_SHOWN_MAX);
}
