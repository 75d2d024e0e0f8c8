# SPDX-License-Identifier: MIT
"""-etcd-import: the keys of service frameworks in a real etcd become groups."""

import json
import subprocess

import pytest
from harness import TOP, until, until_equal
from harness.etcd import newest
from harness.fencing import await_token, enable_auth, endpoint, is_stale, key

VECTORS = json.loads((TOP / "tests/vectors/etcd/formats.json").read_text())
A, B = "10.0.0.1:8080", "10.0.0.2:8080"


@pytest.fixture
def etcd(cluster):
    return cluster.etcd(1, "--bcrypt-cost", 4)


def importing(cluster, etcd, imports, *options):
    return cluster.registry(
        "-etcd", etcd.urls, "-lease-store", "etcd", *(f"-etcd-import={each}" for each in imports.split()), *options
    )


def finding(registry, check):
    output = until(lambda: registry.regfast("doctor", "-json", "-wait", "0", code=None).stdout)
    return "".join(each["problem"] for each in json.loads(output)["findings"] if each["check"] == check)


def await_member(registry, vector):
    registry.await_alive(vector["member"]["id"], group=vector["group"])
    [member] = registry.members(vector["group"]).values()
    assert {name: member.get(name) for name in vector["member"]} == vector["member"] and member[
        "source"
    ] == "etcd_import"
    assert "fencing_token" not in registry.get(f"/v1/match/{vector['group']}/key")


def await_gone(registry, group):
    until(lambda: registry.request("GET", f"/v1/groups/{group}").status == 404, f"{group} is gone")


@pytest.mark.threads
def test_the_recorded_keys_become_groups_that_outlast_an_outage_and_a_restart(cluster, etcd):
    registry = importing(
        cluster, etcd, " ".join(vector["import"] for vector in VECTORS), "-data-dir", cluster.dir / "data"
    )
    for vector in VECTORS:
        revision = etcd.put(vector["key"], vector["value"])
        await_member(registry, vector)
    until(lambda: registry.request("GET", "/readyz").status == 200)
    registry.stop()
    assert etcd.revision() == revision and "object_skipped" not in registry.log()
    etcd.delete(VECTORS[0]["key"])
    with etcd.nodes[0].process.paused():
        registry = registry.again()
        for vector in VECTORS:
            await_member(registry, vector)
            assert registry.request("GET", f"/v1/match/{vector['group']}/key").getheader("regfast-stale") == "1"
    for vector in VECTORS:
        etcd.delete(vector["key"])
        await_gone(registry, vector["group"])
    assert "member_displaced" not in registry.log()


@pytest.mark.full
@pytest.mark.parametrize(("name", "service"), [("grpc", "services/web-grpc"), ("go-zero", "web.rpc")])
def test_a_service_of_the_real_library_appears_and_leaves(cluster, name, service):
    """The naming package of etcd 3.7.5 still writes Metadata, and with it our weight."""
    etcd = cluster.etcd(is_newest=True)
    [vector] = (vector for vector in VECTORS if vector["import"].startswith(name))
    registry = importing(cluster, etcd, vector["import"])
    process = cluster.start(newest("service"), name, etcd.urls, service, A, stdin=subprocess.PIPE)
    await_member(registry, vector)
    assert list(etcd.get(vector["key"].rpartition("/")[0]).values()) == [vector["value"]]
    process.popen.stdin.close()
    await_gone(registry, vector["group"])


@pytest.mark.parametrize(
    ("name", "old", "new"),
    [
        ("go-zero", "7587864068988009477", "7587864068988009479"),
        ("grpc", "694d77aa9e38260f", "694d77aa9e382611"),
        ("kratos", "2f1c7d0e-aaaa-11f0-8de9-0242ac120002", "3b0a51c4-aaaa-11f0-8de9-0242ac120002"),
    ],
)
def test_a_restart_under_a_new_key_changes_no_member(cluster, etcd, name, old, new):
    """The key of the process that crashed stays until its lease expires."""
    value = {"go-zero": A, "grpc": {"Addr": A}, "kratos": {"endpoints": [f"http://{A}"]}}[name]
    etcd.put(f"s/web/{old}", value)
    registry = importing(cluster, etcd, f"{name}:s")
    registry.await_alive(A, group="web")
    until(lambda: registry.request("GET", "/readyz").status == 200)
    version = registry.get("/v1/groups/web")["version"]
    for marker, change in (("one", {f"s/web/{new}": value}), ("two", {f"s/web/{old}": None})):
        etcd.put_all(change | {f"s/{marker}/{old}": value})
        registry.await_alive(A, group=marker)
        assert registry.get("/v1/groups/web")["version"] == version


