# SPDX-License-Identifier: MIT
"""The steps of docs/operations/security.md, from an open cluster to a secured one, while no lookup fails."""

import collections
import re
import signal
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import until
from harness.secure import SERVER_NAME
from reconnects import WITH_LIST, wait_for_return

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended]

GROUPS = {"leased": "10.0.0.1:80", "gossiping": "10.0.0.2:80"}


class Load:
    """libregfast and three gRPC clients look up a key in each group all the time."""

    def __init__(self, cluster, clients, regfast, addrs, secure=None):
        files = {"ca_file": str(secure.ca), "token_file": str(secure.token_file("app"))} if secure else {}
        self.channels = [
            clients.channel(cluster, client, *addrs, policy="round_robin", name=SERVER_NAME, **files)
            for client in WITH_LIST
        ]
        library = cluster.enter(regfast.Client(",".join(addrs), call_timeout=30, **files))
        lookups = {"libregfast": lambda group: library.match(group, "alice").addr}
        for channel in self.channels:
            lookups[channel.client] = lambda group, channel=channel: channel.ask(
                "/R/Match", {"group": group, "key": "alice"}
            )
        self.counts, self.failures = dict.fromkeys(lookups, 0), collections.Counter()
        self.done = threading.Event()
        pool = cluster.enter(ThreadPoolExecutor(len(lookups)))
        cluster.defer(self.done.set)
        self.tasks = [pool.submit(self.repeat, name, look_up, regfast.Error) for name, look_up in lookups.items()]

    def repeat(self, name, look_up, error_type):
        while not self.done.wait(0.005):
            for group, addr in GROUPS.items():
                try:
                    result = look_up(group)
                except error_type as error:
                    result = error
                if addr not in str(result):
                    self.failures[f"{name}, {group}: {result}"] += 1
                self.counts[name] += 1

    def await_lookups(self):
        for name, count in dict(self.counts).items():
            until(lambda: self.counts[name] > count + 10, f"{name} looks up keys")
        assert not self.failures

    def stop(self):
        self.await_lookups()
        self.done.set()
        for task in self.tasks:
            task.result()
        print("lookups:", self.counts, "failed:", sum(self.failures.values()))
        assert not self.failures


def insecure_count(registry):
    text = registry.metrics()
    return sum(map(int, re.findall(r"(?m)^regfast_insecure_requests_total\S+ (\d+)", text)))


def test_a_running_cluster_is_secured_and_its_certificate_renewed(cluster, clients, regfast):
    secure = cluster.secure()
    config = cluster.dir / "registry.conf"
    config.write_text("allow-leases = true\n")
    registries = cluster.registries(3, "-config", config, "-workers", 1)
    addrs = [registry.addr for registry in registries]
    seeds = ",".join(registry.gossip for registry in registries)

    def register(group, name, *options, env=None):
        service = cluster.start(
            cluster.build.regfast,
            "register",
            "-check",
            "none",
            "-s",
            ",".join(addrs),
            "-group",
            group,
            "-id",
            name,
            "-addr",
            GROUPS[group],
            *options,
            env=env,
        )
        for registry in registries:
            registry.await_state(group, name, "alive")
        return service

    def replace(old, *arguments, **options):
        new = register(*arguments, **options)
        old.stop()
        return new

    def restart_all(*options):
        for index, registry in enumerate(registries):
            registry.stop()
            registries[index] = registry.again("-registries", seeds, *options)
            until(lambda: registries[index].request("GET", "/readyz").status == 200, "it is ready")
            wait_for_return(registries[index], load.channels)
            load.await_lookups()

    def reload_all():
        for registry in registries:
            count = registry.log().count("keyring file read")
            registry.send_signal(signal.SIGHUP)
            until(lambda: registry.log().count("keyring file read") > count, "it reloads")
            load.await_lookups()

    bind = "-bind", f"{cluster.ip}:0"
    leased, gossiping = register("leased", "plain", "-lease"), register("gossiping", "plain", *bind)
    load = Load(cluster, clients, regfast, addrs)
    load.await_lookups()

    for step in "accept", "send", "require":
        config.write_text(f"allow-leases = true\nkeyring-file = {secure.keyring}\ngossip-encryption = {step}\n")
        (restart_all if step == "accept" else reload_all)()
        gossiping = replace(
            gossiping, "gossiping", step, *bind, "-keyring-file", secure.keyring, "-gossip-encryption", step
        )

    secure.add("anonymous", "read:*", "register:*", "monitor")
    secure.add("app", "read:*", "register:*")
    config.write_text("plaintext = allow\n")
    restart_all(*secure.options)
    assert sum(map(insecure_count, registries)) > 0

    replace(leased, "leased", "secured", env=secure.variables("app"))
    replace(gossiping, "gossiping", "secured", env=secure.variables("app"))
    load.stop()
    load = Load(cluster, clients, regfast, addrs, secure)
    counts = list(map(insecure_count, registries))
    load.await_lookups()
    assert list(map(insecure_count, registries)) == counts

    config.write_text("# no allowance is left\n")
    secure.run("revoke", "anonymous")
    reload_all()
    assert "requires TLS" in cluster.regfast("-s", addrs[0], "match", "leased", "alice", code=5).stderr

    secure.run("renew")
    reload_all()
    for registry in registries:
        with registry.connect() as connection:
            assert (
                ssl.DER_cert_to_PEM_cert(connection.getpeercert(True)) == (secure.registry_dir / "cert.pem").read_text()
            )
    restart_all()
    load.stop()
    assert not any("node_failed" in log.read_text() for log in cluster.dir.glob("*registry.log"))
