# SPDX-License-Identifier: MIT
"""-lease-store embedded: the registries import from etcd, and keep their leases themselves."""

import collections
import contextlib
import http.client
import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import run, until, until_equal
from harness.fencing import Audit, await_token, enable_auth, endpoint, is_stale, key

A, B = "10.0.0.1:8080", "10.0.0.2:8080"
KEYS = [f"key-{number}" for number in range(30)]


@pytest.fixture
def etcd(cluster):
    etcd = cluster.etcd(1, "--bcrypt-cost", 4)
    etcd.put("api/1", A)
    return etcd


def importing(etcd, imports="go-zero:api", store="embedded"):
    return "-etcd", etcd.urls, "-etcd-import", imports, "-lease-store", store


def contents(etcd):
    """The revision, the keys and the etcd leases. It reads the first revision too, which fails after a compaction."""
    etcd.ctl("get", "api/1", "--rev", 1)
    listed = json.loads(etcd.ctl("get", "", "--prefix", "-w", "json").stdout)
    return listed["header"]["revision"], listed["kvs"], etcd.ctl("lease", "list").stdout


def status(registry, path):
    return registry.request("GET", path).status


def await_current(registry, group):
    until(
        lambda: (
            (reply := registry.request("GET", f"/v1/groups/{group}")).status == 200
            and not reply.getheader("regfast-stale")
        ),
        f"{group} is current at {registry.id}",
    )


def owners(registry):
    return {name: registry.get(f"/v1/match/web/{name}").get("id") for name in KEYS}


@contextlib.contextmanager
def recording_owners(registries):
    """Looks up all keys at all registries, again and again. Yields {key: the owners that any answer has named}."""
    seen = collections.defaultdict(set)
    done = threading.Event()

    def record():
        while not done.wait(0.02):
            for registry in registries:
                with contextlib.suppress(OSError, http.client.HTTPException):  # it is restarting
                    for name in KEYS:
                        reply = registry.request("GET", f"/v1/match/web/{name}")
                        if reply.status != 503:
                            seen[name].add(json.loads(reply.body).get("id"))

    with ThreadPoolExecutor(1) as pool:
        recorder = pool.submit(record)
        try:
            yield seen
        finally:
            done.set()
        recorder.result()


def test_a_running_cluster_gains_an_import_by_a_rolling_restart(cluster, etcd):
    """etcd also has the address of the leased members, which must not get keys a second time."""
    registries = []
    for name in "abc":
        options = "-allow-leases", "-workers", 1, "-data-dir", cluster.dir / name
        registries.append(cluster.registry(*options, name=name, join=registries[0] if registries else None))
    listener = cluster.enter(socket.create_server((cluster.ip, 0)))
    etcd.put("web/1", f"{cluster.ip}:{listener.getsockname()[1]}")
    names = "plain", "drained", "light", "pinned"
    for name in names:
        cluster.leased_service(registries, "web", name, f"{cluster.ip}:{listener.getsockname()[1]}", "-ttl", "1m")
    for registry in registries:
        registry.await_alive(*"abc")
        registry.await_alive(*names, group="web")
    pinned_key = next(name for name, owner in owners(registries[0]).items() if owner == "plain")
    for mark in ("drain", "web", "drained"), ("weight", "web", "light", 100), ("pin", "web", pinned_key, "pinned"):
        until(lambda mark=mark: registries[0].regfast(*mark, code=None).returncode == 0, f"{mark} is confirmed")
    for registry in registries:
        until(lambda registry=registry: owners(registry)[pinned_key] == "pinned")
        registry.await_state("web", "drained", "draining")
        until_equal(lambda registry=registry: registry.members("web")["light"]["weight"], 100)
    owners_before, etcd_before = owners(registries[0]), contents(etcd)

    audit = Audit(cluster, registries)
    with recording_owners(registries) as seen:
        until_equal(lambda: len(seen), len(KEYS))
        for number, old in enumerate(registries):
            old.stop()
            options = *importing(etcd, "go-zero:api,go-zero:web"), "-registries", registries[number - 1].gossip
            new = registries[number] = old.again(*options)
            until_equal(lambda new=new: status(new, "/readyz?require=current"), 200)
            audit.watch(new)
            new.await_alive(A, group="api")
            assert owners(new) == owners_before
    assert seen == {name: {owner} for name, owner in owners_before.items()}
    assert len({membership for _, history in audit.histories for _, membership in history}) == 1
    for registry in registries:
        assert registry.states("web")["drained"] == "draining"
        assert {member["source"] for member in registry.members("web").values()} == {"lease"}
        registry.put("later", registry.id)
    until(lambda: registries[0].regfast("doctor", "-agreement", "-wait", 0, code=None).returncode == 0)
    assert contents(etcd) == etcd_before