def test_a_kratos_group_has_one_protocol_or_is_reported(cluster, etcd):
    etcd.put("s/web/a", {"endpoints": ["http://10.0.0.1:8000"]})
    etcd.put("s/web/b", {"endpoints": ["grpc://10.0.0.2:9000", "https://10.0.0.2:8000"]})
    for name, expected in ("kratos-http", {"10.0.0.1:8000", "10.0.0.2:8000"}), ("kratos-grpc", {"10.0.0.2:9000"}):
        registry = importing(cluster, etcd, f"{name}:s")
        until(lambda: {member["addr"] for member in registry.members("web").values()} == expected)
    registry = importing(cluster, etcd, "kratos:s")
    until(lambda: "mixes protocols; choose one" in finding(registry, "malformed_objects"))
    etcd.put("s/web/a", {"endpoints": ["http://10.0.0.1:8000", "grpc://10.0.0.1:9000"]})
    until(
        lambda: registry.members("web")["a"]["addr"] == "10.0.0.1:9000" and not finding(registry, "malformed_objects")
    )


def test_prefixes_names_and_weights(cluster, etcd):
    etcd.put_all(
        {
            "web.rpc/1": A,
            "named/a": {"addr": A},
            "dev/api/1": "[::1]:80",
            key("a", "own"): endpoint(),
            "x/one/a": {"address": A, "weight": 0, "tags": None},
            "x/one/b": {"address": B, "weight": 5},
            "k/two/a": {"endpoints": [f"http://{A}/"]},
            "k/two/b": {"endpoints": [f"http://{B}"], "metadata": {"weight": "0"}},
            "m/large/a": {"endpoints": [{"name": "x" * 100_000}], "nodes": [{"address": A}]},
        }
    )
    imports = "go-zero: grpc: kitex:x/one/,kratos:k go-micro:m"
    registry, ketama = importing(cluster, etcd, imports), importing(cluster, etcd, imports, "-placement", "ketama")

    def weights(registry, group):
        return {name: member["weight"] for name, member in until(lambda: registry.members(group)).items()}

    expected = {
        "web.rpc": {A: 1000},
        "named": {"a": 1000},
        "dev/api": {"[::1]:80": 1000},
        "own": {"a": 1000},
        "one": {"a": 1000, "b": 500},
        "two": {"a": 1000, "b": 0},
        "large": {"a": 1000},
    }
    assert {group: weights(registry, group) for group in expected} == expected
    until(lambda: registry.request("GET", "/readyz").status == 200)
    assert {group["name"] for group in registry.get("/v1/groups")["groups"]} - {"registry-group"} == set(expected)
    assert weights(ketama, "one") == {"a": 10, "b": 5}
    registry.stop()
    assert "object_skipped" not in registry.log()


def test_it_joins_gossip_but_no_group_that_is_kept_in_etcd(cluster, etcd):
    early = importing(cluster, etcd, "go-zero:first go-zero:second", "-allow-leases")
    etcd.put_all({"first/web/1": A, "second/web/1": B})
    early.await_alive(A, group="web")
    until(lambda: "web: several prefixes" in finding(early, "malformed_objects"))
    service = early.service("web", "gossiping", "10.0.0.8:80")
    early.await_alive(A, "gossiping", group="web")
    etcd.delete("first/web/1")
    early.await_alive(B, "gossiping", group="web")
    service.stop()
    early.await_alive(B, group="web")

    path = "/v1/groups/web/members/leased"
    until(lambda: early.request("PUT", path, {"addr": B, "ttl": 600}).status == 200)  # the same process
    late = importing(cluster, etcd, "go-zero:second")
    for registry in (early, late):
        until(lambda registry=registry: "belongs to etcd: 1" in finding(registry, "displaced_members"))
        await_token(registry, "leased")
    early.request("DELETE", path)
    for registry in (early, late):
        until(lambda registry=registry: registry.alive("web") == {B} and not finding(registry, "displaced_members"))


