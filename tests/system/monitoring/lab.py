# SPDX-License-Identifier: MIT
"""A secured cluster as the manual sets it up, in network namespaces, and incidents to stage on it.

Three hosts run registries from /etc/regfast/registry.conf, one runs services, and the operator's runs Prometheus with
the shipped rules. The scripts in bin/ give the hosts the ssh, scp, sync, systemctl and journalctl of the runbook.
"""

import dataclasses
import json
import os
import shlex
import sys
from collections.abc import Callable
from pathlib import Path

from harness import need, run, shifted_clock, until
from harness.pages import operator_token_command
from harness.process import assert_no_crash
from harness.prometheus import Prometheus

R1, R2, R3 = REGISTRIES = "10.77.0.1", "10.77.0.2", "10.77.0.3"
SERVICES, OPERATOR = "10.77.0.4", "10.77.0.5"
SCRAPE_S = 5
SECURE_DIR = "/var/lib/regfast/secure"

BOOT = """
mount -t tmpfs tmpfs /run && mkdir /run/upper /run/work
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc && rm -rf /etc/regfast
mount -t tmpfs -o size=8m disk /var/lib
nft add table inet filter && nft add chain inet filter input '{ type filter hook input priority 0; }'
"""

# Members of the group web, whose health the registries check.
RENEW_WEB = """
while sleep 5; do for n in 1 2 3; do for registry in $REGISTRIES; do
    curl -s -m 2 -o /dev/null -w %{http_code} --cacert ca.pem -H "Authorization: Bearer $(cat web.token)" -X PUT \
        -d '{"addr": "'$ADDR'", "check": "http://'$ADDR'/"}' \\
        https://$registry:9800/v1/groups/web/members/web-$n | grep -q 200 && break
done; done; done
"""

HOLD_CONNECTIONS = """
import socket, ssl, sys, time
context = ssl.create_default_context(cafile="ca.pem")
held = [context.wrap_socket(socket.create_connection((sys.argv[1], 9800)), server_hostname=sys.argv[1]) for _ in range(180)]
while True:
    for connection in held:
        connection.sendall(b"GET /livez HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n")
        connection.recv(4096)
    time.sleep(10)
"""


class Hosts:
    """Five hosts on which nothing runs yet. `shell` is the operator's, with these variables, in the directory `home`."""

    def __init__(self, cluster, **variables):
        need("nft", "ss", "curl")
        self.cluster = cluster
        self.hosts = {host.ip: host for host in (cluster.host() for _ in range(5))}
        self.home = cluster.dir / "home"
        self.home.mkdir()
        self._write_shell(variables)
        for ip, host in self.hosts.items():
            (cluster.dir / "hosts" / ip).mkdir(parents=True)
            (cluster.dir / "hosts" / ip / "namespaces").write_text(str(host.pid))
            self.on(ip, "set -e" + BOOT)

    def _write_shell(self, variables):
        variables |= {
            "LAB": self.cluster.dir,
            "no_proxy": "*",
            "PATH": f"{Path(__file__).parent}/bin:{self.cluster.build.dir}/bin:{os.environ['PATH']}",
        }
        command = [
            *self.hosts[OPERATOR].prefix,
            "env",
            "-C",
            str(self.home),
            *(f"{name}={value}" for name, value in variables.items()),
            "bash",
            "--norc",
        ]
        self.shell = self.cluster.dir / "shell"
        self.shell.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        self.shell.chmod(0o755)

    def install_package(self, ip):
        self.on(ip, "mkdir /etc/regfast /var/lib/regfast")
        self.cluster.defer(self._stop_registry, ip)

    def install_registry(self, ip, config):
        self.install_package(ip)
        self.on(ip, f"printf {shlex.quote(config)} >/etc/regfast/registry.conf")
        self.on(OPERATOR, f"scp -rp cluster/registry root@{ip}:{SECURE_DIR}")
        self.on(ip, "systemctl start regfast")

    def _stop_registry(self, ip):
        self.on(ip, "systemctl stop regfast")
        assert_no_crash(["registry"], 0, self.on(ip, "journalctl"))

    def on(self, ip, command, code=0):
        """Runs a shell command on a host, and returns its output."""
        return run(
            self.shell, "-c", command if ip == OPERATOR else f"ssh {ip} {shlex.quote(command)}", code=code
        ).stdout


