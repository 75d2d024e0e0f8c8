/* SPDX-License-Identifier: MIT
 *
 * votes.c - combines the registries' health check results (votes.h). A "vote" is one registry's
 * result for a member, and is stored in the member's "votes" key in etcd. The "verdict" is the
 * health that follows from all votes, and is stored in its "checks" key. Changes to those keys are
 * collected in a "plan", which becomes one transaction (plan.h).
 */
#include "net/source/etcd/lease/votes.h"

#include <xxhash.h>

#include "core/lease/rules.h"

/* A vote is one integer. Bits 0 and 1 hold the state of the check, and bit 2 is set for a timeout.
 * The next 48 bits are a hash of the name of the voting registry. */
constexpr int STATE_MASK = 3;
constexpr int TIMEOUT_BIT = 4;
constexpr int VOTER_SHIFT = 3;

/* The names of the registries that run checks. If there are more than RF_ETCD_NUMBERS_MAX
 * registries, the additional ones are left out, and cannot vote. */
struct checkers {
    const char *names[RF_ETCD_NUMBERS_MAX];
    size_t count;
};

struct tally {
    size_t passes, failures, timeouts;
};

static uint64_t voter_of(const char *registry)
{
    return XXH3_64bits(registry, strlen(registry)) >> 16;
}

static struct checkers find_checkers(const struct rf_etcd_store *store)
{
    struct checkers checkers = {};
    const struct rf_etcd_group *group = rf_etcd_store_group(store, RF_ETCD_CHECKERS);
    RF_TREE_EACH(struct rf_etcd_entry, entry,
                 group != nullptr ? group->keys.trees[RF_ETCD_REGISTRY] : nullptr) {
        if (checkers.count < RF_ETCD_NUMBERS_MAX && rf_etcd_lease_is_ours(entry->lease)) {
            checkers.names[checkers.count++] = entry->id;
        }
    }
    return checkers;
}

/* Returns 0 if the registry has not voted. */
static uint64_t find_vote(const struct rf_etcd_votes *votes, const char *registry)
{
    for (size_t i = 0; votes != nullptr && i < votes->count; i++) {
        if (votes->numbers[i] >> VOTER_SHIFT == voter_of(registry)) {
            return votes->numbers[i];
        }
    }
    return 0;
}

static struct rf_lease_check_result result_of(const struct rf_etcd_verdict *verdict)
{
    const bool is_failing = verdict != nullptr && verdict->is_unhealthy;
    return (struct rf_lease_check_result){
        .state = is_failing ? RF_LEASE_CHECK_FAILS : RF_LEASE_CHECK_PASSES,
        .is_timeout = is_failing && verdict->failure == RF_FAILURE_TIMEOUT,
        .has_passed = verdict != nullptr && verdict->failure != RF_FAILURE_NEVER_PASSED,
    };
}

struct rf_etcd_assignment rf_etcd_assignment_of(const struct rf_etcd_store *store,
                                                const struct rf_etcd_entry *member,
                                                const char *registry)
{
    const uint64_t instance = member->value->lease.member.instance;
    const struct rf_etcd_votes *votes = rf_etcd_votes_of(
        rf_etcd_store_find(store, RF_ETCD_VOTES, member->group, member->id), instance);
    struct rf_etcd_assignment assignment = {
        .verdict = result_of(rf_etcd_verdict_of(
            rf_etcd_store_find(store, RF_ETCD_CHECK, member->group, member->id), instance)),
    };
    assignment.is_suspect = assignment.verdict.state == RF_LEASE_CHECK_FAILS;
    const struct checkers checkers = find_checkers(store);
    const uint64_t score = rf_lease_checker_score(member->group, member->id, registry);
    bool is_first = true;
    for (size_t i = 0; i < checkers.count; i++) {
        assignment.is_suspect |= (find_vote(votes, checkers.names[i]) & STATE_MASK) != 0;
        is_first &= rf_lease_checker_score(member->group, member->id, checkers.names[i]) <= score;
    }
    assignment.is_assigned = is_first || assignment.is_suspect || !assignment.verdict.has_passed;
    return assignment;
}

static void count_vote(struct tally *tally, uint64_t vote)
{
    const uint64_t state = vote & STATE_MASK;
    tally->passes += vote != 0 && state == RF_LEASE_CHECK_PASSES;
    tally->failures += state == RF_LEASE_CHECK_FAILS;
    tally->timeouts += state == RF_LEASE_CHECK_FAILS && (vote & TIMEOUT_BIT) != 0;
}

/* Plans to update the member's "checks" key from the votes. Returns whether the member is
 * unhealthy. */
