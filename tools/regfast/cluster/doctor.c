/* SPDX-License-Identifier: MIT
 *
 * doctor.c - regfast doctor asks all registries, and prints what is wrong and how to fix it.
 *
 * It works in rounds, until one finds no problem or -wait is over. So a restart or a change that is
 * still propagating raises no alarm, and a healthy cluster takes one round.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "client/connection/credentials.h"
#include "core/base/clock.h"
#include "core/base/grow.h"
#include "core/base/thread.h"
#include "core/value/entries.h"
#include "tools/regfast/cluster/checks.h"
#include "tools/regfast/print/failure.h"

enum { ROUND_INTERVAL_MS = 500 };

/* An entry of -registries. All are asked, because each side of a split knows only itself. */
struct seed {
    const struct cli_options *options;
    char addr[2 * REGFAST_NAME_SIZE];
    struct regfast_member_list *list; /* of registry-group; NULL: see `code` and `error` */
    char error[REGFAST_ERROR_SIZE];
    int code;
};

struct doctor {
    struct cli_cluster cluster;
    struct seed *seeds;
    size_t seeds_count;
    size_t seeds_capacity;
    struct cli_findings findings; /* of the last round */
    bool has_baseline;            /* the last round has checked the groups */
};

static int read_seeds(struct doctor *doctor)
{
    const struct cli_options *options = doctor->cluster.options;
    struct rf_entries entries = rf_entries(options->server);
    const char *entry;
    size_t size;
    while (rf_entries_next(&entries, &entry, &size, NULL) == 1) {
        if (!RF_GROW(doctor->seeds, doctor->seeds_count, doctor->seeds_capacity)) {
            return rf_cli_fail(-ENOMEM, "out of memory for -registries");
        }
        struct seed *seed = &doctor->seeds[doctor->seeds_count++];
        *seed = (struct seed){.options = options};
        (void)snprintf(seed->addr, sizeof(seed->addr), "%.*s", (int)size, entry);
    }
    return CLI_OK;
}

static void *ask_seed(void *context)
{
    struct seed *seed = context;
    struct regfast_client *client;
    regfast_member_list_free(seed->list);
    seed->list = NULL;
    seed->code = rf_cli_open_registry(seed->options, seed->addr, &client, seed->error);
    if (seed->code == 0) {
        seed->code = regfast_members(client, CLI_REGISTRY_GROUP, &seed->list, seed->error,
                                     sizeof(seed->error));
        regfast_close(client);
    }
    return NULL;
}

/* The id of a registry that has left and that no seed lists as running, or NULL. */
static const char *find_stopped(const struct doctor *doctor)
{
    for (size_t i = 0; i < doctor->seeds_count; i++) {
        const struct regfast_member_list *list = doctor->seeds[i].list;
        for (size_t k = 0; list != NULL && k < list->count; k++) {
            if (list->members[k].state == REGFAST_MEMBER_LEFT &&
                !rf_cli_cluster_has(&doctor->cluster, list->members[k].id)) {
                return list->members[k].id;
            }
        }
    }
    return NULL;
}

/* While a listed registry is silent, a silent seed is probably that one under another name. */
static void check_seeds(const struct doctor *doctor, struct cli_findings *findings)
{
    for (size_t i = 0; doctor->cluster.unavailable_count == 0 && i < doctor->seeds_count; i++) {
        const struct seed *seed = &doctor->seeds[i];
        if (seed->list == NULL) {
            rf_cli_findings_add(
                findings,
                (struct cli_finding){
                    .severity = CLI_WARNING,
                    .check = CLI_CHECK_REACHABLE,
                    .subject = seed->addr,
                    .problem =
                        CLI_TEXT("An entry of -registries is not a registry of this cluster: %s.",
                                 seed->error),
                    .advice = "Start it, or remove it from the lists of clients. If it runs, its "
                              "log tells why it has not joined.",
                    .command = "systemctl start regfast; journalctl -u regfast -p warning -n 20",
                    .host = seed->addr});
        }
    }
}