def test_a_member_without_keys_does_not_displace_it(cluster, etcd):
    registry = importing(cluster, etcd, "go-zero:web", "-allow-leases")

    def put(**fields):
        body = {"addr": f"127.0.0.1:{port}", "instance": 1, **fields}
        until_equal(lambda: registry.try_put("web", "leased", **body).status, 200)

    port = cluster.reserve_port()
    put(check="tcp")  # after the import, the first lease would be refused
    etcd.put_all({"web/1": A, "web/2": B})
    for fields in {"check": "tcp"}, {"weight": 0}, {"healthy": False}:
        put(**fields)
        until(lambda: "'leased' in 'web', from etcd" in finding(registry, "displaced_members"))
        registry.await_alive(A, B, group="web")
        put()
        await_token(registry, "leased")


def test_marks_are_not_written_to_etcd(cluster, etcd):
    etcd.put_all({"web/1": A, "web/2": B})
    registry = importing(cluster, etcd, "go-zero:web", "-allow-leases", "-data-dir", cluster.dir / "data")
    registry.await_alive(A, B, group="web")
    cluster.regfast("drain", "-admin", cluster.dir / "data/admin.sock", "web", A)
    registry.await_state("web", A, "draining")
    for command in ("weight", "web", B, "1"), ("undrain", "web", A), ("pin", "web", "key", B):
        assert not etcd.get("regfast/drains/")
        cluster.regfast(*command, "-admin", cluster.dir / "data/admin.sock")
    assert (registry.members("web")[B]["weight"], registry.get("/v1/match/web/key")["id"]) == (1, B)
    assert not etcd.get("regfast/weights/") and not etcd.get("regfast/pins/")


def test_a_key_of_no_format_is_logged_once_and_shown_until_it_is_corrected(cluster, etcd):
    bad = {
        "s/web/2": "a-secret",
        "s/web/3": {"Addr": A},
        "s/web/4": "",
        "s/web/": A,
        "s/registry-group/1": A,
        "s/\t/1": A,
    }
    etcd.put_all(bad | {"s/web/1": A})
    registry = importing(cluster, etcd, "go-zero:s")
    until(lambda: "skipped: 6, such as s/" in finding(registry, "malformed_objects"))
    etcd.put_all(bad | {"s/web/4": B})
    registry.await_alive(A, B, group="web")
    with registry.paused():  # it misses a deletion, and lists the keys again
        etcd.kill()
        etcd.start()
        etcd.delete("s/web/3")
        etcd.compact(etcd.put("other", ""))
    until(lambda: "skipped: 4," in finding(registry, "malformed_objects"))
    etcd.delete("s/", prefix=True)
    until(lambda: not finding(registry, "malformed_objects"))
    assert registry.log().count("object_skipped") == len(bad) and "a-secret" not in registry.log()


def test_a_denied_prefix_is_named_and_stops_no_other(cluster, etcd):
    etcd.put_all({"api/1": A, "db/1": A, key("a"): endpoint()})
    options = enable_auth(cluster, etcd)
    etcd.ctl("role", "grant-permission", "--prefix", "registry", "read", "api/")
    registry = importing(cluster, etcd, "go-zero:db go-zero:api", *options)
    registry.wait_for("source_failed source=etcd_import .*permission denied for 'db/'.*read on imported keys")
    etcd.ctl("put", "api/2", B)
    registry.await_alive(A, B, group="api")
    until(lambda: await_token(registry, "a") and not is_stale(registry))
    etcd.ctl("role", "grant-permission", "--prefix", "registry", "read", "db/")
    until(lambda: registry.members("db") and registry.request("GET", "/readyz").status == 200)
