/* SPDX-License-Identifier: MIT
 *
 * plan.c - computes a "plan", the changes that one write makes to a member's etcd keys (plan.h).
 * A plan reads the member's instances, applies core/lease/rules.h, and writes back what differs.
 */
#include "net/source/etcd/lease/plan.h"

#include <errno.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lease/rules.h"
#include "core/value/mark.h"

/* The TTL of a mark's etcd lease. A mark must last RF_MARK_ABSENT_DAYS_MAX after its member
 * has gone. The etcd lease is renewed only once an hour while the member exists, so the TTL
 * includes an extra hour. */
constexpr int MARK_TTL_S = RF_MARK_ABSENT_DAYS_MAX * 24 * 3600 + 3600;

/* ---- steps ---- */

const struct rf_etcd_entry *rf_etcd_plan_read(struct rf_etcd_plan *plan, enum rf_etcd_kind kind)
{
    struct rf_etcd_step *step = &plan->steps[kind];
    if (step->action == RF_ETCD_UNREAD) {
        step->action = RF_ETCD_KEEP;
        step->before = rf_etcd_store_find(plan->store, kind, plan->group, plan->id);
        step->lease = step->before != nullptr ? step->before->lease : 0;
    }
    return step->before;
}

void rf_etcd_plan_set(struct rf_etcd_plan *plan, enum rf_etcd_kind kind,
                      const union rf_etcd_value *value, int64_t lease)
{
    struct rf_etcd_step *step = &plan->steps[kind];
    const bool exists = rf_etcd_plan_read(plan, kind) != nullptr;
    step->action = value != nullptr ? RF_ETCD_PUT : exists ? RF_ETCD_DELETE : RF_ETCD_KEEP;
    step->value = value != nullptr ? *value : (union rf_etcd_value){};
    step->lease = value != nullptr ? lease : 0;
}

bool rf_etcd_plan_writes(const struct rf_etcd_plan *plan)
{
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        if (plan->steps[kind].action >= RF_ETCD_PUT) {
            return true;
        }
    }
    return false;
}

/* The "checks", "votes", "sequences" and "loads" keys are skipped, because they share the etcd
 * lease of the member's key. */
size_t rf_etcd_plan_unused_leases(const struct rf_etcd_plan *plan,
                                  int64_t ret_leases[RF_ETCD_KINDS_COUNT])
{
    size_t count = 0;
    for (int kind = 0; kind < RF_ETCD_KINDS_COUNT; kind++) {
        const struct rf_etcd_entry *before = plan->steps[kind].before;
        bool is_unused = before != nullptr && rf_etcd_lease_is_ours(before->lease) &&
                         kind != RF_ETCD_CHECK && kind != RF_ETCD_VOTES &&
                         kind != RF_ETCD_SEQUENCE && kind != RF_ETCD_LOAD;
        for (int other = 0; is_unused && other < RF_ETCD_KINDS_COUNT; other++) {
            is_unused = plan->steps[other].lease != before->lease;
        }
        if (is_unused) {
            ret_leases[count++] = before->lease;
        }
    }
    return count;
}

static int64_t grant(struct rf_etcd_plan *plan, enum rf_etcd_grant which, uint32_t ttl_s)
{
    plan->grants_s[which] = ttl_s;
    return RF_ETCD_NEW_LEASE(which);
}

static const union rf_etcd_value *read_value(struct rf_etcd_plan *plan, enum rf_etcd_kind kind)
{
    const struct rf_etcd_entry *entry = rf_etcd_plan_read(plan, kind);
    return entry != nullptr ? entry->value : nullptr;
}

/* ---- the instances of a member ---- */

struct instance {
    struct rf_lease fields;
    uint64_t sequence;
    int64_t lease;
    const struct rf_etcd_entry *stored;  /* NULL if the instance is new */
    const struct rf_etcd_verdict *check; /* its "checks" key, or NULL */
};

/* A third instance exists only during planning, and is not stored. */
struct instances {
    struct instance at[3];
    size_t count;
    /* A service wrote the member's key directly to etcd. Registries never change such a key. */
    bool is_foreign;
};

/* Most members have no such key. This adds no comparison to their transactions. */
static const struct rf_etcd_entry *peek_load(const struct rf_etcd_plan *plan)
{
    return rf_etcd_store_find(plan->store, RF_ETCD_LOAD, plan->group, plan->id);
}

