/* SPDX-License-Identifier: MIT
 *
 * test_leases.c - the lease state machine in scripted and random histories; see world.h.
 *
 * RF_SIM_SEEDS=N runs that many random histories, and RF_SIM_SEED=N starts at that seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/base/countof.h"
#include "core/base/random.h"
#include "tests/sim/leases/bounds.h"

struct history {
    const char *name;
    struct setup setup;
};

#define HISTORY(name, registries, members, script_, ...)                                        \
    {                                                                                           \
        name,                                                                                   \
        {                                                                                       \
            .slots_count = registries, .members_count = members, .script = script_, __VA_ARGS__ \
        }                                                                                       \
    }

/* clang-format off */
static struct history histories[] = {
    HISTORY("a late PUT does not displace the successor", 3, 1,
            "20 delay a 8; 22 die a; 23 new a; 50 status a 200"),
    HISTORY("the loser's lease takes over without a gap", 3, 1,
            "20 new a; 21.2 status A 409; 21.5 delete a; 21.7 lists 012 a; 40 status A 200"),
    HISTORY("a lease expires while its registry is not current", 3, 2,
            "20 cut 0 12ab; 25 delete a; 120 heal; 121 lists 012 b; 130 end"),
    HISTORY("a refusal does not lock a live member out", 3, 1,
            "20 reset a; 21 lists 012 a; 40 status a 200", .kinds = {HELD}),
    HISTORY("a crash ends a held lease at once", 3, 2,
            "20 die b; 20.1 lists 012 a", .kinds = {0, HELD}),
    HISTORY("a crash is known at once after a restart", 3, 2,
            "20 start 1; 23 die b; 23.1 lists 012 a", .kinds = {0, HELD}),
    HISTORY("a frozen member loses its held lease", 3, 2,
            "20 freeze b 20; 29.2 lists 012 a; 41 lists 012 ab", .kinds = {0, HELD}),
    HISTORY("a fast clock brings no old write back", 3, 1,
            "20 cut 0 12; 20 wipe 0; 21.08 cut 0 a; 21.2 drain a; 24 heal; 24.6 weight 012 0",
            .kinds = {HELD}, .skew_ms = {30000}),
    HISTORY("a successor takes over when it is ready", 3, 1,
            "20 warm a 20; 39 port 012 80; 39 lists 012 a; 39 status a 409; 41 port 012 102"),
    HISTORY("a kept instance ranks before a successor that is not ready", 1, 1,
            "20 warm a 60; 25 freeze A 6; 25 start 0; 30 port 0 80; 30 lists 0 a; 50 port 0 80"),
    HISTORY("a held connection keeps a drain", 3, 1, "20 drain a; 50 weight 012 0", .kinds = {HELD}),
    HISTORY("a client follows 202", 3, 1, "20 cut 0 12; 40 state 0 stale; 60 status a 200"),
    HISTORY("a held lease moves on 202", 3, 1, "20 cut 0 12; 60 lists 12 a", .kinds = {HELD}),
    HISTORY("a lease counts for 3 s beyond its TTL", 3, 1, "19 cut 0 12; 22 cut a 012; 40 lists 12 -"),
    HISTORY("restarts keep no dead member", 3, 1,
            "20 die a; 21 kill 0; 30 wipe 1; 40 wipe 2; 50 wipe 1; 60 lists 12 -"),
    HISTORY("a minority with a member is alone", 3, 2,
            "20 cut 0a 12b; 24 state 0 stale; 24 lists 0 ab; 34 state 0 alone; 34 lists 0 a; "
            "34 state 12 current; 60 heal; 61 state 0 current; 61 lists 012 ab"),
    HISTORY("replaced registries do not raise the size", 3, 1,
            "20 replace 0; 30 replace 1; 40 replace 2; 41 state 012 current; 70 size 012 3"),
    HISTORY("a survivor is alone until its size is set", 2, 3,
            "20 kill 1; 20 die bc; 40 state 0 alone; 40 lists 0 a; 41 resize 0 1; "
            "51 state 0 current; 51 status a 200; 60 start 1; 62 size 01 2"),
    HISTORY("a survivor of size 1 is current after a restart, although no seed answers", 2, 2,
            "20 kill 1; 20 die b; 21 resize 0 1; 22 start 0; 23 state 0 stale; 23 lists 0 ab; "
            "38 state 0 current; 38 lists 0 a; 39 delete a; 40 state 0 current; 41 start 0; "
            "45 state 0 current"),
    HISTORY("a survivor without members is stale until one registers", 2, 2,
            "20 kill 1; 20 die ab; 100 state 0 stale; 100 lists 0 ab; 101 new b; 113 state 0 alone; "
            "113 lists 0 b"),
    HISTORY("a start waits for a TTL", 3, 3,
            "20 wipe 012; 25 state 012 stale; 25 lacks 012 1; 30 state 012 current; 49 lacks 012 1; "
            "51 lacks 012 0"),
    HISTORY("the warm-up does not run before a registry is ready", 3, 3,
            "20 cut 012 abc; 20 kill 012; 20 wipe 0; 110 wipe 12; 114 lacks 012 1; 139 lacks 012 1; "
            "139 heal; 160 state 012 current; 160 lists 012 abc"),
    HISTORY("the warm-up does not run during a pause", 1, 1,
            "20 cut 0 a; 20 wipe 0; 21 pause 0 40; 62 lacks 0 1; 89 lacks 0 1; 91 lacks 0 0"),
    HISTORY("the warm-up does not run while the majority is lost", 3, 3,
            "20 cut 012 abc; 20 wipe 012; 22 cut 0 12; 22 cut 1 2; 90 heal; 90 cut 012 abc; "
            "110 lacks 012 1; 120 lacks 012 0"),
    HISTORY("the warm-up of a registry that was alone begins with its first majority", 3, 0,
            "20 kill 012; 20 wipe 0; 25 state 0 alone; 60 lacks 0 0; 80 wipe 12; 109 lacks 012 1; "
            "112 lacks 012 0", .has_gossiper = true),
    HISTORY("a start beside a current peer does not wait", 3, 3,
            "1 lacks 012 1; 31 lacks 012 0; 40 wipe 0; 40.6 state 0 current; 40.6 lacks 0 0; "
            "40.6 lists 0 abc"),
    HISTORY("all registries wait after a partition", 3, 2,
            "20 cut 0 12ab; 20 cut 1 2ab; 20 cut 2 ab; 40 heal; 45 state 012 stale; 50 state 012 current"),
    HISTORY("a short split ends without a wait, also if it is repeated", 3, 2,
            "20 cut 0 12; 20 cut 1 2; 23.9 state 012 stale; 24 heal; 24.7 state 012 current; "
            "26 cut 0 12; 26 cut 1 2; 29.9 state 012 stale; 30 heal; 30.7 state 012 current; 45 end"),
    HISTORY("a short pause of all registries ends without a wait", 3, 2,
            "20 pause 012 4; 24.7 state 012 current; 40 end"),
    HISTORY("a majority of five resumes", 5, 2,
            "20 kill 34; 20 cut 0 12; 23.9 state 012 stale; 24 heal; 24.7 state 012 current; 40 end"),
    HISTORY("a new run does not help to resume", 3, 2,
            "20 kill 12; 24 wipe 12; 25 state 012 stale; 30 state 012 stale; 34 state 012 current"),
    HISTORY("a lapsed lease makes a resumed group stale again", 3, 2,
            "20 cut 0 12; 20 cut 1 2; 20 die b; 24 heal; 24.7 state 012 current; 30 state 012 stale; "
            "30 lists 012 ab; 34 state 012 current; 34 lists 012 a"),
    HISTORY("a group that was never current does not resume", 3, 2,
            "20 wipe 012; 24 cut 0 12; 24 cut 1 2; 28 heal; 29 state 012 stale; 38 state 012 current"),
    HISTORY("a single registry is current once its saved members have renewed", 1, 2,
            "20 start 0; 20.1 state 0 stale; 23.2 state 0 current; 23.2 lists 0 ab"),
    HISTORY("a pause resets the wait", 1, 1,
            "20 pause 0 20; 40.1 state 0 stale; 40.1 lists 0 a; 50 state 0 current"),
    HISTORY("a group resumes without a member that had expired before a pause", 1, 2,
            "10 cut b 0; 25 lists 0 a; 25 state 0 current; 26 pause 0 19; 26 freeze b 2; 27 heal; "
            "50 state 0 current; 50 lists 0 ab"),
    HISTORY("an isolated registry keeps its ring and its health", 3, 2,
            "20 cut 0 12ab; 23.1 state 0 stale; 200 state 0 stale; 200 lists 0 ab"),
    HISTORY("a stale ring loses deleted members", 3, 2,
            "20 cut 0 12ab; 60 heal; 60 cut 0 12b; 60 cut a 12; 60 delete a; 64 state 0 stale; 64 lists 0 b"),
    HISTORY("a recovered member is healthy although its checker is cut off", 3, 1,
            "17 hang a; 27 lists 012 A; 28 cut a 12; 30 hang a; 33 heal; 37 lists 012 a"),
    HISTORY("a member that dies with any one registry is checked", 3, 1,
            "20 hang a; 20 kill 0; 29.5 lists 12 A; 30 hang a; 30 start 0; 40 hang a; 40 kill 1; "
            "49.5 lists 02 A; 50 hang a; 50 start 1; 60 hang a; 60 kill 2; 69.5 lists 01 A"),
    HISTORY("one registry is current at once", 1, 1, "0.1 state 0 current; 0.1 status a 200"),
    HISTORY("a snapshot restores the ring but no lease", 1, 2,
            "20 die b; 20 start 0; 20.1 state 0 stale; 20.1 lists 0 ab; 29.2 state 0 current; 29.2 lists 0 a"),
    HISTORY("a second start waits for another TTL", 1, 2,
            "20 die b; 20 start 0; 25 start 0; 33 state 0 stale; 34.2 state 0 current; 34.2 lists 0 a"),
    HISTORY("gossiping members of a snapshot go when a majority is heard", 3, 1,
            "20 cut 0 12ag; 20 start 0; 60 state 0 stale; 60 lists 0 ag; 60 heal; 61 lists 0 a",
            .has_gossiper = true),
    HISTORY("a registry that has reached nothing is unavailable", 3, 1,
            "20 cut 0 12a; 20 wipe 0; 100 state 0 unavailable; 100 kill 12; 100 heal; 115 state 0 alone"),
    HISTORY("a gossiping member makes a survivor alone", 2, 0,
            "20 kill 1; 24 state 0 stale; 26.5 state 0 alone; 30 cut 0 g; 30.1 state 0 stale",
            .has_gossiper = true),
    HISTORY("clean departures lower the size, once each", 5, 1,
            "20 leave 4; 21 size 0123 4; 22 leave 23; 23 size 01 2; 23 state 01 current; 24 leave 1; "
            "25 size 0 1; 40 status a 200; 41 start 12; 42 size 012 3"),
    HISTORY("a registry that left does not return with a lower size", 2, 1,
            "20 leave 1; 21 cut 0 1; 21 start 1; 40 size 1 2; 40 state 1 stale; 40 state 0 current"),
    HISTORY("members that are all cut off stay listed until they are back", 3, 6,
            "20 cut 012 abcdef; 30 state 012 stale; 200 lists 012 abcdef; 200 heal; "
            "206 state 012 current; 206 lists 012 abcdef; 230 lists 012 abcdef"),
    HISTORY("a member that dies during a hold leaves one wait after the silence", 3, 6,
            "20 cut 012 abcdef; 40 die b; 60 heal; 68 state 012 stale; 68 lists 012 abcdef; "
            "73 state 012 current; 73 lists 012 acdef"),
    HISTORY("a hold ends after 15 minutes, also at a registry that has restarted", 3, 4,
            "20 die bcd; 20 freeze a 2000; 500 start 0; 920 lists 012 abcd; 931 lists 012 -; "
            "931 state 012 current"),
    HISTORY("a network that comes back twice for a moment does not use up a hold", 3, 6,
            "20 cut 012 abcdef; 20 freeze f 70; 40 heal; 43 cut 012 abcdef; 65 heal; "
            "68 cut 012 abcdef; 89 lists 012 abcdef; 90 heal; 100 lists 012 abcdef"),
    HISTORY("after a silence without an expiry, each member has one wait to return", 3, 6,
            "18.5 cut 012 abcdef; 18.5 freeze e 12; 18.5 die f; 24 heal; 30 lists 012 abcdef; "
            "30 state 012 stale; 35 lists 012 abcde; 35 state 012 current"),
    HISTORY("a single registry ends a silent host, whose member has a check and returns", 1, 2,
            "20 cut 0 a; 24.5 lists 0 b; 25 heal; 29 lists 0 ab", .kinds = {HELD}, .probes_hosts = true),
    HISTORY("a registry that has restarted during the silence prevents a verdict", 3, 3,
            "21.5 cut 012 b; 22 start 2; 29 lists 012 abc", .kinds = {0, HELD}, .probes_hosts = true),
    HISTORY("a registry that is only relayed prevents a verdict", 3, 3,
            "15 cut 1 2; 21.5 cut 01 b; 21.5 freeze b 8; 29 lists 012 abc", .kinds = {0, HELD},
            .probes_hosts = true),
    HISTORY("a deletion counts during a hold", 3, 4,
            "20 freeze bcd 100; 20 cut a 012; 40 delete a; 40 heal; 44 lists 012 bcd; 44 state 012 stale"),
    HISTORY("members on two hosts expire on time", 3, 2,
            "20 cut 012 ab; 29.2 lists 012 -; 29.2 state 012 current"),
    HISTORY("one member in six that is on time prevents a hold", 3, 6,
            "20 die bcdef; 29.2 lists 012 a; 29.2 state 012 current"),
    HISTORY("a registry that starts without its data is stale during a hold", 3, 6,
            "20 cut 012 abcdef; 40 wipe 0; 60 state 0 stale; 200 lacks 0 1; 200 lists 12 abcdef; "
            "200 heal; 214 state 012 current; 214 lists 012 abcdef"),
    HISTORY("a hold survives a restart of each registry", 3, 6,
            "20 cut 012 abcdef; 40 start 0; 42 start 1; 44 start 2; 100 lists 012 abcdef; "
            "100 start 012; 200 lists 012 abcdef; 200 state 012 stale"),
    HISTORY("a peer that loses its majority does not end the hold of a restarted registry", 3, 6,
            "20 cut 012 abcdef; 40 start 0; 45 kill 2; 45 drop 0 1; 100 lists 01 abcdef"),
    HISTORY("after a restart of all, those without data wait for the one that has it", 3, 6,
            "20 cut 012 abcdef; 20 start 0; 20 wipe 12; 100 lacks 12 1; 100 lists 0 abcdef; "
            "100 heal; 115 state 012 current; 115 lists 012 abcdef"),
    HISTORY("a registry that is alone keeps members that are all cut off", 3, 6,
            "20 kill 12; 40 state 0 alone; 40 cut 0 abcdef; 100 state 0 stale; 100 lists 0 abcdef; "
            "100 heal; 101 lists 0 abcdef; 120 state 0 alone; 120 lists 0 abcdef"),
    HISTORY("a registry whose members move to the majority keeps its ring", 3, 6,
            "20 cut 0 12; 34 lists 0 abcdef; 37 lists 0 abcdef; 80 state 0 stale; 80 lists 0 abcdef",
            .has_gossiper = true),
    HISTORY("one member that ignores 202 does not make a registry alone", 3, 6,
            "5 cut bc 12; 15 heal; 20 cut 0 12; 80 state 0 stale; 80 lists 0 abcdef", .kinds = {DEAF}),
    HISTORY("a standby that stays makes a registry alone", 3, 1,
            "20 new a; 25 kill 12; 25 die a; 45 state 0 alone; 45 port 0 80"),
    HISTORY("a registry that starts behind a narrow path is stale", 3, 1,
            "5 fill 0 100; 20 cut a 12; 20 narrow 2; 20 wipe 2; 24 state 2 stale; 40 state 2 stale; "
            "60 state 2 stale; 60 state 01 current; 60 heal; 61 state 2 current; 61 others 2 100"),
    HISTORY("a current registry whose path becomes narrow turns stale", 3, 0,
            "20 narrow 2; 25 state 2 current; 30 fill 0 100; 35 state 2 stale; 60 state 2 stale; "
            "60 heal; 61 state 2 current; 61 others 2 100"),
    HISTORY("two registries behind narrow paths do not vouch for each other", 5, 0,
            "5 fill 0 100; 20 narrow 34; 20 wipe 34; 24 state 34 stale; 60 state 34 stale; "
            "60 state 012 current; 60 heal; 61 state 34 current"),
    HISTORY("a table is relayed", 3, 1,
            "20 cut 0 2; 20 cut a 12; 60 state 012 current; 60 lists 2 A; 60 status a 200"),
    HISTORY("a copy that has missed the end of leases gets a snapshot", 3, 0,
            "5 fill 0 900; 10 cut 2 01; 200 fill 0 300; 368 heal; 369 others 012 300"),
    HISTORY("deletions reach a registry after a long partition", 3, 0,
            "5 fill 0 900; 6 others 2 900; 10 cut 2 01; 11 empty 1 600; 200 heal; 201 others 012 300"),
    HISTORY("the leases of a dead registry reach a new one", 3, 0,
            "5 fill 0 900; 10 kill 0; 20 wipe 2; 21 others 2 900; 311 others 12 900; 314 others 12 0; "
            "400 tables 12 2"),
};
/* clang-format on */

