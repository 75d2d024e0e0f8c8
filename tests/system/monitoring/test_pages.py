# SPDX-License-Identifier: MIT
"""Runs the commands that set up a cluster, and those of the runbook, with the tokens that the pages create.

tests/packaging/test_debian.py runs those that need a booted system, and tests/repo the first steps of the README.
"""

import json
import re

import pytest
from harness import TOP, run, until
from harness.pages import NEEDS_SYSTEM, blocks, runbook_commands
from lab import OPERATOR, R1, R2, R3, REGISTRIES, SECURE_DIR, SERVICES, Hosts, Lab

pytestmark = [pytest.mark.unsanitized, pytest.mark.realtime]  # the commands have their default timeouts


def test_a_cluster_is_set_up_and_its_credentials_are_changed(cluster):
    def local(text):
        return text.replace("10.0.0.", "10.77.0.")

    def operate(commands, code=0):
        return lab.on(OPERATOR, "set -e\n" + variables + commands, code)

    create, configure, variables, restart = map(local, blocks("cluster", "sh"))
    add_token, distribute, curl, revoke, renew = map(local, blocks("security", "sh"))
    register = re.findall(r"(?m)^\$ (.*\n)", local((TOP / "docs/guides/registration.md").read_text(encoding="utf-8")))[
        :2
    ]
    lab = Hosts(cluster)
    for ip in REGISTRIES:
        lab.install_package(ip)
    (lab.home / "registry.conf").write_text(local(blocks("cluster", "ini")[0]) + "workers = 1\n")
    # These hosts share their name, which is the default id.
    operate(
        create
        + configure.replace("    ssh", '    ssh $host "echo id = $host >>/etc/regfast/registry.conf"\n    ssh', 1)
    )
    cluster.start(lab.shell, "-ec", "cd cluster\n" + "".join(register), name="service")
    for ip in REGISTRIES:
        until(lambda: "web-1" in operate(f"regfast -s {ip} match web alice", None), "the service has registered")
    until(lambda: "No problems found" in operate("regfast doctor", None))
    assert "requires TLS" in operate(f"curl http://{R1}:9800/v1/groups")

    operate(add_token + distribute)
    until(lambda: '"web"' in operate(curl), "the new token is accepted")
    operate(revoke + distribute + renew)
    until(lambda: "unauthenticated" in operate(curl), "the revoked token is refused")
    lab.on(R1, "set -e\n" + restart)


def test_the_commands_of_the_runbook(cluster):
    lab = Lab(cluster, has_prometheus=False)
    defaults = (
        f"HOST={R1} GOOD={R2} NETWORK=10.77.0.0/24 GROUP=cache ID=cache-1 COUNT=500 PORT=8080 "
        f"CHECK_URL=http://{SERVICES}:8080/ "
    )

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
            allowance = (
                " || test ${PIPESTATUS[0]}$? = 01" if "| grep" in command else ""
            )  # the log may have no such line
            lab.on(
                OPERATOR if prompt == "$" else R1,
                f"{defaults}{variables}; {command.replace('$GRANTS', grants)}{allowance}",
            )
            if "systemctl restart" in command:
                until(lambda: lab.on(R1, "curl -fs localhost:9800/readyz", code=None), "it is ready")

    sections = runbook_commands()
    del sections["RegfastEtcdFull"]  # this cluster has no etcd, so the next test follows that section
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


def test_the_commands_of_the_runbook_free_a_full_etcd(cluster):
    etcd = cluster.etcd(1, "--quota-backend-bytes", 1 << 20)
    until(lambda: "space exceeded" in etcd.ctl("put", "ballast", input="x" * 100_000, code=None).stderr)
    env = {"ETCDCTL_ENDPOINTS": etcd.urls}
    status, *remedies = (command for _, command in runbook_commands()["RegfastEtcdFull"])
    env["REVISION"] = json.loads(run("sh", "-c", status, env=env).stdout)[0]["Status"]["header"]["revision"]
    for command in remedies:
        run("sh", "-c", command, env=env)
    etcd.ctl("put", "ballast", input="x" * 100_000)