static struct instances read_instances(struct rf_etcd_plan *plan)
{
    const struct rf_etcd_entry *member = rf_etcd_plan_read(plan, RF_ETCD_MEMBER);
    const struct rf_etcd_entry *standby = rf_etcd_plan_read(plan, RF_ETCD_STANDBY);
    struct instances all = {.is_foreign = member != nullptr && !rf_etcd_entry_is_ours(member)};
    if (rf_etcd_entry_is_ours(member)) {
        struct rf_lease fields = member->value->lease;
        const struct rf_etcd_verdict *check =
            rf_etcd_verdict_of(rf_etcd_plan_read(plan, RF_ETCD_CHECK), fields.member.instance);
        const union rf_etcd_value *stored = read_value(plan, RF_ETCD_SEQUENCE);
        uint64_t sequence = 0;
        if (stored != nullptr && stored->sequence.instance == fields.member.instance) {
            sequence = stored->sequence.number;
        }
        fields.member.load = rf_etcd_load_of(peek_load(plan), fields.member.instance);
        fields.awaits_check = fields.check != nullptr &&
                              (check == nullptr || check->failure == RF_FAILURE_NEVER_PASSED);
        all.at[all.count++] = (struct instance){fields, sequence, member->lease, member, check};
    }
    if (rf_etcd_entry_is_ours(standby)) {
        all.at[all.count++] =
            (struct instance){standby->value->lease, standby->value->standby.sequence,
                              standby->lease, standby, nullptr};
    }
    return all;
}

/* Returns the instance to list, or NULL. */
static const struct instance *choose_listed(const struct instances *all)
{
    const struct instance *listed = nullptr;
    uint64_t best = 0;
    for (const struct instance *at = all->at; !all->is_foreign && at < all->at + all->count; at++) {
        uint64_t rank = rf_lease_rank(&at->fields.member, at->fields.awaits_check);
        for (size_t other = 0; other < all->count; other++) {
            rank = rf_lease_displaces(&all->at[other].fields, &at->fields) ? 0 : rank;
        }
        listed = rank > best ? at : listed;
        best = MAX(rank, best);
    }
    return listed;
}

/* Plans to store `value` under the etcd lease `lease`, unless the key has both already. `is_same`
 * says that it has the value. Deletes the key if `lease` is 0. */
static void update(struct rf_etcd_plan *plan, enum rf_etcd_kind kind, union rf_etcd_value value,
                   bool is_same, int64_t lease)
{
    if (lease == 0 || !is_same || plan->steps[kind].lease != lease) {
        rf_etcd_plan_set(plan, kind, lease != 0 ? &value : nullptr, lease);
    }
}

static void update_instance(struct rf_etcd_plan *plan, enum rf_etcd_kind kind,
                            const struct instance *instance)
{
    struct rf_lease fields = instance->fields;
    if (kind == RF_ETCD_MEMBER) {
        fields.member.load = 0; /* it has a key of its own, so that a report needs no seal */
    }
    const union rf_etcd_value *before = read_value(plan, kind);
    const bool is_same =
        before != nullptr && rf_lease_has_same_fields(&before->lease, &fields) &&
        (kind == RF_ETCD_MEMBER || (before->standby.sequence == instance->sequence &&
                                    before->lease.awaits_check == fields.awaits_check));
    const union rf_etcd_value after = {.standby = {fields, instance->sequence}};
    update(plan, kind, after, is_same, instance->lease);
}

static void update_load(struct rf_etcd_plan *plan, const struct instance *listed)
{
    const struct rf_etcd_load load = {listed->fields.member.instance, listed->fields.member.load};
    const struct rf_etcd_entry *before = peek_load(plan);
    if (before != nullptr || load.load != 0) {
        (void)rf_etcd_plan_read(plan, RF_ETCD_LOAD);
        update(plan, RF_ETCD_LOAD, (union rf_etcd_value){.load = load},
               rf_etcd_load_of(before, load.instance) == load.load,
               load.load != 0 ? listed->lease : 0);
    }
}

