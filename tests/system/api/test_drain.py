# SPDX-License-Identifier: MIT
"""regfast drain and undrain, and their routes. tests/system/failures/test_drains.py has the faults."""

import concurrent.futures
import json
import re
import signal
import socket
import subprocess
import time

import pytest
from harness import TOP, run, until
from harness.nginx import start_nginx
from operations import drain, put

pytestmark = pytest.mark.both_backends

KEYS = [f"key-{i}" for i in range(100)]


def owners(registry):
    return [
        owner["id"] for owner in json.loads(registry.request("POST", "/v1/match/web", {"keys": KEYS}).body)["owners"]
    ]


def marks(registry):
    return [(mark["id"], mark.get("reason")) for mark in registry.get("/v1/drains")["drains"]]


def service(registry, addr, *options):
    """The member "service". It gossips, unless the group is in etcd."""
    if not registry.cluster.lease_store:
        return registry.service("web", "service", addr, *options)
    process = registry.cluster.leased_service([registry], "web", "service", addr, *options)
    process.wait_for("joined group")
    return process


@pytest.fixture
def registry(cluster):
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.memory_dir())
    assert [put(registry, name) for name in ("a", "b")] == [200, 200]
    return registry


def test_only_the_keys_of_the_member_move_and_they_come_back(registry):
    service(registry, "10.0.0.3:80", "-weight", "2000")
    before, members = owners(registry), registry.members("web")
    for name in "a", "service":
        assert (
            registry.regfast("drain", "web", name, "-reason", "new disk").stdout == f"drained '{name}' in group 'web'\n"
        )
        assert all(new != name and (old == name or old == new) for old, new in zip(before, owners(registry)))
        member = registry.members("web")[name]
        assert [member[key] for key in ("state", "in_ring", "reason", "output")] == [
            "draining",
            False,
            "drained",
            "new disk",
        ]
        assert "\tdrained: new disk\t" in registry.regfast("members", "web").stdout
        assert registry.regfast("drain").stdout == f"web\t{name}\t{member['since']}\tnew disk\n"
        assert registry.regfast("undrain", "web", name).stdout == f"undrained '{name}' in group 'web'\n"
        assert (owners(registry), registry.members("web"), marks(registry)) == (before, members, [])
    assert 'regfast_member_exits_total{group="web",reason="drained"} 2' in registry.metrics()
    registry.wait_for(r"drain_lifted token=- from=127\S+ group='web' id='service'")


def test_it_outlasts_renewals_and_restarts_of_the_member(registry):
    process = service(registry, "10.0.0.3:80")
    assert drain(registry, "a") == drain(registry, "service") == (200, None)
    assert put(registry, "a") == put(registry, "a", weight=7) == 200
    assert registry.request("DELETE", "/v1/groups/web/members/a").status == 200
    process.stop()
    registry.await_state("web", "service", "left")
    assert registry.states("web")["a"] == "left"
    assert put(registry, "a", addr="10.0.0.9:80", weight=9) == 200
    service(registry, "10.0.0.4:80")
    assert registry.states("web") == {"a": "draining", "b": "alive", "service": "draining"}
    changes = registry.get("/v1/groups/web/history")["changes"]
    assert [change["id"] for change in changes if change["after"]["in_ring"]] == ["service", "b", "a"]  # only at first
    assert drain(registry, "a", method="DELETE") == (200, None)
    assert (registry.members("web")["a"]["weight"], registry.states("web")["a"]) == (9, "alive")


@pytest.mark.parametrize(
    "fields, state", [({"weight": 0}, "draining"), ({"healthy": False, "output": "disk full"}, "unhealthy")]
)
def test_undrain_restores_what_the_member_has_said_meanwhile(registry, fields, state):
    assert drain(registry, "a", {"reason": "ours"})[0] == put(registry, "a", **fields) == 200
    assert registry.members("web")["a"]["output"] == "ours"
    assert drain(registry, "a", method="DELETE")[0] == 200
    member = registry.members("web")["a"]
    assert (registry.states("web")["a"], member.get("output")) == (state, fields.get("output"))
    assert member["reason"] != "drained"


