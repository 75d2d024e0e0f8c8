/* SPDX-License-Identifier: MIT
 *
 * test_scenarios.c - runs tests/vectors/lifecycle. docs/internals/lifecycle.md has the grammar.
 */
#include <errno.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "client/c/member/lifecycle/lifecycle.h"
#include "core/base/clock.h"

constexpr int LINE_SIZE = 512;
constexpr int WORDS_MAX = 16;

static const char *const phases[] = {"reading",    "joining", "serving",
                                     "announcing", "leaving", "left"};
static const char *const outcomes[] = {"clean", "unconfirmed", "crashed"};
static const char *const failures[] = {"error", "timeout", "never-passed", nullptr};
static const char *const peers[] = {"established", "new",    "not-found",
                                    "unavailable", "denied", nullptr};

static struct rf_lifecycle life;
static uint64_t now_ns, wake_ns;

/* ---- lists of words, which end with NULL ---- */

static void split(char *text, const char *separators, char *ret_words[WORDS_MAX])
{
    char *rest;
    for (size_t i = 0;
         (ret_words[i] = strtok_r(i == 0 ? text : nullptr, separators, &rest)) != nullptr; i++) {
        assert_true(i + 1 < WORDS_MAX);
    }
}

static int index_of(const char *const *words, const char *word)
{
    for (int i = 0; words[i] != nullptr; i++) {
        if (strcmp(words[i], word) == 0) {
            return i;
        }
    }
    return -1;
}

static bool has(char **words, const char *word)
{
    return index_of((const char *const *)words, word) >= 0;
}

static bool is(char **words, const char *first)
{
    return strcmp(words[0], first) == 0;
}

/* Returns what follows `prefix` in a word, or NULL. */
static const char *value(char **words, const char *prefix)
{
    for (; *words != nullptr; words++) {
        if (strncmp(*words, prefix, strlen(prefix)) == 0) {
            return *words + strlen(prefix);
        }
    }
    return nullptr;
}

static int32_t number(char **words, const char *prefix, int32_t otherwise)
{
    const char *text = value(words, prefix);
    if (text == nullptr) {
        return otherwise;
    }
    return strcmp(text, "default") == 0 || strcmp(text, "none") == 0
               ? -1
               : (int32_t)strtol(text, nullptr, 10);
}

static uint64_t duration_ns(char **words, const char *prefix, int32_t otherwise_ms)
{
    return (uint64_t)number(words, prefix, otherwise_ms) * RF_MS;
}

/* ---- commands ---- */

static void start(char **words)
{
    const struct rf_lifecycle_options options = {
        .weight = number(words, "weight=", RF_WEIGHT_BY_DEFAULT),
        .is_exclusive = has(words, "exclusive"),
        .has_cache_handover = has(words, "handover"),
        .limit_ns = 10 * RF_S,
        .slow_start_ns = duration_ns(words, "slow-start=", 0),
        .starts_unhealthy = has(words, "unhealthy"),
    };
    rf_lifecycle_init(&life, options);
    life.transfers = (struct rf_lifecycle_transfers){.missing_copies_count = 1, .status = "empty"};
    now_ns = 1;
}

static void add_member(char **words)
{
    struct rf_member member = {
        .weight = has(words, "ring") ? 1 : 0,
        .state = has(words, "ring") ? RF_MEMBER_ALIVE : RF_MEMBER_DRAINING,
        .reason = has(words, "drained") ? RF_REASON_DRAINED : RF_REASON_REGISTERED,
        .is_unhealthy = has(words, "unhealthy"),
        .in_panic = has(words, "ring"),
    };
    char meta[RF_META_TEXT_SIZE];
    const int32_t next_weight = number(words, "next=", RF_NO_NEXT_WEIGHT);
    assert_int_equal(rf_meta_add_next_weight(nullptr, next_weight, meta, &member.meta, nullptr), 0);
    assert_int_equal(rf_member_is_in_ring(&member), has(words, "ring"));
    rf_lifecycle_group_add(&life.group, &member, is(words, "self") || is(words, "same-id"),
                           is(words, "self"));
}

static void set_group(char **words)
{
    life.group = (struct rf_lifecycle_group){.is_unknown = has(words, "unknown"),
                                             .is_unusable = has(words, "unusable")};
    if (life.group.is_unknown || life.group.is_unusable) {
        return;
    }
    life.group.has_copy = true;
    life.group.registry = (uint64_t)number(words, "registry=", 1);
    life.group.default_weight = (uint32_t)number(words, "default=", 1000);
    for (; *words != nullptr; words++) {
        char *parts[WORDS_MAX];
        split(*words, ",", parts);
        if (strchr(parts[0], '=') == nullptr) {
            add_member(parts);
        }
    }
}

static void set_transfers(char **words)
{
    life.transfers.missing_copies_count = has(words, "copies") ? 0 : 1;
    life.transfers.is_founded = has(words, "founded");
    life.transfers.has_keys = has(words, "keys");
    life.transfers.is_on_trial = has(words, "trial");
    life.transfers.is_trying = has(words, "trying");
    const char *problem = value(words, "problem=");
    snprintf(life.transfers.problem, sizeof(life.transfers.problem), "%s",
             problem != nullptr ? problem : "");
    const char *status = value(words, "status=");
    if (status != nullptr) {
        snprintf(life.transfers.status, sizeof(life.transfers.status), "%s", status);
    }
}

