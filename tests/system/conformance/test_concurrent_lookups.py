# SPDX-License-Identifier: MIT
"""Many callers that share one client, in each library.

A program of callers has the arguments REGISTRIES TIMEOUT_S OWNER..., with the owners of key-0, key-1 and so on in the
group web. Each caller starts at another key, and looks up all keys in a circle. A failed call or a wrong owner ends the
program with status 1. It reads these commands, and answers each with an empty line:

    callers N   starts callers until there are N
    progress    waits until every caller has completed a call that began after this command
"""

import contextlib
import os
import socket
import struct
import sys
import threading
from pathlib import Path

import pytest
from harness import TIMEOUT_S, until
from harness.drivers import Driver, go_program
from harness.java import java_program

CALLERS, MEMBERS = 256, 64
PREFACE_SIZE, HEADER = 8, struct.Struct("<I8x")

pytestmark = [
    pytest.mark.extended,
    pytest.mark.parametrize(
        "program, mode",
        [
            *(pytest.param("c", mode, marks=pytest.mark.threads) for mode in ("threads", "submitted")),
            *(
                pytest.param(*pair, marks=pytest.mark.unsanitized)
                for pair in (("go", "goroutines"), ("python", "tasks"), ("python", "threads"), ("java", "threads"))
            ),
        ],
    ),
]


@pytest.fixture
def callers_command(request, build, program, mode):
    if "RF_DRIVER" in os.environ:
        pytest.skip("RF_DRIVER selects another library")
    if program == "c":
        return [build.dir / "tests/conformance_callers", mode]
    if program == "go":
        return go_program(build, "callers")
    if program == "java":
        return java_program("regfast.programs.Callers")
    request.getfixturevalue("regfast")
    return [sys.executable, "-B", Path(__file__).parent / "drivers/callers.py", mode]


def fill_group(*registries):
    """Returns the owner of each key."""
    names = [f"m{number}" for number in range(MEMBERS)]
    for name in names:
        registries[0].put("web", name, "h:80")
    for registry in registries:
        registry.await_alive(*names, group="web")
    return [registries[0].get(f"/v1/match/web/key-{number}")["id"] for number in range(CALLERS)]


def await_streams(registries):
    until(
        lambda: all(registry.info()["registries_connected"] == len(registries) for registry in registries),
        "the registries are connected",
    )


def registry_in_use(registries, callers):
    before = {registry: registry.info()["requests_match"] for registry in registries}
    callers.do("progress")
    return max(registries, key=lambda registry: registry.info()["requests_match"] - before[registry])


@pytest.mark.realtime
@pytest.mark.parametrize("transport", ["plain", "tls"])
def test_no_call_fails_or_gets_a_wrong_answer_when_its_registry_freezes_or_dies(
    cluster, callers_command, settings, program, transport
):
    # The default of 3 s is too short for a busy host, where the first TLS handshake of a JVM alone can take longer.
    timeout_s = settings(timeout_s=30 if program == "java" else 10).timeout_s
    secure = cluster.secure() if transport == "tls" else None
    registries = cluster.registries(3, "-workers", "1", *(secure.options if secure else ["-allow-leases"]))
    await_streams(registries)
    callers = cluster.start(
        *callers_command,
        ",".join(registry.addr for registry in registries),
        timeout_s,
        *fill_group(*registries),
        name="callers",
        kind=Driver,
        env=secure and secure.variables(),
    )
    callers.do("callers", CALLERS)
    with registry_in_use(registries, callers).paused():
        callers.do("progress")
    await_streams(registries)  # meanwhile, the resumed registry answers the requests that it still has
    registry_in_use(registries, callers).kill()
    callers.do("progress")
    stop(callers)


def stop(callers):
    callers.popen.stdin.close()
    assert callers.wait() == 0


class Relay:
    """Accepts one client. Replies pass at once, and the test decides when requests do."""

    def __init__(self, cluster, listener, registry):
        self.client, self.server = cluster.enter(listener.accept()[0]), cluster.enter(registry.connect())
        self.client.settimeout(TIMEOUT_S)
        self.server.settimeout(None)
        self.requests = cluster.enter(self.client.makefile("rb"))
        self.server.sendall(self.requests.read(PREFACE_SIZE))
        self.forward(self.server.recv, self.client)

    @staticmethod
    def forward(read, target):
        def copy():
            with contextlib.suppress(OSError, ValueError):  # the test has closed a socket
                while data := read(65536):
                    target.sendall(data)

        threading.Thread(target=copy, daemon=True).start()

    def frames(self, lookups):
        """Yields the client's next frames, until this many lookups have arrived."""
        while lookups > 0:
            header = self.requests.read(HEADER.size)
            assert header, "the client has closed its connection"
            payload = self.requests.read(*HEADER.unpack(header))
            yield header + payload
            lookups -= payload.count(b"key-")  # the libraries use different operations


def test_no_lookup_waits_for_the_reply_to_another(cluster, callers_command):
    registry = cluster.registry("-allow-leases", "-workers", "1")
    listener = cluster.enter(socket.create_server(("127.0.0.1", 0)))
    listener.settimeout(TIMEOUT_S)
    callers = cluster.start(
        *callers_command,
        f"127.0.0.1:{listener.getsockname()[1]}",
        3600,
        *fill_group(registry),
        name="callers",
        kind=Driver,
    )
    cluster.defer(callers.popen.kill)  # after a failure, its calls would wait for an hour
    callers.do("callers", 1)
    relay = Relay(cluster, listener, registry)
    for frame in relay.frames(3):
        relay.server.sendall(frame)

    withheld, count = [], 0
    for wanted in 1, 2, 3, 4, 16, CALLERS - 1, CALLERS:
        callers.do("callers", wanted)
        withheld += relay.frames(wanted - count)
        count = wanted
    relay.server.sendall(b"".join(withheld))
    relay.forward(relay.requests.read1, relay.server)
    callers.do("progress")
    stop(callers)