def test_a_drained_member_stays_out_in_panic_mode(registry):
    assert drain(registry, "a")[0] == put(registry, "b", healthy=False) == put(registry, "a", healthy=False) == 200
    assert registry.states("web") == {"a": "draining", "b": "panic"}
    assert drain(registry, "a", method="DELETE")[0] == 200
    assert registry.states("web") == {"a": "panic", "b": "panic"}


def test_a_repetition_keeps_the_time_and_may_change_the_reason(registry):
    assert drain(registry, "a", {"reason": "first"})[0] == 200
    since = registry.members("web")["a"]["since"]
    for body, reason in (None, "first"), ({"reason": "second"}, "second"):
        assert drain(registry, "a", body)[0] == 200
        assert marks(registry) == [("a", reason)]
        assert (registry.members("web")["a"]["output"], registry.members("web")["a"]["since"]) == (reason, since)
    assert drain(registry, "a", method="DELETE") == drain(registry, "a", method="DELETE") == (200, None)


def test_the_last_member_needs_force(registry):
    assert put(registry, "c", healthy=False) == 200
    registry.regfast("drain", "web", "a")
    assert (
        registry.regfast("drain", "web", "b", code=1).stderr
        == "regfast: 'b' is the last member in the ring of group 'web'; add or undrain another one, or use -force\n"
    )
    registry.regfast("drain", "web", "c")
    registry.regfast("drain", "web", "b", "-force")
    assert registry.get("/v1/match/web/k")["code"] == "not_found"


def test_concurrent_drains_leave_one_member(registry):
    names = ["a", "b", *(f"m{i}" for i in range(14))]
    assert {put(registry, name) for name in names} == {200}
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        assert sorted(status for status, _ in pool.map(lambda name: drain(registry, name), names)) == [200] * 15 + [409]
    assert len(registry.alive("web")) == 1


def test_an_unknown_member_needs_force_and_then_joins_drained(registry):
    assert "no member 'c'; check the id, or use -force" in registry.regfast("drain", "web", "c", code=3).stderr
    assert "no member 'c'" in registry.regfast("undrain", "web", "c", code=3).stderr
    registry.regfast("drain", "web", "c", "-force")
    assert put(registry, "c") == 200
    assert registry.states("web")["c"] == "draining"


def test_names_are_escaped(registry):
    group, name = "a/b?c", ".."
    body = {"addr": "10.0.0.1:80", "ttl": 3600}
    assert registry.request("PUT", "/v1/groups/a%2Fb%3Fc/members/%2E%2E", body).status == 200
    assert json.loads(registry.regfast("drain", group, name, "-force", "-json").stdout) == {
        "group": group,
        "id": name,
        "drained": True,
    }
    assert registry.states(group) == {name: "draining"}
    assert registry.regfast("history", group, name).stdout.endswith("\tdrained\n")


def test_bad_requests_name_the_mistake(registry):
    for body, text in (
        ({"reason": "x" * 256}, "reason has 256 bytes"),
        ({"reason": "a\x1b[2J"}, "only printable"),
        ({"reason": 1}, "the string reason"),
        ({"why": "x"}, "why"),
        ({"force": "yes"}, "boolean force"),
        ("[", "JSON"),
    ):
        status, message = drain(registry, "a", body)
        assert status == 400 and text in message, message
    assert drain(registry, "a", method="GET")[0] == 405
    assert "a registry cannot be drained" in registry.regfast("drain", "registry-group", registry.id, code=2).stderr
    for arguments in ("a",), ("-reason", "x"):
        assert "expected GROUP and ID" in registry.regfast("drain", *arguments, code=2).stderr
    assert "ID has 0 bytes" in registry.regfast("drain", "web", "", code=2).stderr
    assert marks(registry) == []


