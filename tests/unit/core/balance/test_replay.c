/* SPDX-License-Identifier: MIT
 *
 * Simulates groups under load that changes. Without arguments it tests them with generated bursts.
 *
 * With the arguments TABLE [MEMBERS [SEEDS]], it replays recorded load, and prints the means of the
 * figures. The table begins with "# interval_s SECONDS intervals COUNT". Each other line has a key
 * and COUNT numbers of requests, separated by tabs. An empty field is 0.
 */
#include <err.h>

#include "simulation.h"

constexpr int ROUND_S = 10;
constexpr int WINDOW = 30;        /* rounds, over which a peak is measured */
constexpr int FLAP_INTERVAL = 24; /* rounds */
constexpr int HOURS_MIN = 5;      /* of a table, so that each figure has at least one hour */
constexpr int INTERVALS_MAX = 1000000;
constexpr int SEEDS_MAX = 1000;

static struct {
    size_t keys_count, intervals_count, interval_s;
    double *requests[KEYS_MAX]; /* by key and interval */
} table;

enum situation { PLAIN, LATE, COLD, FAILING, FLAPPING, FLAPPING_OFTEN, SITUATIONS };

static const char *const situation_names[] = {
    "plain",          "reports are 20 s late", "keys are cold for 5 min",
    "one fails fast", "one flaps every 4 min", "one flaps every minute"};

/* A peak is the load of the busiest member in a window, over the mean without cold keys' costs. */
struct figures {
    double median, p95; /* of the peaks, after the first hour */
    double moved;       /* of the recent load in an hour, after the first hour */
    double first_share; /* of the requests that member 0 gets, after the fourth hour */
};

/* ---- tables ---- */

static double *add_key(void)
{
    double *requests = calloc(table.intervals_count, sizeof(requests[0]));
    assert_non_null(requests);
    table.requests[table.keys_count++] = requests;
    return requests;
}

static size_t read_number(const char *name, const char *text, size_t min, size_t max)
{
    char *end;
    const size_t number = strtoul(text, &end, 10);
    if (*end != '\0' || number < min || number > max) {
        errx(2, "%s '%s': expected %zu..%zu", name, text, min, max);
    }
    return number;
}

static void read_key(char *line)
{
    if (table.keys_count == KEYS_MAX) {
        errx(2, "the table has more than %d keys; keep only the largest", KEYS_MAX);
    }
    line[strcspn(line, "\r\n")] = '\0';
    const char *key = strsep(&line, "\t");
    double *requests = add_key();
    size_t count = 0;
    while (line != nullptr && count < table.intervals_count) {
        requests[count++] = (double)read_number(key, strsep(&line, "\t"), 0, UINT32_MAX);
    }
    if (line != nullptr || count < table.intervals_count) {
        errx(2, "key '%s': expected %zu counts, each after a tab", key, table.intervals_count);
    }
}

static void read_table(const char *path)
{
    char seconds[16];
    char count[16];
    FILE *file = fopen(path, "re");
    if (file == nullptr) {
        err(2, "%s", path);
    }
    if (fscanf(file, "# interval_s %15s intervals %15s ", seconds, count) != 2) {
        errx(2, "%s: expected '# interval_s SECONDS intervals COUNT' in the first line", path);
    }
    table.interval_s = read_number("interval_s", seconds, 1, 3600);
    table.intervals_count =
        read_number("intervals", count, HOURS_MIN * 3600 / table.interval_s, INTERVALS_MAX);
    char *line = nullptr;
    size_t capacity = 0;
    while (getline(&line, &capacity, file) > 0) {
        read_key(line);
    }
    free(line);
    (void)fclose(file); /* it was only read */
}

/* Each key has a log-normal rate, and ten times that rate in about one minute of forty. */
static int generate_bursts(void **)
{
    sim.random.state = 1;
    table.interval_s = 60;
    table.intervals_count = 8 * 60;
    while (table.keys_count < 100) {
        double *requests = add_key();
        const double rate = 100 * exp(normal());
        for (size_t i = 0; i < table.intervals_count; i++) {
            requests[i] = uniform() < 0.025 ? 10 * rate : rate;
        }
    }
    return 0;
}

/* ---- replaying ---- */

static double requests_in(size_t key, size_t round)
{
    double sum = 0;
    for (size_t second = round * ROUND_S; second < (round + 1) * ROUND_S; second++) {
        sum += table.requests[key][second / table.interval_s];
    }
    return sum / (double)table.interval_s;
}

/* Member 0 fails from the third hour on, or is out of the ring for one round at a time. */
static void disturb(enum situation situation, size_t round)
{
    struct member *member = &sim.members[0];
    member->fails_fast = situation == FAILING && round >= 2 * HOUR;
    member->listed.is_unhealthy = (situation == FLAPPING && round % FLAP_INTERVAL == 0) ||
                                  (situation == FLAPPING_OFTEN && round % (FLAP_INTERVAL / 4) == 0);
}

struct window {
    double loads[MEMBERS_MAX];
    double requests, first_requests, moved;
};