static int run_round(struct doctor *doctor)
{
    struct cli_cluster *cluster = &doctor->cluster;
    rf_cli_cluster_clear(cluster);
    rf_thread_each(ask_seed, doctor->seeds, doctor->seeds_count, sizeof(doctor->seeds[0]));
    for (size_t i = 0; i < doctor->seeds_count; i++) {
        const int status =
            doctor->seeds[i].list != NULL
                ? rf_cli_cluster_add(cluster, doctor->seeds[i].list, doctor->seeds[i].addr)
                : CLI_OK;
        if (status != CLI_OK) {
            return status;
        }
    }
    if (cluster->count == 0) {
        return CLI_OK;
    }
    rf_cli_cluster_query(cluster);
    const struct cli_findings *earlier = doctor->has_baseline ? &doctor->findings : NULL;
    struct cli_findings findings = {0};
    check_seeds(doctor, &findings);
    rf_cli_check_registries(cluster, find_stopped(doctor), &findings);
    const bool is_complete = rf_cli_check_groups(cluster, earlier, &findings);
    rf_cli_findings_settle(&findings, earlier);
    doctor->has_baseline = is_complete;
    rf_cli_findings_clear(&doctor->findings);
    doctor->findings = findings;
    return findings.has_failed ? rf_cli_fail(-ENOMEM, "out of memory for the findings") : CLI_OK;
}

/* The first round may take all of -wait in timeouts. Findings that must last get it once more. */
static int run_rounds(struct doctor *doctor)
{
    const uint64_t wait_ns = doctor->cluster.options->wait_ms * RF_MS;
    const uint64_t end_ns = rf_clock_ns() + wait_ns;
    int status = run_round(doctor);
    const uint64_t lasting_end_ns = rf_clock_ns() + wait_ns;
    while (status == CLI_OK && doctor->cluster.count > 0 &&
           rf_cli_findings_have_problem(&doctor->findings) &&
           rf_clock_ns() <
               (rf_cli_findings_must_last(&doctor->findings) ? lasting_end_ns : end_ns)) {
        rf_clock_sleep(ROUND_INTERVAL_MS * RF_MS);
        status = run_round(doctor);
    }
    return status;
}

/* A refusal says more than silence. */
static int fail_seeds(const struct doctor *doctor)
{
    const struct seed *seed = &doctor->seeds[0];
    for (size_t i = 1; i < doctor->seeds_count && !rf_is_refusal(seed->code); i++) {
        seed = rf_is_refusal(doctor->seeds[i].code) ? &doctor->seeds[i] : seed;
    }
    return rf_cli_fail_call(seed->options, NULL, seed->code, seed->error);
}

static int print(const struct doctor *doctor)
{
    const struct cli_findings *findings = &doctor->findings;
    if (!doctor->cluster.options->json) {
        rf_cli_findings_print(findings, &doctor->cluster);
    } else if (rf_cli_findings_print_json(findings, &doctor->cluster) != CLI_OK) {
        return CLI_FAILED;
    }
    if (rf_cli_findings_have_problem(findings)) {
        return CLI_FAILED;
    }
    return rf_cli_findings_have(findings, CLI_CHECK_GRANTS, NULL) ? CLI_REFUSED : CLI_OK;
}

int rf_cli_doctor(const struct cli_options *options)
{
    struct doctor doctor = {.cluster.options = options};
    int status = read_seeds(&doctor);
    status = status == CLI_OK ? run_rounds(&doctor) : status;
    if (status == CLI_OK && doctor.seeds_count > 0) {
        status = doctor.cluster.count > 0 ? print(&doctor) : fail_seeds(&doctor);
    }
    for (size_t i = 0; i < doctor.seeds_count; i++) {
        regfast_member_list_free(doctor.seeds[i].list);
    }
    free(doctor.seeds);
    rf_cli_findings_clear(&doctor.findings);
    rf_cli_cluster_clear(&doctor.cluster);
    return status;
}
