# SPDX-License-Identifier: MIT
"""Keys in a real etcd become sealed groups."""

import json
import subprocess
from pathlib import Path

import pytest
from harness import need, refuses, run, until
from harness.fencing import Audit, await_agreement, await_token, endpoint, key


@pytest.fixture(scope="module")
def shared_etcd(module_cluster):
    return module_cluster.etcd()


@pytest.fixture
def etcd(shared_etcd):
    shared_etcd.delete("regfast", prefix=True)
    return shared_etcd


def seal(etcd, group="web"):
    return json.loads(etcd.get("regfast/seals/")[f"regfast/seals/{group}"])


@pytest.mark.both_engines
@pytest.mark.threads
def test_a_key_becomes_a_member_of_a_sealed_group(cluster, etcd):
    registry = cluster.registry("-etcd", etcd.urls)
    etcd.ctl("put", "regfast/members/web/a", '{"Addr":"10.0.0.1:80"}')
    token = await_token(registry, "a")
    assert seal(etcd)["token"] == token == registry.get("/v1/match/web/alice")["fencing_token"]
    assert registry.members("web")["a"]["source"] == "etcd"
    etcd.ctl("del", "regfast/members/web/a")
    assert await_token(registry) > token
    assert registry.states("web") == {"a": "left"}


def test_a_join_and_a_leave_raise_the_token(cluster, etcd):
    """etcd 3.4.23: they restore the same keys, so no revision of those keys can be the token."""
    etcd.put(key("a"), endpoint())
    registry = cluster.registry("-etcd", etcd.urls)
    first = await_token(registry, "a")
    etcd.put(key("b"), endpoint())
    second = await_token(registry, "a", "b")
    etcd.delete(key("b"))
    assert first < second < await_token(registry, "a")


def test_what_changes_no_sealed_key_keeps_the_token(cluster, etcd):
    etcd.put(key("a"), endpoint())
    registry = cluster.registry("-etcd", etcd.urls)
    token = await_token(registry, "a")
    etcd.put(key("a"), endpoint())
    etcd.put(key("b", prefix="regfast2"), endpoint())
    etcd.put(key("b", "web2"), endpoint())
    await_token(registry, "b", group="web2")
    assert await_agreement([registry, cluster.registry("-etcd", etcd.urls)], "a") == token


def test_names_and_values(cluster, etcd):
    etcd.put_all(
        {
            key("10.0.0.1:80"): endpoint(
                zone="a", cores=8, load=0.1, canary=True, nested={"a": 1}, huge=10**30, **{"a=b": "c"}
            ),
            key("dc1/rack 2/é"): {"addr": "[::1]:80", "METADATA": "any JSON", "op": 1},
            key("heavy"): endpoint(weight=5, regfast={"weight": 3000}),
            key("idle"): endpoint(regfast={"weight": 0}),
            key("a", "100%25%2Fweb"): endpoint(),
        }
    )
    registry = cluster.registry("-etcd", etcd.urls)
    await_token(registry, "10.0.0.1:80", "dc1/rack 2/é", "heavy", "idle")
    members = registry.members("web")
    assert members["10.0.0.1:80"]["meta"] == {
        "zone": "a",
        "cores": "8",
        "load": "0.1",
        "canary": "true",
        "huge": "1e+30",
    }
    assert members["dc1/rack 2/é"]["addr"] == "[::1]:80"
    assert (members["heavy"]["weight"], members["heavy"]["meta"]) == (3000, {"weight": "5"})
    assert members["idle"]["state"] == "draining"
    registry.await_alive("a", group="100%/web")


def test_a_change_of_any_field_is_published(cluster, etcd):
    def published():
        reply = registry.get("/v1/groups/web")
        return reply["placement"], reply["digest"], registry.members("web")

    etcd.put(key("a"), endpoint())
    registry = cluster.registry("-etcd", etcd.urls)
    await_token(registry, "a")
    fields = {}
    for name, value in {
        "weight": 20,
        "placement": "ketama",
        "hash_key": "k",
        "ttl": 9,
        "instance": 7,
        "unhealthy": True,
        "output": "full",
        "since_ms": 5,
        "meta_regfast": "text",
    }.items():
        before, fields[name] = published(), value
        etcd.put(key("a"), endpoint(regfast=fields))
        until(lambda before=before: published() != before, f"{name} changes the group")


def test_a_malformed_key_is_skipped_and_logged_once(cluster, etcd):
    bad = {
        key("text"): "10.0.0.1:80",
        key("no-port"): {"Addr": "10.0.0.1"},
        key("large"): endpoint(text="x" * 40000),
        key("placement"): endpoint(regfast={"placement": "unknown"}),
        key("tab\t"): endpoint(),
        key("a", kind="votes"): {"instance": 7, "votes": [0]},
        key("a", kind="ended"): {"ttl": 30, "instances": [{"reason": "stopped"}]},
        "regfast/members/no-id": endpoint(),
        "regfast/other": "",
        key("intruder", "registry-group"): endpoint(),
    }
    etcd.put_all(bad | {key("a"): endpoint()})
    registry = cluster.registry("-etcd", etcd.urls)
    await_token(registry, "a")
    etcd.put_all(bad | {key("b"): endpoint()})
    await_token(registry, "a", "b")
    until(lambda: registry.log().count("object_skipped") == len(bad))
    assert registry.alive() == {registry.id}
    etcd.put(key("b"), "{")
    await_token(registry, "a")
    registry.stop()
    assert registry.log().count("object_skipped") == len(bad) + 1