class Lab(Hosts):
    """When the constructor returns, doctor finds nothing and no alert is pending."""

    def __init__(self, cluster, has_prometheus=True):
        files = cluster.dir / "home/cluster"
        super().__init__(
            cluster,
            REGFAST_REGISTRIES=",".join(REGISTRIES),
            REGFAST_CA=files / "ca.pem",
            REGFAST_TOKEN_FILE=files / "operator.token",
        )
        self.secure = cluster.secure(*REGISTRIES, name="home/cluster")
        self.on(OPERATOR, operator_token_command())
        for group in "web", "cache":
            self.secure.add(group, "read:*", f"register:{group}")
        for ip in REGISTRIES:
            self.install_registry(
                ip,
                f"id = r{ip[-1]}\naddr = :9800\nbind = {ip}:7370\nadvertise = {ip}:9800\nworkers = 1\n"
                f"registries = {', '.join(REGISTRIES)}\nsecure-dir = {SECURE_DIR}\nmax-connections = 200\n",
            )
        self._start_services()
        until(
            lambda: self.on(OPERATOR, "regfast members cache", code=None).count("alive") == 3 and not self.doctor(),
            "the cluster is healthy",
            180,
        )
        if has_prometheus:
            self._start_prometheus()

    def _start_prometheus(self):
        self.prometheus = Prometheus(
            self.cluster, [f"{ip}:9800" for ip in REGISTRIES], self.secure, SCRAPE_S, self.hosts[OPERATOR]
        )
        until(
            lambda: (
                len(self.prometheus.query('regfast_group_members{group=~"web|cache",state="alive"} == 3')) == 6
                and len(self.prometheus.query('regfast_cluster_state{scope="groups",state="current"} == 1')) == 3
                and not self.prometheus.alerts("pending", "firing")
                and not self.doctor()
            ),
            "the cluster is healthy",
            180,
        )

    def _start_services(self):
        self.on(OPERATOR, f"scp -p cluster/ca.pem cluster/web.token cluster/cache.token root@{SERVICES}:/var/lib/")
        self.service(sys.executable, "-m", "http.server", "-d", "/run/work", "-b", SERVICES, 8080)
        self.service("env", f"REGISTRIES={' '.join(REGISTRIES)}", f"ADDR={SERVICES}:8080", "sh", "-c", RENEW_WEB)
        for n in 1, 2, 3:
            self.service(
                self.cluster.build.regfast,
                "register",
                "-check",
                "none",
                "-group",
                "cache",
                "-id",
                f"cache-{n}",
                "-addr",
                f"{SERVICES}:8080",
                "-registries",
                ",".join(REGISTRIES),
                "-ca",
                "ca.pem",
                "-token-file",
                "/var/lib/cache.token",
            )

    def service(self, *command):
        self.cluster.start("env", "-C", "/var/lib", *command, name="service", host=self.hosts[SERVICES])

    def doctor(self):
        """The findings without the notices, with the default options."""
        result = self.on(OPERATOR, "regfast doctor -json", code=None)
        if not result:
            return [{"problem": "no registry answers"}]
        return [finding for finding in json.loads(result)["findings"] if finding["severity"] != "notice"]

    def firing(self):
        return {alert["labels"]["alertname"] for alert in self.prometheus.alerts("firing")}


@dataclasses.dataclass
class Incident:
    cause: str
    stage: Callable[[Lab], object]
    alert: str
    check: str  # of doctor's first finding
    # (host, command), where each command is in the runbook. The text before " :: " sets its variables.
    remedy: list


def on(ip, command):
    return lambda lab: lab.on(ip, command)


def drop(ip, match):
    return on(ip, f"nft add rule inet filter input {match} drop")


def distribute(name, *hosts, variables=""):
    return [
        (OPERATOR, f"{variables}HOST={ip} :: {command}")
        for ip in hosts
        for command in (
            f"scp -p cluster/registry/{name} root@$HOST:{SECURE_DIR}/",
            "ssh root@$HOST 'sync && systemctl reload regfast'",
        )
    ]


def change_everywhere(command, name):
    return on(
        OPERATOR,
        f"{command} && for host in {' '.join(REGISTRIES)}; do scp -p cluster/registry/{name} "
        f"root@$host:{SECURE_DIR}/ && ssh $host systemctl reload regfast; done",
    )


def age_certificate(lab):
    lab.secure.run("renew", env=shifted_clock("-362d"))
    change_everywhere("true", "cert.pem")(lab)


def fill_disk(lab):
    """Changes are appended, so a write fails only when it no longer fits into the last block of its file."""
    lab.on(R1, "cat /dev/zero >/var/lib/regfast/core.4711", code=1)
    for job in "job-1", "job-2":
        lab.service(
            lab.cluster.build.regfast,
            "register",
            "-check",
            "none",
            "-group",
            "batch",
            "-id",
            job,
            "-addr",
            f"{SERVICES}:8080",
            "-meta",
            "note=" + "x" * 3000,
            "-registries",
            ",".join(REGISTRIES),
            "-ca",
            "ca.pem",
            "-token-file",
            lab.secure.token_file("root"),
        )


NETWORK = "NETWORK=10.77.0.0/24 :: nft insert rule inet filter input ip saddr $NETWORK"
WARNINGS = "journalctl -u regfast -p warning -n 20"
RULESET = "nft list ruleset"
RESTART = "systemctl restart regfast"

