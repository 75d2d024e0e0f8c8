# SPDX-License-Identifier: MIT
"""Leases that expire in etcd while no registry can renew them."""

import json

import pytest
from harness import until

pytestmark = pytest.mark.both_etcds

NAMES = {"plain", "checked"}


class Outage:
    """One registry with two members. The test ends their leases itself, so that their TTL can be long."""

    def __init__(self, cluster, ttl):
        self.cluster, self.ttl, self.etcd, self.host = cluster, ttl, cluster.etcd(hosts=True), cluster.host()
        self.registry = cluster.registry(
            "-etcd", self.etcd.urls, "-allow-leases", "-data-dir", cluster.dir / "data", host=self.host
        )
        self.etcd.put("regfast/members/other/a", {"Addr": "10.0.0.1:80"})
        with self.listening():
            self.before = until(lambda: self.put("plain") and self.put("checked") and self.current(NAMES))

    def listening(self):
        server = self.host.socket()
        server.bind((self.host.ip, 80))
        server.listen(4096)
        return server

    def put(self, name):
        check = {"check": "tcp", "check_fall": 100} if name == "checked" else {}
        body = {"addr": f"{self.host.ip}:80", "ttl": self.ttl, "instance": 1, **check}
        return until(lambda: self.registry.request("PUT", f"/v1/groups/web/members/{name}", body).status == 200)

    def view(self, group="web"):
        """Whether the group is current, its ring, and its fencing token."""
        response = self.registry.request("GET", f"/v1/groups/{group}")
        reply = json.loads(response.body)
        return (
            response.status != 503 and not response.getheader("regfast-stale"),
            {member["id"] for member in reply.get("members", []) if member.get("in_ring")},
            reply.get("fencing_token"),
        )

    def current(self, names):
        view = self.view()
        return view[:2] == (True, names) and view[2] and view

    def expire(self):
        for kind in "members", "checks", "votes":
            self.etcd.delete(f"regfast/{kind}/web/", prefix=True)

    def cause(self, fault):
        if fault == "partition":
            with self.cluster.partition(self.host):
                until(lambda: not self.view()[0])
                self.expire()
            until(lambda: self.view("other")[0], "a group that has lost no lease is current")
        else:
            self.registry.stop()
            self.expire()
            self.registry = self.registry.again(
                "-data-dir", self.cluster.dir / ("data" if fault == "restart" else "empty")
            )


@pytest.mark.parametrize("fault", ["partition", "restart", "restart without data"])
def test_the_last_ring_stays_until_its_members_are_back(cluster, fault):
    outage = Outage(cluster, ttl=600)
    outage.cause(fault)
    for name in sorted(NAMES):
        outage.put(name)
        assert outage.view() == (
            (False, set(), None) if fault == "restart without data" else (False, *outage.before[1:])
        )
    with outage.listening():
        assert int(until(lambda: outage.current(NAMES), "it need not wait for 60 s", 45)[2]) > int(outage.before[2])


@pytest.mark.parametrize("fault", ["partition", "restart"])
def test_a_member_that_does_not_return_is_given_up(cluster, fault):
    outage = Outage(cluster, ttl=5)
    outage.cause(fault)
    until(lambda: outage.put("plain") and outage.current({"plain"}))
