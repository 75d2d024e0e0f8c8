# SPDX-License-Identifier: MIT
"""An exclusive member in Python names the usual mistakes at its start."""

import asyncio
import threading

import pytest
from harness import until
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

    def register():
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


def test_a_registration_within_the_lifespan_is_a_warning(regfast, register, state, caplog):
    async def app(_scope, _receive, _send):
        register()

    asyncio.run(regfast.ASGIMiddleware(app, exclusive=state)({"type": "lifespan"}, None, None))
    assert "within the ASGI lifespan" in caplog.text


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