INCIDENTS = [
    Incident(
        "r2 is killed",
        on(R2, "kill -KILL $(cat $LAB_HOST/pid)"),
        "RegfastRegistryDown",
        "reachable",
        [(R2, "journalctl -u regfast -n 20"), (R2, RESTART)],
    ),
    Incident(
        "a firewall cuts r3 off from r1 and r2",
        drop(R3, f"ip saddr {{ {R1}, {R2} }}"),
        "RegfastNoMajority",
        "majority",
        [(R3, WARNINGS), (R3, RULESET), (R3, NETWORK + " meta l4proto '{ tcp, udp }' th dport 7370 accept")],
    ),
    Incident(
        "r1 and r3 refuse each other on TCP",
        lambda lab: (drop(R3, f"ip saddr {R1} tcp dport 7370")(lab), drop(R1, f"ip saddr {R3} tcp dport 7370")(lab)),
        "RegfastPeerStreamMissing",
        "peer_streams",
        [(ip, command) for ip in (R1, R3) for command in (RULESET, NETWORK + " tcp dport 7370 accept")],
    ),
    Incident(
        "r2 drops UDP",
        drop(R2, "meta l4proto udp"),
        "RegfastUdpBlocked",
        "udp",
        [(R2, RULESET), (R2, NETWORK + " udp dport 7370 accept")],
    ),
    Incident(
        "r3 restarts with another placement",
        on(R3, f"echo 'placement = crc32' >>/etc/regfast/registry.conf && {RESTART}"),
        "RegfastRegistriesDisagree",
        "placement",
        [(R3, "sed -i '/^placement/d' /etc/regfast/registry.conf"), (R3, RESTART)],
    ),
    Incident(
        "a core file fills the disk of r1",
        fill_disk,
        "RegfastDataDirFailing",
        "data_dir",
        [
            (R1, "df -h /var/lib/regfast"),
            (R1, "du -ah /var/lib/regfast | sort -h | tail"),
            (R1, "FILE=/var/lib/regfast/core.4711 :: rm $FILE"),
        ],
    ),
    Incident(
        "the certificate has three days left",
        age_certificate,
        "RegfastCertificateExpires",
        "certificate",
        [
            (OPERATOR, "regfast secure renew cluster"),
            *(
                (OPERATOR, f"HOST={ip} :: {command}")
                for ip in REGISTRIES
                for command in (f"scp -p cluster/registry/cert.pem root@$HOST:{SECURE_DIR}/", "ssh root@$HOST sync")
            ),
        ],
    ),
    Incident(
        "a client holds 180 of r2's 200 connections",
        lambda lab: lab.service(sys.executable, "-c", HOLD_CONNECTIONS, R2),
        "RegfastConnectionsNearLimit",
        "descriptors",
        [
            (R2, """ss -Htn sport = :9800 | awk '{sub(/:[0-9]+$/, "", $5); print $5}' | sort | uniq -c"""),
            (R2, "sed -i '/^max-connections/d' /etc/regfast/registry.conf"),
            (R2, 'COUNT=500 :: echo "max-connections = $COUNT" >>/etc/regfast/registry.conf'),
            (R2, "systemctl reload regfast"),
        ],
    ),
    Incident(
        "the token of the group cache is revoked",
        change_everywhere("regfast secure revoke cluster cache", "tokens"),
        "RegfastGroupDown",
        "group_down",
        [
            (OPERATOR, "GROUP=cache :: regfast history $GROUP"),
            (R1, "journalctl -u regfast -n 50"),
            (OPERATOR, "NAME=cache-2 GRANTS='read:* register:cache' :: regfast secure token cluster $NAME $GRANTS"),
            *distribute("tokens", *REGISTRIES),
            (
                OPERATOR,
                f"NAME=cache-2 HOST={SERVICES} FILE=/var/lib/cache.token :: "
                "scp -p cluster/$NAME.token root@$HOST:$FILE",
            ),
            (OPERATOR, f"HOST={SERVICES} :: ssh root@$HOST sync"),
        ],
    ),
    Incident(
        "a firewall blocks the health checks of the group web",
        drop(SERVICES, f"ip saddr {R1}-{R3} tcp dport 8080"),
        "RegfastGroupPanic",
        "panic",
        [
            (OPERATOR, "GROUP=web :: regfast members $GROUP"),
            (OPERATOR, f"CHECK_URL=http://{SERVICES}:8080/ :: curl -i $CHECK_URL"),
            (SERVICES, RULESET),
            (SERVICES, "PORT=8080 " + NETWORK + " tcp dport $PORT accept"),
        ],
    ),
    Incident(
        "r1 restarts with the gossip key of another cluster",
        on(R1, f"regfast secure init /run/other && cp /run/other/registry/keyring.json {SECURE_DIR} && {RESTART}"),
        "RegfastNoMajority",
        "majority",
        [
            (R1, WARNINGS),
            (R1, f"sha256sum {SECURE_DIR}/keyring.json"),
            (OPERATOR, f"GOOD={R2} HOST={R1} :: scp -p root@$GOOD:{SECURE_DIR}/keyring.json root@$HOST:{SECURE_DIR}/"),
            (R1, f"sync && {RESTART}"),
        ],
    ),
    Incident(
        "r3 gets SIGHUP with half a certificate",
        on(R3, f"truncate -s 300 {SECURE_DIR}/cert.pem && kill -HUP $(cat $LAB_HOST/pid)"),
        "RegfastReloadFailed",
        "reload",
        [(R3, WARNINGS), *distribute("$FILE", R3, variables="FILE=cert.pem ")],
    ),
]