@pytest.mark.data_dirs
def test_the_right_to_read_is_enough(cluster, etcd):
    credentials = enable_auth(cluster, etcd)
    etcd.ctl("role", "revoke-permission", "--prefix", "registry", "regfast/")
    registry = cluster.registry(*importing(etcd), *credentials, "-allow-leases", "-host-probe-port", 9)
    registry.wait_for("source_failed source=etcd_import .*grant the user read on imported keys")
    etcd.ctl("role", "grant-permission", "--prefix", "registry", "read", "api/")
    await_current(registry, "api")
    etcd.ctl("put", "api/2", B)
    before = contents(etcd)
    registry.await_alive(A, B, group="api")
    registry.put("web", "checked", "127.0.0.1:1", check="tcp")
    registry.put("web", "leased")
    registry.regfast("drain", "api", A)
    registry.regfast("drain", "-force", "unknown", "member")
    registry.await_state("api", A, "draining")
    assert "fencing_token" not in registry.get("/v1/match/web/key")
    assert registry.info()["sources"] == "gossip,lease,etcd_import"
    until_equal(lambda: status(registry, "/readyz"), 200)
    registry.stop()
    assert contents(etcd) == before


def test_leases_work_while_etcd_does_not_answer(cluster, etcd):
    options = "-allow-leases", "-data-dir", cluster.dir / "data"
    with etcd.nodes[0].process.paused():
        registry = cluster.registry(*importing(etcd), *options, warm=True)
        registry.put("shop", "first")
        await_current(registry, "shop")
        assert registry.get("/v1/match/shop/key")["id"] == "first"
        assert status(registry, "/v1/groups/api") == status(registry, "/readyz") == 503
    await_current(registry, "api")
    until_equal(lambda: status(registry, "/readyz"), 200)
    registry.stop()

    etcd.kill()
    registry = registry.again()
    until_equal(lambda: status(registry, "/readyz"), 200)
    registry.put("shop", "second")
    assert registry.alive("shop") == {"first", "second"}
    assert registry.alive("api") == {A} and is_stale(registry, "api")


def test_a_leased_member_gets_its_share_of_an_imported_group_when_it_passes_its_check(cluster, etcd):
    registry = cluster.registry(*importing(etcd), "-allow-leases")
    registry.await_alive(A, group="api")
    port = cluster.reserve_port()
    registry.put("api", "leased", f"{cluster.ip}:{port}", check="tcp")

    def ring():
        return {name for name, member in registry.members("api").items() if member["in_ring"]}

    assert ring() == {A}
    with socket.create_server((cluster.ip, port)):
        until_equal(ring, {A, "leased"})
        assert registry.write("DELETE", "/v1/groups/api/members/leased").status == 200
    registry.await_alive(A, group="api")


def test_keys_under_the_default_prefix_count_only_if_they_are_imported(cluster, etcd):
    etcd.put_all({key("a"): endpoint(), key("a", "other"): endpoint()})
    registry = cluster.registry(*importing(etcd, "grpc:regfast/members/web"), warm=True)
    registry.await_alive("a", group="web")
    assert registry.members("web")["a"]["source"] == "etcd_import"
    until_equal(lambda: status(registry, "/v1/groups/other"), 404)


def test_doctor_reports_registries_with_different_stores(cluster, etcd):
    embedded = cluster.registry(*importing(etcd), "-allow-leases")
    other = cluster.registry(*importing(etcd, store="etcd"), "-allow-leases", join=embedded)
    until_equal(lambda: other.try_put("web", "a").status, 200)
    await_token(other, "a")

    def finding():
        output = embedded.regfast("doctor", "-json", "-wait", 0, code=None).stdout
        return output and next((each for each in json.loads(output)["findings"] if each["check"] == "sources"), None)

    found = until(finding)
    assert found["severity"] == "critical" and "-lease-store" in found["advice"]


@pytest.mark.parametrize(
    ("options", "store"),
    [
        ("", "embedded"),
        ("-lease-store embedded", "embedded"),
        ("-etcd http://a", "etcd"),
        ("-etcd http://a -etcd-import grpc:a -lease-store etcd", "etcd"),
        ("-etcd http://a -etcd-import grpc:a -lease-store embedded", "embedded"),
    ],
)
def test_the_printed_configuration_names_the_store_and_is_valid(cluster, options, store):
    printed = run(*cluster.registry_command(*options.split(), "-print-config")).stdout
    assert f"\nlease-store = {store} " in printed
    (cluster.dir / "registry.conf").write_text(printed)
    run(cluster.build.registry, "-config", cluster.dir / "registry.conf", "-check-config")
