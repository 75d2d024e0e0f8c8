# SPDX-License-Identifier: MIT
"""Holds: a group keeps members whose etcd leases have expired, if they are probably alive."""

import contextlib
import json
import random
import signal
import threading
import time

import pytest
from harness import until, until_equal
from harness.fencing import endpoint, events, key


def put(registry, name, host, group="web", headers=None, **fields):
    body = {"addr": f"10.0.0.{host}:80", "ttl": 600, "instance": 1, **fields}
    body = {name: value for name, value in body.items() if value is not None}
    until_equal(lambda: registry.try_put(group, name, headers=headers, **body).status, 200)


def ring_of(members):
    return {member["id"]: member["since"] for member in members if member["in_ring"]}


def view(registry, group="web"):
    """The group's state, the `since` of each member in its ring, and its fencing token."""
    response = registry.request("GET", f"/v1/groups/{group}")
    reply = json.loads(response.body)
    state = "unavailable" if response.status == 503 else "stale" if response.getheader("regfast-stale") else "current"
    return state, ring_of(reply.get("members", [])), reply.get("fencing_token")


def await_view(registry, state, names, group="web"):
    __tracebackhide__ = True

    def matching():
        seen = view(registry, group)
        return seen[0] == state and set(seen[1]) == set(names) and seen

    return until(matching, f"{group} is {state} with {names} at {registry.id}")


def await_sealed(registry, names, group="web"):
    return until(lambda: (seen := await_view(registry, "current", names, group))[2] and seen)


def expire(etcd, group="web"):
    """Deletes all members in one revision and without tombstones, as expiries do."""
    etcd.delete(key("", group), prefix=True)


def start(cluster, etcd, *options):
    return cluster.registry("-etcd", etcd.urls, "-allow-leases", *options)


def test_kept_members_return_with_their_since_at_any_registry(cluster):
    etcd = cluster.etcd()
    first, second = (start(cluster, etcd, "-data-dir", cluster.dir / name) for name in ("first", "second"))
    for host, name in enumerate("abcd"):
        put(first, name, host, instance=None if name == "d" else 1)
    _, ring, token = await_sealed(first, "abcd")
    assert await_sealed(second, "abcd") == ("current", ring, token)
    expire(etcd)
    assert await_view(second, "stale", "abcd") == ("stale", ring, token)
    until(lambda: second.info()["lease_holds"] == 1)
    second.stop()
    second, blank = second.again(), start(cluster, etcd)
    for registry in first, second, blank:
        registry.wait_for("source_state=current source=etcd")
        until(lambda registry=registry: registry.request("GET", "/readyz").status == 200)
    for host, (name, registry) in enumerate(zip("abcd", (first, second, first, second))):
        assert [view(first), view(second), view(blank)] == [("stale", ring, token)] * 2 + [("unavailable", {}, None)]
        put(registry, name, host, instance=None if name == "d" else 1)
    for registry in first, second, blank:
        _, returned, new_token = await_sealed(registry, "abcd")
        assert returned == ring and int(new_token) > int(token)
        until(lambda registry=registry: registry.info()["lease_holds"] == 0)


def test_a_member_that_returns_at_a_registry_without_saved_members_gets_no_later_since(cluster):
    etcd, instance = cluster.etcd(), int(time.time() * 1000)
    first = start(cluster, etcd)
    put(first, "a", 1, instance=instance, sequence=1)
    _, ring, _ = await_sealed(first, "a")
    first.kill()
    expire(etcd)
    blank = start(cluster, etcd)
    put(blank, "a", 1, instance=instance, sequence=2)
    assert await_sealed(blank, "a")[1]["a"] <= ring["a"]


def test_known_changes_count_during_a_hold_and_have_no_token(cluster):
    etcd, secure = cluster.etcd(), cluster.secure()
    secure.add("other", "register:web")
    registry = start(cluster, etcd, *secure.options)
    put(registry, "deleted", 1)
    put(registry, "unnumbered", 2, instance=None)
    put(registry, "revoked", 3, headers=secure.header("other"))
    put(registry, "stays", 4)
    holder = registry.hold("web", "crashed", addr=f"127.0.0.1:{cluster.reserve_port()}")
    names = {"deleted", "unnumbered", "revoked", "stays", "crashed"}
    await_sealed(registry, names)
    expire(etcd)
    await_view(registry, "stale", names)

    def revoke():
        secure.tokens.write_text(
            "".join(line for line in secure.tokens.read_text().splitlines(True) if "other" not in line)
        )
        registry.reload()

    for name, reason, end in (
        ("deleted", "stopped", lambda: registry.request("DELETE", "/v1/groups/web/members/deleted?instance=1")),
        ("unnumbered", "stopped", lambda: registry.request("DELETE", "/v1/groups/web/members/unnumbered")),
        ("crashed", "crashed", holder.close),
        ("revoked", "expired", revoke),
    ):
        end()
        names.remove(name)
        assert await_view(registry, "stale", names)[2] is None
        assert registry.members("web")[name]["reason"] == reason
    put(registry, "new", 5)
    assert await_view(registry, "stale", {"stays", "new"})[2] is None


