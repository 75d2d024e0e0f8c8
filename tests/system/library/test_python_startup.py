# SPDX-License-Identifier: MIT
"""An exclusive member in Python names the usual mistakes at its start."""

import asyncio
import sys
import threading

import pytest
from harness import run, until
from harness.handover import GROUP, SECRET
from python_member import Member

pytestmark = pytest.mark.unsanitized


@pytest.fixture
def closed_addr(cluster):
    return f"{cluster.ip}:{cluster.reserve_port()}"


@pytest.fixture
def state(regfast):
    return regfast.Exclusive(secret=SECRET)


@pytest.fixture
def register(regfast, cluster, closed_addr, state):
    """Registers a member that has neither a server nor a registry."""

    def register(state=state):
        registration = regfast.register(GROUP, id="a", addr=closed_addr, registries=closed_addr, exclusive=state)
        cluster.defer(registration._abandon)
        return registration

    return register


def test_the_error_without_a_registry_has_its_address_and_the_cause(regfast, register, closed_addr):
    registration = register()

    def names_both():
        with pytest.raises(regfast.UnavailableError) as caught:
            registration.wait(0.1)
        return closed_addr in str(caught.value) and "refused" in str(caught.value)

    until(names_both)


def test_a_closed_port_is_a_warning(regfast, register, closed_addr, caplog, monkeypatch):
    monkeypatch.setattr(regfast._startup, "PORT_TIMEOUT_S", 0.1)
    register()
    until(lambda: f"refuses connections at its own address {closed_addr}" in caplog.text)
    assert "lifespan" not in caplog.text


@pytest.fixture(params=["map", "pack"])
def state_with_entries(request, regfast):
    if request.param == "pack":
        return regfast.Exclusive(pack=list, install=max, drop=id, secret=SECRET)
    pytest.importorskip("sortedcontainers")
    return regfast.Exclusive(map=regfast.Map(bytes, bytes), secret=SECRET)


def in_lifespan(regfast, state, function):
    """Awaits the function as the lifespan of an application."""
    return regfast.ASGIMiddleware(lambda *_: function(), exclusive=state)({"type": "lifespan"}, None, None)


def test_a_member_with_entries_cannot_register_in_the_lifespan(regfast, register, state_with_entries, caplog):
    async def start():
        register(state_with_entries)

    async def main():
        with pytest.raises(RuntimeError, match="'a' registers within the ASGI lifespan.*main_loop"):
            await in_lifespan(regfast, state_with_entries, start)
        await start()  # The refusal has not used the state, and ends with the lifespan.

    asyncio.run(main())
    assert "lifespan" not in caplog.text


@pytest.mark.parametrize("place", ["task", "thread"])
def test_work_that_the_lifespan_starts_may_register(regfast, register, state_with_entries, caplog, place):
    async def start():
        register(state_with_entries)

    def lifespan():
        return asyncio.create_task(start()) if place == "task" else asyncio.to_thread(register, state_with_entries)

    asyncio.run(in_lifespan(regfast, state_with_entries, lifespan))
    assert "within the ASGI lifespan" in caplog.text


def test_a_member_without_entries_may_register_in_the_lifespan(regfast, register, state, caplog):
    async def start():
        register()

    asyncio.run(in_lifespan(regfast, state, start))
    assert "within the ASGI lifespan" in caplog.text


def test_uvicorn_does_not_start_with_such_a_lifespan(regfast, cluster, closed_addr):
    pytest.importorskip("fastapi")
    program = """
import contextlib, os, sys, fastapi, regfast, uvicorn
state = regfast.Exclusive(pack=list, install=max, drop=id, secret=os.environ["HANDOVER_SECRET"])
@contextlib.asynccontextmanager
async def lifespan(app):
    async with regfast.register("web", id="a", addr=sys.argv[1], registries=sys.argv[2], exclusive=state):
        yield
app = fastapi.FastAPI()
app.router.lifespan_context = lifespan
app.add_middleware(regfast.ASGIMiddleware, exclusive=state, key=regfast.key_from_header)
host, port = sys.argv[1].split(":")
uvicorn.run(app, host=host, port=int(port))
"""
    registry = cluster.registry("-allow-leases")
    result = run(sys.executable, "-Bc", program, closed_addr, registry.addr, code=3)
    assert "RuntimeError: 'a' registers within the ASGI lifespan" in result.stderr
    assert not registry.members("web")


@pytest.mark.parametrize("takes_transfers", [False, True])
def test_only_a_server_that_takes_no_transfers_is_a_warning(regfast, cluster, caplog, takes_transfers):
    def create_app(member):
        async def app(scope, receive, send):
            if scope["type"] == "http":
                await (middleware if takes_transfers else member.serve)(scope, receive, send)

        middleware = member.app
        member.state._has_middleware = False  # A framework may create its middleware for the first request.
        return app

    member = Member(regfast, cluster, cluster.registry("-allow-leases"), "a", app=create_app)
    until(lambda: all(thread.name != "regfast.check" for thread in threading.enumerate()), "the check has ended")
    assert ("add regfast.ASGIMiddleware" in caplog.text) != takes_transfers
    assert member.state.status.messages_failed == 0
