# SPDX-License-Identifier: MIT
"""Records everything that a release stores, so that later builds can show that they read it."""

import json
import re
import shutil
import sys
import time

from harness import TOP, run, until

sys.path.append(str(TOP / "tests/system/kubernetes"))
from replay_server import ReplayServer, endpoint_slice  # noqa: E402

OPTIONS = "-allow-leases", "-workers", 1, "-gossip-option", "leave-propagate=1ms"
IMPORT = "-etcd-import", "grpc:services", "-lease-store", "etcd"
FIELDS = "addr", "weight", "meta", "source", "in_ring"
MAP_MEMBER = TOP / "tests/compatibility/map_member.py"
MAP = {b"plain": b"value", "gr\u00fc\u00df \U0001f600".encode(): b"", b'\xff\0\r\n"\\': bytes(range(256))}


def write_json(path, value):
    path.write_text(json.dumps(value, indent=1) + "\n")


def group_of(registry, name):
    """What clients get of a group."""
    return {
        "members": {
            id: {field: member.get(field) for field in FIELDS}
            for id, member in registry.members(name).items()
            if member["state"] != "left"
        },
        "owners": " ".join(registry.get(f"/v1/match/{name}/{key}").get("id", "-") for key in range(20)),
    }


def await_saved(directory, texts):
    """Waits until each file has its text."""
    for name, text in texts.items():
        until(lambda: (directory / name).exists() and text in (directory / name).read_bytes(), f"{name} has {text}")


def add_members(registry, group, await_first_write=lambda: None):
    for number in 1, 2, 3:
        lease = {"addr": f"192.0.2.{number}:80", "ttl": 3600, "weight": 500 * number, "meta": {"zone": "a"}}
        until(lambda: registry.request("PUT", f"/v1/groups/{group}/members/m{number}", lease).status == 200)
    registry.put(group, "gone")
    registry.await_alive("m1", "m2", "m3", "gone", group=group)
    await_first_write()
    assert registry.write("DELETE", f"/v1/groups/{group}/members/gone").status == 200
    registry.put(group, "m2", "192.0.2.2:80", ttl=3600, weight=1000, meta={"zone": "a"}, disabled_points="6")
    registry.await_alive("m1", "m2", "m3", group=group)
    registry.regfast("drain", group, "m3", "-reason", "a new disk", "-force", "-timeout", "1m")
    registry.await_alive("m1", "m2", group=group)
    registry.regfast("weight", group, "m1", 100, "-force", "-timeout", "1m")
    until(lambda: registry.members(group)["m1"]["weight"] == 100)
    key = next(key for key in range(20) if registry.get(f"/v1/match/{group}/{key}")["id"] == "m2")
    registry.regfast("pin", group, key, "m1", "-force", "-timeout", "1m")
    until(lambda: registry.get(f"/v1/match/{group}/{key}")["id"] == "m1")


