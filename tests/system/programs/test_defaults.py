# SPDX-License-Identifier: MIT
"""What a registry does without address options, and without -data-dir."""

import re

import pytest
from harness import until

OPEN = {"*:9800", "*:7370"}
LOCAL = {"127.0.0.1:9800", "127.0.0.1:7370"}


def start(cluster, host, *options, **settings):
    return cluster.start(cluster.build.registry, "-workers", 1, *options, host=host, **settings)


def listeners(host):
    return {line.split()[4] for line in host.run("ss", "-Hltun").stdout.splitlines()}


@pytest.mark.parametrize(
    "options, expected",
    [
        ("", LOCAL),
        ("-allow-leases -bind= -registries= -advertise= -bind-advertise=", LOCAL),
        ("-addr :9800", OPEN),
        ("-bind :7370", OPEN),
        ("-advertise {ip}", OPEN),
        ("-bind-advertise {ip}", OPEN),
        ("-registries {ip}", OPEN),
    ],
)
def test_a_registry_stays_on_loopback_until_an_option_names_an_address(cluster, options, expected):
    host = cluster.host()
    registry = start(cluster, host, *options.format(ip=host.ip).split())
    registry.wait_for(" started ")
    assert listeners(host) == expected
    assert len(re.findall("loopback_only .*-addr :9800", registry.log())) == (expected == LOCAL)


@pytest.mark.parametrize("source", ["file", "variable", "secure-dir", "printed"])
def test_each_source_of_options_counts(cluster, source):
    host, file = cluster.host(), cluster.dir / "registry.conf"
    file.write_text("bind = :7370\n" if source == "file" else "")
    if source == "printed":
        file.write_text(host.run(cluster.build.registry, "-print-config").stdout)
    options = ("-secure-dir", cluster.secure().dir / "registry") if source == "secure-dir" else ()
    env = {"REGFAST_ADDR": ":9800" if source == "variable" else ""}
    start(cluster, host, "-config", file, *options, env=env).wait_for(" started ")
    assert listeners(host) == (LOCAL if source == "printed" else OPEN)


def test_a_registry_with_saved_members_on_other_hosts_does_not_choose_loopback(cluster):
    host, options = cluster.host(), ("-id", "first", "-data-dir", cluster.dir / "data")
    first = cluster.registry(*options, name="first", host=host, free_ports=False)
    second = cluster.registry("-registries", host.ip, host=cluster.host())
    first.await_alive("first", second.id)
    first.stop()
    assert "is on another host; add -addr :9800" in host.run(cluster.build.registry, *options, code=1).stderr
    first.again().await_alive("first", second.id)


@pytest.mark.parametrize("mark", ["drain web a", "weight web a 5", "pin web key a", "rebalancing web off"])
def test_the_only_registry_refuses_a_mark_that_it_cannot_save(cluster, mark):
    registry = cluster.registry("-allow-leases")
    for name in "ab":
        registry.put("web", name)
    refusal = registry.regfast(*mark.split(), code=None)
    assert refusal.returncode != 0 and "start it with -data-dir DIR, or use -force" in refusal.stderr
    assert not registry.get("/v1/marks")["marks"] and not registry.get("/v1/drains")["drains"]
    registry.regfast(*mark.split(), "-force")


def test_a_peer_keeps_the_marks_of_a_registry_without_a_data_directory(cluster):
    first, second = cluster.registries(2, "-allow-leases")
    until(lambda: first.info()["cluster_size"] == 2)
    for name in "ab":
        first.put("web", name)
    first.regfast("drain", "web", "a")
    first.stop()
    first = first.again("-registries", second.gossip)
    until(lambda: first.get("/v1/drains").get("drains"), "the drain returns")
    first.regfast("undrain", "web", "a")
