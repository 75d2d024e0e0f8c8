/* SPDX-License-Identifier: MIT */
#include "tools/regfast/cluster/findings.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "tools/common/terminal.h"

constexpr int PRINTED_PER_CHECK_MAX = 10;
constexpr int INDENT = 10; /* the width of the severity's column */

static const char *const severity_names[] = {"critical", "warning", "notice"};

static const struct {
    const char *name;
    const char *runbook;
    bool must_last;
} checks[] = {
#define CHECK_ROW(constant, name, runbook, must_last) {name, runbook, must_last},
    CLI_CHECKS(CHECK_ROW)
#undef CHECK_ROW
};

/* ---- the list ---- */

void rf_cli_findings_add(struct cli_findings *findings, struct cli_finding finding)
{
    struct rf_host_port parsed;
    if (finding.host != nullptr &&
        rf_host_port_parse(finding.host, CLI_PORT_DEFAULT, &parsed, nullptr) == 0) {
        finding.host = parsed.host;
    }
    finding.member = finding.member != nullptr ? finding.member : "";
    const char **texts[] = {&finding.subject, &finding.member,  &finding.problem,
                            &finding.advice,  &finding.command, &finding.host};
    size_t size = 0;
    for (size_t i = 0; i < RF_COUNTOF(texts); i++) {
        size += rf_text_size(*texts[i]);
    }
    char *at = finding.texts = rf_alloc(size);
    for (size_t i = 0; i < RF_COUNTOF(texts); i++) {
        *texts[i] = rf_text_put(&at, *texts[i]);
    }
    RF_MUST_GROW(findings->items, findings->count, findings->capacity);
    findings->items[findings->count++] = finding;
}

static int compare_topics(const struct cli_finding *a, const struct cli_finding *b)
{
    if (a->severity != b->severity) {
        return (int)a->severity - (int)b->severity;
    }
    return a->check != b->check ? (int)a->check - (int)b->check : strcmp(a->subject, b->subject);
}

static int compare(const void *left, const void *right)
{
    const struct cli_finding *a = left;
    const struct cli_finding *b = right;
    const int order = compare_topics(a, b);
    return order != 0 ? order : strcmp(a->member, b->member);
}

bool rf_cli_findings_contain(const struct cli_findings *findings, const struct cli_finding *wanted)
{
    return findings->count > 0 &&
           bsearch(wanted, findings->items, findings->count, sizeof(*wanted), compare) != nullptr;
}

void rf_cli_findings_settle(struct cli_findings *findings, const struct cli_findings *earlier)
{
    size_t kept_count = 0;
    for (size_t i = 0; i < findings->count; i++) {
        const struct cli_finding *item = &findings->items[i];
        if (earlier == nullptr || !checks[item->check].must_last ||
            rf_cli_findings_contain(earlier, item)) {
            findings->items[kept_count++] = *item;
        } else {
            free(item->texts);
        }
    }
    findings->count = kept_count;
    if (kept_count > 0) {
        qsort(findings->items, kept_count, sizeof(findings->items[0]), compare);
    }
}

bool rf_cli_findings_have_problem(const struct cli_findings *findings)
{
    return findings->count > 0 && findings->items[0].severity != CLI_NOTICE &&
           findings->items[0].check != CLI_CHECK_GRANTS;
}

bool rf_cli_findings_must_last(const struct cli_findings *findings)
{
    for (size_t i = 0; i < findings->count; i++) {
        const struct cli_finding *finding = &findings->items[i];
        if (finding->severity != CLI_NOTICE && checks[finding->check].must_last) {
            return true;
        }
    }
    return false;
}

bool rf_cli_findings_have(const struct cli_findings *findings, enum cli_check check,
                          const char *subject)
{
    for (size_t i = 0; i < findings->count; i++) {
        const struct cli_finding *finding = &findings->items[i];
        if (finding->check == check &&
            (subject == nullptr || strcmp(finding->subject, subject) == 0)) {
            return true;
        }
    }
    return false;
}

void rf_cli_findings_clear(struct cli_findings *findings)
{
    for (size_t i = 0; i < findings->count; i++) {
        free(findings->items[i].texts);
    }
    free(findings->items);
    *findings = (struct cli_findings){};
}

/* ---- printing ---- */

static bool is_repetition(const struct cli_findings *findings, size_t index)
{
    return index > 0 && findings->items[index].check != CLI_CHECK_UNREACHABLE &&
           compare_topics(&findings->items[index - 1], &findings->items[index]) == 0;
}