static void holds(void **state)
{
    const char *failure = world_run(*state);
    if (failure != nullptr) {
        fail_msg("%s", failure);
    }
}

/* ---- random histories ---- */

struct author {
    struct rf_random random;
    char script[4096];
    size_t size;
    double time;
    char slots[SLOTS_MAX + 1];
    char members[MEMBERS_MAX + 1];
    bool has_left;
};

static int below(struct author *author, size_t bound)
{
    return (int)rf_random_below(&author->random, bound);
}

#define PICK(author, type, ...) \
    ((const type[]){__VA_ARGS__}[below(author, sizeof((const type[]){__VA_ARGS__}) / sizeof(type))])

/* Divides `all` into two parts, the first of which is not empty. */
static void split(struct author *author, const char *all, char first[16], char second[16])
{
    const size_t chosen = (size_t)below(author, strlen(all));
    for (size_t i = 0; all[i] != '\0'; i++) {
        *(i == chosen || below(author, 2) == 0 ? first++ : second++) = all[i];
    }
    *first = *second = '\0';
}

static void add(struct author *author, const char *verb, const char *who, const char *argument)
{
    author->size +=
        (size_t)snprintf(author->script + author->size, sizeof(author->script) - author->size,
                         "%.2f %s %s %s;", author->time, verb, who, argument);
    assert_true(author->size < sizeof(author->script));
}