static void update_verdict(struct rf_etcd_plan *plan, struct rf_etcd_verdict verdict, int64_t lease)
{
    const struct rf_etcd_verdict *before =
        rf_etcd_verdict_of(rf_etcd_plan_read(plan, RF_ETCD_CHECK), verdict.instance);
    const bool is_same = before != nullptr && before->is_unhealthy == verdict.is_unhealthy &&
                         before->failure == verdict.failure &&
                         rf_text_is_equal(before->output, verdict.output);
    update(plan, RF_ETCD_CHECK, (union rf_etcd_value){.verdict = verdict}, is_same, lease);
}

static void update_sequence(struct rf_etcd_plan *plan, const struct instance *listed)
{
    const struct rf_etcd_sequence sequence = {listed->fields.member.instance, listed->sequence};
    const union rf_etcd_value *before = read_value(plan, RF_ETCD_SEQUENCE);
    const bool is_same = before != nullptr && before->sequence.instance == sequence.instance &&
                         before->sequence.number == sequence.number;
    update(plan, RF_ETCD_SEQUENCE, (union rf_etcd_value){.sequence = sequence}, is_same,
           sequence.number != 0 ? listed->lease : 0);
}

/* Stores the listed instance, which is zeroed if there is none. Its other keys share its etcd
 * lease. The check results are deleted if it has no check, or is another instance or address than
 * before. A member with a check but no result counts as unhealthy, so a ready one gets a passing
 * result. */
static void write_listed(struct rf_etcd_plan *plan, const struct instance *listed)
{
    const struct rf_lease *fields = &listed->fields;
    update_instance(plan, RF_ETCD_MEMBER, listed);
    if (plan->steps[RF_ETCD_MEMBER].action != RF_ETCD_KEEP) {
        const union rf_etcd_value *before = read_value(plan, RF_ETCD_MEMBER);
        const bool continues = fields->check != nullptr && before != nullptr &&
                               rf_lease_is_same_target(&before->lease, fields);
        const union rf_etcd_value *votes = read_value(plan, RF_ETCD_VOTES);
        rf_etcd_plan_set(plan, RF_ETCD_VOTES, continues ? votes : nullptr, listed->lease);
        if (continues && listed->check != nullptr) {
            update_verdict(plan, *listed->check, listed->lease);
        } else {
            update_verdict(plan, (struct rf_etcd_verdict){.instance = fields->member.instance},
                           fields->check != nullptr && !fields->awaits_check ? listed->lease : 0);
        }
    }
    update_sequence(plan, listed);
    update_load(plan, listed);
}

/* The standby is the greatest instance that is not listed, so that a successor always gets its
 * check. A standby has no check result. So if it was failing, it must pass again. */
static void write_instances(struct rf_etcd_plan *plan, const struct instances *all)
{
    const struct instance *listed = choose_listed(all);
    struct instance standby = {};
    for (const struct instance *at = all->at; at < all->at + all->count; at++) {
        if (at != listed && at->fields.member.instance > standby.fields.member.instance) {
            standby = *at;
            standby.fields.awaits_check |=
                at->fields.check != nullptr && at->check != nullptr && at->check->is_unhealthy;
        }
    }
    update_instance(plan, RF_ETCD_STANDBY, &standby);
    if (!all->is_foreign) {
        write_listed(plan, listed != nullptr ? listed : &(struct instance){});
    }
}

/* ---- the "ended" key ---- */

static bool is_deletion(const struct rf_etcd_tombstone *tombstone)
{
    return tombstone != nullptr && tombstone->sequence == 0 &&
           tombstone->reason != RF_REASON_EXPIRED;
}

static const struct rf_etcd_tombstone *find_tombstone(struct rf_etcd_plan *plan, uint64_t instance)
{
    return rf_etcd_tombstone_find(rf_etcd_ended_of(rf_etcd_plan_read(plan, RF_ETCD_ENDED)),
                                  instance);
}

/* Replaces the tombstone of `instance`, or removes it if `added` is NULL. If the list is full, the
 * oldest is dropped. The key's lifetime follows from the longest TTL so far, including `ttl_s`. */
