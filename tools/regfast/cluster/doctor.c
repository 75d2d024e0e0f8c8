/* SPDX-License-Identifier: MIT
 *
 * doctor.c - regfast doctor asks all registries, and prints what is wrong and how to fix it.
 *
 * It works in rounds, until one finds no problem or -wait is over. So a restart or a change that is
 * still propagating raises no alarm, and a healthy cluster takes one round.
 */
#include <errno.h>

#include "core/base/clock.h"
#include "tools/regfast/cluster/checks.h"

constexpr int ROUND_INTERVAL_MS = 500;

struct doctor {
    struct cli_cluster cluster;
    struct cli_findings findings; /* of the last round */
    bool has_baseline;            /* the last round has checked the groups */
};

/* The id of a registry that has left and that no seed lists as running, or NULL. */
static const char *find_stopped(const struct doctor *doctor)
{
    for (size_t i = 0; i < doctor->cluster.seeds_count; i++) {
        const struct regfast_member_list *list = doctor->cluster.seeds[i].list;
        for (size_t k = 0; list != nullptr && k < list->count; k++) {
            if (list->members[k]->state == REGFAST_MEMBER_LEFT &&
                !rf_cli_cluster_has(&doctor->cluster, list->members[k]->id)) {
                return list->members[k]->id;
            }
        }
    }
    return nullptr;
}

/* While a listed registry is silent, a silent seed is probably that one under another name. */
static void check_seeds(const struct doctor *doctor, struct cli_findings *findings)
{
    for (size_t i = 0; doctor->cluster.unavailable_count == 0 && i < doctor->cluster.seeds_count;
         i++) {
        const struct cli_seed *seed = &doctor->cluster.seeds[i];
        if (seed->list == nullptr) {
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
    const int status = rf_cli_cluster_discover(cluster);
    if (status != CLI_OK) {
        return status;
    }
    rf_cli_cluster_query(cluster);
    if (cluster->options->agreement) {
        return CLI_OK;
    }
    const struct cli_findings *earlier = doctor->has_baseline ? &doctor->findings : nullptr;
    struct cli_findings findings = {};
    check_seeds(doctor, &findings);
    rf_cli_check_registries(cluster, find_stopped(doctor), &findings);
    const bool is_complete = rf_cli_check_groups(cluster, earlier, &findings);
    rf_cli_findings_settle(&findings, earlier);
    doctor->has_baseline = is_complete;
    rf_cli_findings_clear(&doctor->findings);
    doctor->findings = findings;
    return CLI_OK;
}

static bool has_problem(const struct doctor *doctor)
{
    return doctor->cluster.options->agreement ? !rf_cli_all_agree(&doctor->cluster)
                                              : rf_cli_findings_have_problem(&doctor->findings);
}

/* The first round may take all of -wait in timeouts. Findings that must last get it once more. */
static int run_rounds(struct doctor *doctor)
{
    const uint64_t wait_ns = doctor->cluster.options->wait_ms * RF_MS;
    const uint64_t end_ns = rf_clock_ns() + wait_ns;
    int status = run_round(doctor);
    const uint64_t lasting_end_ns = rf_clock_ns() + wait_ns;
    while (status == CLI_OK && has_problem(doctor) &&
           rf_clock_ns() <
               (rf_cli_findings_must_last(&doctor->findings) ? lasting_end_ns : end_ns)) {
        rf_clock_sleep(ROUND_INTERVAL_MS * RF_MS);
        status = run_round(doctor);
    }
    return status;
}

static int print(const struct doctor *doctor)
{
    const struct cli_findings *findings = &doctor->findings;
    if (doctor->cluster.options->agreement) {
        return rf_cli_report_agreement(&doctor->cluster);
    }
    if (!doctor->cluster.options->json) {
        rf_cli_findings_print(findings, &doctor->cluster);
    } else if (rf_cli_findings_print_json(findings, &doctor->cluster) != CLI_OK) {
        return CLI_FAILED;
    }
    if (rf_cli_findings_have_problem(findings)) {
        return CLI_FAILED;
    }
    return rf_cli_findings_have(findings, CLI_CHECK_GRANTS, nullptr) ? CLI_REFUSED : CLI_OK;
}

int rf_cli_doctor(const struct cli_options *options)
{
    if (options->agreement && options->connect) {
        return rf_cli_fail(-EINVAL,
                           "-agreement checks only the registries; leave it out to use -connect");
    }
    struct doctor doctor = {.cluster.options = options};
    int status = run_rounds(&doctor);
    if (status == CLI_OK) {
        status = print(&doctor);
    }
    rf_cli_findings_clear(&doctor.findings);
    rf_cli_cluster_clear(&doctor.cluster);
    return status;
}