typedef const char *text;

static void add_registry_fault(struct author *author)
{
    char some[16], rest[16], hosts[16];
    const char one[] = {author->slots[below(author, strlen(author->slots))], '\0'};
    split(author, author->slots, some, rest);
    switch (below(author, 9)) {
    case 0:
        add(author, PICK(author, text, "kill", "start", "wipe"), some, "");
        break;
    case 1:
        add(author, PICK(author, text, "start", "replace"), one, "");
        break;
    case 2: /* several departures around a partition can form two majorities */
        add(author, author->has_left ? "kill" : "leave", one, "");
        author->has_left = true;
        break;
    case 3:
        add(author, "pause", some, PICK(author, text, "1", "2.5", "5", "20", "70"));
        break;
    case 4:
        snprintf(hosts, sizeof(hosts), "%s%sg", author->slots, author->members);
        split(author, hosts, some, rest);
        add(author, "cut", some, rest);
        break;
    case 5:
        add(author, PICK(author, text, "cut", "drop"), one, strchr(some, one[0]) ? rest : some);
        break;
    default:
        add(author, "heal", "", "");
    }
}

static void add_member_fault(struct author *author)
{
    char some[16], rest[16];
    char one[] = {author->members[below(author, strlen(author->members))], '\0'};
    split(author, author->slots, some, rest);
    switch (below(author, 13)) {
    case 0:
        add(author, "cut", one, some);
        break;
    case 1:
        add(author, "delay", one, PICK(author, text, "2", "8", "30"));
        break;
    case 2:
        add(author, "hang", "a", "");
        break;
    case 3:
        add(author, "delete", one, "");
        author->time += 0.5;
        add(author, "again", one, "");
        break;
    case 4:
        add(author, "freeze", one, PICK(author, text, "2", "7", "20"));
        break;
    case 5:
        add(author, "warm", "a", PICK(author, text, "5", "20", "1000"));
        break;
    default:
        one[0] = (char)(one[0] - below(author, 2) * ('a' - 'A'));
        add(author, PICK(author, text, "die", "delete", "delete", "new", "again", "reset", "drain"),
            one, "");
    }
}