static void report_event(char **words)
{
    struct rf_weights weights = life.fields.weights;
    weights.weight = number(words, "weight=", weights.weight);
    if (is(words, "stored") || is(words, "standby")) {
        rf_lifecycle_stored(&life, weights, is(words, "standby"));
    } else if (is(words, "refused")) {
        rf_lifecycle_refused(&life, weights);
    } else if (is(words, "lost")) {
        rf_lifecycle_lost(&life);
    } else if (is(words, "deleted")) {
        rf_lifecycle_deleted(&life);
    } else if (is(words, "group")) {
        set_group(words + 1);
    } else if (is(words, "transfers")) {
        set_transfers(words);
    } else if (is(words, "read")) {
        const struct rf_lifecycle_read read = {(enum rf_read_peers)index_of(peers, words[1]),
                                               has(words, "drained"), has(words, "kept"),
                                               has(words, "large") ? 1000 : 0,
                                               (uint32_t)number(words, "default=", 0)};
        rf_lifecycle_set_read(&life, read);
    } else if (is(words, "pause")) {
        now_ns += duration_ns(words + 1, "", 0);
    } else {
        assert_string_equal(words[0], "register");
    }
}

/* It takes only the steps that the lifecycle has asked for. */
static void wait_until(uint64_t end_ns)
{
    while (wake_ns <= end_ns) {
        wake_ns = rf_lifecycle_step(&life, wake_ns);
    }
    now_ns = end_ns;
}

static int apply(char **words)
{
    if (is(words, "wait")) {
        wait_until(now_ns + duration_ns(words + 1, "", 0));
        return 0;
    }
    const int32_t argument = number(words + 1, "", 0);
    int code = 0;
    if (is(words, "set-weight") || is(words, "hand-over")) {
        code = rf_lifecycle_set_weight(&life, argument, is(words, "hand-over"), nullptr);
    } else if (is(words, "set-next")) {
        code = rf_lifecycle_set_next_weight(&life, argument, nullptr);
    } else if (is(words, "healthy")) {
        rf_lifecycle_set_health(&life, (struct rf_own_health){});
    } else if (is(words, "unhealthy")) {
        const enum rf_failure failure = (enum rf_failure)index_of(failures, words[1]);
        rf_lifecycle_set_health(&life, (struct rf_own_health){true, failure, ""});
    } else if (is(words, "load")) {
        life.report.load = (uint64_t)argument;
    } else if (is(words, "leave")) {
        rf_lifecycle_leave(&life, duration_ns(words, "drain=", 2000),
                           duration_ns(words, "timeout=", 3000));
    } else if (is(words, "close")) {
        rf_lifecycle_close(&life);
    } else {
        report_event(words);
    }
    wake_ns = rf_lifecycle_step(&life, now_ns);
    return code;
}

/* ---- results ---- */

static void describe(char text[LINE_SIZE], char *ret_words[WORDS_MAX], bool is_initial)
{
    const struct rf_lifecycle_fields *fields = &life.fields;
    char weight[16] = "default";
    char next[16] = "none";
    if (fields->weights.weight >= 0) {
        snprintf(weight, sizeof(weight), "%d", fields->weights.weight);
    }
    if (fields->weights.next_weight >= 0) {
        snprintf(next, sizeof(next), "%d", fields->weights.next_weight);
    }
    snprintf(text, LINE_SIZE,
             "%s weight=%s next=%s percent=%u status=%s problem=%s health=%s load=%u "
             "refused=%s reads=%s incomplete=%u outcome=%s",
             phases[life.phase], weight, next, fields->weights.slow_start_percent,
             fields->status[0] != '\0' ? fields->status : "none",
             fields->problem[0] != '\0' ? fields->problem : "none",
             fields->health.is_unhealthy ? failures[fields->health.failure] : "passing",
             (unsigned)fields->report.load, life.is_refused ? "true" : "false",
             rf_lifecycle_needs_reads(&life) && !is_initial ? "true" : "false",
             life.incomplete_count, life.phase == RF_PHASE_LEFT ? outcomes[life.outcome] : "none");
    split(text, " ", ret_words);
}

/* Writes the command's error and all that it has changed, with a space before each word. */
static void run(char **words, char ret_changes[LINE_SIZE])
{
    char texts[2][LINE_SIZE];
    char *before[WORDS_MAX];
    char *after[WORDS_MAX];
    if (is(words, "register")) {
        start(words);
    }
    describe(texts[0], before, is(words, "register"));
    const int code = apply(words);
    describe(texts[1], after, false);
    char *end = stpcpy(ret_changes, code == 0            ? ""
                                    : code == -ESHUTDOWN ? " error=closed"
                                                         : " error=invalid");
    for (size_t i = 0; after[i] != nullptr; i++) {
        if (strcmp(before[i], after[i]) != 0) {
            end = stpcpy(stpcpy(end, " "), after[i]);
        }
    }
}

static void run_file(const char *path)
{
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    char line[LINE_SIZE];
    for (int line_number = 1; fgets(line, sizeof(line), file) != nullptr; line_number++) {
        line[strcspn(line, "#\n")] = '\0';
        const char *expected = "";
        char *arrow = strstr(line, "->");
        if (arrow != nullptr) {
            *arrow = '\0';
            expected = arrow + 2;
        }
        char *words[WORDS_MAX];
        char changes[LINE_SIZE] = "";
        split(line, " ", words);
        if (words[0] != nullptr) {
            run(words, changes);
        }
        if (strcmp(changes, expected) != 0) {
            fail_msg("%s:%d: got '%s', expected '%s'", path, line_number, changes, expected);
        }
    }
    assert_int_equal(fclose(file), 0);
}

static void all_scenarios_pass(void **)
{
    glob_t paths;
    assert_int_equal(glob(RF_TESTS_DIR "/vectors/lifecycle/*.txt", 0, nullptr, &paths), 0);
    for (size_t i = 0; i < paths.gl_pathc; i++) {
        run_file(paths.gl_pathv[i]);
    }
    globfree(&paths);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(all_scenarios_pass)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