@pytest.mark.parametrize(
    ("hosts", "dead", "survivors", "others"),
    [(1, 1, 0, 0), (2, 20, 0, 0), (20, 17, 3, 0), (5, 5, 0, 40)],
    ids=["a lone member", "two hosts", "17 of 20", "a killed job"],
)
def test_members_that_are_not_nearly_all_expire_without_a_hold(cluster, hosts, dead, survivors, others):
    """A hold would outlast the test, because the silence would never end."""
    registry = start(cluster, cluster.etcd())
    alive = [f"alive-{number}" for number in range(survivors)]
    for number, name in enumerate(alive + [f"other-{number}" for number in range(others)]):
        put(registry, name, 100 + number, "web" if name in alive else "db")
    for number in range(dead):
        put(registry, f"dead-{number}", number % hosts, ttl=3)
    await_sealed(registry, alive)
    assert {member["reason"] for name, member in registry.members("web").items() if name not in alive} == {"expired"}


def test_replacements_end_the_hold_of_members_that_have_died(cluster):
    etcd = cluster.etcd()
    registry = start(cluster, etcd)

    def register():
        for host, name in enumerate("abc"):
            put(registry, name, host, ttl=3)
        state, ring, _ = view(registry)
        return state == "current" and set(ring) == set("abc") and expire(etcd) is None

    until(register)
    await_view(registry, "stale", "abc")
    put(registry, "new", 9)
    await_sealed(registry, ["new"])
    assert registry.members("web")["a"]["reason"] == "expired"


def test_a_group_that_waits_delays_no_other(cluster):
    etcd = cluster.etcd()
    registry = start(cluster, etcd)
    for group in "web", "batch":
        put(registry, "a", 1, group)
        await_sealed(registry, "a", group)
    registry.stop()
    expire(etcd, "batch")
    registry = registry.again()
    await_view(registry, "current", "a")
    until(lambda: registry.request("GET", "/readyz").status == 200)
    assert view(registry, "batch")[0] == "unavailable"
    put(registry, "a", 1, "batch")
    await_sealed(registry, "a", "batch")


def await_removal(registry, group):
    """An unknown group is unavailable for 30 s after a start, so this does not wait for the status 404."""
    registry.wait_for("source_state=current source=etcd")
    until_equal(lambda: view(registry, group)[1], {})


def start_two_with_data(cluster, etcd, *groups):
    """Returns two registries with data directories, at which each group has the members a, b and c."""
    registries = [start(cluster, etcd, "-data-dir", cluster.dir / name) for name in ("first", "second")]
    for group in groups:
        for host, name in enumerate("abc"):
            put(registries[0], name, host, group)
        for registry in registries:
            await_sealed(registry, "abc", group)
    return registries


@pytest.mark.parametrize("loss", ["no key is left", "a tombstone is left", "an older seal is left"])
def test_restarted_registries_keep_the_groups_that_etcd_has_lost(cluster, loss):
    etcd = cluster.etcd()
    registries = start_two_with_data(cluster, etcd, "web", "db", "intact")
    saved = {group: view(registries[0], group)[1:] for group in ("web", "db", "intact")}
    for registry in registries:
        registry.stop()
    seal = json.loads(etcd.get("regfast/seals/web")["regfast/seals/web"])
    etcd.put_all({name: None for name in etcd.get("regfast/") if "/intact" not in name})
    if loss == "a tombstone is left":
        etcd.put(key("old", kind="ended"), {"ttl": 30, "instances": [{"instance": 7, "reason": "stopped"}]})
    elif loss == "an older seal is left":
        etcd.put("regfast/seals/web", seal | {"token": 1, "leases": 0, "digest": "0" * len(seal["digest"])})
    registries = [registry.again() for registry in registries]
    for registry in registries:
        assert await_sealed(registry, "abc", "intact")[1:] == saved["intact"]
        until(lambda registry=registry: registry.request("GET", "/readyz").status == 200)
        assert "object_skipped" not in registry.log()
    for group in "web", "db":
        ring, token = saved[group]
        for host, name in enumerate("abc"):
            assert [view(registry, group) for registry in registries] == [("stale", ring, token)] * 2
            put(registries[host % 2], name, host, group)
        for registry in registries:
            _, returned, new_token = await_sealed(registry, "abc", group)
            assert returned == ring and int(new_token) > int(token)