/* The history ends healed, with everything started again or with one survivor. */
static void write_history(struct author *author, uint64_t seed, bool probes_hosts,
                          struct setup *setup)
{
    *author = (struct author){.random = {seed}, .time = 5};
    *setup = (struct setup){
        .script = author->script, .has_gossiper = seed % 4 == 0, .probes_hosts = probes_hosts};
    setup->slots_count = PICK(author, int, 1, 2, 3, 3, 5);
    setup->members_count = probes_hosts ? MEMBERS_MAX : PICK(author, int, 0, 1, 3, 6, 6);
    memcpy(author->slots, "01234", (size_t)setup->slots_count);
    memcpy(author->members, "abcdef", (size_t)setup->members_count);
    for (int i = 0; i < setup->members_count; i++) {
        setup->kinds[i] = PICK(author, unsigned, 0, ROUND_ROBIN, HELD);
        setup->kinds[i] |= setup->kinds[i] == HELD ? 0 : PICK(author, unsigned, 0, UNNUMBERED);
        setup->kinds[i] |= PICK(author, unsigned, 0, 0, 0, DEAF);
    }
    for (int i = 0; i < HOSTS_COUNT; i++) {
        setup->skew_ms[i] = below(author, 6000) - 3000;
    }
    setup->skew_ms[0] += PICK(author, int, 0, 0, 30000, -30000);
    const bool is_large = setup->members_count == 0; /* long, with tables of several batches */
    while (author->time < (is_large ? 400 : 90)) {
        author->time += PICK(author, double, 0.25, 0.5, 1, 2, 3, 5, 12) * (is_large ? 2 : 1);
        if (probes_hosts && below(author, 4) == 0) {
            const char one[] = {author->members[below(author, MEMBERS_MAX)], '\0'};
            add(author, "cut", one, author->slots);
        } else if (below(author, 24) < 14) {
            add_registry_fault(author);
        } else if (!is_large) {
            add_member_fault(author);
        } else {
            const char one[] = {author->slots[below(author, strlen(author->slots))], '\0'};
            const char *verb = PICK(author, text, "fill", "empty");
            add(author, verb, one, PICK(author, text, "10", "300", "700"));
        }
    }
    author->time += 1;
    add(author, "heal", "", "");
    const bool has_survivor = below(author, 3) == 0;
    add(author, has_survivor ? "kill" : "start", author->slots + has_survivor, "");
    author->time += PICK(author, double, 30, 30, 80);
    add(author, "end", "", "");
}

