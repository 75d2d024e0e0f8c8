# SPDX-License-Identifier: MIT
"""Runs the commands of the README's cluster and of the runbook, with the tokens that the pages create.

tests/packaging/test_debian.py runs those that need a booted system, and tests/repo the first steps of the README.
"""
import re
import sys

import pytest
from harness import TOP, until
from harness.pages import NEEDS_SYSTEM, runbook_commands
from lab import OPERATOR, R1, R2, R3, REGISTRIES, SECURE_DIR, SERVICES, Hosts, Lab

pytestmark = [pytest.mark.unsanitized, pytest.mark.realtime]  # the commands have their default timeouts


def test_the_cluster_of_the_readme(cluster):
    page = (TOP / "README.md").read_text(encoding="utf-8").split("## Run a cluster")[1].split("\n## ")[0]
    page = re.sub(r"10\.0\.0\.1\d", OPERATOR, page).replace("10.0.0.", "10.77.0.")
    create, config, register, operate = re.findall(r"(?s)```\n(.*?)```", page)
    assert "`regfast " not in page, "a command outside of a block would not be run"
    lab = Hosts(cluster)
    lab.on(OPERATOR, "set -e\n" + create)
    for ip in REGISTRIES:
        lab.install_registry(ip, config + f"id = {ip}\nworkers = 1\n")  # these hosts share their name
    (lab.home / "health").touch()
    cluster.start(lab.shell, "-c", f"exec {sys.executable} -m http.server -b {OPERATOR} 80", name="web")
    cluster.start(lab.shell, "-ec", f"cd cluster\n{register}wait", name="services")
    variables = "cd cluster\n" + register.splitlines()[0] + "\n"
    for ip in REGISTRIES:
        until(lambda: lab.on(OPERATOR, variables + f"regfast -s {ip} members web", code=None).count("\thealthy") == 2)
    output = lab.on(OPERATOR, "set -e\n" + variables + operate)
    assert "No problems found" in output
    until(lambda: "draining" in lab.on(OPERATOR, variables + "regfast members web"))


def test_the_commands_of_the_runbook(cluster):
    lab = Lab(cluster, has_prometheus=False)
    defaults = (f"HOST={R1} GOOD={R2} NETWORK=10.77.0.0/24 GROUP=cache ID=cache-1 COUNT=500 PORT=8080 "
                f"CHECK_URL=http://{SERVICES}:8080/ ")

    def reload_tokens():
        for ip in REGISTRIES:
            lab.on(OPERATOR, f"scp -p cluster/registry/tokens {ip}:{SECURE_DIR} && ssh {ip} systemctl reload regfast")

    def members(token="operator"):
        return lab.on(OPERATOR, f"regfast -token-file cluster/{token}.token members cache", code=None)

    def follow(section, variables="", grants=""):
        for prompt, command in sections.pop(section):
            if NEEDS_SYSTEM.match(command):
                continue
            if command.startswith("regfast doctor"):
                until(lambda: not lab.doctor(), "the cluster has recovered from the last section")
            allowance = " || test ${PIPESTATUS[0]}$? = 01" if "| grep" in command else ""  # the log may have no such line
            lab.on(OPERATOR if prompt == "$" else R1, f"{defaults}{variables}; {command.replace('$GRANTS', grants)}{allowance}")
            if command.startswith("systemctl restart"):
                until(lambda: lab.on(R1, "curl -fs localhost:9800/readyz", code=None), "it is ready")

    sections = runbook_commands()
    follow("RegfastReloadFailed", "FILE=cert.pem")
    lab.on(R1, "touch /var/lib/regfast/core")
    follow("RegfastDataDirFailing", "FILE=/var/lib/regfast/core")

    grants = re.search("with the grants: (.*)", lab.on(OPERATOR, "regfast secure revoke cluster cache"))[1]
    reload_tokens()
    until(lambda: members().count("failed") == 3)
    follow("RegfastGroupDown", f"NAME=new HOST={SERVICES} FILE=/var/lib/cache.token", grants)
    reload_tokens()
    until(lambda: members("new").count("alive") == 3, "the members return, and their token can read")

    for section in [name for name in sections if name != "RegfastMembersFailed"]:
        follow(section)

    lab.on(R3, "kill -KILL $(cat $LAB_HOST/pid)")
    until(lambda: "failed" in lab.on(OPERATOR, f"regfast -s {R1} members registry-group"))
    follow("RegfastMembersFailed", "ID=r3")