def record_data(cluster, target, is_killed=False):
    """A stop compacts some files. A kill leaves the changes that were appended to them."""
    data, mirrors = (cluster.dir / f"{target.name}-{name}" for name in ("data", "mirrors"))

    def await_before_kill(directory, texts):
        await_saved(directory, texts if is_killed else {})

    registry = cluster.registry(*OPTIONS, "-data-dir", data, name="saved")
    cluster.regfast("-admin", data / "admin.sock", "panic-threshold", 40)
    cluster.regfast("-admin", data / "admin.sock", "cluster-size", 1)
    add_members(registry, "leased", lambda: await_before_kill(data, {"registry.snapshot": b"gone"}))
    member = registry.service("gossiping", "g1", "192.0.2.9:80", "-bind", f"{cluster.ip}:7946")
    until(lambda: registry.alive("gossiping"))
    expected = {
        "time": int(time.time()),
        "known_node": f"{cluster.ip}:7946",
        "cluster_size": 1 if is_killed else 3,  # A new size replaces registry.snapshot.
        "groups": {name: group_of(registry, name) for name in ("leased", "gossiping")},
        "marks": registry.get("/v1/marks")["marks"],
        "history": registry.get("/v1/groups/leased/history")["changes"],
    }
    if is_killed:
        del expected["groups"]["gossiping"]  # A cluster of one registry has a majority, and so trusts only gossip.
    else:
        cluster.regfast("-admin", data / "admin.sock", "cluster-size", 3)
    await_before_kill(data, dict.fromkeys(("registry.snapshot", "members.snapshot", "history.log"), b"g1"))
    registry.kill() if is_killed else registry.stop()
    member.kill()

    # With etcd, leases and drain marks are not in the data directory. So this takes a second registry.
    etcd, kubernetes = cluster.etcd(), ReplayServer(cluster)
    registry = cluster.registry(
        *OPTIONS, *IMPORT, *kubernetes.options, "-etcd", etcd.urls, "-data-dir", mirrors, name="saved"
    )
    add_members(registry, "stored", lambda: await_before_kill(mirrors, {"etcd.log": b"gone"}))
    etcd.put("services/imported/i1", {"Addr": "192.0.2.8:80"})
    kubernetes.await_watches()
    kubernetes.put(endpoint_slice("web", "pod"))
    until(lambda: registry.alive("imported") and registry.alive("web.default"))
    expected["groups"] |= {name: group_of(registry, name) for name in ("stored", "imported", "web.default")}
    await_before_kill(mirrors, {"etcd_import.log": b"i1", "kubernetes.log": b"pod"})
    if is_killed:
        registry.put("last", "last")  # The file has all earlier changes once it has this one.
        await_saved(mirrors, {"etcd.log": b"last"})
    registry.kill() if is_killed else registry.stop()

    for source in mirrors, data:
        shutil.copytree(
            source, target / "data", ignore=shutil.ignore_patterns("lock", "admin.sock*"), dirs_exist_ok=True
        )
    write_json(target / "expected.json", expected)
    write_json(target / "etcd.json", etcd.get("regfast/"))


def record_secure_directory(cluster, target):
    """Its keys belong to no cluster."""
    secure = cluster.secure(name="recorded")
    shutil.copytree(secure.dir, target / "secure")
    registry = cluster.registry(*OPTIONS, *secure.options, "-data-dir", cluster.dir / "secured")
    write_json(
        target / "secure.json", {"time": int(time.time()), "keys": gossip_keys(cluster, cluster.dir / "secured")}
    )
    registry.stop()


def gossip_keys(cluster, data):
    return re.findall(r"(?m)^[0-9a-f]{16}", cluster.regfast("-admin", data / "admin.sock", "keyring", "list").stdout)


def run_map_member(cluster, registry, directory, added):
    """Returns all values of the map."""
    env = {"PYTHONPATH": TOP / "client/python", "REGFAST_LIBRARY": cluster.build.dir / "client/libregfast.so"}
    arguments = directory, f"{cluster.ip}:{cluster.reserve_port()}", registry.addr, json.dumps(added)
    return json.loads(run(sys.executable, "-B", MAP_MEMBER, *arguments, env=env, timeout=120).stdout)


def record_map(cluster, target):
    values = {key.hex(): value.hex() for key, value in MAP.items()}
    assert run_map_member(cluster, cluster.registry(*OPTIONS), target / "map", values) == values
    write_json(target / "map.json", values)


def record(cluster, target):
    """Records the registry's state, which the previous release must read too."""
    record_data(cluster, target)
    secure = cluster.secure()
    secure.run("revoke", "root")
    secure.add("example", "read:web*", "register:web", "operate:web", "monitor", "members=5", "points=9000")
    for path in secure.tokens, secure.token_file("example"):
        shutil.copyfile(path, target / path.name)
    (target / "registry.conf").write_text(run(cluster.build.registry, "-id", "saved", "-print-config").stdout)


def record_release(cluster, target):
    record(cluster, target)
    record_data(cluster, target / "killed", is_killed=True)
    record_secure_directory(cluster, target)
    record_map(cluster, target)