def test_drain_marks_and_check_results_are_sealed(cluster, etcd):
    etcd.put_all({key("a"): endpoint(), key("b"): endpoint(regfast={"instance": 7, "ttl": 30, "check": "tcp"})})
    registry = cluster.registry("-etcd", etcd.urls)
    tokens = [await_token(registry, "a", "b")]
    assert registry.states("web") == {"a": "alive", "b": "unhealthy"}
    for kind, name, value, state in (
        ("checks", "b", {"instance": 7}, "alive"),
        ("drains", "a", {"reason": "disk"}, "draining"),
    ):
        etcd.put(key(name, kind=kind), value)
        registry.await_state("web", name, state)
        tokens.append(await_token(registry, "a", "b"))
    assert tokens == sorted(set(tokens))


def test_the_placement_option_of_one_registry_changes_no_owner(cluster, etcd):
    names = [f"m{number}" for number in range(5)]
    etcd.put_all({key(name): endpoint(number + 1) for number, name in enumerate(names)})
    first = cluster.registry("-etcd", etcd.urls, "-placement", "ketama")
    await_token(first, *names)
    second = cluster.registry("-etcd", etcd.urls)
    await_agreement([first, second], *names)
    with first.paused():
        etcd.delete(key(names.pop()))
        await_token(second, *names)
    await_agreement([first, second], *names)
    assert second.get("/v1/groups/web")["placement"] == "ketama"
    for number in range(20):
        assert first.get(f"/v1/match/web/{number}")["id"] == second.get(f"/v1/match/web/{number}")["id"]


def test_a_ring_that_is_too_large_is_unavailable(cluster, etcd):
    etcd.put_all({key(f"m{number}"): endpoint(regfast={"weight": 20000}) for number in range(10)})
    registry = cluster.registry("-etcd", etcd.urls, "-max-ring-memory", "1MiB", "-placement", "crc32")
    registry.wait_for("group_too_large group='web' .*it is unavailable here")
    until(lambda: b"raise -max-ring-memory" in registry.request("GET", "/v1/match/web/key").body)


def test_a_revision_is_published_whole(cluster, etcd):
    etcd.put(key("0"), endpoint())
    registries = [cluster.registry("-etcd", etcd.urls) for _ in range(2)]
    await_agreement(registries, "0")
    audit = Audit(cluster, registries)
    for number in range(100):
        etcd.put_all({key(number): None, key(number + 1): endpoint()})
    audit.check(await_agreement(registries, "100"))
    assert {len(membership) for _, history in audit.histories for _, membership in history} == {1}


@pytest.mark.parametrize("value", [None, "not a seal"])
def test_a_lost_seal_is_written_again(cluster, etcd, value):
    etcd.put(key("a"), endpoint())
    registry = cluster.registry("-etcd", etcd.urls)
    token = await_token(registry, "a")
    etcd.put_all({"regfast/seals/web": value})
    until(lambda: await_token(registry, "a") > token)


def test_a_seal_whose_placement_is_edited_gets_a_new_token(cluster, etcd):
    etcd.put(key("a"), endpoint())
    registry = cluster.registry("-etcd", etcd.urls)
    token = await_token(registry, "a")
    etcd.put(
        "regfast/seals/web", json.loads(etcd.get("regfast/seals/web")["regfast/seals/web"]) | {"placement": "ketama"}
    )
    until(lambda: await_token(registry, "a") > token)
    assert registry.get("/v1/groups/web")["placement"] == "ketama"


def test_a_seal_for_v1_is_replaced_with_a_greater_token_also_if_it_is_ahead_of_the_clock(cluster, etcd):
    etcd.put(key("a"), endpoint())
    first = cluster.registry("-etcd", etcd.urls)
    token = await_token(first, "a") + 10**9
    first.stop()
    etcd.put("regfast/seals/web", seal(etcd) | {"placement": "v1", "token": token})
    assert await_token(cluster.registry("-etcd", etcd.urls), "a") > token
    assert seal(etcd)["placement"] == "v2"


