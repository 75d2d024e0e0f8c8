# SPDX-License-Identifier: MIT
"""Other people's clients against a secured registry. With -s it prints what each says.

libregfast, Python and the command line have the same cases in tests/system/library/test_credentials.py.
"""

import json
import re
from typing import NamedTuple

import pytest
from browser import Browser
from channels import V1
from harness import TOP, need, run, until
from harness.prometheus import get
from harness.secure import SERVER_NAME

# What the refusal must contain. A client that does not accept the certificate uses its own words.
EXPECTED = {
    "good token": "10.0.0.1:80",
    "wrong token": "unknown or revoked; create one with regfast secure token",
    "missing grant": "lacks the grant read for the group 'web'; add it",
    "unknown CA": "unable to (get local issuer|verify the first)|unknown authority|CERT_AUTHORITY_INVALID",
    "expired": "has expired|CERT_DATE_INVALID",
    "plaintext": "this registry requires TLS; use https://",
}


class Case(NamedTuple):
    addr: str
    ca: str  # None: plaintext
    token_file: str

    @property
    def url(self):
        return f"{'https' if self.ca else 'http'}://{self.addr}"


@pytest.fixture(scope="module")
def cases(module_cluster):
    secure, foreign = module_cluster.secure(), module_cluster.secure(name="foreign")
    secure.add("good", "read:web", "monitor")
    secure.add("other", "read:other")
    expired = module_cluster.registry(*secure.options, *secure.expired_options())
    registry = module_cluster.registry(*secure.options)
    until(
        lambda: (
            registry.request("PUT", "/v1/groups/web/members/web-1", {"addr": "10.0.0.1:80", "ttl": 3600}).status == 200
        )
    )
    good = Case(registry.addr, str(secure.ca), str(secure.token_file("good")))
    return {
        "good token": good,
        "wrong token": good._replace(token_file=str(foreign.token_file())),
        "missing grant": good._replace(token_file=str(secure.token_file("other"))),
        "unknown CA": good._replace(ca=str(foreign.ca)),
        "expired": good._replace(addr=expired.addr),
        "plaintext": good._replace(ca=None),
    }


def token_of(case):
    with open(case.token_file, encoding="ascii") as file:
        return file.read().strip()


def check(client, answers, expected=EXPECTED):
    for name, text in answers.items():
        print(f"{client} | {name} | {' '.join(text.split())[:250]}")
    assert answers.keys() == EXPECTED.keys()
    assert {name: text for name, text in answers.items() if not re.search(expected[name], text) or "rft_" in text} == {}


@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
def test_curl(cases, version):
    need("curl")

    def ask(case):
        result = run(
            "curl",
            "-sS",
            "--noproxy",
            "*",
            version,
            *(("--cacert", case.ca) if case.ca else ()),
            "-H",
            "@-",
            case.url + "/v1/match/web/alice",
            input=f"Authorization: Bearer {token_of(case)}\n",
            code=None,
        )
        return result.stdout + result.stderr

    check(f"curl {version}", {name: ask(case) for name, case in cases.items()})


@pytest.mark.parametrize("version", ["--http1.1", "--http2-prior-knowledge", "--head"])
def test_the_page_redirects_to_https(cases, version):
    need("curl")
    case = cases["plaintext"]
    result = run(
        "curl", "-sS", "--noproxy", "*", version, "-o", "/dev/null", "-w", "%{http_code} %{redirect_url}", case.url
    )
    assert result.stdout == f"307 https://{case.addr}/"


@pytest.mark.parametrize("client", ["grpcio", "grpc-js", "grpc-go"])
def test_grpc(cases, clients, cluster, client):
    channels = {
        name: clients.channel(cluster, client, case.addr, ca_file=case.ca, name=SERVER_NAME, token_file=case.token_file)
        for name, case in cases.items()
    }
    results = {name: channel.ask(V1 + "Match", {"group": "web", "key": "alice"}) for name, channel in channels.items()}
    assert [result.code for result in list(results.values())[1:]] == [
        "UNAUTHENTICATED",
        "PERMISSION_DENIED",
        "UNAVAILABLE",
        "UNAVAILABLE",
        "PERMISSION_DENIED",
    ]
    check(
        client,
        {name: result["addr"] if isinstance(result, dict) else result.text for name, result in results.items()},
    )
    watch = channels["good token"].start(V1 + "Watch", {"group": "web"})
    assert [member["id"] for member in watch.next()["members"]] == ["web-1"]


def test_prometheus(cases, cluster):
    """The first job is that of the manual. Prometheus shows only the status of a refusal."""
    need("prometheus")
    good = cases["good token"]
    page = (TOP / "docs/operations/monitoring.md").read_text(encoding="utf-8")
    config = re.search(r"```yaml\n(scrape_configs:\n[^`]*scheme: https[^`]*)```", page)[1]
    config = (
        config.replace("ca.pem", good.ca)
        .replace("prometheus.token", good.token_file)
        .replace("10.0.0.1:9800", good.addr)
    )
    for name, case in list(cases.items())[1:]:
        config += (
            "  - "
            + json.dumps(
                {
                    "job_name": name,
                    "scheme": case.url.split(":")[0],
                    "authorization": {"credentials_file": case.token_file},
                    "tls_config": {"ca_file": case.ca or "", "server_name": SERVER_NAME},
                    "static_configs": [{"targets": [case.addr]}],
                }
            )
            + "\n"
        )
    (cluster.dir / "config.yml").write_text("global: {scrape_interval: 2s}\n" + config)
    addr = f"127.0.0.1:{cluster.reserve_port()}"
    cluster.start(
        "prometheus",
        f"--config.file={cluster.dir}/config.yml",
        f"--storage.tsdb.path={cluster.dir}/prometheus",
        f"--web.listen-address={addr}",
    ).wait_for("Server is ready")

    def scraped():
        found = {
            target["scrapePool"].replace("regfast", "good token"): target["lastError"] or target["health"]
            for target in json.loads(get(addr, "/api/v1/targets"))["data"]["activeTargets"]
            if target["health"] != "unknown" and "deadline" not in target["lastError"]
        }
        return len(found) == len(cases) and found

    check(
        "Prometheus",
        until(scraped),
        EXPECTED | {"good token": "^up$", "wrong token": "401", "missing grant": "403", "plaintext": "403"},
    )


@pytest.mark.full
def test_chromium(cases, cluster):
    need("chromium", "certutil")
    browsers = {ca: Browser(cluster.defer, ca) for ca in {case.ca for case in cases.values() if case.ca}}

    def visit(case):
        browser = browsers[case.ca or cases["good token"].ca]
        browser.open(case.url + "/#group=web")
        if browser.evaluate("Boolean(document.getElementById('token'))"):
            browser.evaluate("sessionStorage.clear()")
            browser.open(case.url + "/#group=web")
            until(lambda: browser.evaluate("document.activeElement.id") == "token", "the page asks for a token")
            browser.call("Input.insertText", text=token_of(case))
            browser.events.clear()
            browser.press("Enter")
            while not browser.reported("Page.loadEventFired"):
                browser.receive()
        return until(lambda: " ".join(browser.texts("#members, #token-error, #error-code, body > pre")))

    # The plaintext visit is redirected.
    check(
        "Chromium",
        {name: visit(case) for name, case in cases.items()},
        EXPECTED | {"plaintext": EXPECTED["good token"]},
    )
    assert browsers[cases["good token"].ca].evaluate("document.getElementById('metrics-link').hidden")