static void set_tombstone(struct rf_etcd_plan *plan, uint64_t instance,
                          const struct rf_etcd_tombstone *added, uint32_t ttl_s)
{
    const struct rf_etcd_step *step = &plan->steps[RF_ETCD_ENDED];
    const struct rf_etcd_ended *before =
        step->action >= RF_ETCD_PUT ? &step->value.ended
                                    : rf_etcd_ended_of(rf_etcd_plan_read(plan, RF_ETCD_ENDED));
    struct rf_etcd_tombstone *list = plan->tombstones;
    size_t count = 0;
    for (size_t i = 0; before != nullptr && i < before->count; i++) {
        if (before->tombstones[i].instance != instance) {
            list[count++] = before->tombstones[i];
        }
    }
    if (added != nullptr) {
        if (count == RF_ETCD_NUMBERS_MAX) {
            memmove(list, list + 1, --count * sizeof(*list));
        }
        list[count++] = *added;
    }
    ttl_s = before != nullptr ? MAX(ttl_s, before->ttl_s) : ttl_s;
    const union rf_etcd_value after = {
        .ended = {.ttl_s = ttl_s, .tombstones = list, .count = count}};
    rf_etcd_plan_set(plan, RF_ETCD_ENDED, count > 0 ? &after : nullptr,
                     grant(plan, RF_ETCD_GRANT_ENDED, count > 0 ? rf_lease_tombstone_s(ttl_s) : 0));
}

static void end_instance(struct rf_etcd_plan *plan, struct instances *all, struct instance *ending,
                         struct rf_etcd_tombstone tombstone)
{
    tombstone.instance = ending->fields.member.instance;
    set_tombstone(plan, tombstone.instance, &tombstone, ending->fields.member.ttl_s);
    plan->revocable = ending->lease;
    *ending = all->at[--all->count];
}

/* ---- the kept instance ---- */

/* The sequence of a kept instance has expired with its key. */
static bool names_kept(const struct rf_lease *request, const struct rf_lease *kept)
{
    return kept != nullptr && rf_lease_is_named(request, kept, 0);
}

/* A kept instance has no key to delete. Its tombstone makes the registries drop it. */
static void end_kept(struct rf_etcd_plan *plan, struct rf_etcd_tombstone tombstone)
{
    tombstone.instance = plan->kept->member.instance;
    if (find_tombstone(plan, tombstone.instance) == nullptr) {
        set_tombstone(plan, tombstone.instance, &tombstone, plan->kept->member.ttl_s);
    }
}

/* Clients have never seen a kept instance leave, so it returns with its number and `since_ms`. */
static void continue_kept(const struct rf_lease *kept, const struct rf_lease *request,
                          struct rf_member *member)
{
    if (!names_kept(request, kept)) {
        return;
    }
    member->instance = kept->member.instance;
    if ((kept->member.weight == 0) == (member->weight == 0) &&
        kept->member.is_unhealthy == member->is_unhealthy) {
        member->reason = kept->member.reason;
        member->since_ms = kept->member.since_ms;
    }
}

/* ---- requests ---- */

/* Fills in `facts`, and returns the request's instance. For a new one it returns a free place. */
static struct instance *gather_facts(struct rf_etcd_plan *plan, struct instances *all,
                                     const struct rf_lease *request, struct rf_lease_facts *facts)
{
    struct instance *own = &all->at[all->count];
    facts->now_ms = plan->now_ms;
    facts->assigned_instance = plan->now_ms - 1;
    for (struct instance *at = all->at; at < all->at + all->count; at++) {
        if (facts->known == nullptr && rf_lease_is_named(request, &at->fields, at->sequence)) {
            facts->known = &at->fields;
            facts->known_sequence = at->sequence;
            own = at;
        }
        facts->listed = at->stored->kind == RF_ETCD_MEMBER ? &at->fields : facts->listed;
        if (!at->fields.is_numbered) {
            facts->assigned_instance = MAX(facts->assigned_instance, at->fields.member.instance);
        }
    }
    while (find_tombstone(plan, facts->assigned_instance + 1) != nullptr) {
        facts->assigned_instance++;
    }
    const struct rf_etcd_tombstone *tombstone = find_tombstone(plan, request->member.instance);
    facts->is_deleted = is_deletion(tombstone);
    facts->may_be_listed = plan->has_unknown_members && tombstone == nullptr;
    facts->crashed_sequence = tombstone != nullptr ? tombstone->sequence : 0;
    return own;
}

/* Removes the instances whose address `successor` takes over. Each becomes the standby with its
 * next PUT, so a dead one never returns. Returns the successor's new place. */
static struct instance *drop_superseded(struct instances *all, struct instance *successor)
{
    for (size_t i = all->count; i-- > 0;) {
        if (rf_lease_supersedes(&successor->fields, &all->at[i].fields)) {
            all->at[i] = all->at[--all->count];
            successor = successor == &all->at[all->count] ? &all->at[i] : successor;
        }
    }
    return successor;
}

