# SPDX-License-Identifier: MIT
"""Lists of several pages, which change in every round trip."""

import contextlib
import itertools
import json
import select
import socketserver
import threading

import pytest
from harness.lists import put, write_all

OPTIONS = "-allow-leases", "-workers", 1, "-busy-poll", 0


def relay(cluster, registry, change, port=0):
    """Returns an address of the registry, at which `change` is called with a new number before each request."""
    numbers = itertools.count(1)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with registry.connect_tcp() as upstream, contextlib.suppress(ConnectionError):
                while True:
                    source = select.select([self.request, upstream], [], [])[0][0]
                    data = source.recv(1 << 16)
                    if not data:
                        return
                    if source is upstream:
                        self.request.sendall(data)
                    else:
                        change(next(numbers))
                        upstream.sendall(data)

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True

    server = cluster.enter(Server(("127.0.0.1", port), Handler))
    threading.Thread(target=server.serve_forever, args=[0.05]).start()
    cluster.defer(server.shutdown)
    return f"127.0.0.1:{server.server_address[1]}"


def read(cluster, addr, *command, **options):
    return json.loads(cluster.regfast("-s", addr, "-timeout", "50s", *command, "-json", **options).stdout)


@pytest.mark.parametrize("count, lists", [(2000, 1), pytest.param(10000, 100, marks=pytest.mark.full)])
def test_members_are_of_one_version(cluster, count, lists):
    registry = cluster.registry(*OPTIONS)
    write_all(registry, [put("web", f"web-{i}") for i in range(count)])
    addr = relay(cluster, registry, lambda number: registry.put("web", "a", meta={"number": str(number)}))
    for _ in range(lists):
        listed = read(cluster, addr, "members", "web")
        assert len(listed["members"]) == count + 1
        assert listed == read(cluster, registry.addr, "members", "web")


def test_members_need_only_the_grant_to_read_their_group(cluster):
    secure = cluster.secure()
    secure.add("reader", "read:web")
    registry = cluster.registry(*secure.options)
    for number in range(40):
        registry.put("web", number, meta={f"key{i}": "x" * 240 for i in range(15)})
    addr = relay(cluster, registry, lambda number: registry.put("web", "a", weight=number))
    assert len(read(cluster, addr, "members", "web", env=secure.variables("reader"))["members"]) == 41


@pytest.mark.parametrize("lists", [1, pytest.param(100, marks=pytest.mark.full)])
def test_groups_of_several_versions_have_no_digest(cluster, lists):
    registry = cluster.registry(*OPTIONS)
    names = [f"a-group-of-many-{i:04}" for i in range(2000)]
    write_all(registry, [put(name, "a") for name in names])
    addr = relay(cluster, registry, lambda number: registry.put(names[0], "b", weight=number))
    for _ in range(lists):
        listed = read(cluster, addr, "groups")
        assert [group["name"] for group in listed["groups"]] == [*names, "registry-group"]
        assert listed["version"] == int(listed["digest"], 16) == 0


def test_doctor_does_not_take_lists_without_a_digest_for_equal(cluster):
    def start_alone():
        port = cluster.reserve_port()
        registry = cluster.registry(*OPTIONS, "-advertise", f"127.0.0.1:{port}")
        write_all(registry, [put(f"a-group-of-many-{i:04}", "a") for i in range(2000)])
        return relay(cluster, registry, lambda number: registry.put("web", "a", weight=number), port)

    report = read(cluster, f"{start_alone()},{start_alone()}", "doctor", "-agreement", "-wait", 0, code=1)
    assert [int(registry["digest"], 16) for registry in report["registries"]] == [0, 0]
    assert report["differ"] == 1
