# SPDX-License-Identifier: MIT
"""A rolling restart of five Spring members and three secured registries fails no request."""

import pytest
import spring
from harness import until

pytestmark = spring.MARKS

CALLS = 20_000
NAMES = [f"orders-{number}" for number in range(1, 6)]


@pytest.mark.parametrize("prefix", ["", "grpc-"], ids=["RestClient", "gRPC"])
def test_a_rolling_restart(cluster, prefix):
    spring.built(cluster.build)
    secure = cluster.secure()
    secure.add("orders", "register:orders", "read:orders")
    secure.add("shop", "register:shop", "read:shop", "read:orders")
    registries = cluster.registries(3, *secure.options)
    settings = {"regfast.registries": ",".join(registry.addr for registry in registries)}

    def start(name, port=0):
        own = {"regfast.member.id": name, "server.port": port, "spring.grpc.server.port": port}
        return spring.start(cluster, f"{prefix}service", settings | own, env=secure.variables("orders"))

    def joined(name, member):
        for registry in registries:
            spring.await_member(registry, "orders", name, member)
        return member

    def replace(name, style):
        """Deployments keep the id and the address, or only the id, or neither. Some start the new process first."""
        old = members.pop(name)
        name = name + "-new" if style == "new id" else name
        if style in ("new id", "new process first"):
            members[name] = joined(name, start(name))
            old.stop()
        else:
            old.stop()
            members[name] = joined(name, start(name, old.port if style == "same address" else 0))
        assert "Deregistered" in old.output()
        load.await_reply_from(members[name])

    def restart_registry(index):
        registries[index].stop()
        others = [registry for registry in registries if registry is not registries[index]]
        registries[index] = registries[index].again("-registries", ",".join(other.gossip for other in others))
        until(
            lambda: registries[index].request("GET", "/readyz?require=current").status == 200, "the registry is ready"
        )

    def assert_owners_answer():
        for key in (f"user-{number}" for number in range(50)):
            expected = str(members[spring.owner(registries[0], "orders", key)].pid)
            until(lambda: caller.request("POST", f"/carts/{key}").text == expected, f"the owner of {key} answers")

    members = {name: start(name, cluster.reserve_port() if name == NAMES[0] else 0) for name in NAMES}
    caller = spring.start(cluster, f"{prefix}caller", settings, env=secure.variables("shop")).ready()
    members = {name: joined(name, member) for name, member in members.items()}
    assert_owners_answer()

    styles = "same address", "new address", "new process first", "new id", "new address"
    with spring.Load(caller, lambda number: (f"/carts/user-{number % 1000}", None), per_second=200) as load:
        for number, (name, style) in enumerate(zip(NAMES, styles)):
            load.await_total(CALLS * (number + 1) // 7)
            replace(name, style)
            if number % 2 == 0:
                restart_registry(number // 2)
        load.await_total(CALLS)
    print(
        f"rolling restart: {len(load.replies)} calls, {len(load.failures)} failed, the slowest took {load.slowest:.2f} s"
    )
    assert not load.failures
    assert len({text for _, text in load.replies}) == 2 * len(NAMES)
    assert_owners_answer()