def test_the_grpc_methods(registry):
    def call(method, request, reply, text):
        def protoc(option, data):
            return subprocess.run(
                ["protoc", f"-I{TOP}/net/api/grpc", option, "regfast.proto"],
                input=data,
                capture_output=True,
                check=True,
            ).stdout

        response = registry.request(
            "POST",
            f"/regfast.v1.Registry/{method}",
            protoc(f"--encode=regfast.v1.{request}", text.encode()),
            {"Content-Type": "application/proto"},
        )
        if response.status != 200:
            return json.loads(response.body)["code"]
        return re.sub(
            r"_ms: \d{13}", "_ms: T", " ".join(protoc(f"--decode=regfast.v1.{reply}", response.body).decode().split())
        )

    drain_types = "DrainRequest", "DrainResponse"
    assert call("Drains", "DrainsRequest", "DrainsResponse", "") == ""
    assert call("Drain", *drain_types, 'group: "web" id: "a" reason: "new disk"') == "confirmed: true"
    assert call("Drain", *drain_types, 'group: "web" id: "b"') == "failed_precondition"
    assert call("Drain", *drain_types, 'group: "web" id: "b" force: true') == "confirmed: true"
    assert call("Undrain", *drain_types, 'group: "web" id: "b"') == "confirmed: true"
    assert call("Undrain", *drain_types, 'group: "web"') == "invalid_argument"
    assert (
        call("Drains", "DrainsRequest", "DrainsResponse", "")
        == 'drains { group: "web" id: "a" reason: "new disk" since_ms: T }'
    )
    assert call("History", "HistoryRequest", "HistoryResponse", 'group: "web" id: "a" limit: 1').startswith(
        'changes { time_ms: T id: "a" reason: "drained" output: "new disk" '
        'before { addr: "a.test:80" state: "alive" weight: 1000 health: "healthy" in_ring: true } '
        'after { addr: "a.test:80" state: "draining" health: "healthy" } } since_ms: T'
    )
    assert call("History", "HistoryRequest", "HistoryResponse", 'group: "web" limit: 1001') == "invalid_argument"


def test_only_the_own_page_may_drain(registry):
    for headers, status in (
        ({"Origin": "http://elsewhere.example"}, 403),
        ({"Origin": "null"}, 403),
        ({"Origin": "http://elsewhere.example", "Host": "elsewhere.example"}, 403),
        ({"Origin": f"http://{registry.addr}"}, 200),
    ):
        assert drain(registry, "a", headers=headers)[0] == status
        assert bool(marks(registry)) == (status == 200)


def test_a_refused_page_is_told_about_host_only_if_that_can_help(registry):
    def refusal(path, origin, body):
        response = registry.request("PUT", f"/v1/groups/web/members/{path}", body, headers={"Origin": origin})
        assert response.status == 403
        return json.loads(response.body)["message"]

    assert "must pass on the browser's Host header, with its port" in refusal("a/drain", "https://proxy.test", {})
    assert "Host" not in refusal("a/drain", "null", {})
    assert "Host" not in refusal("c", "https://proxy.test", {"addr": "c.test:80"})


@pytest.mark.full
@pytest.mark.embedded_only("the store does not affect the headers")
def test_the_page_drains_behind_nginx_with_the_directive_of_the_manual(cluster):
    directive = re.search("`(proxy_set_header .*?)`", (TOP / "docs/operations/members.md").read_text())[1]
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.memory_dir(), "-http-hosts", "proxy.test")
    assert [put(registry, name) for name in ("a", "b")] == [200, 200]
    port, upstream = cluster.reserve_port(), f"proxy_pass http://{registry.addr}/;"
    locations = f"location /plain/ {{ {upstream} }} location /advised/ {{ {upstream} {directive} }}"
    start_nginx(cluster, f"server {{ listen 127.0.0.1:{port}; {locations} }}")

    def press_drain(location):
        site = f"http://proxy.test:{port}"
        curl = "curl", "-s", "--noproxy", "*", "--connect-to", "::127.0.0.1:", "-X", "PUT", "--json", "{}"
        return run(*curl, "-H", f"Origin: {site}", f"{site}/{location}/v1/groups/web/members/a/drain").stdout

    assert "Host header" in press_drain("plain") and not marks(registry)
    assert json.loads(press_drain("advised"))["drained"] and marks(registry)