static uint64_t setting(const char *name, uint64_t fallback)
{
    const char *value = getenv(name);
    return value != nullptr ? strtoull(value, nullptr, 10) : fallback;
}

static void run_random_histories(bool probes_hosts)
{
    const uint64_t first = setting("RF_SIM_SEED", 0);
    const uint64_t count = setting("RF_SIM_SEEDS", getenv("RF_SIM_SEED") != nullptr ? 1 : 40);
    unsigned failures_count = 0;
    for (uint64_t seed = first; seed < first + count; seed++) {
        struct author author;
        struct setup setup;
        write_history(&author, seed, probes_hosts, &setup);
        const char *failure = world_run(&setup);
        if (failure != nullptr) {
            failures_count++;
            print_message("RF_SIM_SEED=%llu: %s\n  %d registries, %d members: %s\n",
                          (unsigned long long)seed, failure, setup.slots_count, setup.members_count,
                          setup.script);
        }
    }
    for (enum bound bound = 0; bound < BOUNDS_COUNT; bound++) {
        print_message("%-18s at most %5d ms\n", bound_names[bound], worst_ms[bound]);
    }
    assert_int_equal(failures_count, 0);
}

static void random_histories_keep_the_bounds(void **)
{
    run_random_histories(false);
    verdicts_count = 0;
    run_random_histories(true);
    print_message("with host probes, %d verdicts were checked\n", verdicts_count);
    assert_true(verdicts_count > 0 || getenv("RF_SIM_SEED") != nullptr);
}

int main(void)
{
    constexpr int COUNT = RF_COUNTOF(histories);
    struct CMUnitTest tests[COUNT + 1] = {[COUNT] =
                                              cmocka_unit_test(random_histories_keep_the_bounds)};
    for (size_t i = 0; i < COUNT; i++) {
        tests[i] = (struct CMUnitTest){
            .name = histories[i].name, .test_func = holds, .initial_state = &histories[i].setup};
    }
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
