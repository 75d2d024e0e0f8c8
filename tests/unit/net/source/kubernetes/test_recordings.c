/* SPDX-License-Identifier: MIT
 *
 * Watches of Kubernetes 1.34.3, replayed with their timing into a member table. The pods that own
 * keys must be those of expected.json. The recordings cover publishNotReadyAddresses, dual stack,
 * reshuffles, a deleted slice, null ports, and panic mode when all nodes are lost.
 */
#include <glob.h>

#include "core/catalog/member_table.h"
#include "rig.h"

#define DIRECTORY RF_TESTS_DIR "/vectors/kubernetes/"

static struct rf_member_table *table;
static json_t *rings; /* the successive lists of pods with keys */
static json_t *last;  /* their addresses */

static void record_ring(const struct rf_group_state *group)
{
    rf_member_table_mark(table);
    RF_TREE_EACH(struct rf_member, reported, group->members) {
        struct rf_member member = *reported;
        member.output = nullptr;
        assert_true(rf_member_table_put(table, &member, nullptr) >= 0);
    }
    (void)rf_member_table_sweep(table);
    assert_true(rf_member_table_update_panic(table, nullptr, nullptr));

    json_t *ring = json_array();
    json_object_clear(last);
    RF_TREE_EACH(struct rf_member, reported, group->members) {
        struct rf_member member = *rf_member_table_find(table, reported->group, reported->id);
        if (rf_member_is_in_ring(&member)) {
            json_array_append_new(ring, json_string(member.id));
            json_object_set_new(last, member.id, json_string(member.addr));
        }
    }
    if (!json_equal(ring, json_array_get(rings, json_array_size(rings) - 1))) {
        json_array_append(rings, ring);
    }
    json_decref(ring);
}

/* The recordings have no Services, so their slices must not claim to have their labels from one. */
static char *without_controller(char *text)
{
    for (char *at = text; (at = strstr(at, "endpointslice-controller")) != nullptr;) {
        *at = 'x';
    }
    return text;
}

/* The events before the first bookmark are the list. */
static void list(FILE *file)
{
    json_t *items = json_array();
    json_t *page = nullptr;
    for (unsigned ms; page == nullptr && fscanf(file, "%u\t", &ms) == 1;) {
        json_t *event = json_loadf(file, JSON_DISABLE_EOF_CHECK, nullptr);
        json_t *object = json_object_get(event, "object");
        if (strcmp(rf_kubernetes_text(event, "type"), "BOOKMARK") == 0) {
            page = json_pack("{sssOso}", "kind", "EndpointSliceList", "metadata",
                             json_object_get(object, "metadata"), "items", items);
        } else {
            json_array_append(items, object);
        }
        json_decref(event);
    }
    char *text = json_dumps(page, 0);
    list_and_watch(without_controller(text));
    free(text);
    json_decref(page);
}

static void watch(FILE *file)
{
    char *line = nullptr;
    size_t capacity = 0;
    const uint64_t start_ns = rig.now_ns;
    for (unsigned ms; fscanf(file, "%u\t", &ms) == 1 && getline(&line, &capacity, file) > 0;) {
        rig.now_ns = start_ns + ms * RF_MS;
        pass_ms(0);
        receive(DATA, without_controller(line));
    }
    free(line);
    pass_ms(RF_KUBERNETES_HOLD_MS);
}

static void check_changes(FILE *file, const json_t *expected)
{
    assert_int_equal(rf_member_table_new(RF_PLACEMENT_SPEC(RF_PLACEMENT_V2), &table, nullptr), 0);
    json_t *actual =
        json_pack("{soso}", "rings", rings = json_array(), "last", last = json_object());
    rig.on_put = record_ring;
    list(file);
    if (rig.puts_count == 0) {
        json_array_append_new(rings, json_array());
    }
    watch(file);
    assert_false(rf_reflector_is_cancelled(rig.reflector, DATA));
    if (!json_equal(actual, expected)) {
        fail_msg("got %s", json_dumps(actual, 0));
    }
    json_decref(actual);
    rf_member_table_free(table);
}

/* An error arrives under status 200. The members stay, and a list follows. */
static void check_error(FILE *file)
{
    list_and_watch(PAGE(1, "", SLICE("s", 1, POD("a"))));
    watch(file);
    assert_true(rf_reflector_is_cancelled(rig.reflector, DATA));
    end(DATA, 200, nullptr);
    assert_string_equal(begin(DATA), "limit=32");
    assert_string_equal(rig.web, "a");
}

static void test_every_recording(void **)
{
    json_t *expected = json_load_file(DIRECTORY "expected.json", 0, nullptr);
    glob_t found;
    assert_int_equal(glob(DIRECTORY "*.tsv", 0, nullptr, &found), 0);
    size_t errors_count = 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *name = found.gl_pathv[i] + strlen(DIRECTORY);
        print_message("%s\n", name);
        FILE *file = fopen(found.gl_pathv[i], "r");
        assert_non_null(file);
        rig_init(nullptr);
        if (strncmp(name, "error-", strlen("error-")) == 0) {
            errors_count++;
            check_error(file);
        } else {
            check_changes(file, json_object_get(expected, name));
        }
        rig_fini();
        assert_int_equal(fclose(file), 0);
    }
    assert_int_equal(found.gl_pathc - errors_count, json_object_size(expected));
    globfree(&found);
    json_decref(expected);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_recording)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
