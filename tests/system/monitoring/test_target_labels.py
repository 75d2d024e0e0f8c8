# SPDX-License-Identifier: MIT
"""The rules and the dashboard work although the targets have labels that are named like ours.

By default, Prometheus renames ours to exported_NAME. With honor_labels, only the series that lack such a label get the
target's, which can break a join.
"""

import json
import re
import shutil

import pytest
from harness import TOP, need, run, until, until_equal
from harness.prometheus import MONITORING, Prometheus

PAGE = (TOP / "docs/operations/monitoring.md").read_text(encoding="utf-8")
DASHBOARD = json.loads((MONITORING / "dashboard.json").read_text(encoding="utf-8"))
LABELLED = "regfast-honoring", "regfast-renaming"
FOREIGN = "of-target-"  # starts the value of each target label


def label_names(registry):
    """Of the registry's series, and of the documented ones that it lacks at present."""
    exported = re.findall(r'[{,](\w+)="', registry.metrics())
    page = (TOP / "docs/reference/metrics.md").read_text(encoding="utf-8")
    names = {*exported, *",".join(re.findall(r"(?m)^- `\w+\{(.*?)\}`", page)).split(",")}
    assert names > {"group", "le", "state", "reason", "host"} and not names & {"job", "instance"}
    return sorted(names)


def job_of_manual(name, registry, secure, labels=()):
    """Each target gets the `labels`, with a value of its own."""
    job = re.search(r"```yaml\nscrape_configs:\n(.*?)```", PAGE, re.S)[1]
    for old, new in (
        ("job_name: regfast", f"job_name: {name}"),
        ("ca.pem", secure.ca),
        ("prometheus.token", secure.token_file()),
        ("10.0.0.1:9800", registry.addr),
    ):
        job = job.replace(old, str(new))
    rules = [{"source_labels": ["__address__"], "target_label": each, "replacement": FOREIGN + "$1"} for each in labels]
    return f"{job}    relabel_configs: {json.dumps(rules)}\n"


def queries_of(prometheus):
    """(query, the text that shows its labels). The rules compare with bool, so they have results in a sound cluster."""
    for group in prometheus.get("rules")["groups"]:
        for rule in group["rules"]:
            yield re.sub(r" (==|!=|[<>]=?) ", r" \1 bool ", rule["query"]), rule["annotations"]["summary"]
    for panel in DASHBOARD["panels"]:
        for target in panel.get("targets", []):
            for group in (".*", "web") if "$group" in target["expr"] else ("",):
                query = target["expr"].replace("$group", group).replace("$__rate_interval", "5m")
                yield query, target.get("legendFormat", "")


def series_of(prometheus, job, query):
    found = prometheus.query(query.replace("$job", job))
    return [series for series in found if series["metric"].pop("job", job) == job]


def result_of(prometheus, job, query):
    """Without the target labels. Each job scrapes at other times, so the values of the dashboard's rates, clocks and
    memory are left out too."""
    has_exact_values = " bool " in query or not re.search(r"rate\(|increase\(|time|_age_|memory|connections", query)
    result = []
    for series in series_of(prometheus, job, query):
        own = ((name, value) for name, value in series["metric"].items() if not value.startswith(FOREIGN))
        labels = {name.removeprefix("exported_"): value for name, value in own}
        result.append((sorted(labels.items()), has_exact_values and series["value"][1]))
    return sorted(result)


def test_each_query_gives_the_same_result(cluster):
    secure = cluster.secure()
    first, _ = registries = cluster.registries(2, *secure.options, "-etcd", cluster.etcd().urls)
    for group in "cart", "web":  # few enough that topk need not choose among equal values
        first.put(group, "a")
    first.put("cart", "draining", weight=0)
    names = label_names(first)
    jobs = (
        job_of_manual("regfast", first, secure)
        + job_of_manual("regfast-honoring", first, secure, names)
        + job_of_manual("regfast-renaming", first, secure, names).replace("honor_labels: true", "honor_labels: false")
    )
    prometheus = Prometheus(cluster, [], seconds=2, jobs_text=jobs)
    web = 'regfast_group_down{group="web"} or regfast_group_down{exported_group="web"}'
    until_equal(lambda: len(prometheus.query(web)), 3 * len(registries))
    first.request("DELETE", "/v1/groups/web/members/a?reason=crashed")

    def alerts(job):
        found = (each for each in prometheus.alerts("pending", "firing") if each["labels"].get("job") == job)
        return {each["annotations"]["summary"] for each in found}

    for job in "regfast", *LABELLED:
        until(
            lambda: {"No member of web owns keys, so its lookups fail.", "A member of web has crashed."} <= alerts(job)
        )

    def results(query):
        for registry in registries:  # for the rates of lookups and of errors
            for group in "cart", "web":
                registry.request("GET", f"/v1/match/{group}/alice")
        return [result_of(prometheus, job, query) for job in ("regfast", *LABELLED)]

    queries = list(queries_of(prometheus))
    assert len(queries) > 60
    for query, text in queries:
        until(lambda: (each := results(query))[0] and each[0] == each[1] == each[2], query)
        for job in LABELLED:
            for series in series_of(prometheus, job, query):
                for name in re.findall(r"(?:\$labels\.|\{\{)(\w+)", text):
                    assert not series["metric"].get(name, "").startswith(FOREIGN), text
    variable = DASHBOARD["templating"]["list"][2]
    query = re.fullmatch(r"query_result\((.*)\)", variable["query"])[1].replace("$__range", "1h")
    for job in "regfast", *LABELLED:
        groups = {series["metric"]["group"] for series in series_of(prometheus, job, query)}
        assert groups >= {"cart", "web"} and not any(group.startswith(FOREIGN) for group in groups)


@pytest.mark.parametrize("prefix", ["", "exported_"], ids=["honoring", "renaming"])
def test_each_alert_fires_as_without_the_labels(cluster, prefix):
    """The rules' own tests provoke every alert. Here their series get the labels that Prometheus would give them."""
    need("promtool")
    names = label_names(cluster.registry())

    def add_labels(series):
        own = dict(re.findall(r'(\w+)="(.*?)"', series[2]))
        labels = dict.fromkeys(names, FOREIGN + own["instance"])
        labels |= {prefix * (name in names) + name: value for name, value in own.items()}
        return series[1] + "{" + ",".join(f'{name}="{value}"' for name, value in labels.items()) + "}"

    text = (MONITORING / "alerts_test.yml").read_text(encoding="utf-8")
    text, count = re.subn(r"(series: '\w+)\{(.*?)\}", add_labels, text)
    assert count == text.count("{series: ")
    firing = 'ALERTS{alertstate="firing"}'
    text = text.replace(firing, f'label_replace({firing}, "group", "", "group", "{FOREIGN}.*")')
    (cluster.dir / "alerts_test.yml").write_text(text)
    shutil.copy(MONITORING / "alerts.yml", cluster.dir)
    run("promtool", "test", "rules", cluster.dir / "alerts_test.yml", timeout=300)