def test_a_group_that_has_ended_while_a_registry_was_down_is_not_kept(cluster):
    """A hold would outlast the test, because no member is left to end the silence."""
    first, second = start_two_with_data(cluster, cluster.etcd(), "web")
    second.stop()
    for name in "abc":
        assert first.write("DELETE", f"/v1/groups/web/members/{name}?instance=1").status == 200
    await_sealed(first, [])
    second = second.again()
    await_removal(second, "web")


def test_replacements_end_the_hold_of_a_group_that_etcd_has_lost(cluster):
    etcd = cluster.etcd()
    registry = start(cluster, etcd, "-data-dir", cluster.dir / "data")
    etcd.put(key("service", "static"), endpoint())
    await_sealed(registry, ["service"], "static")

    def register_together():
        """If the registry stops late, the members must expire together, so that it keeps them all."""
        began = time.monotonic()
        for host, name in enumerate("abc"):
            put(registry, name, host, ttl=5)
        return set(view(registry)[1]) == set("abc") and time.monotonic() - began < 1

    until(register_together)
    registry.stop()
    etcd.delete("regfast/", prefix=True)
    registry = registry.again()
    await_removal(registry, "static")  # a key without a lease will not be written again
    await_view(registry, "stale", "abc")
    put(registry, "new", 9)
    await_sealed(registry, ["new"])


# ---- services with etcd leases of their own ----


def register_services(etcd, numbers):
    """Each service is both imported into "imported" and registered in "web". Returns their leases."""
    leases = [etcd.call("lease/grant", {"TTL": 600})["ID"] for _ in numbers]
    for number, lease in zip(numbers, leases):
        etcd.put(f"imported/{lease}", f"10.0.0.1:{number}", lease)
        etcd.put(key(f"10.0.0.1:{number}"), endpoint(number), lease)
    return leases


def revoke(etcd, leases):
    for lease in leases:
        etcd.call("lease/revoke", {"ID": lease})


def await_services(registry, state, numbers):
    __tracebackhide__ = True
    return [
        await_view(registry, state, [f"10.0.0.1:{number}" for number in numbers], group)[1]
        for group in ("imported", "web")
    ]


def cause_outage(etcd, registry):
    with etcd.nodes[0].process.paused():
        await_services(registry, "stale", (1, 2, 3))
    return await_services(registry, "current", (1, 2, 3))


@pytest.fixture
def services(cluster):
    etcd = cluster.etcd()
    leases = register_services(etcd, (1, 2, 3, 4))
    registry = start(
        cluster, etcd, "-etcd-import", "go-zero:imported", "-lease-store", "etcd", "-data-dir", cluster.dir / "data"
    )
    await_services(registry, "current", (1, 2, 3, 4))
    revoke(etcd, [leases.pop()])
    await_services(registry, "current", (1, 2, 3))
    return etcd, registry, leases


def test_services_that_expire_after_an_outage_are_kept_until_they_are_back(services):
    etcd, registry, leases = services
    rings = cause_outage(etcd, registry)
    revoke(etcd, leases)
    assert await_services(registry, "stale", (1, 2, 3)) == rings
    leases = register_services(etcd, (1, 2, 3))
    assert await_services(registry, "current", (1, 2, 3)) == rings

    registry.stop()
    revoke(etcd, leases)
    registry = registry.again()
    registry.wait_for("source_state=current source=etcd_import")
    until(lambda: view(registry, "registry-group")[0] == "current")
    state, ring, _ = view(registry, "imported")
    assert (state, set(ring)) == ("stale", set(rings[0]))


@pytest.mark.full
@pytest.mark.realtime
def test_services_that_expire_late_after_an_outage_are_kept_for_30_seconds(services):
    etcd, registry, leases = services
    cause_outage(etcd, registry)
    time.sleep(25)
    revoke(etcd, leases[:2])
    time.sleep(25)
    await_services(registry, "stale", (1, 2, 3))
    await_services(registry, "current", (3,))


# ---- real members, and faults of the registries ----

TTL = 6