int rf_etcd_plan_put(struct rf_etcd_plan *plan, const struct rf_lease_request *request,
                     uint64_t received_sequence, struct rf_error *err)
{
    struct instances all = read_instances(plan);
    if (all.is_foreign) {
        return rf_error_set(err, -EEXIST,
                            "id %s belongs to a service that registers itself in etcd; stop it, or "
                            "choose another id",
                            RF_QUOTED(request->lease.member.id));
    }
    struct rf_lease_facts facts = {.received_sequence = received_sequence};
    struct instance *own = gather_facts(plan, &all, &request->lease, &facts);
    struct rf_lease_decision decision;
    const int code = rf_lease_decide_put(request, &facts, &decision, err);
    if (code < 0) {
        return code;
    }
    if (facts.known == nullptr) {
        continue_kept(plan->kept, &request->lease, &decision.lease.member);
    }
    const struct rf_member *member = &decision.lease.member;
    /* The instance returns after a crash or a revocation, perhaps within its close grace. */
    const bool had_ended = find_tombstone(plan, member->instance) != nullptr;
    if (had_ended) {
        set_tombstone(plan, member->instance, nullptr, 0);
    }
    if (own->stored == nullptr || had_ended || own->lease == plan->dead_lease ||
        own->fields.member.ttl_s != member->ttl_s) {
        own->lease = RF_ETCD_NEW_LEASE(RF_ETCD_GRANT_MAIN);
    } else {
        plan->renewal = own->lease;
        plan->is_renewal = !decision.is_changed;
    }
    if (!plan->is_renewal) {
        own->fields = decision.lease;
    }
    if (!plan->is_renewal || decision.skips_sequence) {
        own->sequence = request->sequence;
    }
    all.count += own->stored == nullptr;
    if (own->stored == nullptr ||
        !rf_lease_is_same_target(&own->stored->value->lease, &own->fields)) {
        own = drop_superseded(&all, own);
    }
    write_instances(plan, &all);
    if (plan->renewal == 0 && (plan->steps[RF_ETCD_MEMBER].lease == own->lease ||
                               plan->steps[RF_ETCD_STANDBY].lease == own->lease)) {
        (void)grant(plan, RF_ETCD_GRANT_MAIN, member->ttl_s);
    }
    plan->known = own->stored != nullptr ? &own->stored->value->lease : nullptr;
    plan->follows = received_sequence != 0 && !decision.skips_sequence;
    plan->needs_admission = decision.needs_admission;
    plan->result = (struct rf_lease_result){.instance = member->instance, .ttl_s = member->ttl_s};
    return choose_listed(&all) == own ? 0 : rf_lease_fail_standby(&decision.lease, err);
}

void rf_etcd_plan_delete(struct rf_etcd_plan *plan, const struct rf_lease_request *request)
{
    const struct rf_etcd_tombstone tombstone = {
        .instance = request->lease.member.instance,
        .token = request->lease.token,
        .reason = request->has_crashed ? RF_REASON_CRASHED : RF_REASON_STOPPED,
    };
    struct instances all = read_instances(plan);
    for (size_t i = all.count; i-- > 0;) {
        if (rf_lease_is_deleted_by(&request->lease.member, &all.at[i].fields)) {
            end_instance(plan, &all, &all.at[i], tombstone);
        }
    }
    if (plan->kept != nullptr && rf_lease_is_deleted_by(&request->lease.member, plan->kept)) {
        end_kept(plan, tombstone);
    }
    if (tombstone.instance != 0 && !is_deletion(find_tombstone(plan, tombstone.instance))) {
        set_tombstone(plan, tombstone.instance, &tombstone, 0);
    }
    write_instances(plan, &all);
}

/* During a close grace the instance has an etcd lease of that length. So etcd removes it on time
 * even if this registry fails. */
