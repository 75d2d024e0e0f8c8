/* SPDX-License-Identifier: MIT */
#include "client/c/replica/moves.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/grow.h"
#include "core/ring/arcs.h"

struct rf_moved_peer {
    double share;                    /* only in a result */
    const struct regfast_move *move; /* only in a result */
    const char *addr;                /* follows the id */
    char id[];
};

struct rf_moved_arc {
    uint64_t first;
    uint64_t last;
    struct rf_moved_peer *peer;
};

struct result {
    struct regfast_moves public;
    struct rf_moves moves;
    struct regfast_move entries[]; /* the lost, then the gained */
};

static void clear(struct rf_moved *moved)
{
    for (size_t i = 0; i < moved->peers_count; i++) {
        free(moved->peers[i]);
    }
    free((void *)moved->peers);
    free(moved->arcs);
    *moved = (struct rf_moved){};
}

void rf_moves_clear(struct rf_moves *moves)
{
    clear(&moves->lost);
    clear(&moves->gained);
}

bool rf_moves_is_empty(const struct rf_moves *moves)
{
    return moves->lost.arcs_count == 0 && !moves->lost.is_all && moves->gained.arcs_count == 0 &&
           !moves->gained.is_all;
}

/* ---- recording ---- */

/* Finds or adds a peer. Returns NULL at the limit, or if out of memory. */
static struct rf_moved_peer *intern_peer(struct rf_moved *moved, const char *id, const char *addr)
{
    size_t low = 0;
    for (size_t high = moved->peers_count; low < high;) {
        const size_t middle = (low + high) / 2;
        int order = strcmp(moved->peers[middle]->id, id);
        if (order == 0) {
            order = strcmp(moved->peers[middle]->addr, addr);
        }
        if (order == 0) {
            return moved->peers[middle];
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    if (moved->peers_count == RF_MOVES_PEERS_MAX ||
        !rf_grow((void *)&moved->peers, moved->peers_count, &moved->peers_capacity,
                 sizeof(void *))) {
        return nullptr;
    }
    const size_t id_size = strlen(id) + 1;
    const size_t addr_size = strlen(addr) + 1;
    struct rf_moved_peer *peer = malloc(sizeof(*peer) + id_size + addr_size);
    if (peer != nullptr) {
        *peer = (struct rf_moved_peer){.addr = peer->id + id_size};
        memcpy(peer->id, id, id_size);
        memcpy(peer->id + id_size, addr, addr_size);
        memmove((void *)&moved->peers[low + 1], (void *)&moved->peers[low],
                (moved->peers_count++ - low) * sizeof(void *));
        moved->peers[low] = peer;
    }
    return peer;
}

/* Lays ascending new arcs over those of `moved`, into a new array. */
struct merge {
    struct rf_moved *moved;
    const struct rf_group *peers; /* resolves the slots of new arcs */
    size_t old_at;
    struct rf_moved_arc *arcs;
    size_t count;
    size_t capacity;
};

static bool append(struct merge *merge, struct rf_moved_arc arc)
{
    if (merge->count > 0) {
        struct rf_moved_arc *previous = &merge->arcs[merge->count - 1];
        if (previous->peer == arc.peer && previous->last + 1 == arc.first) {
            previous->last = arc.last;
            return true;
        }
    }
    if (merge->count == RF_MOVES_ARCS_MAX || !RF_GROW(merge->arcs, merge->count, merge->capacity)) {
        return false;
    }
    merge->arcs[merge->count++] = arc;
    return true;
}

static bool merge_arc(void *user, uint64_t first, uint64_t last, uint16_t slot)
{
    struct merge *merge = user;
    struct rf_moved *moved = merge->moved;
    for (; merge->old_at < moved->arcs_count; merge->old_at++) {
        struct rf_moved_arc *old = &moved->arcs[merge->old_at];
        if (old->first < first &&
            !append(merge, (struct rf_moved_arc){
                               old->first, old->last < first ? old->last : first - 1, old->peer})) {
            return false;
        }
        if (old->last > last) {
            old->first = old->first > last ? old->first : last + 1;
            break;
        }
    }
    const struct rf_member *member =
        slot == RF_RING_NO_SLOT ? nullptr : rf_group_slot(merge->peers, slot);
    struct rf_moved_peer *peer = member == nullptr ? intern_peer(moved, "", "")
                                                   : intern_peer(moved, member->id, member->addr);
    return peer != nullptr && append(merge, (struct rf_moved_arc){first, last, peer});
}

/* Records the keys that `id` has in `with` and not in `without`, which may be NULL. */
static void add(struct rf_moved *moved, const char *id, const struct rf_view *with,
                const struct rf_view *without)
{
    uint16_t slot;
    if (moved->is_all || with == nullptr || with->ring == nullptr ||
        !rf_group_find_slot(with->group, id, &slot)) {
        return;
    }
    struct merge merge = {.moved = moved, .peers = without == nullptr ? nullptr : without->group};
    bool is_exact = rf_ring_each_lost(
        with->ring, slot, without == nullptr ? nullptr : without->ring, merge_arc, &merge);
    if (is_exact && merge.count == 0) {
        return;
    }
    is_exact &= moved->arcs_count == 0 || rf_placement_spec_compare(moved->spec, with->spec) == 0;
    while (is_exact && merge.old_at < moved->arcs_count) {
        is_exact = append(&merge, moved->arcs[merge.old_at++]);
    }
    free(moved->arcs);
    moved->arcs = merge.arcs;
    moved->arcs_count = merge.count;
    moved->spec = with->spec;
    if (!is_exact) {
        clear(moved);
        moved->is_all = true;
    }
}

/* Whether all registries have the same `since` for the member, because it comes with its lease. */
static bool has_shared_since(const struct rf_member *member)
{
    return member->instance != 0 &&
           (member->reason == RF_REASON_REGISTERED || member->reason == RF_REASON_REPLACED);
}

static const struct rf_member *member_of(const struct rf_view *view, const char *id)
{
    return view == nullptr || view->group == nullptr
               ? nullptr
               : rf_group_member(view->group, rf_slice_text(id));
}

/* Notes the member's `since`. Returns whether it shows that the member was out of the ring in a
 * version that this copy has missed. */
static bool note_since(struct rf_moves *moves, const char *id, const struct rf_view *before,
                       const struct rf_view *after)
{
    const struct rf_member *old = member_of(before, id);
    const struct rf_member *new = member_of(after, id);
    const uint64_t known_ms = moves->since_ms;
    moves->since_ms = new == nullptr ? 0 : new->since_ms;
    if (old == nullptr || new == nullptr || old->state != new->state ||
        old->is_unhealthy != new->is_unhealthy) {
        return false;
    }
    const bool is_shared = has_shared_since(new);
    const bool is_guess = new->since_ms < known_ms || new->since_ms == new->instance;
    if (is_shared && is_guess && old->instance == new->instance) {
        moves->since_ms = known_ms; /* a restarted registry has guessed; the true time may return */
        return false;
    }
    return new->since_ms > known_ms && (before->instance == after->instance || is_shared);
}

void rf_moves_add(struct rf_moves *moves, const char *id, const struct rf_view *before,
                  const struct rf_view *after)
{
    const bool was_absent = note_since(moves, id, before, after);
    if (before == nullptr || before->ring == nullptr || after == nullptr ||
        after->ring == nullptr || rf_placement_spec_compare(before->spec, after->spec) != 0 ||
        was_absent) {
        add(&moves->lost, id, before, nullptr);
        add(&moves->gained, id, after, nullptr);
    } else if (before->group->digest != after->group->digest) {
        add(&moves->lost, id, before, after);
        add(&moves->gained, id, after, before);
    }
}

/* ---- results ---- */

/* Writes at most peers_count + 1 entries, and returns their number. */
static size_t list_peers(struct rf_moved *moved, struct regfast_move *entries)
{
    size_t count = 0;
    if (moved->is_all) {
        entries[count++] = (struct regfast_move){.id = "", .addr = "", .share = 1};
    }
    for (size_t i = 0; i < moved->arcs_count; i++) {
        const struct rf_moved_arc *arc = &moved->arcs[i];
        arc->peer->share += ((double)(arc->last - arc->first) + 1) / (double)RF_RING_POSITIONS;
    }
    for (size_t i = 0; i < moved->peers_count; i++) {
        struct rf_moved_peer *peer = moved->peers[i];
        if (peer->share > 0) { /* otherwise newer moves have replaced all of its arcs */
            entries[count] =
                (struct regfast_move){.id = peer->id, .addr = peer->addr, .share = peer->share};
            peer->move = &entries[count++];
        }
    }
    return count;
}

struct regfast_moves *rf_moves_take(struct rf_moves *moves)
{
    const size_t entries_max = moves->lost.peers_count + moves->gained.peers_count + 2;
    struct result *result =
        malloc(sizeof(*result) + entries_max * (sizeof(result->entries[0]) + sizeof(void *)));
    if (result == nullptr) {
        return nullptr;
    }
    *result = (struct result){.moves = *moves};
    *moves = (struct rf_moves){.since_ms = moves->since_ms};
    struct regfast_moves *public = &result->public;
    const struct regfast_move **pointers = (void *)(result->entries + entries_max);
    for (size_t i = 0; i < entries_max; i++) {
        pointers[i] = &result->entries[i];
    }
    public->lost = pointers;
    public->lost_count = list_peers(&result->moves.lost, result->entries);
    public->gained = pointers + public->lost_count;
    public->gained_count = list_peers(&result->moves.gained, result->entries + public->lost_count);
    return public;
}

static int compare_hash(const void *hash, const void *item)
{
    const struct rf_moved_arc *arc = item;
    return *(const uint64_t *)hash < arc->first ? -1 : *(const uint64_t *)hash > arc->last;
}

static const struct regfast_move *find(const struct rf_moved *moved,
                                       const struct regfast_move *const *entries, const void *key,
                                       size_t key_size)
{
    if (moved->is_all) {
        return entries[0];
    }
    if (moved->arcs_count == 0 || (key == nullptr && key_size > 0)) {
        return nullptr;
    }
    const uint64_t hash = rf_placement_spec_hash(moved->spec, key, key_size);
    const struct rf_moved_arc *arc =
        bsearch(&hash, moved->arcs, moved->arcs_count, sizeof(*arc), compare_hash);
    return arc == nullptr ? nullptr : arc->peer->move;
}

const struct regfast_move *regfast_moves_lost(const struct regfast_moves *moves, const void *key,
                                              size_t key_size)
{
    const struct result *result = (const struct result *)moves;
    return moves == nullptr ? nullptr : find(&result->moves.lost, moves->lost, key, key_size);
}

const struct regfast_move *regfast_moves_gained(const struct regfast_moves *moves, const void *key,
                                                size_t key_size)
{
    const struct result *result = (const struct result *)moves;
    return moves == nullptr ? nullptr : find(&result->moves.gained, moves->gained, key, key_size);
}

void regfast_moves_free(struct regfast_moves *moves)
{
    if (moves != nullptr) {
        rf_moves_clear(&((struct result *)moves)->moves);
        free(moves);
    }
}