/* Only a terminal gets line breaks within a text, so that scripts can search for it. */
static void print_line(const char *label, const char *text)
{
    const struct rf_terminal terminal = rf_terminal(stdout);
    char *escaped = terminal.is_tty && terminal.columns > (size_t)3 * INDENT
                        ? rf_text_escape(text, "")
                        : nullptr;
    rf_cli_print("%-*s%s", INDENT, label, escaped != nullptr ? "" : text);
    if (escaped != nullptr) {
        rf_table_print_prose(escaped, terminal.columns - INDENT, INDENT, stdout);
    }
    putchar('\n');
    free(escaped);
}

static void print_finding(const struct cli_finding *finding)
{
    print_line(severity_names[finding->severity], finding->problem);
    print_line("", finding->advice);
    rf_cli_print("%*s%s%s %s\n", INDENT, "", finding->host != nullptr ? finding->host : "",
                 finding->host != nullptr ? "#" : "$", finding->command);
    if (checks[finding->check].runbook != nullptr) {
        rf_cli_print("%*sRunbook: %s\n", INDENT, "", checks[finding->check].runbook);
    }
    putchar('\n');
}

static bool has_answered(const struct cli_registry *registry)
{
    return registry->groups != nullptr || registry->info != nullptr;
}

/* The tolerance of the best connected registry, or -1 if no registry has sent its status. */
static int failure_tolerance(const struct cli_cluster *cluster)
{
    int tolerance = -1;
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        const int own = (int)rf_cli_info_number(registry, "failure_tolerance");
        tolerance = registry->info != nullptr && own > tolerance ? own : tolerance;
    }
    return tolerance;
}

void rf_cli_findings_print(const struct cli_findings *findings, const struct cli_cluster *cluster)
{
    size_t by_check[RF_COUNTOF(checks)] = {};
    size_t by_severity[CLI_NOTICE + 1] = {};
    size_t omitted_count = 0;
    for (size_t i = 0; i < findings->count; i++) {
        const struct cli_finding *finding = &findings->items[i];
        if (is_repetition(findings, i)) {
            continue;
        }
        by_severity[finding->severity]++;
        if (++by_check[finding->check] <= PRINTED_PER_CHECK_MAX) {
            print_finding(&findings->items[i]);
        } else {
            omitted_count++;
        }
    }
    if (omitted_count > 0) {
        rf_cli_print("%zu similar findings are left out; -json has all.\n", omitted_count);
    }
    size_t answered_count = 0;
    for (size_t i = 0; i < cluster->count; i++) {
        answered_count += has_answered(&cluster->registries[i]);
    }
    const int tolerance = failure_tolerance(cluster);
    rf_cli_print("%s. Registries that answer: %zu of %zu. Failure tolerance: %s.\n",
                 by_severity[CLI_CRITICAL] + by_severity[CLI_WARNING] == 0
                     ? "No problems found"
                     : CLI_TEXT("Critical: %zu. Warnings: %zu", by_severity[CLI_CRITICAL],
                                by_severity[CLI_WARNING]),
                 answered_count, cluster->count,
                 tolerance >= 0 ? CLI_TEXT("%d", tolerance) : "unknown");
}

static json_t *json_finding(const struct cli_finding *finding)
{
    json_t *object = json_pack(
        "{s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:s?}", "severity", severity_names[finding->severity],
        "check", checks[finding->check].name, "subject", rf_cli_json_name(finding->subject),
        "problem", rf_cli_json_name(finding->problem), "advice", rf_cli_json_name(finding->advice),
        "command", rf_cli_json_name(finding->command), "host",
        finding->host != nullptr ? rf_cli_json_name(finding->host) : json_null(), "runbook",
        checks[finding->check].runbook);
    if (finding->check == CLI_CHECK_UNREACHABLE) {
        (void)json_object_set_new(object, "member", rf_cli_json_name(finding->member));
    }
    return object;
}

int rf_cli_findings_print_json(const struct cli_findings *findings,
                               const struct cli_cluster *cluster)
{
    json_t *registries = json_array();
    json_t *list = json_array();
    for (size_t i = 0; i < cluster->count; i++) {
        const struct cli_registry *registry = &cluster->registries[i];
        (void)json_array_append_new(registries, json_pack("{s:o, s:o, s:b}", "id",
                                                          rf_cli_json_name(registry->id), "addr",
                                                          rf_cli_json_name(registry->addr),
                                                          "answers", has_answered(registry)));
    }
    for (size_t i = 0; i < findings->count; i++) {
        if (!is_repetition(findings, i)) {
            (void)json_array_append_new(list, json_finding(&findings->items[i]));
        }
    }
    const enum cli_severity worst = findings->count > 0 ? findings->items[0].severity : CLI_NOTICE;
    const int tolerance = failure_tolerance(cluster);
    return rf_cli_print_json(json_pack(
        "{s:s, s:o, s:o, s:o}", "status", worst == CLI_NOTICE ? "ok" : severity_names[worst],
        "failure_tolerance", tolerance >= 0 ? json_integer(tolerance) : json_null(), "registries",
        registries, "findings", list));
}