/* `recent` has each key's requests in about the last window. */
static void replay_round(size_t round, double *recent, struct window *window)
{
    static size_t owners[KEYS_MAX];
    double recent_sum = 0;
    for (size_t i = 0; i < table.keys_count; i++) {
        struct key *key = &sim.keys[i];
        const double requests = requests_in(i, round);
        key->share = requests / (REQUESTS * (double)sim.scenario.members_count);
        window->loads[key->owner] += requests * cost_factor(key);
        window->requests += requests;
        window->first_requests += key->owner == 0 ? requests : 0;
        recent[i] += requests - recent[i] / WINDOW;
        recent_sum += recent[i];
        owners[i] = key->owner;
    }
    run_round();
    for (size_t i = 0; i < table.keys_count && recent_sum > 0; i++) {
        window->moved += sim.keys[i].owner != owners[i] ? recent[i] / recent_sum : 0;
    }
}

static double peak_of(const struct window *window)
{
    double most = 0;
    for (size_t i = 0; i < sim.scenario.members_count; i++) {
        most = fmax(most, window->loads[i]);
    }
    return most > 0 ? most * (double)sim.scenario.members_count / window->requests : 1;
}

static int compare_doubles(const void *left, const void *right)
{
    const double a = *(const double *)left;
    const double b = *(const double *)right;
    return (a > b) - (a < b);
}

/* Replays the table in the group that has been started. */
static struct figures replay(enum situation situation)
{
    const size_t windows_count = table.intervals_count * table.interval_s / ROUND_S / WINDOW;
    double *peaks = calloc(windows_count, sizeof(peaks[0]));
    double recent[KEYS_MAX] = {};
    struct window sum = {};
    size_t count = 0;
    assert_non_null(peaks);
    for (size_t first = 0; first < windows_count * WINDOW; first += WINDOW) {
        struct window window = {};
        for (size_t round = first; round < first + WINDOW; round++) {
            disturb(situation, round);
            replay_round(round, recent, &window);
        }
        if (first >= HOUR) {
            peaks[count++] = peak_of(&window);
            sum.moved += window.moved;
        }
        if (first >= 4 * HOUR) {
            sum.requests += window.requests;
            sum.first_requests += window.first_requests;
        }
    }
    qsort(peaks, count, sizeof(peaks[0]), compare_doubles);
    const struct figures figures = {.median = peaks[count / 2],
                                    .p95 = peaks[count * 95 / 100],
                                    .moved = sum.moved * HOUR / (double)(count * WINDOW),
                                    .first_share = sum.first_requests / fmax(1, sum.requests)};
    free(peaks);
    return figures;
}

/* Prints and returns the means of several seeds. Each seed gives the keys other positions. */
static struct figures measure(enum situation situation, size_t members_count, unsigned seeds_count,
                              bool rebalances)
{
    const struct scenario scenario = {.members_count = members_count,
                                      .keys_count = table.keys_count,
                                      .late_rounds = situation == LATE ? LATE_MAX : 0,
                                      .cold_rounds = situation == COLD ? WINDOW : 0};
    struct figures means = {};
    for (unsigned seed = 1; seed <= seeds_count; seed++) {
        start(scenario, seed);
        for (size_t i = 0; i < members_count; i++) {
            sim.members[i].listed.is_rebalancing_off = !rebalances;
        }
        const struct figures figures = replay(situation);
        means.median += figures.median / seeds_count;
        means.p95 += figures.p95 / seeds_count;
        means.moved += figures.moved / seeds_count;
        means.first_share += figures.first_share / seeds_count;
    }
    finish();
    printf("%-24s peak %.2f, p95 %.2f, moved %5.1f %% an hour, member 0 has %.1f %%\n",
           rebalances ? situation_names[situation] : "without rebalancing", means.median, means.p95,
           100 * means.moved, 100 * means.first_share);
    return means;
}

/* ---- tests ---- */

static void short_bursts_move_little_load(void **)
{
    const struct figures ring = measure(PLAIN, 5, 1, false);
    const struct figures plain = measure(PLAIN, 5, 1, true);
    const struct figures cold = measure(COLD, 5, 1, true);
    assert_true(plain.median < 0.9 * ring.median && plain.moved < 0.25);
    assert_true(cold.p95 < ring.p95 && cold.moved < 0.25);
}

static void a_member_that_fails_fast_does_not_collect_requests(void **)
{
    assert_true(measure(FAILING, 5, 1, true).first_share <
                1.15 * measure(PLAIN, 5, 1, false).first_share);
}

static void a_flapping_member_does_not_stop_rebalancing(void **)
{
    const double limit = 0.9 * measure(PLAIN, 5, 2, false).median;
    assert_true(measure(FLAPPING, 5, 2, true).median < limit);
    assert_true(measure(FLAPPING_OFTEN, 5, 2, true).median < limit);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(short_bursts_move_little_load),
        cmocka_unit_test(a_member_that_fails_fast_does_not_collect_requests),
        cmocka_unit_test(a_flapping_member_does_not_stop_rebalancing),
    };
    if (argc == 1) {
        return cmocka_run_group_tests(tests, generate_bursts, nullptr);
    }
    const size_t members_count = argc > 2 ? read_number("members", argv[2], 2, MEMBERS_MAX) : 5;
    const unsigned seeds = argc > 3 ? (unsigned)read_number("seeds", argv[3], 1, SEEDS_MAX) : 6;
    read_table(argv[1]);
    (void)measure(PLAIN, members_count, seeds, false);
    for (enum situation situation = 0; situation < SITUATIONS; situation++) {
        (void)measure(situation, members_count, seeds, true);
    }
    return 0;
}
