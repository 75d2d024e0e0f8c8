# SPDX-License-Identifier: MIT
"""A unary gRPC call of the Java library runs its handler at most once."""

import contextlib
import socket
import threading

import pytest
from harness.drivers import Driver
from harness.java import java_program

REFUSAL_OF_0_7_0 = "the key belongs to 'b' at 10.0.0.2:80; retry"


class Cable:
    """Passes connections on to a port, until `cut` breaks them."""

    def __init__(self, cluster, port):
        self._cluster, self._port, self._sockets = cluster, port, []
        self._listener = cluster.enter(socket.create_server(("127.0.0.1", 0)))
        self.addr = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                pair = self._listener.accept()[0], socket.create_connection(("127.0.0.1", self._port))
                self._sockets += map(self._cluster.enter, pair)
                for ends in pair, pair[::-1]:
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    @staticmethod
    def _copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)

    def cut(self):
        sockets, self._sockets = self._sockets, []
        for each in sockets:
            each.shutdown(socket.SHUT_RDWR)


def start_driver(cluster, registry, *properties):
    program = java_program("regfast.grpc.programs.ChannelDriver", *properties, module="regfast-grpc")
    return cluster.start(*program, registry.addr, kind=Driver)


@pytest.mark.parametrize("intercept", ["true", "false"], ids=["with_interceptor", "without_interceptor"])
def test_a_handler_runs_once(cluster, intercept):
    def assert_runs(count, request, reply):
        before = int(driver.ask("runs", "a"))
        assert driver.ask("call", "strict", request).startswith(reply)
        assert int(driver.ask("runs", "a")) - before == count

    registry, port, mail_port = cluster.registry("-allow-leases"), cluster.reserve_port(), cluster.reserve_port()
    cable = Cable(cluster, port)
    driver = start_driver(cluster, registry, f"-Dintercept={intercept}", f"-Dannounce={cable.addr}")
    mail = start_driver(cluster, registry, "-Dintercept=true")
    driver.do("serve", "web", "a", f"127.0.0.1:{port}", "v2")
    mail.do("serve", "mail", "m", f"127.0.0.1:{mail_port}", "v2")
    driver.do("dial", "regfast:///web", "plain")
    driver.reaches("READY", "state")

    driver.do("begin", "broken", "strict", "hang")
    driver.reaches("1", "runs", "a")
    cable.cut()
    assert driver.ask("next", "broken").startswith("UNAVAILABLE: ")
    assert driver.ask("runs", "a") == "1"

    assert_runs(1, "fail:the mail service is down", "UNAVAILABLE: the mail service is down")
    assert_runs(1, f"ask:127.0.0.1:{mail_port}", "UNAVAILABLE: the member refuses the call: the header regfast-member")
    if intercept == "true":
        assert_runs(1, f"fail:{REFUSAL_OF_0_7_0}", f"UNAVAILABLE: {REFUSAL_OF_0_7_0}")
    driver.do("refuse", "a", 2)
    assert_runs(3, "key", "a")

    driver.do("dial", "regfast:///web", "retrying")  # the user's own policy makes three attempts
    assert_runs(3, "fail:down", "UNAVAILABLE: down")
