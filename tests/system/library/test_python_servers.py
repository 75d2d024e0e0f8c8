# SPDX-License-Identifier: MIT
"""The recipes of docs/guides/python-servers.md, with the real servers."""

import asyncio
import collections
import contextlib
import http.client
import itertools
import re
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TIMEOUT_S, TOP, run, until

pytestmark = [pytest.mark.unsanitized, pytest.mark.extended]  # a caller must notice a drain before it ends

PAGE = (TOP / "docs/guides/python-servers.md").read_text()
COMMANDS = dict(zip(("gunicorn", "uvicorn", "uvicorn with workers"), re.findall(r"(?m)^\$ (.*)", PAGE), strict=True))


def get(addr, key):
    with contextlib.closing(http.client.HTTPConnection(addr, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", f"/{key}")
        response = connection.getresponse()
        assert response.status == 200
        return response.read().decode().strip('"')


def write_recipes(cluster):
    for module in "gunicorn", "uvicorn", "fastapi":
        pytest.importorskip(module)
    for name, text in re.findall(r"(?s)```python\n# (\S+)\n(.*?)```", PAGE):
        (cluster.dir / name).write_text(text)


def test_the_counter_of_the_python_guide_keeps_its_counts(regfast, cluster):
    def start(name):
        member = cluster.start(
            sys.executable,
            "-B",
            cluster.dir / "counter.py",
            name,
            cluster.ip,
            cluster.reserve_port(),
            env={"HANDOVER_SECRET": "a secret of the tests"},
        )
        registry.await_state("counters", name, "alive")
        return member

    registry = cluster.registry("-allow-leases")
    for name, text in re.findall(r"(?s)```python\n# (\S+)\n(.*?)```", (TOP / "docs/guides/python.md").read_text()):
        (cluster.dir / name).write_text(text.replace("127.0.0.1:9800", registry.addr))
    add = sys.executable, "-B", cluster.dir / "add.py", "alice"
    first = start("c1")
    assert run(*add).stdout == "1\n"
    start("c2")
    first.terminate()
    assert run(*add).stdout == "2\n"
    first.wait()
    assert run(*add).stdout == "3\n"


def test_the_middleware_refuses_the_keys_of_others_with_and_without_a_registry(regfast, cluster):
    write_recipes(cluster)
    registry = cluster.registry("-allow-leases")
    registry.write("PUT", "/v1/groups/web/members/other", {"addr": "other:1", "ttl": 3600})
    watch = cluster.enter(regfast.watch("web", registries=registry.addr, timeout=TIMEOUT_S))
    port = cluster.reserve_port()
    cluster.start(
        sys.executable,
        "owned.py",
        "web-1",
        cluster.ip,
        port,
        cwd=cluster.dir,
        env={"REGFAST_REGISTRIES": registry.addr, "PYTHONDONTWRITEBYTECODE": 1},
    )
    until(lambda: watch.status.in_ring_count == 2)

    def reply(key):
        with contextlib.closing(http.client.HTTPConnection(cluster.ip, port, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", f"/{key}")
            response = connection.getresponse()
            return response.status, response.getheader("Regfast-Misdirected")

    expected = {key: (200, None) if watch.match(key).id == "web-1" else (421, "1") for key in map(str, range(40))}
    expected[""] = 404, None  # from the application
    until(lambda: {key: reply(key) for key in expected} == expected)
    registry.kill()
    assert {key: reply(key) for key in expected} == expected


def test_the_middleware_with_zones_spreading_websockets_and_no_copy(regfast, cluster, monkeypatch):
    monkeypatch.setattr(regfast._asgi, "FIRST_COPY_TIMEOUT_S", 0.1)
    registry = cluster.registry("-allow-leases")
    for name, weight in {"a1": 1000, "a2": 1000, "b1": 1000, "a3": 0}.items():
        registry.write(
            "PUT",
            f"/v1/groups/web/members/{name}",
            {"addr": "h:1", "ttl": 3600, "weight": weight, "meta": {"zone": name[0]}},
        )
    watch = cluster.enter(regfast.watch("web", registries=registry.addr, timeout=TIMEOUT_S))
    until(lambda: watch.status.members_count == 4)

    def first_message(member, key, accept=None, watch=watch, **scope):
        messages = []

        async def send(message):
            messages.append(message)

        async def app(_scope, _receive, send):
            await send({"type": "served"})

        middleware = regfast.ASGIMiddleware(app, watch=watch, id=member, key=lambda scope: scope["key"], accept=accept)
        asyncio.run(middleware({"type": "http", "key": key} | scope, None, send))
        return messages[0].get("status", messages[0]["type"])

    for key in map(str, range(40)):
        owners = {watch.match(key).id, watch.match_with(key, zone="a").id}
        assert first_message("a1", key, "zone") == ("served" if "a1" in owners else 421)
        assert first_message("a1", key, "spread") == "served"
        assert first_message("a3", key, "spread") == 421
    assert first_message("a3", "key", type="websocket") == "websocket.close"
    assert first_message("a3", "key", type="websocket", extensions={"websocket.http.response": {}}) == 421
    assert first_message("a3", "key", type="lifespan") == first_message("a3", None) == "served"
    empty = cluster.enter(regfast.watch("web", registries=f"{cluster.ip}:{cluster.reserve_port()}", timeout=0))
    assert first_message("a1", "key", watch=empty) == 503
    with pytest.raises(ValueError, match="expected 'zone'"):
        first_message("a1", "key", "zones")


def test_the_middleware_reports_the_load_of_a_leased_member(regfast, cluster):
    registry = cluster.registry("-allow-leases")
    watch = cluster.enter(regfast.watch("web", registries=registry.addr, timeout=0))

    async def app(*_):
        pass

    def serve():
        asyncio.run(middleware({"type": "http", "key": "k"}, None, app))
        return registry.members("web")["a"].get("load", 0)

    middleware = regfast.ASGIMiddleware(app, watch=watch, id="a", key=lambda scope: scope["key"], cost=lambda _: 10**7)
    with regfast.register(
        "web", id="a", addr="h:1", registries=registry.addr, lease=True, load_interval=0.05, drain=0
    ) as member:
        until(lambda: serve() > 10**6, "the load is reported")
        until(lambda: next(iter(watch.members())).load > 0, "the watch has it")
        with pytest.raises(ValueError, match="cost -1"):
            member.served("k", -1)
    member.served("k")
    for options, text in (
        ({"rebalance": True}, "rebalance needs lease=True"),
        ({"lease": True, "rebalance_hold": 1}, "needs rebalance=True"),
        ({"lease": True, "rebalance": True, "weight": 4001}, "allows 1..4000"),
        ({"lease": True, "rebalance": True, "placement": "nginx"}, "needs v2"),
        ({"lease": True, "load_interval": 0.009}, "allowed 10.."),
    ):
        with pytest.raises((ValueError, regfast.Error), match=text):
            regfast.register("web", id="a", addr="h:1", registries=registry.addr, **options)


@pytest.mark.parametrize("server", COMMANDS)
def test_a_rolling_restart_fails_no_request(regfast, cluster, server):
    write_recipes(cluster)
    registry = cluster.registry("-allow-leases")
    # A new registry would wait for 30 s before it confirms that a group is empty.
    registry.write("PUT", "/v1/groups/web/members/spare", {"addr": "spare:1", "weight": 0, "ttl": 3600})
    watch = cluster.enter(regfast.watch("web", registries=registry.addr, timeout=TIMEOUT_S))
    ports = {name: cluster.reserve_port() for name in ("web-1", "web-2")}
    served, ended = collections.Counter(), threading.Event()

    def start(name):
        words = (
            COMMANDS[server]
            .replace("web-1", name)
            .replace("8081", str(ports[name]))
            .replace("127.0.0.1", cluster.ip)
            .split()
        )
        programs = {"python3": sys.executable, "regfast": cluster.build.regfast}
        return cluster.start(
            "env",
            *(programs.get(word, word) for word in words),
            name=name,
            cwd=cluster.dir,
            env={"REGFAST_REGISTRIES": registry.addr, "PYTHONDONTWRITEBYTECODE": 1},
        )

    def call():
        for key in itertools.takewhile(lambda _: not ended.is_set(), map(str, itertools.count())):
            owner = watch.match(key)
            assert get(owner.addr, key) in ports
            served[owner.id] += 1
            time.sleep(0.002)

    def await_requests(name):
        before = served[name]
        until(lambda: served[name] > before + 20 or any(caller.done() for caller in callers), f"{name} serves")

    members = {name: start(name) for name in ports}
    until(lambda: watch.status.in_ring_count == 2)
    with ThreadPoolExecutor(2) as pool:
        callers = [pool.submit(call) for _ in range(2)]
        try:
            for name, other in itertools.permutations(ports):
                await_requests(name)
                members[name].terminate()
                assert members[name].wait() in (0, -signal.SIGTERM)  # newer versions of uvicorn raise the signal again
                registry.await_state("web", name, "left")
                until(
                    lambda: {get(f"{cluster.ip}:{ports[other]}", key) for key in range(40)} == {other},
                    "the workers follow",
                )
                assert "Traceback" not in members[name].log()
                members[name] = start(name)
                await_requests(name)
        finally:
            ended.set()
    for caller in callers:
        caller.result()
    print(f"{server}: {served.total()} requests, none failed")