static bool plan_verdict(struct rf_etcd_plan *plan, const struct rf_etcd_entry *member,
                         const struct tally *tally, size_t checkers_count,
                         const struct rf_lease_check_result *own)
{
    const uint64_t instance = member->value->lease.member.instance;
    const struct rf_etcd_verdict *before =
        rf_etcd_verdict_of(rf_etcd_plan_read(plan, RF_ETCD_CHECK), instance);
    const struct rf_lease_check_result old = result_of(before);
    const bool was_failing = old.state == RF_LEASE_CHECK_FAILS;
    const bool is_failing =
        rf_lease_is_failing(was_failing, tally->failures, tally->passes, checkers_count);
    struct rf_etcd_verdict after = {.instance = instance, .is_unhealthy = is_failing};
    if (is_failing) {
        const bool is_timeout =
            tally->failures > 0 ? tally->timeouts == tally->failures : old.is_timeout;
        after.failure = !old.has_passed ? RF_FAILURE_NEVER_PASSED
                        : is_timeout    ? RF_FAILURE_TIMEOUT
                                        : RF_FAILURE_ERROR;
        after.output = own->output != nullptr || !was_failing ? own->output : before->output;
    }
    if (is_failing || was_failing) {
        after.reason = is_failing ? RF_REASON_CHECK_FAILED : RF_REASON_RECOVERED;
        after.since_ms = is_failing && was_failing ? before->since_ms : plan->now_ms;
    }
    if (before == nullptr ? is_failing || (own->has_passed && own->state == RF_LEASE_CHECK_PASSES)
                          : is_failing != was_failing || after.failure != before->failure) {
        rf_etcd_plan_set(plan, RF_ETCD_CHECK, &(union rf_etcd_value){.verdict = after},
                         member->lease);
    }
    return is_failing;
}

/* Plans to store the votes. A vote that reports a pass is stored only while the member is
 * unhealthy, because passes are counted only to decide whether the member has recovered. */
static void plan_votes(struct rf_etcd_plan *plan, const struct rf_etcd_entry *member,
                       const uint64_t *votes, size_t count, bool is_failing)
{
    const uint64_t instance = member->value->lease.member.instance;
    const struct rf_etcd_votes *before =
        rf_etcd_votes_of(rf_etcd_plan_read(plan, RF_ETCD_VOTES), instance);
    struct rf_etcd_votes after = {.instance = instance, .numbers = plan->numbers};
    for (size_t i = 0; i < count; i++) {
        if (votes[i] != 0 && (is_failing || (votes[i] & STATE_MASK) != RF_LEASE_CHECK_PASSES)) {
            plan->numbers[after.count++] = votes[i];
        }
    }
    if (after.count == 0) {
        rf_etcd_plan_set(plan, RF_ETCD_VOTES, nullptr, 0);
    } else if (before == nullptr || before->count != after.count ||
               memcmp(before->numbers, after.numbers, after.count * sizeof(uint64_t)) != 0) {
        rf_etcd_plan_set(plan, RF_ETCD_VOTES, &(union rf_etcd_value){.votes = after},
                         member->lease);
    }
}

void rf_etcd_plan_vote(struct rf_etcd_plan *plan, const struct rf_lease *checked,
                       const char *registry, const struct rf_lease_check_result *own)
{
    const struct rf_etcd_entry *member = rf_etcd_plan_read(plan, RF_ETCD_MEMBER);
    if (!rf_etcd_entry_is_ours(member) || member->value->lease.check == nullptr ||
        !rf_lease_is_same_target(&member->value->lease, checked)) {
        return;
    }
    const struct rf_etcd_votes *stored =
        rf_etcd_votes_of(rf_etcd_plan_read(plan, RF_ETCD_VOTES), checked->member.instance);
    const struct checkers checkers = find_checkers(plan->store);
    uint64_t votes[RF_ETCD_NUMBERS_MAX];
    struct tally tally = {};
    bool is_checker = false;
    for (size_t i = 0; i < checkers.count; i++) {
        votes[i] = find_vote(stored, checkers.names[i]);
        if (strcmp(checkers.names[i], registry) == 0) {
            is_checker = true;
            votes[i] = own->state == RF_LEASE_CHECK_PASSES && !own->has_passed
                           ? 0
                           : voter_of(registry) << VOTER_SHIFT |
                                 (own->is_timeout ? TIMEOUT_BIT : 0U) | (unsigned)own->state;
        }
        count_vote(&tally, votes[i]);
    }
    if (is_checker) {
        plan_votes(plan, member, votes, checkers.count,
                   plan_verdict(plan, member, &tally, checkers.count, own));
    }
}