def test_without_leases_it_needs_the_admin_socket(cluster):
    registry = cluster.registry("-data-dir", cluster.memory_dir())
    admin = cluster.dir / "data/admin.sock"
    for name in "a", "b":
        registry.service("web", name, "10.0.0.1:80")
    assert (
        "add -admin DIR/admin.sock to the command if the registry has -data-dir DIR"
        in registry.regfast("drain", "web", "a", code=5, env={"REGFAST_ADMIN": str(admin)}).stderr
    )
    cluster.regfast("drain", "web", "a", "-admin", admin)
    assert registry.states("web") == {"a": "draining", "b": "alive"}
    assert registry.regfast("drain").stdout.startswith("web\ta\t")
    registry.regfast("undrain", "web", "a", code=5)
    cluster.regfast("undrain", "web", "a", env={"REGFAST_ADMIN": str(admin)})
    assert registry.states("web") == {"a": "alive", "b": "alive"}


def test_the_command_uses_tls_and_its_token(cluster):
    secure = cluster.secure()
    secure.add("operator", "operate:web")
    secure.add("reader", "read:web")
    registry = cluster.registry(*secure.options, "-data-dir", cluster.memory_dir())
    assert [put(registry, name) for name in ("a", "b")] == [200, 200]
    assert (
        "lacks the grant operate"
        in registry.regfast("drain", "web", "a", code=5, env=secure.variables("reader")).stderr
    )
    assert "TLS failed" in registry.regfast("drain", "web", "a", "-server-name", "other.example", code=5).stderr
    assert "TLS failed" in registry.regfast("drain", "web", "a", "-ca", cluster.secure(name="other").ca, code=5).stderr
    assert "requires TLS" in cluster.regfast("-s", registry.addr, "drain", "web", "a", code=5).stderr
    registry.regfast("drain", "web", "a", env=secure.variables("operator"))
    registry.wait_for("drain_set token=operator ")
    assert registry.regfast("history", "web", "a", env=secure.variables("reader")).stdout.endswith("\tdrained\n")
    cluster.regfast("undrain", "web", "a", "-admin", cluster.dir / "data/admin.sock")
    assert marks(registry) == []