void rf_etcd_plan_refused(struct rf_etcd_plan *plan, const struct rf_lease_request *request,
                          uint64_t received_sequence)
{
    const struct rf_lease *closed = &request->lease;
    struct instances all = read_instances(plan);
    struct rf_lease_facts facts = {.received_sequence = received_sequence};
    struct instance *own = gather_facts(plan, &all, closed, &facts);
    const bool is_kept = facts.known == nullptr && names_kept(closed, plan->kept);
    facts.known = is_kept ? plan->kept : facts.known;
    if (!rf_lease_has_crashed(request, &facts)) {
        return;
    }
    const char *token = is_kept ? plan->kept->token : own->fields.token;
    const struct rf_etcd_tombstone tombstone = {closed->member.instance, request->sequence, token,
                                                RF_REASON_CRASHED};
    if (is_kept) {
        end_kept(plan, tombstone);
    } else if (closed->close_grace_s == 0) {
        end_instance(plan, &all, own, tombstone);
    } else {
        set_tombstone(plan, tombstone.instance, &tombstone, own->fields.member.ttl_s);
        if (closed->close_grace_s < own->fields.member.ttl_s) {
            own->lease = grant(plan, RF_ETCD_GRANT_MAIN, closed->close_grace_s);
        }
    }
    write_instances(plan, &all);
}

static bool is_revoked(const struct rf_map *revoked, const char *token)
{
    return token != nullptr && rf_map_find(revoked, token, nullptr) != nullptr;
}

void rf_etcd_plan_tidy(struct rf_etcd_plan *plan, const struct rf_map *revoked,
                       const struct rf_lease *passed)
{
    const struct rf_etcd_ended *ended = rf_etcd_ended_of(rf_etcd_plan_read(plan, RF_ETCD_ENDED));
    for (size_t i = 0; ended != nullptr && i < ended->count; i++) {
        if (is_revoked(revoked, ended->tombstones[i].token)) {
            set_tombstone(plan, ended->tombstones[i].instance, nullptr, 0);
        }
    }
    if (plan->kept != nullptr && is_revoked(revoked, plan->kept->token)) {
        end_kept(plan, (struct rf_etcd_tombstone){.reason = RF_REASON_EXPIRED});
    }
    struct instances all = read_instances(plan);
    for (size_t i = all.count; i-- > 0;) {
        struct instance *at = &all.at[i];
        if (is_revoked(revoked, at->fields.token)) {
            end_instance(plan, &all, at, (struct rf_etcd_tombstone){.reason = RF_REASON_EXPIRED});
        } else if (passed != nullptr && rf_lease_is_same_target(passed, &at->fields)) {
            at->fields.awaits_check = false;
        }
    }
    write_instances(plan, &all);
}

/* ---- other keys ---- */

void rf_etcd_plan_mark(struct rf_etcd_plan *plan, const struct rf_lease_request *request)
{
    const struct rf_mark *requested = &request->mark;
    const enum rf_etcd_kind kind = rf_etcd_kind_of_mark(requested->kind);
    const struct rf_etcd_entry *entry = rf_etcd_plan_read(plan, kind);
    if (requested->is_lifted) {
        const int64_t lease = plan->steps[kind].lease;
        plan->revocable = rf_etcd_lease_is_ours(lease) ? lease : 0;
        rf_etcd_plan_set(plan, kind, nullptr, 0);
        return;
    }
    const struct rf_mark old =
        entry != nullptr ? rf_etcd_mark_of(entry) : (struct rf_mark){.is_lifted = true};
    const union rf_etcd_value next = {.mark = rf_mark_update(&old, requested, plan->now_ms)};
    if (rf_mark_compare(&old, &next.mark) != 0) {
        rf_etcd_plan_set(plan, kind, &next, grant(plan, RF_ETCD_GRANT_MAIN, MARK_TTL_S));
        /* Two registries must not together drain the last members, or exceed the limit of pins. */
        plan->reads_all_marks =
            kind == RF_ETCD_PIN || (kind == RF_ETCD_DRAIN && !request->is_forced);
        plan->marks_kind = kind;
    }
}

void rf_etcd_plan_keep_alive(struct rf_etcd_plan *plan, enum rf_etcd_kind kind, uint32_t ttl_s)
{
    const struct rf_etcd_entry *entry = rf_etcd_plan_read(plan, kind);
    if (entry != nullptr && rf_etcd_lease_is_ours(entry->lease) &&
        entry->lease != plan->dead_lease) {
        plan->renewal = entry->lease;
    } else if (ttl_s > 0) {
        rf_etcd_plan_set(plan, kind, &(union rf_etcd_value){},
                         grant(plan, RF_ETCD_GRANT_MAIN, ttl_s));
    }
}
