# SPDX-License-Identifier: MIT
"""A sidecar gives away neither its server's state nor its visitors' credentials."""

import os

import pytest
from harness import until
from harness.proxy import NOTES, Proxies
from notes_lab import CARRY, KEYS, MOVE, append, ask_server, fill, set_fault

pytestmark = pytest.mark.unsanitized


@pytest.fixture
def network(cluster, proxy_program):
    return Proxies(cluster, proxy_program, [cluster.registry("-allow-leases", host=cluster.host(), warm=True)])


def test_only_a_server_without_hooks_may_listen_on_all_addresses(network, cluster):
    public = "env", "NOTES_HOST=", *NOTES
    for name, mode in ("a", MOVE), ("b", CARRY):
        sidecar = network.sidecar(name, *mode, server=public, host=cluster.host())
        until(lambda: f"let it listen only at 127.0.0.1:{sidecar.server_port}" in sidecar.status())
    network.join("c", "-mode", "delay", server=public, host=cluster.host())
    assert list(network.registry.members("rooms")) == ["c"]


@pytest.mark.parametrize("address", ["own", "::"])
def test_a_server_that_opens_another_address_later_gives_its_state_away(network, cluster, address):
    options = *CARRY, "-check", "none", "-check-interval", "200ms"
    first = network.join("a", *options, server=NOTES, host=cluster.host())
    append(first, "1")
    second = network.join("b", *options, server=NOTES, host=cluster.host())
    ask_server(second, "PUT", "/listen?host=127.0.0.2")
    ask_server(first, "PUT", f"/listen?host={first.host.ip if address == 'own' else address}")
    until(lambda: "where other hosts can read" in first.status())
    until(lambda: not ask_server(first)["notes"], "the state moves")
    assert ask_server(second)["notes"] == dict.fromkeys(KEYS, "1") and second.status() == "ready\n"


@pytest.mark.parametrize(
    "source, header, prefix", [("cookie=login", "Cookie", "login="), ("header=authorization", "Authorization", "")]
)
def test_no_message_has_a_key_that_is_a_credential(proxies, source, header, prefix):
    proxies.options += "-key", source
    secrets = [os.urandom(16).hex() for _ in range(20)]
    first, router = proxies.join("a", *CARRY, "-timeout", "1s", server=NOTES), proxies.router().await_ready()

    def write(path, secret):
        return router.request("POST", path, "1", {header: prefix + secret})[0]

    until(lambda: write("/notes", secrets[0]) == 200)
    assert {write("/notes", secret) for secret in secrets} == {200}
    set_fault(first, "write=late")
    assert write("/slow-notes", secrets[0]) == 504
    first.wait_for("has not answered a request.* key=hidden-")
    first.wait_for("keys are stuck.* example=hidden-")
    set_fault(first)

    second = proxies.sidecar("b", *CARRY, "-check", "test -e healthy", server=NOTES)
    until(lambda: "exited with the status 1" in second.status())
    fill(second, {secrets[0]: "old"})
    (proxies.cluster.dir / "healthy").touch()
    until(lambda: 'already has 1 key ["hidden-' in second.status())
    set_fault(second, "PUT=error")
    ask_server(second, "DELETE", f"/.regfast/state?key={secrets[0]}")
    second.wait_for(r"Install has failed.* key=hidden-.*PUT /.regfast/state\?key=hidden-")
    published = str(proxies.registry.members("rooms"))
    second.stop()
    first.terminate()
    assert first.wait() == 1 and 'the state of 20 keys ["hidden-' in first.log()
    messages = published + "".join(each.log() for each in (first, second, router, proxies.registry))
    assert not [secret for secret in secrets if secret in messages]