def test_a_list_has_pages(cluster, etcd):
    names = [f"m{number}" for number in range(2100)]
    for start in range(0, len(names), 100):
        etcd.put_all({key(name, f"g{start % 300}"): endpoint() for name in names[start : start + 100]})
    registry = cluster.registry("-etcd", etcd.urls)
    for group in (0, 100, 200):
        await_token(
            registry,
            *(name for number, name in enumerate(names) if number % 300 // 100 * 100 == group),
            group=f"g{group}",
        )


def test_a_restart_keeps_the_tokens_and_forgets_groups_that_have_gone(cluster, etcd):
    etcd.put_all({key("a"): endpoint(), key("a", "old"): endpoint()})
    registry = cluster.registry("-etcd", etcd.urls, "-data-dir", cluster.dir / "data")
    token = await_token(registry, "a")
    etcd.put(key("b", "old"), endpoint())
    await_token(registry, "a", "b", group="old")
    for _ in range(3):
        registry.stop()
        etcd.delete("regfast/members/old/", prefix=True)
        etcd.delete("regfast/seals/old")
        registry = registry.again()
        until(lambda registry=registry: registry.request("GET", "/v1/groups/old").status == 404)
        assert await_token(registry, "a") == token == seal(etcd)["token"]


@pytest.mark.full
def test_services_of_the_go_naming_package(cluster, etcd):
    """clientv3/naming/endpoints of etcd 3.4.23 (Debian's golang-etcd-server-dev)."""
    need("go")
    program = cluster.dir / "register"
    run(
        "go",
        "build",
        "-o",
        program,
        Path(__file__).parent / "clients/register.go",
        timeout=600,
        env={"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOFLAGS": ""},
    )
    registry = cluster.registry("-etcd", etcd.urls, "-allow-leases")
    assert (
        registry.request("PUT", "/v1/groups/web/members/leased", {"addr": "10.0.0.9:80", "meta": {"zone": "c"}}).status
        < 300
    )
    service = cluster.start(
        program,
        etcd.urls,
        "regfast/members/web",
        "10.0.0.1:80",
        "10.0.0.1:80",
        "null",
        "dc1/b",
        "[::1]:80",
        '{"zone":"<b>","regfast":{"weight":2000}}',
        "c",
        "host.example:80",
        '"text"',
        stdin=subprocess.PIPE,
    )
    token = await_token(registry, "leased", "10.0.0.1:80", "dc1/b", "c")
    member = registry.members("web")["dc1/b"]
    assert (member["addr"], member["weight"], member["meta"]) == ("[::1]:80", 2000, {"zone": "<b>"})
    theirs = json.loads(service.wait_for(r"(?m)^\{.*\n")[0])[key("leased")]
    assert (theirs["Addr"], theirs["Metadata"]["zone"]) == ("10.0.0.9:80", "c")
    service.popen.stdin.close()
    assert await_token(registry, "leased") > token


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ("-etcd 10.0.0.1:2379", "expected http://HOST:PORT"),
        ("-etcd http://a/v3", "expected http://HOST:PORT"),
        ("-etcd http://a,https://b", "mix http and https"),
        ("-etcd http://user:secret@a", "use -etcd-user and -etcd-password-file"),
        ("-etcd http://a -etcd-prefix regfast/", "without a final '/'"),
        ("-etcd-import grpc:a", "-etcd-import needs -etcd"),
        ("-etcd http://a -etcd-import dubbo:a", "'dubbo:a': expected FORMAT:PREFIX, with the format grpc, go-zero"),
        ("-etcd http://a -etcd-import kratos", "expected FORMAT:PREFIX"),
        ("-etcd http://a -etcd-import grpc:regfast/members", "need no import"),
        ("-etcd http://a -etcd-import grpc:a", "write -lease-store etcd if this cluster already runs with -etcd"),
        ("-lease-store etcd", "-lease-store etcd needs -etcd"),
        ("-lease-store raft", "'raft'"),
        ("-etcd http://a -lease-store embedded", "add -etcd-import, or remove -etcd"),
        ("-etcd http://a -lease-store embedded -etcd-import grpc:a -etcd-prefix b", "-etcd-prefix 'b' has no effect"),
        ("-etcd http://a -etcd-ca-file ca.pem", "-etcd-ca-file needs -etcd with https URLs"),
        ("-etcd https://a -etcd-cert-file cert.pem", "-etcd-cert-file needs -etcd-key-file"),
        ("-etcd http://a -etcd-user me", "-etcd-user needs -etcd-password-file"),
        ("-etcd https://a -etcd-user me -etcd-password-file /none", "-etcd-password-file: /none"),
        ("-etcd http://a -etcd-user me -etcd-password-file /none", "use https, or add -etcd-allow-plaintext-password"),
        ("-etcd http://localhost,http://10.0.0.1 -etcd-user me -etcd-password-file /none", "'http://10.0.0.1:2379': a"),
        ("-etcd http://127.0.0.1.test -etcd-user me -etcd-password-file /none", "in plaintext only to loopback"),
    ],
)
def test_invalid_options(cluster, options, text):
    for mode in ((), ("-check-config",)):
        assert "secret" not in refuses(2, text, *cluster.registry_command(*options.split(), *mode))


@pytest.mark.parametrize(
    "options",
    ["https://a", "http://127.0.0.2,http://[::1],http://localhost", "http://a -etcd-allow-plaintext-password"],
)
def test_where_a_password_may_be_sent(cluster, options):
    (cluster.dir / "password").write_text("secret\n")
    credentials = "-etcd-user", "me", "-etcd-password-file", cluster.dir / "password"
    run(*cluster.registry_command("-etcd", *options.split(), *credentials, "-check-config"))
