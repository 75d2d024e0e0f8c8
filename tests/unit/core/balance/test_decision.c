/* SPDX-License-Identifier: MIT
 *
 * Holds the mean and the decision to tests/vectors/rebalancing, as the other libraries are.
 */
#include "core/balance/decision.h"

#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

constexpr int ITEMS_MAX = 128;

static int load_vectors(void **state)
{
    *state = json_load_file(RF_TESTS_DIR "/vectors/rebalancing/decisions.json", 0, nullptr);
    return *state != nullptr ? 0 : -1;
}

static int free_vectors(void **state)
{
    json_decref(*state);
    return 0;
}

static double field(const json_t *object, const char *name)
{
    assert_true(json_is_number(json_object_get(object, name)));
    return json_number_value(json_object_get(object, name));
}

static double item(const json_t *lists, size_t list, size_t index)
{
    assert_true(list < ITEMS_MAX);
    return json_number_value(json_array_get(json_array_get(lists, list), index));
}

static struct rf_load_report report_at(const json_t *pairs, size_t index)
{
    return (struct rf_load_report){item(pairs, index, 0), (uint32_t)item(pairs, index, 1)};
}

static void means_are_those_of_the_vectors(void **state)
{
    const json_t *cases = json_object_get(*state, "means");
    assert_int_not_equal(json_array_size(cases), 0);
    for (size_t i = 0; i < json_array_size(cases); i++) {
        const json_t *vector = json_array_get(cases, i);
        const json_t *pairs = json_object_get(vector, "reports");
        struct rf_load_report reports[ITEMS_MAX];
        for (size_t at = 0; at < json_array_size(pairs); at++) {
            reports[at] = report_at(pairs, at);
        }
        const double error = rf_load_mean(reports, json_array_size(pairs)) - field(vector, "mean");
        assert_true(error > -1e-9 && error < 1e-9);
    }
}

static void decisions_are_those_of_the_vectors(void **state)
{
    const json_t *cases = json_object_get(*state, "decisions");
    assert_int_not_equal(json_array_size(cases), 0);
    for (size_t i = 0; i < json_array_size(cases); i++) {
        const json_t *vector = json_array_get(cases, i);
        const json_t *pairs = json_object_get(vector, "peers");
        const json_t *lists = json_object_get(vector, "points");
        struct rf_decision_peer peers[ITEMS_MAX];
        struct rf_decision_point points[ITEMS_MAX];
        for (size_t at = 0; at < json_array_size(pairs); at++) {
            peers[at] = (struct rf_decision_peer){.report = report_at(pairs, at)};
        }
        for (size_t at = 0; at < json_array_size(lists); at++) {
            points[at] = (struct rf_decision_point){
                (uint32_t)item(lists, at, 0), item(lists, at, 1) > 0, item(lists, at, 2),
                (size_t)item(lists, at, 3), item(lists, at, 1) > 1};
        }
        struct rf_decision decision = {.mean = field(vector, "mean"),
                                       .load = field(vector, "load"),
                                       .noise = field(vector, "noise"),
                                       .weight = (uint32_t)field(vector, "weight"),
                                       .start = (uint32_t)field(vector, "start"),
                                       .has_recalled =
                                           json_is_true(json_object_get(vector, "recalled")),
                                       .points = points,
                                       .points_count = json_array_size(lists),
                                       .peers = peers};
        uint32_t numbers[ITEMS_MAX];
        const size_t count = rf_decide(&decision, numbers);
        json_t *found = json_array();
        for (size_t at = 0; at < count; at++) {
            assert_int_equal(json_array_append_new(found, json_integer(numbers[at])), 0);
        }
        if (!json_equal(found, json_object_get(vector, "numbers"))) {
            fail_msg("%s", json_string_value(json_object_get(vector, "name")));
        }
        json_decref(found);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(means_are_those_of_the_vectors),
        cmocka_unit_test(decisions_are_those_of_the_vectors),
    };
    return cmocka_run_group_tests(tests, load_vectors, free_vectors);
}