class Fleet:
    """Three registries, six members on three hosts, and a watcher at each registry."""

    def __init__(self, cluster):
        self.cluster, etcd = cluster, cluster.etcd(hosts=True)
        self.hosts, self.member_hosts = ([cluster.host() for _ in range(3)] for _ in range(2))
        self.registries = [
            cluster.registry(
                "-etcd",
                etcd.urls,
                "-allow-leases",
                "-workers",
                1,
                "-data-dir",
                cluster.dir / host.ip,
                "-addr",
                f"{host.ip}:9800",
                "-bind",
                f"{host.ip}:7370",
                "-registries",
                ",".join(f"{other.ip}:7370" for other in self.hosts),
                host=host,
            )
            for host in self.hosts
        ]
        self.names = [f"m{number}" for number in range(6)]
        for number, name in enumerate(self.names):
            host = self.member_hosts[number % 3]
            server = cluster.enter(host.socket())
            server.bind((host.ip, 80 + number))
            server.listen(4096)
            cluster.leased_service(
                self.registries,
                "web",
                name,
                f"{host.ip}:{80 + number}",
                "-ttl",
                f"{TTL}s",
                *(("-check", "tcp") if number == 0 else ()),
                host=host,
            )
        self.ring = [await_sealed(registry, self.names) for registry in self.registries][-1][1]
        time.sleep(2)  # the registries save their groups once a second
        self.changes, self.is_over = [], False
        cluster.defer(setattr, self, "is_over", True)
        for index in range(3):
            threading.Thread(target=self.watch, args=(index,), daemon=True).start()

    def watch(self, index):
        while not self.is_over:
            with contextlib.suppress(Exception):  # the registry is down
                for _, members in events(self.registries[index], "web")[1]:
                    if (ring := ring_of(members.values())) != self.ring:
                        self.changes.append((time.strftime("%X"), index, ring))
            time.sleep(0.1)

    @contextlib.contextmanager
    def crashed(self, *indexes):
        for index in indexes:
            self.registries[index].kill()
        yield
        for index in indexes:
            self.registries[index] = self.registries[index].again()

    @contextlib.contextmanager
    def frozen(self, *indexes):
        for index in indexes:
            self.registries[index].send_signal(signal.SIGSTOP)
        yield
        for index in indexes:
            self.registries[index].send_signal(signal.SIGCONT)

    def members_cut_off(self):
        return self.cluster.cut(lambda *ends: set(ends) & set(self.hosts) and set(ends) & set(self.member_hosts))

    def registries_cut_apart(self):
        return self.cluster.cut(lambda *ends: set(ends) <= set(self.hosts))

    def check(self):
        for registry in self.registries:
            await_sealed(registry, self.names)
        time.sleep(3 * TTL)
        assert not self.changes
        assert [view(registry)[:2] for registry in self.registries] == [("current", self.ring)] * 3


def wait(ttls):
    time.sleep(ttls * TTL)


def cut_off(fleet):
    with fleet.members_cut_off():
        wait(4)
        assert [registry.request("GET", "/readyz").status for registry in fleet.registries] == [200] * 3
        assert [view(registry)[0] for registry in fleet.registries] == ["stale"] * 3


def all_crash(fleet):
    for ttls in 0.7, 3:
        with fleet.crashed(0, 1, 2):
            wait(ttls)
        wait(1)


def all_freeze(fleet):
    for ttls in 0.7, 3:
        with fleet.frozen(0, 1, 2):
            wait(ttls)
        wait(1)


def restarts_while_cut_off(fleet):
    with fleet.members_cut_off():
        with fleet.frozen(0):
            wait(2)
        with fleet.crashed(1):
            wait(0.5)
        with fleet.crashed(0, 1, 2):
            wait(0.5)
        wait(2)


def one_registry_returns(fleet):
    with fleet.crashed(0, 1), fleet.registries_cut_apart():
        with fleet.crashed(2):
            wait(2)
        wait(2)


def random_faults(fleet):
    generator = random.Random(1)
    for _ in range(25):
        with contextlib.ExitStack() as faults:
            indexes = generator.sample(range(3), 3)
            crashed, frozen = sorted(generator.choices(range(4), k=2))
            network = generator.choice((fleet.members_cut_off, fleet.registries_cut_apart, contextlib.nullcontext))
            ttls = generator.choice((0.2, 0.45, 2, 3))
            print(
                time.strftime("%X"),
                network.__name__,
                "crashed",
                indexes[:crashed],
                "frozen",
                indexes[crashed:frozen],
                ttls,
            )
            for fault in network(), fleet.crashed(*indexes[:crashed]), fleet.frozen(*indexes[crashed:frozen]):
                faults.enter_context(fault)
            wait(ttls)
        wait(generator.choice((0.5, 1)))


@pytest.mark.full
@pytest.mark.realtime
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "day", [cut_off, all_crash, all_freeze, restarts_while_cut_off, one_registry_returns, random_faults]
)
def test_no_watcher_sees_a_change_while_only_the_registries_fail(cluster, day):
    fleet = Fleet(cluster)
    day(fleet)
    fleet.check()
