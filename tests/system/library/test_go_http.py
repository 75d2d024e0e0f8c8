# SPDX-License-Identifier: MIT
"""Five HTTP servers in Go behind Transport and Middleware, on separate hosts.

TestRollingRestartAndDeadHost in client/go checks the same rules without a clock.
"""

import collections
import datetime
import time

import pytest
from harness import until
from harness.go import go

pytestmark = [pytest.mark.full, pytest.mark.unsanitized]

REQUESTS = 50_000
Request = collections.namedtuple("Request", "method start end result")


def test_a_rolling_restart_and_a_dead_host(cluster, tmp_path):
    program = tmp_path / "fleet"
    go("build", "-o", program, "./internal/testprog/fleet")
    registries = cluster.registries(3, "-allow-leases", hosts=True)
    seeds = ",".join(registry.addr for registry in registries)
    hosts = {f"web-{number}": cluster.host() for number in range(1, 6)}

    def start(name):
        member = cluster.start(program, seeds, "serve", name, f"{hosts[name].ip}:8080", name=name, host=hosts[name])
        for registry in registries:
            registry.await_state("web", name, "alive")
        return member

    members = {name: start(name) for name in hosts}
    client = cluster.start(program, seeds, "send", name="client", host=cluster.host())

    def await_requests(count):
        until(lambda: time.sleep(0.2) or client.output().count("\n") >= count, f"{count} requests have ended")

    for number, name in enumerate(hosts):
        await_requests(REQUESTS * (number + 1) // 6)
        members[name].stop()
        members[name] = start(name)
    await_requests(REQUESTS)

    cut = time.time()
    with cluster.partition(hosts["web-3"]):
        for registry in registries:
            registry.await_state("web", "web-3", "failed")
        listed = min(
            datetime.datetime.fromisoformat(registry.members("web")["web-3"]["since"]).timestamp()
            for registry in registries
        )
        await_requests(client.output().count("\n") + 2000)
        client.stop()

    lines = (line.split(" ", 3) for line in client.output().splitlines())
    requests = [Request(method, float(start), float(end), result) for method, start, end, result in lines]
    rolling = [request for request in requests if request.end < cut]
    waiting = [request for request in requests if request.start < listed <= request.end]
    failed = [request for request in requests if request.result not in hosts]
    longest = max(request.end - max(request.start, listed) for request in requests if request.end >= listed)
    print(
        f"rolling restart: {len(rolling)} requests, {len(set(rolling) & set(failed))} failed, "
        f"the slowest took {max(request.end - request.start for request in rolling):.3f} s"
    )
    print(
        f"dead host: listed after {listed - cut:.1f} s; {len(waiting)} requests were waiting, {len(failed)} failed; "
        f"the longest wait after that was {longest:.3f} s"
    )
    assert len(rolling) >= REQUESTS and {request.result for request in rolling} == set(hosts)
    assert waiting and longest <= 1
    # Only a POST that the dead member may have received must fail.
    assert all(
        request in waiting and request.method == "POST" and "the member has failed" in request.result
        for request in failed
    )
