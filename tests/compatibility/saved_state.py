# SPDX-License-Identifier: MIT
"""Records everything that a registry saves, so that later builds can show that they read it."""

import json
import shutil
import sys
import time

from harness import TOP, run, until

sys.path.append(str(TOP / "tests/system/kubernetes"))
from replay_server import ReplayServer, endpoint_slice  # noqa: E402

OPTIONS = "-allow-leases", "-workers", 1, "-gossip-option", "leave-propagate=1ms"
IMPORT = "-etcd-import", "grpc:services", "-lease-store", "etcd"
FIELDS = "addr", "weight", "meta", "source", "in_ring"


def group_of(registry, name):
    """What clients get of a group."""
    return {
        "members": {
            id: {field: member.get(field) for field in FIELDS} for id, member in registry.members(name).items()
        },
        "owners": " ".join(registry.get(f"/v1/match/{name}/{key}").get("id", "-") for key in range(20)),
    }


def add_members(registry, group):
    for number in 1, 2, 3:
        lease = {"addr": f"192.0.2.{number}:80", "ttl": 3600, "weight": 500 * number, "meta": {"zone": "a"}}
        until(lambda: registry.request("PUT", f"/v1/groups/{group}/members/m{number}", lease).status == 200)
    registry.await_alive("m1", "m2", "m3", group=group)
    registry.regfast("drain", group, "m3", "-reason", "a new disk", "-force", "-timeout", "1m")
    registry.await_alive("m1", "m2", group=group)
    registry.regfast("weight", group, "m1", 100, "-force", "-timeout", "1m")
    until(lambda: registry.members(group)["m1"]["weight"] == 100)
    key = next(key for key in range(20) if registry.get(f"/v1/match/{group}/{key}")["id"] == "m2")
    registry.regfast("pin", group, key, "m1", "-force", "-timeout", "1m")
    until(lambda: registry.get(f"/v1/match/{group}/{key}")["id"] == "m1")


def record(cluster, target):
    data, mirrors = cluster.dir / "data", cluster.dir / "mirrors"
    registry = cluster.registry(*OPTIONS, "-data-dir", data, name="saved")
    add_members(registry, "leased")
    member = registry.service("gossiping", "g1", "192.0.2.9:80", "-bind", f"{cluster.ip}:7946")
    cluster.regfast("-admin", data / "admin.sock", "panic-threshold", 40)
    expected = {
        "time": int(time.time()),
        "known_node": f"{cluster.ip}:7946",
        "groups": {name: group_of(registry, name) for name in ("leased", "gossiping")},
    }
    cluster.regfast("-admin", data / "admin.sock", "cluster-size", 3)
    registry.stop()
    member.kill()

    # With etcd, leases and drain marks are not in the data directory. So this takes a second registry.
    etcd, kubernetes = cluster.etcd(), ReplayServer(cluster)
    registry = cluster.registry(
        *OPTIONS, *IMPORT, *kubernetes.options, "-etcd", etcd.urls, "-data-dir", mirrors, name="saved"
    )
    add_members(registry, "stored")
    etcd.put("services/imported/i1", {"Addr": "192.0.2.8:80"})
    kubernetes.await_watches()
    kubernetes.put(endpoint_slice("web", "pod"))
    until(lambda: registry.alive("imported") and registry.alive("web.default"))
    expected["groups"] |= {name: group_of(registry, name) for name in ("stored", "imported", "web.default")}
    registry.stop()

    shutil.copytree(mirrors, target / "data", ignore=shutil.ignore_patterns("lock"))
    shutil.copytree(data, target / "data", ignore=shutil.ignore_patterns("lock"), dirs_exist_ok=True)
    for name, value in ("expected.json", expected), ("etcd.json", etcd.get("regfast/")):
        (target / name).write_text(json.dumps(value, indent=1) + "\n")
    secure = cluster.secure()
    secure.run("revoke", "root")
    secure.add("example", "read:web*", "register:web", "operate:web", "monitor", "members=5", "points=9000")
    for path in secure.tokens, secure.token_file("example"):
        shutil.copyfile(path, target / path.name)
    (target / "registry.conf").write_text(run(cluster.build.registry, "-id", "saved", "-print-config").stdout)