def test_the_command_goes_on_to_the_next_registry(cluster, registry):
    silent = cluster.enter(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
    down = f"127.0.0.1:{cluster.reserve_port()}"
    assert f"{down}: cannot connect" in cluster.regfast("-s", down, "drain", "web", "a", code=4).stderr
    cluster.regfast("-s", f"{down},127.0.0.1:{silent},localhost:{registry.port}", "drain", "web", "a")
    assert marks(registry) == [("a", None)]


@pytest.mark.embedded_only("those registries do not list a group in etcd")
def test_it_is_refused_beside_a_registry_that_could_not_see_it(cluster, registry):
    assert put(registry, "c") == drain(registry, "c")[0] == 200
    other = cluster.serf(
        "old", "-tag=group=registry-group", "-tag=addr=127.0.0.1:1", "-tag=replicas=10000", f"-join={registry.gossip}"
    )
    registry.await_state("registry-group", "old", "alive")
    assert "a Go registry is alive" in registry.regfast("drain", "web", "a", "-force", code=1).stderr
    registry.regfast("undrain", "web", "c")
    other.send_signal(signal.SIGINT)
    until(lambda: drain(registry, "a")[0] == 200, "the other has left")


def test_an_answered_drain_survives_a_crash_of_the_only_registry(registry, backend):
    for method, expected in ("PUT", [("a", "kept")]), ("DELETE", []):
        until(lambda: put(registry, "a") == put(registry, "b") == 200)
        assert drain(registry, "a", {"reason": "kept"} if method == "PUT" else None, method)[0] == 200
        if backend == "embedded":
            until(
                lambda: b"kept" in (registry.cluster.dir / "data/drains.log").read_bytes()
            )  # unless the disk takes over a second
        registry.kill()
        registry = registry.again()
        until(lambda: put(registry, "a") == 200)
        assert marks(registry) == expected
        assert registry.states("web")["a"] == ("draining" if expected else "alive")


@pytest.mark.embedded_only("etcd has the marks")
def test_a_failing_disk_confirms_no_drain_and_the_files_recover(cluster, registry):
    def failing():
        return {
            name
            for name in ("drains", "history")
            if f'regfast_data_dir_failing{{file="{name}"}} 1' in registry.metrics()
        }

    files = [cluster.dir / "data" / name for name in ("drains.log", "history.log")]
    for file in files:
        until(file.exists)
        file.with_suffix(".log.new").mkdir()
        file.unlink()
    until(lambda: drain(registry, "a")[0] == 503)  # at once, unless the failure takes over a second
    assert registry.states("web")["a"] == "draining"
    assert (
        "in effect, but this registry cannot write drains.log" in registry.regfast("undrain", "web", "b", code=4).stderr
    )
    until(lambda: len(failing()) == 2)
    registry.wait_for("save_failed file=drains.log")
    for file in files:
        file.with_suffix(".log.new").rmdir()
    registry.stop()
    registry = registry.again()
    assert (marks(registry), failing()) == ([("a", None)], set())
    assert [change["reason"] for change in registry.get("/v1/groups/web/history?id=a")["changes"]] == [
        "drained",
        "registered",
    ]


def test_a_stuck_disk_fails_an_unsaved_drain_and_does_not_delay_the_stop(cluster):
    registry = cluster.registry("-allow-leases", "-data-dir", cluster.dir / "data", wrapper=cluster.stuck_disk())
    assert put(registry, "a") == put(registry, "b") == 200
    assert drain(registry, "a")[0] == (200 if cluster.lease_store else 503)
    assert registry.states("web")["a"] == "draining"
    registry.stop()
    assert "save_abandoned file=drains.log" in registry.log()


def test_two_hosts_with_one_id_do_not_harm_each_other(registry):
    def listed():
        member = registry.members("web")["app"]
        return member["addr"], member["state"]

    first, second = {"addr": "10.0.0.1:80"}, {"addr": "10.0.0.2:80"}
    assert [put(registry, "app", **host) for host in (first, second, first, second)] == [200, 200, 409, 200]
    assert registry.request("DELETE", "/v1/groups/web/members/app", {**first, "ttl": 30}).status == 200
    assert registry.request("DELETE", "/v1/groups/web/members/app", {"adr": "10.0.0.1:80"}).status == 400
    assert listed() == ("10.0.0.2:80", "alive")
    assert "lease_address_changed" not in registry.log()
    instance = int(time.time() * 1000) + 10000
    assert put(registry, "app", instance=instance, **first) == put(registry, "app", instance=instance, **second) == 200
    registry.wait_for(r"warn .*lease_address_changed group='web' id='app' from='10.0.0.1:80' to='10.0.0.2:80'")


def test_the_command_says_that_nothing_is_handed_over(registry):
    for options in [], ["-wait"]:
        done = registry.regfast("drain", *options, "web", "a")
        assert (done.stdout, done.stderr) == (
            "drained 'a' in group 'web'\n",
            "nothing is handed over: the member does not use the exclusive handover\n",
        )


@pytest.mark.embedded_only("the command reads only the listing")
@pytest.mark.parametrize(
    "end, code, text",
    [("empty", 0, "holds no keys now"), ("undrain", 1, "no longer drained"), ("timeout", 1, "still holds keys")],
)
def test_the_command_waits_for_an_exclusive_member(cluster, registry, end, code, text):
    def publish(status):
        assert put(registry, "c", meta={"exclusive-handover": status}) == 200

    publish("0.25" if end == "timeout" else "0")
    waiting = cluster.start(
        cluster.build.regfast, "-s", registry.addr, "drain", "web", "c", "-wait", *["2s"] * (end == "timeout")
    )
    waiting.wait_for("drained 'c'")
    publish("0.25")
    waiting.wait_for("'c' has still to hand over 25.00% of the group's keys")
    if end == "empty":
        publish("empty")
    elif end == "undrain":
        registry.regfast("undrain", "web", "c")
    assert waiting.wait() == code and text in waiting.log()


@pytest.mark.embedded_only("the command reads only the listing")
def test_waiting_needs_the_grant_to_read(cluster):
    secure = cluster.secure()
    secure.add("operator", "operate:web")
    registry = cluster.registry(*secure.options, "-data-dir", cluster.memory_dir())
    assert [put(registry, name) for name in ("a", "b")] == [200, 200]
    assert (
        "nothing was drained"
        in registry.regfast("drain", "-wait", "web", "a", env=secure.variables("operator"), code=5).stderr
    )
    assert registry.members("web")["a"]["in_ring"]
    assert "unless the member uses" in registry.regfast("drain", "web", "a", env=secure.variables("operator")).stderr
